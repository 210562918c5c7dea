//! The key-value state: replication, storage and changes of cluster.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};

use convoke::{Key, KvChange, Node, Options, Secret, ServiceError, StreamExt as _};

use super::in_time;
use crate::common::{address, fleet, options, until};

async fn start(name: &str, secret: &Secret, dir: &Path) -> Node {
    let data_dir = Some(dir.to_owned());
    let options = Options {
        data_dir,
        ..options(name, secret)
    };
    Node::start(options).await.unwrap()
}

async fn keys(node: &Node) -> Vec<String> {
    let entries = node.kv().list("").await.unwrap();
    entries
        .iter()
        .map(|entry| entry.key().name.to_string())
        .collect()
}

#[tokio::test]
async fn unused_services_send_nothing_and_write_no_file() {
    let dir = tempfile::tempdir().unwrap();
    let node = start("a@127.0.0.1", &Secret::generate(), dir.path()).await;
    assert_eq!(node.kv().get("key").await, Ok(None));
    node.shutdown().await;
    assert_eq!(node.stats().services, Default::default());
    assert!(!dir.path().join("kv.log").exists());
    assert_eq!(node.kv().put("key", "").await, Err(ServiceError::Stopped));
}

#[tokio::test]
async fn a_watch_sees_present_keys_changes_and_the_end_of_an_owner() {
    let nodes = fleet(3, |_| ()).await;
    nodes[1].kv().put("app/present", "1").await.unwrap();
    let mut watch = nodes[1].kv().watch("app/").await.unwrap();
    let owned = Key::owned(nodes[0].name(), "app/owned");
    nodes[0].kv().put("other", "2").await.unwrap();
    nodes[0].kv().put(owned.clone(), "3").await.unwrap();
    for (key, value) in [("app/present".into(), b"1"), (owned.clone(), b"3")] {
        let Some(Ok(KvChange::Put(entry))) = in_time(watch.next()).await else {
            panic!("no put of {key}");
        };
        assert_eq!((entry.key(), entry.value()), (&key, &value[..]));
    }
    nodes[0].abort();
    assert_eq!(
        in_time(watch.next()).await,
        Some(Ok(KvChange::Deleted(owned)))
    );
    nodes[1].abort();
    assert_eq!(in_time(watch.next()).await, None);
}

#[tokio::test]
async fn a_joiner_fetches_a_state_of_many_pages() {
    let nodes = fleet(2, |_| ()).await;
    nodes[1].leave().await.unwrap();
    for n in 0..100 {
        nodes[0]
            .kv()
            .put(format!("k{n}"), vec![n; 64 << 10])
            .await
            .unwrap();
    }
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    until("the state has arrived", || {
        let keys = nodes[1].stats().services.kv_keys;
        (keys != 100).then(|| keys.to_string())
    })
    .await;
    let entry = nodes[1].kv().get("k99").await.unwrap().unwrap();
    assert_eq!(entry.value(), vec![99; 64 << 10]);
}

#[tokio::test]
async fn a_leave_keeps_the_data_and_a_foreign_log_is_only_backed_up() {
    let (secret, dir) = (Secret::generate(), tempfile::tempdir().unwrap());
    let seed = Node::start(options("seed@127.0.0.1", &secret))
        .await
        .unwrap();
    let node = start("a@127.0.0.1", &secret, dir.path()).await;
    node.join(&address(&seed)).await.unwrap();
    node.kv().put("shared", "1").await.unwrap();
    let log_of_the_cluster = std::fs::read(dir.path().join("kv.log")).unwrap();
    node.leave().await.unwrap();
    node.abort();
    node.closed().await;

    let node = start("a@127.0.0.1", &secret, dir.path()).await;
    assert_eq!(keys(&node).await, ["shared"]);
    node.shutdown().await;

    std::fs::write(dir.path().join("kv.log"), log_of_the_cluster).unwrap();
    let node = start("a@127.0.0.1", &secret, dir.path()).await;
    assert!(keys(&node).await.is_empty());
    node.shutdown().await;
    let backup = std::fs::read_to_string(dir.path().join("kv-backup-1.json"));
    assert!(backup.unwrap().contains("shared"));
}

#[tokio::test]
async fn a_manual_join_replaces_the_data_even_if_the_cluster_id_stays() {
    let secret = Secret::generate();
    let mut nodes = Vec::new();
    for name in ["seed", "joiner"] {
        let mut options = options(&format!("{name}@127.0.0.1"), &secret);
        options.discovery = true;
        let node = Node::start(options).await.unwrap();
        node.kv().put(name, "1").await.unwrap();
        nodes.push(node);
    }
    assert_eq!(nodes[0].view().cluster_id(), nodes[1].view().cluster_id());
    nodes[1].join(&address(&nodes[0])).await.unwrap();
    let mut watch = nodes[1].kv().watch("seed").await.unwrap();
    in_time(watch.next()).await.unwrap().unwrap();
    for node in &nodes {
        assert_eq!(keys(node).await, ["seed"]);
    }
}

#[tokio::test]
async fn a_failing_disk_is_reported_and_the_write_is_stored_later() {
    let (secret, dir) = (Secret::generate(), tempfile::tempdir().unwrap());
    let node = start("a@127.0.0.1", &secret, dir.path()).await;
    let obstacle = dir.path().join("kv.log.new");
    std::fs::create_dir(&obstacle).unwrap();
    let written = node.kv().put("key", "value").await;
    assert!(
        matches!(written, Err(ServiceError::NotDurable(_))),
        "{written:?}"
    );
    let is_failing = |wanted| (node.stats().storage_failing != wanted).then(String::new);
    until("the failure is counted", || is_failing(true)).await;
    std::fs::remove_dir(&obstacle).unwrap();
    until("the retry succeeds", || is_failing(false)).await;
    node.abort();
    node.closed().await;
    assert_eq!(
        keys(&start("a@127.0.0.1", &secret, dir.path()).await).await,
        ["key"]
    );
}

/// Records the threads that wake it.
#[derive(Default)]
struct Threads(Mutex<Vec<ThreadId>>);

impl Wake for Threads {
    fn wake(self: Arc<Self>) {
        self.0.lock().unwrap().push(thread::current().id());
    }
}

#[tokio::test]
async fn a_large_fetch_is_not_merged_on_the_thread_of_the_failure_detector() {
    let nodes = fleet(2, |_| ()).await;
    nodes[1].leave().await.unwrap();
    let put = |n| nodes[0].kv().put(format!("k{n}"), "");
    let writes = futures_util::stream::iter(0..20_000).map(put);
    assert!(writes.buffered(64).all(async |it| it.is_ok()).await);
    let mut watch = nodes[1].kv().watch("k9999").await.unwrap();
    let threads = Arc::new(Threads::default());
    let waker = Waker::from(threads.clone());
    let polled = watch.poll_next_unpin(&mut Context::from_waker(&waker));
    assert!(polled.is_pending());

    nodes[1].join(&address(&nodes[0])).await.unwrap();
    assert!(in_time(nodes[1].ready()).await);
    assert_eq!(nodes[1].kv().list("").await.unwrap().len(), 20_000);
    // This test's runtime has one thread, on which both nodes run.
    let threads = threads.0.lock().unwrap();
    assert!(threads.len() == 1 && threads[0] != thread::current().id());
}
