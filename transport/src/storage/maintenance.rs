//! Reads and writes `maintenance.json`, which exists while the node is in maintenance.
//!
//! The file's existence is the state, so damage to its content loses only the reason and the time.
//! The functions block.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, fchown, lchown};
use std::path::Path;
use std::time::SystemTime;

use super::{data_dir, whole_file};
use crate::error::{StoreError, failed};
use crate::host::{atomic_file, filesystem};

pub(super) const FILE: &str = "maintenance.json";
const FILE_BYTES_MAX: u64 = 4096;

/// Why and since when a node is [in maintenance](crate::Node::enable_maintenance).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Maintenance {
    /// The operator's text, which may be empty.
    pub reason: String,
    /// When the maintenance began. A later change of the reason keeps this time.
    pub since: SystemTime,
}

#[derive(serde::Serialize, serde::Deserialize)]
struct Stored {
    reason: String,
    since: SystemTime,
}

pub(crate) fn read(dir: &Path) -> Result<Option<Maintenance>, StoreError> {
    let bytes = whole_file::read(&dir.join(FILE), FILE_BYTES_MAX)?;
    Ok(bytes.map(|bytes| {
        let (reason, since) = match serde_json::from_slice(&bytes) {
            Ok(Stored { reason, since }) => (reason, since),
            Err(_) => (format!("{FILE} is damaged"), SystemTime::now()),
        };
        Maintenance { reason, since }
    }))
}

/// The caller has locked the directory.
pub(crate) fn write(dir: &Path, state: Option<&Maintenance>) -> Result<(), StoreError> {
    let path = dir.join(FILE);
    let written = match state {
        Some(state) => replace(dir, state),
        None => remove(&path).and_then(|()| filesystem::sync_directory(dir)),
    };
    written.map_err(failed("write", &path))
}

/// Writes the state of a node that is not running, and may never have run.
///
/// Root often does this for a service that has its own user. So whatever is created gets the owner
/// of the directory that it is created in.
pub(crate) fn write_stopped(dir: &Path, state: Option<&Maintenance>) -> Result<(), StoreError> {
    if state.is_none() && !dir.try_exists().map_err(failed("use", dir))? {
        return Ok(());
    }
    create_for_owner(dir).map_err(failed("create the data directory", dir))?;
    let _lock = data_dir::has_lock(dir)
        .then(|| data_dir::lock(dir))
        .transpose()?;
    write(dir, state)
}

fn create_for_owner(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = Vec::from_iter(dir.ancestors().take_while(|it| !it.exists()));
    let owner = fs::metadata(missing.last().and_then(|it| it.parent()).unwrap_or(&dir))?;
    filesystem::create(&dir, 0o700)?;
    for created in missing {
        // Only root may give a file away. Any other user keeps it.
        let _ = lchown(created, Some(owner.uid()), Some(owner.gid()));
    }
    Ok(())
}

/// Unlike [`whole_file::replace`], this never opens an existing file. The directory may belong to
/// another user, who could have put a link there.
fn replace(dir: &Path, state: &Maintenance) -> io::Result<()> {
    let owner = fs::metadata(dir)?;
    let bytes = serde_json::to_vec(&Stored {
        reason: state.reason.clone(),
        since: state.since,
    })?;
    let fill = |file: &mut fs::File| {
        if rustix::process::geteuid().is_root() {
            // This fails in a user namespace that does not map the owner.
            let _ = fchown(&*file, Some(owner.uid()), Some(owner.gid()));
        }
        file.write_all(&bytes)
    };
    atomic_file::replace(&dir.join(FILE), fill)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}
