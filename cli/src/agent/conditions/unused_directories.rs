//! Finds the data that a host left under another node name.
//!
//! The default data directory is named after the node, so a host whose name or address changed
//! starts with an empty directory beside its old one. An old one that holds nothing is not reported.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use convoke_core::NodeName;
use convoke_core::remedy::{Source, Step};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::Kind;
use crate::agent::stored_state::{self, Owner};
use crate::model::conditions::Condition;

/// The most entries of the parent directory that are examined.
const ENTRIES_MAX: usize = 4096;
/// The most directories that are reported.
const REPORTED_MAX: usize = 3;
/// Time between two looks at the directories, while there are any.
const INTERVAL: Duration = Duration::from_secs(2);

/// The data directory of another node name, which no node has used since this node's was created.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UnusedDirectory {
    pub(super) name: NodeName,
    pub(super) path: PathBuf,
    /// Its stored `cluster.name`, if that is readable. A start under another one is refused.
    pub(super) cluster: Option<String>,
    /// This node's name.
    pub(super) local: NodeName,
}

/// The directories that are still unused. Clones share the list.
#[derive(Clone, Debug, Default)]
pub(crate) struct UnusedDirectories(watch::Sender<Vec<UnusedDirectory>>);

impl UnusedDirectories {
    /// Finds them beside `data_dir`, and drops each once it is used or deleted. Call this before the
    /// node creates `data_dir`.
    pub(crate) fn follow(name: &NodeName, data_dir: &Path) -> Self {
        let created = match fs::metadata(data_dir.join("lock")) {
            Ok(lock) => lock.created().unwrap_or(SystemTime::UNIX_EPOCH),
            Err(_) => SystemTime::now(),
        };
        let list = watch::Sender::new(find(name, data_dir, created));
        tokio::spawn(prune(list.clone(), created));
        Self(list)
    }

    /// Never waits for the disk.
    pub(crate) fn current(&self) -> Vec<UnusedDirectory> {
        self.0.borrow().iter().take(REPORTED_MAX).cloned().collect()
    }
}

impl UnusedDirectory {
    pub(super) fn condition(&self) -> Condition {
        let (name, path) = (&self.name, self.path.display());
        let message = format!("{path} holds the data of {name}, which this node does not use");
        let mut steps = vec![format!(
            "If this node was renamed by mistake, set node.name to {name} again"
        )];
        steps.extend(self.copy());
        steps.push(Kind::UnusedDataDirectory.remedy().into());
        Kind::UnusedDataDirectory.advising(message, steps.join(". "))
    }

    /// How to copy its keys into this node's cluster.
    fn copy(&self) -> Option<String> {
        let import = Step::Import {
            source: Source::Agent {
                name: &self.name,
                cluster: self.cluster.as_ref()?,
                dir: &self.path,
            },
            node: Some(&self.local),
        };
        Some(format!(
            "The directory may have keys. {}",
            import.sentence()
        ))
    }
}

impl fmt::Display for UnusedDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let condition = self.condition();
        write!(f, "{}. {}", condition.message, condition.remedy)
    }
}

fn find(own: &NodeName, data_dir: &Path, created: SystemTime) -> Vec<UnusedDirectory> {
    let entries = data_dir.parent().and_then(|it| fs::read_dir(it).ok());
    let mut found = Vec::new();
    for entry in entries.into_iter().flatten().flatten().take(ENTRIES_MAX) {
        let (path, file_name) = (entry.path(), entry.file_name());
        let name = file_name.to_str().and_then(|it| it.parse().ok());
        if let Some(name) = name.filter(|name: &NodeName| name != own)
            && path != data_dir
            && is_older(&path, created)
            && !stored_state::is_blank(&path)
            && !is_locked(&path)
        {
            let owner = Owner::of(&path);
            // A directory that was moved aside, as to `a@host.old`, only looks like a node's.
            if owner.as_ref().is_some_and(|owner| owner.node != name) {
                continue;
            }
            found.push(UnusedDirectory {
                name,
                path,
                cluster: owner.map(|owner| owner.cluster_name),
                local: own.clone(),
            });
        }
    }
    found.sort();
    found
}

/// Every node writes `state.json` when it starts, so this need not test the lock. Doing that could
/// keep a node from starting.
async fn prune(list: watch::Sender<Vec<UnusedDirectory>>, created: SystemTime) {
    let mut unused = list.borrow().clone();
    while !unused.is_empty() {
        sleep(INTERVAL).await;
        let look = spawn_blocking(move || {
            unused.retain(|it| is_older(&it.path, created));
            unused
        });
        // The look fails only if the runtime is shutting down.
        let Ok(remaining) = look.await else { return };
        list.send_replace(remaining.clone());
        unused = remaining;
    }
}

fn is_older(data_dir: &Path, created: SystemTime) -> bool {
    let written = fs::metadata(data_dir.join("state.json")).and_then(|it| it.modified());
    written.is_ok_and(|at| at <= created)
}

fn is_locked(data_dir: &Path) -> bool {
    let lock = File::open(data_dir.join("lock"));
    lock.is_ok_and(|lock| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)))
}
