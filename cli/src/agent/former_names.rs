//! Finds the data that a host left under another node name.
//!
//! The default data directory is named after the node, so a host whose name or address changed
//! starts with an empty directory beside its old one.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::time::SystemTime;

use convoke_core::NodeName;

/// The most entries of the parent directory that are examined.
const ENTRIES_MAX: usize = 4096;
/// The most directories that are reported.
const REPORTED_MAX: usize = 3;

/// Warnings about the data directories beside `data_dir` that no node has used since `data_dir` was
/// created. Call this before the node creates `data_dir`.
pub(super) fn warnings(name: &NodeName, data_dir: &Path) -> Vec<String> {
    let created = match fs::metadata(data_dir.join("lock")) {
        Ok(lock) => lock.created().unwrap_or(SystemTime::UNIX_EPOCH),
        Err(_) => SystemTime::now(),
    };
    let entries = data_dir.parent().and_then(|it| fs::read_dir(it).ok());
    let mut found = Vec::new();
    for entry in entries.into_iter().flatten().flatten().take(ENTRIES_MAX) {
        let (path, file_name) = (entry.path(), entry.file_name());
        let other = file_name.to_str().and_then(|it| it.parse().ok());
        let written = || fs::metadata(path.join("state.json"))?.modified();
        if let Some(other) = other.filter(|other: &NodeName| other != name)
            && path != data_dir
            && written().is_ok_and(|at| at <= created)
            && !is_in_use(&path)
        {
            found.push((other, path));
        }
    }
    found.sort();
    found.truncate(REPORTED_MAX);
    let warning = |(other, path): (NodeName, std::path::PathBuf)| {
        format!(
            "{} holds the data of {other}, which this node does not use. If that was this host's name, \
             set node.name to it again. To copy its keys instead, run `convoke start --node-name {other} \
             --listen 127.0.0.1:0 --discovery manual`, and pipe its `kv list --json --stale` into \
             `kv import -` here. If it is obsolete, delete it",
            path.display()
        )
    };
    found.into_iter().map(warning).collect()
}

fn is_in_use(data_dir: &Path) -> bool {
    let lock = File::open(data_dir.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}
