//! The registry of this user's nodes on this machine. Commands use it to find a node by name.
//!
//! A running node keeps a locked entry in the run directory with the path of its control socket. An
//! entry is stale if its socket refuses connections, or if its socket is missing and the entry is
//! not locked. Whoever finds a stale entry removes it. The lock alone cannot decide, because
//! some file systems have no locks.

use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use convoke::atomic_file;
use convoke_core::NodeName;
use rustix::fs::{Access, access};
use serde::{Deserialize, Serialize};
use tokio::net::UnixStream;

/// Time within which a node recreates its deleted entry or control socket.
pub(crate) const REPAIR_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for connecting to a control socket. A timeout does not make its entry stale.
const ANSWER_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of entries that are read. Further entries are ignored.
const ENTRIES_MAX: usize = 4096;
/// Size limit of an entry's file.
const ENTRY_BYTES_MAX: u64 = 64 * 1024;

/// The record of a running node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    pub(crate) name: NodeName,
    pub(crate) pid: u32,
    /// The control socket.
    pub(crate) socket: PathBuf,
    pub(crate) data_dir: PathBuf,
    /// The gossip address.
    pub(crate) gossip: SocketAddr,
}

/// The run directory.
#[derive(Clone, Debug)]
pub(crate) struct Registry {
    folder: PathBuf,
}

/// This process's entry, which is removed when this is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    registry: Registry,
    path: PathBuf,
    entry: Entry,
    /// The open entry, which holds the lock.
    file: File,
}

impl Registry {
    /// The registry in this directory, which need not exist.
    pub(crate) fn new(folder: PathBuf) -> Self {
        Self { folder }
    }

    /// Creates the directory with mode 0700.
    ///
    /// # Errors
    /// If it cannot be created, or exists and is not writable.
    pub(crate) fn prepare(&self) -> io::Result<()> {
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.folder)?;
        Ok(access(&self.folder, Access::WRITE_OK)?)
    }

    /// Adds a node whose control socket is already listening.
    ///
    /// # Errors
    /// If the entry cannot be written.
    pub(crate) fn register(&self, entry: Entry) -> io::Result<Registration> {
        let path = self.folder.join(file_name(&entry.name));
        Ok(Registration {
            registry: self.clone(),
            file: self.write(&path, &entry)?,
            path,
            entry,
        })
    }

    fn write(&self, path: &Path, entry: &Entry) -> io::Result<File> {
        self.prepare()?;
        let mut locked = None;
        atomic_file::replace(path, |file| {
            // An error is ignored: on a file system without locks, the socket alone shows that the node
            // is running.
            let _ = locked.insert(file.try_clone()?).try_lock();
            file.write_all(&serde_json::to_vec_pretty(entry)?)
        })?;
        Ok(locked.expect("the file was filled"))
    }

    /// The running nodes, sorted by name.
    pub(crate) async fn running(&self) -> Vec<Entry> {
        let mut found = Vec::new();
        for path in self.entries() {
            let Some(entry) = read(&path) else { continue };
            match liveness(&entry.socket).await {
                Liveness::Answers => found.push(entry),
                Liveness::Missing | Liveness::Unknown if is_locked(&path) => found.push(entry),
                Liveness::Dead | Liveness::Missing => clear(&path, &entry),
                Liveness::Unknown => {}
            }
        }
        found.sort_by(|a, b| a.name.cmp(&b.name));
        found
    }

    fn entries(&self) -> Vec<PathBuf> {
        let Ok(entries) = fs::read_dir(&self.folder) else {
            return Vec::new();
        };
        let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
        paths
            .filter(|path| path.extension().is_some_and(|end| end == "json"))
            .take(ENTRIES_MAX)
            .collect()
    }
}

impl Registration {
    /// The control socket.
    pub(crate) fn socket(&self) -> &Path {
        &self.entry.socket
    }

    /// The entry's file.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Records that the control socket has another path.
    pub(crate) fn move_socket(&mut self, socket: PathBuf) -> io::Result<()> {
        let entry = Entry {
            socket,
            ..self.entry.clone()
        };
        self.file = self.registry.write(&self.path, &entry)?;
        self.entry = entry;
        Ok(())
    }

    /// Writes the entry again if it was deleted.
    pub(crate) fn restore(&mut self) -> io::Result<()> {
        if !self.path.exists() {
            self.file = self.registry.write(&self.path, &self.entry)?;
        }
        Ok(())
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        clear(&self.path, &self.entry);
    }
}

/// The state of a control socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Liveness {
    /// It accepts connections.
    Answers,
    /// It refuses connections.
    Dead,
    /// The socket file does not exist.
    Missing,
    /// It is inaccessible, for example because another user owns it, or it did not respond in time.
    Unknown,
}

/// Tests a control socket by connecting to it.
pub(crate) async fn liveness(socket: &Path) -> Liveness {
    match tokio::time::timeout(ANSWER_WAIT, UnixStream::connect(socket)).await {
        Ok(Ok(_)) => Liveness::Answers,
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => Liveness::Dead,
        Ok(Err(error)) if error.kind() == io::ErrorKind::NotFound => Liveness::Missing,
        Ok(Err(_)) | Err(_) => Liveness::Unknown,
    }
}

fn is_locked(path: &Path) -> bool {
    File::open(path)
        .is_ok_and(|file| matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// The name of an entry's file. It has the node's id in place of the host, because the full node
/// name may be too long for a file name.
fn file_name(name: &NodeName) -> String {
    format!("{}-{}.json", name.local_part(), name.id())
}

fn read(path: &Path) -> Option<Entry> {
    let small = fs::metadata(path).ok()?.len() <= ENTRY_BYTES_MAX;
    small
        .then(|| fs::read(path).ok())
        .flatten()
        .and_then(|bytes| serde_json::from_slice(&bytes).ok())
}

/// Removes an entry, unless another process has replaced it with its own.
fn clear(path: &Path, entry: &Entry) {
    if read(path).as_ref() == Some(entry) {
        // Another process may have removed it first.
        let _ = fs::remove_file(path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::net::UnixListener;

    fn entry(folder: &Path, name: &str) -> Entry {
        Entry {
            name: name.parse().unwrap(),
            pid: std::process::id(),
            socket: folder.join(format!("{name}.sock")),
            data_dir: folder.join(name),
            gossip: "127.0.0.1:4370".parse().unwrap(),
        }
    }

    #[tokio::test]
    async fn nodes_that_answer_are_listed_by_name() {
        let folder = tempfile::tempdir().unwrap();
        let registry = Registry::new(folder.path().join("run"));
        let (b, a) = (
            entry(folder.path(), "b@127.0.0.1"),
            entry(folder.path(), "a@127.0.0.1"),
        );
        let _sockets = [&b, &a].map(|entry| UnixListener::bind(&entry.socket).unwrap());
        let _kept = [&b, &a].map(|entry| registry.register(entry.clone()).unwrap());
        assert_eq!(registry.running().await, [a, b]);
    }

    #[tokio::test]
    async fn stale_entries_are_removed() {
        let folder = tempfile::tempdir().unwrap();
        let registry = Registry::new(folder.path().to_path_buf());
        let never_bound = entry(folder.path(), "a@127.0.0.1");
        let closed = entry(folder.path(), "b@127.0.0.1");
        drop(UnixListener::bind(&closed.socket).unwrap());
        for entry in [never_bound, closed] {
            let registration = registry.register(entry).unwrap();
            registration.file.unlock().unwrap();
            std::mem::forget(registration);
        }
        assert_eq!(registry.entries().len(), 2);
        assert!(registry.running().await.is_empty());
        assert!(registry.entries().is_empty());
    }

    #[tokio::test]
    async fn a_stopping_node_removes_only_its_own_entry() {
        let folder = tempfile::tempdir().unwrap();
        let registry = Registry::new(folder.path().to_path_buf());
        let first = entry(folder.path(), "a@127.0.0.1");
        let second = Entry {
            pid: first.pid + 1,
            ..first.clone()
        };
        let registration = registry.register(first).unwrap();
        let _later = registry.register(second).unwrap();
        drop(registration);
        assert_eq!(registry.entries().len(), 1);
    }

    #[tokio::test]
    async fn unrelated_files_are_neither_listed_nor_touched() {
        let folder = tempfile::tempdir().unwrap();
        let registry = Registry::new(folder.path().to_path_buf());
        for (name, text) in [("x.json", "{"), ("notes.txt", "hello")] {
            fs::write(folder.path().join(name), text).unwrap();
        }
        assert!(registry.running().await.is_empty());
        assert!(folder.path().join("x.json").exists() && folder.path().join("notes.txt").exists());
    }

    #[test]
    fn the_run_directory_has_mode_0700() {
        let folder = tempfile::tempdir().unwrap();
        let registry = Registry::new(folder.path().join("run"));
        registry.prepare().unwrap();
        let mode = fs::metadata(folder.path().join("run"))
            .unwrap()
            .permissions()
            .mode();
        assert_eq!(mode & 0o777, 0o700);
    }
}
