//! Evidence of keys that a node has never received, and what an operator can do about it.
//!
//! All of it ends when the node has fetched the keys from a member. Otherwise a holder counts until it is
//! removed or runs without keys, and a file until it is moved away.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use convoke_core::remedy::{Source, Step, quoted};
use convoke_core::{Host, NodeName};
use serde::{Deserialize, Serialize};

use super::data_dir::is_locked;
use super::file::Store;
use super::kv_log::KvLog;
use crate::setting_names::either;

/// The most entries beside the data directory that are examined.
const ENTRIES_MAX: usize = 4096;

/// Why a node cannot tell which keys exist.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingKeys {
    /// Some of the members that have announced keys.
    pub(crate) holders: BTreeSet<NodeName>,
    pub(crate) files: BTreeSet<KeyFile>,
    /// A running member that waits for a holder which this node does not know.
    #[serde(skip)]
    pub(crate) waiting_member: Option<NodeName>,
}

/// A file or directory with keys that the node has not loaded.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct KeyFile {
    /// Absolute. A file in the data directory is stored by its name, so that the directory can move.
    pub(crate) path: PathBuf,
    pub(super) kind: Kind,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// The copy of a damaged `kv.log`.
    DamagedLog,
    /// The keys of a cluster that the node has lost with its `state.json`.
    Backup,
    /// The data directory that this host used under another name.
    Directory { node: NodeName, cluster: String },
}

impl MissingKeys {
    pub(crate) fn is_empty(&self) -> bool {
        self.holders.is_empty() && self.files.is_empty() && self.waiting_member.is_none()
    }

    /// The members that the remedy advises removing.
    #[doc(hidden)]
    pub fn holders(&self) -> impl Iterator<Item = &NodeName> {
        self.holders.iter()
    }

    /// What the node knows.
    pub fn cause(&self) -> String {
        let holders = (!self.holders.is_empty()).then(|| {
            let names: Vec<_> = self.holders.iter().map(NodeName::as_str).collect();
            format!("it has never received those of {}", names.join(", "))
        });
        let waiting = self.waiting_member.as_ref();
        let waiting = waiting.map(|it| format!("{it} waits for those of a member that is down"));
        let files = self.files.iter().map(KeyFile::cause);
        let causes: Vec<_> = files.chain(holders).chain(waiting).collect();
        format!(
            "this node cannot tell which keys exist: {}",
            causes.join(", and ")
        )
    }

    /// What the operator of `node` can do, in sentences without the last period.
    pub fn remedy(&self, node: &NodeName) -> String {
        let mut steps = vec!["Start or join a member that has the keys".to_owned()];
        steps.extend(self.files.iter().map(|it| it.remedy(node)));
        if !self.holders.is_empty() {
            let members: Vec<_> = self.holders.iter().cloned().collect();
            let remove = Step::Remove {
                members: &members,
                has_quorum: true,
            };
            steps.push(format!("To go on without them, {remove}"));
        }
        let waiting = self.waiting_member.as_ref();
        steps.extend(waiting.map(|it| format!("To go on without them, follow the remedy on {it}")));
        steps.join(". ")
    }
}

impl KeyFile {
    fn cause(&self) -> String {
        let path = self.path.display();
        match &self.kind {
            Kind::DamagedLog => format!("its key log was damaged, and is kept as {path}"),
            Kind::Backup => format!("it has lost its cluster, whose keys are in {path}"),
            Kind::Directory { node, .. } => format!("{path} has the keys of {node}"),
        }
    }

    fn remedy(&self, local: &NodeName) -> String {
        let path = self.path.to_string_lossy();
        let moved = PathBuf::from(format!("{path}.old"));
        let command = format!(
            "run `mv {} {}`",
            quoted(&path),
            quoted(&moved.to_string_lossy())
        );
        let rename = either(command, format!("rename {path} to {}", moved.display()));
        let import = |source| Step::Import {
            source,
            node: Some(local),
        };
        match &self.kind {
            Kind::DamagedLog => format!(
                "If there is none, {rename}: the node then serves the keys from before the damage, \
                 without later writes and deletions"
            ),
            Kind::Backup => {
                format!(
                    "If there is none, {rename}, and then {}",
                    import(Source::File(&moved))
                )
            }
            Kind::Directory { node, cluster } => {
                let source = Source::Agent {
                    name: node,
                    cluster,
                    dir: &self.path,
                };
                format!(
                    "If there is none, {}. To go on without these keys, only move the directory away",
                    import(source)
                )
            }
        }
    }

    /// Whether it is the directory of a node on loopback, such as one that ran with the defaults.
    pub(crate) fn is_of_loopback_node(&self) -> bool {
        let is_loopback = |host| matches!(host, Host::Ip(ip) if ip.is_loopback());
        matches!(&self.kind, Kind::Directory { node, .. } if is_loopback(node.host()))
    }

    /// A file that cannot be examined counts as present. Blocks.
    pub(crate) fn is_gone(&self) -> bool {
        matches!(self.path.try_exists(), Ok(false))
    }
}

/// The directories beside `dir` in which stopped nodes have kept keys, under names that differ from `name`
/// only in the host. None unless `dir` is named after its node. Blocks.
pub(super) fn former_directories(dir: &Path, name: &NodeName, cluster: &str) -> Vec<KeyFile> {
    let parent = dir.parent().filter(|_| dir.ends_with(name.as_str()));
    let entries = parent.and_then(|it| fs::read_dir(it).ok());
    let as_evidence = |entry: fs::DirEntry| {
        let path = entry.path();
        let node: NodeName = entry.file_name().to_str()?.parse().ok()?;
        let is_former = node != *name
            && node.local_part() == name.local_part()
            && KvLog::exists(&path)
            && !is_locked(&path)
            && Store::peek(&path).is_some_and(|it| it.node == node && it.cluster_name == cluster)
            && KvLog::has_cluster_keys(&path);
        let cluster = cluster.to_owned();
        let kind = Kind::Directory { node, cluster };
        is_former.then_some(KeyFile { path, kind })
    };
    let entries = entries.into_iter().flatten().flatten();
    entries.take(ENTRIES_MAX).filter_map(as_evidence).collect()
}
