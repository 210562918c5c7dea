//! The key-value state.

use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::thread::{self, ThreadId};

use convoke::{Key, KvChange, StreamExt as _};

use crate::common::*;

#[tokio::test]
async fn a_watch_sees_present_keys_changes_and_the_end_of_an_owner() {
    let nodes = fleet(3, |_| ()).await;
    nodes[1].kv().put("app/present", "1").await.unwrap();
    let mut watch = nodes[1].kv().watch("app/").await.unwrap();
    let owned = Key::owned(nodes[0].name(), "app/owned");
    nodes[0].kv().put("other", "2").await.unwrap();
    nodes[0].kv().put(owned.clone(), "3").await.unwrap();
    for (key, value) in [("app/present".into(), b"1"), (owned.clone(), b"3")] {
        let Some(Ok(KvChange::Put(entry))) = within(PATIENCE, watch.next()).await else {
            panic!("no put of {key}");
        };
        assert_eq!((entry.key(), entry.value()), (&key, &value[..]));
    }
    nodes[0].abort();
    assert_eq!(
        within(PATIENCE, watch.next()).await,
        Some(Ok(KvChange::Deleted(owned)))
    );
    nodes[1].abort();
    assert_eq!(within(PATIENCE, watch.next()).await, None);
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
    assert!(within(PATIENCE, nodes[1].ready()).await);
    assert_eq!(nodes[1].kv().list("").await.unwrap().len(), 20_000);
    // This test's runtime has one thread, on which both nodes run.
    let threads = threads.0.lock().unwrap();
    assert!(threads.len() == 1 && threads[0] != thread::current().id());
}
