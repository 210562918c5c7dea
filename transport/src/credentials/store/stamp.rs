//! Notices that credential files have changed, without reading them.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::security::{Mode, Security};

/// Device, inode, size and change time of each file in use. Symbolic links are followed, so swapping
/// one, as Kubernetes does, is a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamps(Vec<Option<Stamp>>);

type Stamp = (u64, u64, u64, i64, i64);

impl Stamps {
    pub(super) fn of(settings: &Security) -> Self {
        let stamp = |path: &Path| {
            let file = path.metadata().ok()?;
            Some((
                file.dev(),
                file.ino(),
                file.len(),
                file.ctime(),
                file.ctime_nsec(),
            ))
        };
        Self(files(settings).map(stamp).collect())
    }

    /// Whether these settings use any file.
    pub(crate) fn exist_for(settings: &Security) -> bool {
        files(settings).next().is_some()
    }
}

pub(super) fn files(settings: &Security) -> impl Iterator<Item = &Path> {
    let pki = settings.pki.iter().filter(|_| settings.accepts(Mode::Pki));
    let pki = pki.flat_map(|pki| [&pki.ca, &pki.cert, &pki.key].into_iter().chain(&pki.crl));
    pki.map(AsRef::as_ref).chain(super::secret_file(settings))
}
