//! Creates directories that survive a power loss, explains a denied access, and allows for network file systems.
//!
//! A directory's name is stored in its parent. Until the parent is synced, a power loss can remove
//! the directory together with the files that were synced inside it.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

use rustix::process::{getegid, geteuid};

/// Creates a directory and its missing ancestors with `mode`, and syncs the parent of each. If `dir`
/// already exists, its parent is still synced, because whoever created `dir` may not have done so. Blocks.
pub(crate) fn create(dir: &Path, mode: u32) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = dir.ancestors().take_while(|path| !path.exists()).count();
    let created = DirBuilder::new().recursive(true).mode(mode).create(&dir);
    created.map_err(|error| explain_existing(&dir, error))?;
    let mut parents = dir.ancestors().skip(1).take(missing.max(1));
    parents.try_for_each(sync_parent)
}

/// The mount point of an absent volume exists, but cannot be examined. Only the second error says why.
fn explain_existing(dir: &Path, error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::AlreadyExists {
        return error;
    }
    // `NotFound` stands for a symbolic link without a target.
    let cause = dir.metadata().err();
    cause
        .filter(|cause| cause.kind() != ErrorKind::NotFound)
        .unwrap_or(error)
}

/// Extends a permission error with the owner and mode of `path`, and with the user and group of
/// this process. If `path` cannot be examined, its nearest ancestor that can be is described
/// instead. Any other error is returned as it is.
pub(crate) fn explain_denial(path: &Path, error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error;
    }
    let mut ancestors = path.ancestors();
    let Some((path, found)) = ancestors.find_map(|it| Some((it.display(), it.metadata().ok()?)))
    else {
        return error;
    };
    let (owner, group, mode) = (found.uid(), found.gid(), found.mode() & 0o7777);
    let (user, own_group) = (geteuid().as_raw(), getegid().as_raw());
    let message = format!(
        "{error}; {path} belongs to {owner}:{group} with mode {mode:04o}, and this process runs as {user}:{own_group}"
    );
    io::Error::new(error.kind(), message)
}

/// Makes the names in a directory durable. Some network file systems have no such operation, because
/// their server completes a rename before it replies. Blocks.
///
/// # Errors
/// If the directory cannot be opened or written to the disk.
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    let synced = File::open(dir)?.sync_all();
    synced.or_else(|error| match error.kind() {
        ErrorKind::InvalidInput | ErrorKind::Unsupported => Ok(()),
        _ => Err(error),
    })
}

/// The length of a file according to its server, if the system can ask for that. For FUSE and network file
/// systems, the kernel otherwise answers from a cache. Blocks.
#[cfg(target_os = "linux")]
pub(crate) fn uncached_len(path: &Path) -> Option<u64> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

    let file = statx(CWD, path, AtFlags::STATX_FORCE_SYNC, StatxFlags::SIZE);
    Some(file.ok()?.stx_size)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn uncached_len(_: &Path) -> Option<u64> {
    None
}

/// Skips a parent that this user may not read, or that is read-only, such as the root around a
/// container's volume.
fn sync_parent(parent: &Path) -> io::Result<()> {
    sync_directory(parent).or_else(|error| match error.kind() {
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Ok(()),
        _ => Err(error),
    })
}
