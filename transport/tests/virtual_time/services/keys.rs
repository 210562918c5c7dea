//! What the tests of keys have in common.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use convoke::testing::{Cluster, Host};
use convoke::{Key, Node, Phase, ServiceError};
use tokio::time::sleep;

use crate::common::*;

/// The names of the keys, once the node can tell.
pub(super) async fn keys(node: &Node) -> Vec<String> {
    let entries = node.kv().list("").await.unwrap();
    entries.iter().map(|it| it.key().name.to_string()).collect()
}

/// Waits until all running nodes are ready, and list exactly these keys.
pub(super) async fn all_list(limit: Duration, cluster: &Cluster, expected: &[&str]) {
    for node in cluster.nodes() {
        let mut listed = Err(ServiceError::Synchronizing);
        let matches = async {
            while !listed.as_ref().is_ok_and(|it: &Vec<_>| it == expected) {
                sleep(ms(10)).await;
                let entries = node.kv().list("").await;
                listed =
                    entries.map(|all| all.iter().map(|it| it.key().name.to_string()).collect());
            }
        };
        let waited = tokio::time::timeout(limit, matches).await;
        assert!(
            waited.is_ok(),
            "{node:?} lists {listed:?}, not {expected:?}"
        );
        assert_eq!(node.lifecycle().phase, Phase::Ready, "{node:?}");
    }
}

/// Asserts that the node refuses all that needs the cluster's keys, and is unready. Takes 15 s.
pub(super) async fn assert_cannot_tell(node: &Node) {
    let kv = node.kv();
    let (get, list, put, delete) = tokio::join!(
        kv.get("key"),
        kv.list(""),
        kv.put("refused", ""),
        kv.delete("key")
    );
    for result in [get.map(drop), list.map(drop), put, delete.map(drop)] {
        assert_eq!(result, Err(ServiceError::Synchronizing), "{node:?}");
    }
    assert_ne!(node.lifecycle().phase, Phase::Ready, "{node:?}");
}

pub(super) fn owned(node: &Node, name: &str) -> Key {
    Key::owned(node.name(), name)
}

/// Waits until every running node has stored what each of them holds.
pub(super) async fn replicate(cluster: &Cluster) {
    sleep(secs(3)).await;
    for node in cluster.nodes() {
        node.flush().await.unwrap();
    }
}

/// Flips a bit of the stopped node's `kv.log`, at the offset that `at` derives from its size.
pub(super) fn damage_log(host: &Host, at: impl FnOnce(usize) -> usize) {
    let path = data_dir(host).join("kv.log");
    let mut bytes = fs::read(&path).unwrap();
    let at = at(bytes.len());
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Names the host's node `LOCAL@ADDRESS`, and keeps its data under that name in `volume`, as the agent
/// does. A volume that moves to another host then has the directory of a former name.
pub(super) fn mount(host: &Host, local: &str, volume: &Path) -> PathBuf {
    let name = name(&format!("{local}@{}", host.address().ip()));
    let dir = volume.join(name.as_str());
    host.configure(|options| {
        options.name = name;
        options.data_dir = Some(dir.clone());
    });
    dir
}
