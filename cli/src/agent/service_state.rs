//! Protects the state of the supplied systemd unit from what root does beside it.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use crate::config::Settings;
use crate::exit::{Code, Exit};
use crate::paths::Places;

/// Root and the service have the same default data directories, but not the same default secret.
///
/// # Errors
/// If root would generate a secret for a data directory that the service owns.
pub(super) fn refuse_second_secret(
    places: &Places,
    settings: &Settings,
    data_dir: &Path,
) -> Result<(), Exit> {
    let (security, root) = (&settings.security, places.data_root());
    let (secret, owned) = (root.join("secret"), |it: &Path| {
        it.metadata().is_ok_and(|it| it.uid() != 0)
    });
    let generates = security.secret_file.is_none()
        && !security.uses_pki()
        && matches!(security.secret_path().try_exists(), Ok(false));
    let is_the_services = places.private_data_root().is_some()
        && data_dir.starts_with(&root)
        && owned(data_dir)
        && secret.exists();
    if !(generates && is_the_services) {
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

/// A warning if root has deleted only the link to the service's state.
pub(super) fn left_behind(places: &Places) -> Option<String> {
    let private = places.private_data_root().filter(|it| it.exists())?;
    let link = places.data_root();
    let effect = match link.symlink_metadata() {
        Ok(found) if found.is_symlink() => return None,
        Ok(_) => "The service cannot start while both exist",
        Err(_) => "The service would start with them",
    };
    let (private, link) = (private.display(), link.display());
    Some(format!(
        "{private} has the secret and data of an earlier installation, and {link} no longer links \
         to it. {effect}: to erase them, run `rm -r {private}`"
    ))
}
