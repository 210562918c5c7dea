//! Finds a health check that the service's user could not run.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use super::is_for_service;
use crate::config::Effective;
use crate::config::checks::Probe;
use crate::host::paths::Places;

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
