//! Keeps root from running the service's node with a second secret.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use tracing::warn;

use crate::config::{Effective, Origin, SYSTEM_FILE};
use crate::exit::{Code, Exit};
use crate::host::paths::Places;

/// Root and the service have the same default data directories, but not the same default secret.
/// Warns if root runs the service's node with a secret of its own.
///
/// # Errors
/// If root would generate a secret for a data directory that the service owns. One that a flag names
/// is no accident: the remedy for an unused directory reads it that way.
pub(crate) fn refuse_second_secret(
    places: &Places,
    effective: &Effective,
    data_dir: &Path,
) -> Result<(), Exit> {
    let (security, root) = (&effective.settings.security, places.data_root());
    let (own, secret) = (security.secret_path(), root.join("secret"));
    let takes_defaults = security.secret_file.is_none()
        && !security.uses_pki()
        && !matches!(effective.origin("node.data_dir"), Origin::Flag(_));
    let is_beside_service = places.is_system() && data_dir.starts_with(&root) && secret.exists();
    if !(takes_defaults && is_beside_service) {
        return Ok(());
    }
    let is_owned = data_dir.metadata().is_ok_and(|it| it.uid() != 0);
    if !is_owned || !matches!(own.try_exists(), Ok(false)) {
        let read = |it: &Path| it.is_file().then(|| fs::read(it).ok());
        let is_for_service =
            places.has_service() && effective.file.as_deref() == Some(SYSTEM_FILE.as_ref());
        if is_for_service && read(&own) != read(&secret) {
            let (own, secret) = (own.display(), secret.display());
            warn!(
                "this node uses the secret {own}, and the service uses {secret}: to join the \
                 service's cluster, stop this node and run `systemctl start convoke`"
            );
        }
        return Ok(());
    }
    let (dir, secret) = (data_dir.display(), secret.display());
    let message = format!(
        "{dir} belongs to the service, and this start would generate a second secret for it: run \
         `systemctl start convoke`. To run that node in the foreground, add \
         `--set security.secret_file={secret}`"
    );
    Err(Exit::new(Code::Configuration, message))
}
