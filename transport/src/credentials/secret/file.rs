//! Reads and replaces files that hold secrets: their type, permissions and size.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, fchown};
use std::path::Path;

use rustix::fs::{Access, StatVfsMountFlags, access, fstatvfs, statvfs};

use crate::host::atomic_file::{self, directory_of};
use zeroize::Zeroizing;

use super::SecretError;

const FILE_BYTES_MAX: usize = 64 << 10;
/// Where Docker and Podman mount secrets.
const CONTAINER_SECRETS: &str = "/run/secrets";

pub(super) fn read(path: &Path) -> Result<Zeroizing<Vec<u8>>, SecretError> {
    let failed = |cause: io::Error| match cause.kind() {
        io::ErrorKind::NotFound => SecretError::Missing { path: path.into() },
        _ => SecretError::Io {
            action: "read",
            path: path.into(),
            cause: crate::host::filesystem::explain_denial(path, cause),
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
    let mut bytes = Zeroizing::new(Vec::with_capacity(FILE_BYTES_MAX + 1));
    file.take(FILE_BYTES_MAX as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(SecretError::Content {
            path: path.into(),
            cause: Box::new(SecretError::Malformed),
        });
    }
    Ok(bytes)
}

/// Whether the mode gives other users too much access. The file may be group-writable only on a
/// shared volume, and never world-writable. It may be world-readable only if it is a mounted secret,
/// whose mode the container runtime chooses.
pub(crate) fn is_exposed(mode: u32, path: &Path, file: &File) -> bool {
    mode & 0o002 != 0
        || (mode & 0o020 != 0 && !is_shared_with_group(path, file))
        || (mode & 0o004 != 0 && !is_read_only_mount(file) && !is_container_secret(path))
}

fn is_container_secret(path: &Path) -> bool {
    path.canonicalize()
        .is_ok_and(|path| path.starts_with(CONTAINER_SECRETS))
}

/// Like the exceptions of [`is_exposed`], but without opening the file, which may be a pipe.
pub(super) fn may_be_world_readable(path: &Path) -> bool {
    statvfs(path).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY))
        || is_container_secret(path)
}

/// Whether the file's directory is set-group-ID or writable for the file's group. At every mount,
/// the kubelet shares a volume and all its files with the group in this way, which undoes any
/// `chmod`.
fn is_shared_with_group(path: &Path, file: &File) -> bool {
    let directory = path
        .canonicalize()
        .and_then(|it| directory_of(&it).metadata());
    matches!(
        (directory, file.metadata()),
        (Ok(directory), Ok(file)) if directory.gid() == file.gid() && directory.mode() & 0o2020 != 0
    )
}

fn is_read_only_mount(file: &File) -> bool {
    fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY))
}

/// Whether [`replace`] can be expected to work: neither the file nor its directory is read-only.
pub(crate) fn is_replaceable(path: &Path) -> bool {
    path.canonicalize().is_ok_and(|path| {
        access(directory_of(&path), Access::WRITE_OK).is_ok()
            && File::open(&path).is_ok_and(|file| !is_read_only_mount(&file))
    })
}

/// Writes a file atomically and durably, following symbolic links. A new file gets `mode` and,
/// if root creates it, the owner of its directory. An
/// existing file keeps its owner if this process may set it. It also keeps its permissions, except
/// that they are masked with `mode | 0o640`, or with `mode | 0o600` if its group changes.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let path = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = directory_of(&path);
    let fill = |file: &mut File| {
        let existing = path.metadata().ok();
        if existing.is_none() && rustix::process::geteuid().is_root() {
            let owner = directory.metadata()?;
            // This fails in a user namespace that does not map the owner.
            let _ = fchown(&*file, Some(owner.uid()), Some(owner.gid()));
        }
        let mode = existing.map_or(mode, |existing| {
            let has_same_group = fchown(&*file, None, Some(existing.gid())).is_ok();
            let _ = fchown(&*file, Some(existing.uid()), None);
            // A private file never inherits access for all users. It keeps group access only if it
            // also keeps its group.
            existing.mode() & (mode | if has_same_group { 0o640 } else { 0o600 })
        });
        file.set_permissions(Permissions::from_mode(mode))?;
        file.write_all(bytes)
    };
    atomic_file::replace(&path, fill)
}

/// Excludes other processes that update files in the same directory, until the result is dropped.
pub(crate) fn lock_directory(file: &Path) -> io::Result<File> {
    let directory = File::open(directory_of(&file.canonicalize()?))?;
    directory.lock()?;
    Ok(directory)
}
