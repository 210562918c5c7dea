//! Protects the state of the supplied systemd unit from what root does beside it.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use tracing::warn;

use crate::config::checks::Probe;
use crate::config::{Effective, Origin, SYSTEM_FILE};
use crate::exit::{Code, Exit};
use crate::paths::Places;

/// Root and the service have the same default data directories, but not the same default secret.
/// Warns if root runs the service's node with a secret of its own.
///
/// # Errors
/// If root would generate a secret for a data directory that the service owns. One that a flag names
/// is no accident: the remedy for an unused directory reads it that way.
pub(super) fn refuse_second_secret(
    places: &Places,
    effective: &Effective,
    data_dir: &Path,
) -> Result<(), Exit> {
    let (security, root) = (&effective.settings.security, places.data_root());
    let (own, secret) = (security.secret_path(), root.join("secret"));
    let takes_defaults = security.secret_file.is_none()
        && !security.uses_pki()
        && !matches!(effective.origin("node.data_dir"), Origin::Flag(_));
    let is_beside_service =
        places.private_data_root().is_some() && data_dir.starts_with(&root) && secret.exists();
    if !(takes_defaults && is_beside_service) {
        return Ok(());
    }
    let is_owned = data_dir.metadata().is_ok_and(|it| it.uid() != 0);
    if !is_owned || !matches!(own.try_exists(), Ok(false)) {
        let read = |it: &Path| it.is_file().then(|| fs::read(it).ok());
        if is_for_service(places, effective) && read(&own) != read(&secret) {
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

/// A warning if a check needs D-Bus, whose reference daemon cannot look up a dynamic user. systemd
/// takes a static user of the unit's name instead, if there is one.
pub(super) fn check_without_bus(places: &Places, effective: &Effective) -> Option<String> {
    let check = effective.settings.checks.0.iter().find(
        |it| matches!(&it.probe, Probe::Command(program) if program.to_string().contains("systemctl ")),
    )?;
    let users = fs::read_to_string("/etc/passwd").ok()?;
    let is_dynamic = !places
        .data_root()
        .symlink_metadata()
        .is_ok_and(|it| it.uid() != 0)
        && !users.lines().any(|it| it.starts_with("convoke:"));
    (is_for_service(places, effective) && is_dynamic).then(|| {
        format!(
            "the check {} runs systemctl, but dbus-daemon refuses the service's dynamic user: stop \
             the service, run `systemd-sysusers --inline 'u convoke'`, and start it again",
            check.name
        )
    })
}

fn is_for_service(places: &Places, effective: &Effective) -> bool {
    places.has_service() && effective.file.as_deref() == Some(Path::new(SYSTEM_FILE))
}
