//! Claims a data directory: makes it private and locks it, without changing another program's files.

use std::fs::{self, File, OpenOptions, Permissions, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use super::health::DataFile;
use super::maintenance;
use crate::error::{StoreError, WriteFault, failed};
use crate::host::filesystem;

const LOCK: &str = "lock";
const LOCK_BYTES_MAX: u64 = 16;
/// New files in a directory with this mode bit get its group.
const SET_GROUP_ID: u32 = 0o2000;
/// The only entry of a new ext4 volume.
const LOST_AND_FOUND: &str = "lost+found";
/// Name prefixes of a node's files, other than the lock file.
const OWN_PREFIXES: [&str; 10] = [
    "state.json",
    "absent.json",
    "kv.log",
    "kv-backup-",
    "tags.json",
    "http.token",
    "http.read-token",
    "http.service-token",
    maintenance::FILE,
    "control.sock",
];

/// Creates the directory with mode 0700. An existing one is given that mode only if it is empty or a
/// node has used it. File names alone do not prove that a node has used it: `/run`, for example, has an
/// entry named `lock`.
///
/// Only the directory's owner can change the mode. The node may run as another user, for example on a
/// volume with group access. It then accepts the existing mode, unless the directory is world-writable.
pub(crate) fn make_private(
    dir: &Path,
    has_state: impl FnOnce() -> Result<bool, StoreError>,
) -> Result<(), StoreError> {
    if !has_lock(dir) {
        filesystem::create(dir, 0o700).map_err(failed("create the data directory", dir))?;
    }
    if !needs_private_mode(dir, has_state)? {
        return Ok(());
    }
    let failed = || failed("restrict access to the data directory", dir);
    let mode = fs::metadata(dir).map_err(failed())?.mode();
    match fs::set_permissions(dir, Permissions::from_mode(mode & SET_GROUP_ID | 0o700)) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && mode & 0o002 == 0 => {
            Ok(())
        }
        changed => changed.map_err(failed()),
    }
}

/// Whether other users can access an existing directory. Returns an error if they can and the
/// directory is not a node's.
pub(crate) fn needs_private_mode(
    dir: &Path,
    has_state: impl FnOnce() -> Result<bool, StoreError>,
) -> Result<bool, StoreError> {
    let failed = || failed("use the data directory", dir);
    let mode = fs::metadata(dir).map_err(failed())?.permissions().mode();
    if mode & 0o077 == 0 {
        return Ok(false);
    }
    if !has_state()? && !is_unshared(dir).map_err(failed())? {
        return Err(failed()(io::Error::other(
            "the directory contains unrelated files and is accessible to other users: use an empty or new directory",
        )));
    }
    Ok(true)
}

/// Whether a directory without a readable state file is free of other programs' files. That holds
/// if it is empty, if it has a lock file as [`lock`] writes it, or if it has only a node's files
/// and a lock file that a full disk left empty. The lock's group permissions are ignored, because
/// container runtimes add them to volumes.
fn is_unshared(dir: &Path) -> io::Result<bool> {
    let (mut entries, path) = (fs::read_dir(dir)?, dir.join(LOCK));
    if !is_pid_file(&path) {
        // Maintenance can be set before the first start.
        let is_expected = |name| name == LOST_AND_FOUND || name == maintenance::FILE;
        return Ok(entries.all(|entry| entry.is_ok_and(|it| is_expected(it.file_name()))));
    }
    let is_own = |entry: fs::DirEntry| {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        name == LOCK || OWN_PREFIXES.iter().any(|own| name.starts_with(own))
    };
    let lock = fs::metadata(path)?;
    let is_written = lock.len() > 0 && lock.permissions().mode() & 0o007 == 0;
    Ok(is_written || entries.all(|entry| entry.is_ok_and(is_own)))
}

/// Whether this is a regular file that holds at most a process id, or the zero bytes that a power
/// loss leaves.
fn is_pid_file(path: &Path) -> bool {
    let is_expected = |byte: &u8| byte.is_ascii_digit() || *byte == 0;
    fs::symlink_metadata(path).is_ok_and(|file| file.is_file() && file.len() <= LOCK_BYTES_MAX)
        && fs::read(path).is_ok_and(|text| text.trim_ascii_end().iter().all(is_expected))
}

/// Whether the directory has a lock file. A node creates it before any other file of its own.
pub(crate) fn has_lock(dir: &Path) -> bool {
    dir.join(LOCK).is_file()
}

/// Whether a node is running on the directory.
pub(super) fn is_locked(dir: &Path) -> bool {
    File::open(dir.join(LOCK))
        .is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// Fails if the directory of a running node has neither its lock file nor its state file. It may then be
/// the empty mount point of a volume, and new files would hide that.
pub(crate) fn require_claimed(dir: &Path) -> Result<(), StoreError> {
    require(&dir.join(LOCK)).or_else(|_| require(&dir.join(DataFile::State.name())))
}

/// Fails if a file that the node has written is gone. Any other error is left to the write.
pub(super) fn require(file: &Path) -> Result<(), StoreError> {
    if persists(|| matches!(file.try_exists(), Ok(false))) {
        return Err(WriteFault::Deleted.at(file));
    }
    Ok(())
}

/// Whether several looks at a file all find a fault. On some FUSE volumes, one look can miss a file
/// while the node renames another over it. The next look waits for that rename.
pub(super) fn persists(has_fault: impl Fn() -> bool) -> bool {
    const LOOKS: usize = 3;
    (0..LOOKS).all(|_| has_fault())
}

/// Locks the directory. The lock lasts as long as the returned file is open, so even a crash
/// releases it.
pub(crate) fn lock(dir: &Path) -> Result<File, StoreError> {
    let path = dir.join(LOCK);
    let mut options = OpenOptions::new();
    options
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600);
    let mut file = options.open(&path).map_err(failed("open", &path))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut text = String::new();
            let read = file.take(LOCK_BYTES_MAX).read_to_string(&mut text);
            let holder = read.ok().and_then(|_| text.trim().parse().ok());
            return Err(StoreError::InUse {
                dir: dir.to_owned(),
                holder,
            });
        }
        Err(TryLockError::Error(cause)) => return Err(failed("lock", &path)(cause)),
    }
    // The process id is only for the error message above. The lock does not depend on it.
    if is_pid_file(&path) {
        let _ = file
            .set_len(0)
            .and_then(|()| writeln!(file, "{}", std::process::id()));
    }
    Ok(file)
}
