//! Finds the state that an earlier installation of the service has left behind.

use crate::host::paths::Places;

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
