//! Reads a secret file: its type, its permissions and its text encoding.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use zeroize::Zeroizing;

use super::{Secret, SecretError};

const FILE_BYTES_MAX: usize = 4096;
/// Where Docker and Podman mount secrets.
const CONTAINER_SECRETS: &str = "/run/secrets";

pub(super) fn read(path: &Path) -> Result<Secret, SecretError> {
    let failed = |cause: io::Error| match cause.kind() {
        io::ErrorKind::NotFound => SecretError::Missing { path: path.into() },
        _ => SecretError::Io {
            action: "read",
            path: path.into(),
            cause,
        },
    };
    // A pipe lets a secret manager supply the secret without storing it.
    let kind = fs::metadata(path).map_err(failed)?.file_type();
    if !kind.is_file() && !kind.is_fifo() {
        return Err(failed(io::Error::other("it is not a regular file")));
    }
    let file = File::open(path).map_err(failed)?;
    let mode = file.metadata().map_err(failed)?.mode() & 0o7777;
    if is_exposed(mode, path, &file) {
        return Err(SecretError::Exposed {
            path: path.into(),
            mode,
        });
    }
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX));
    file.take(FILE_BYTES_MAX as u64)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    parse(&mut bytes).map_err(|cause| SecretError::Content {
        path: path.into(),
        cause: Box::new(cause),
    })
}

/// Only the owner may write. Other users may read only a mounted secret, whose mode the container
/// runtime chooses.
fn is_exposed(mode: u32, path: &Path, file: &File) -> bool {
    let in_container_secrets = || {
        path.canonicalize()
            .is_ok_and(|path| path.starts_with(CONTAINER_SECRETS))
    };
    mode & 0o022 != 0 || (mode & 0o004 != 0 && !is_read_only_mount(file) && !in_container_secrets())
}

fn is_read_only_mount(file: &File) -> bool {
    use rustix::fs::{StatVfsMountFlags, fstatvfs};
    fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY))
}

fn parse(bytes: &mut Vec<u8>) -> Result<Secret, SecretError> {
    // Windows PowerShell writes UTF-16. A secret is ASCII, so every other byte is zero.
    if matches!(bytes[..], [0xff, 0xfe, ..] | [0xfe, 0xff, ..]) {
        bytes.drain(..2);
        bytes.retain(|byte| *byte != 0);
    }
    let text = std::str::from_utf8(bytes).map_err(|_| SecretError::Malformed)?;
    text.trim_start_matches('\u{feff}').trim().parse()
}
