//! Recognizes a data directory that the unit's sandbox, and not the disk, keeps the node from writing.
//!
//! The supplied unit mounts everything but its state directory read-only, and hides the home directories.

use std::io::ErrorKind;
use std::path::{self, Path};

use convoke::{Options, StartError, StoreError};

/// What `ProtectHome=yes` makes inaccessible. `ReadWritePaths=` does not open these.
const HOMES: [&str; 3] = ["/home", "/root", "/run/user"];

/// The message for an error that the sandbox explains.
pub(crate) fn blame(error: &StartError, options: &Options) -> Option<String> {
    let StartError::Store(StoreError::Io { cause, .. }) = error else {
        return None;
    };
    // systemd sets this for a unit that has `StateDirectory=`.
    let writable = std::env::var("STATE_DIRECTORY").ok()?;
    let dir = path::absolute(options.data_dir.as_ref()?).ok()?;
    explain(cause.kind(), &dir, &writable)
}

fn explain(error: ErrorKind, dir: &Path, writable: &str) -> Option<String> {
    if writable.split(':').any(|it| dir.starts_with(it)) {
        return None;
    }
    let is_in_home = HOMES.iter().any(|it| dir.starts_with(it));
    let dir = dir.display();
    match error {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem if is_in_home => Some(format!(
            "cannot use the data directory {dir}: the sandbox of the systemd unit hides home \
             directories (ProtectHome=). Set node.data_dir to a directory in {writable}"
        )),
        ErrorKind::ReadOnlyFilesystem => Some(format!(
            "the data directory {dir} is read-only: the sandbox of the systemd unit lets the node \
             write only to {writable}. Create the directory for the unit's user, run \
             `systemctl edit convoke`, add `ReadWritePaths={dir}` under `[Service]`, and start the \
             unit again. If the unit already has that line, check the disk"
        )),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sandbox_is_blamed_only_for_what_it_prevents() {
        use ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
        for (error, dir, setting) in [
            (ReadOnlyFilesystem, "/opt/c", Some("ReadWritePaths=/opt/c")),
            (PermissionDenied, "/home/c", Some("ProtectHome=")),
            (PermissionDenied, "/opt/c", None),
            (ReadOnlyFilesystem, "/var/lib/convoke/a@h", None),
        ] {
            let message = explain(error, Path::new(dir), "/var/lib/convoke");
            assert_eq!(message.is_some(), setting.is_some(), "{dir}");
            assert!(
                message
                    .zip(setting)
                    .is_none_or(|(text, it)| text.contains(it))
            );
        }
    }
}
