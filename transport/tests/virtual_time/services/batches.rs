//! Several keys in one write, and the end of the present keys in a watch.

use std::assert_matches;

use convoke::services::{BATCH_BYTES_MAX, Rejected};
use convoke::{Key, ServiceError};
use futures_util::FutureExt as _;
use tokio::time::sleep;

use super::keys::{all_list, keys, owned};
use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_batch_is_on_the_disk_when_it_returns_and_reaches_the_others() {
    let (cluster, nodes) = stored_fleet(2).await;
    let batch = [("a", "first"), ("b", ""), ("a", "last")];
    nodes[0].kv().put_all(batch).await.unwrap();
    cluster[0].power_off().await;
    cluster[1].power_off().await;
    let node = cluster[0].start().await.unwrap();
    let entry = node.kv().stale().get("a").await.unwrap().unwrap();
    assert_eq!(entry.value(), b"last");

    let other = cluster[1].start().await.unwrap();
    all_list(secs(20), &cluster, &["a", "b"]).await;
    let many = (0..3000).map(|n| (format!("k{n}"), "v"));
    node.kv().put_all(many).await.unwrap();
    until(secs(5), "the batch has arrived", || {
        let keys = other.stats().services.kv_keys;
        (keys != 3002).then(|| keys.to_string())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_refused_batch_sets_no_key() {
    let (_cluster, nodes) = fleet(2, |options| {
        options.services.value_bytes_max = 1000;
        options.services.kv_bytes_max = 1 << 20;
    })
    .await;
    let kv = nodes[0].kv();
    let sized = |count: usize, bytes: usize| -> Vec<_> {
        let entry = |n| (Key::from(format!("k{n:05}")), vec![0_u8; bytes]);
        (0..count).map(entry).collect()
    };
    let refusal = async |batch: Vec<(Key, Vec<u8>)>| {
        let valid = [(Key::from("a"), Vec::new())];
        let error = kv.put_all(valid.into_iter().chain(batch)).await;
        assert!(keys(&nodes[0]).await.is_empty());
        match error {
            Err(ServiceError::Rejected(rejected)) => rejected,
            other => panic!("{other:?}"),
        }
    };
    let invalid = refusal(vec![("z\n".into(), Vec::new())]).await;
    assert_matches!(invalid, Rejected::InvalidName { .. });
    let foreign = refusal(vec![(owned(&nodes[1], "z"), Vec::new())]).await;
    assert_eq!(foreign, Rejected::NotOwner);
    for (batch, expected) in [(sized(1, 1001), 1000), (sized(2000, 1000), BATCH_BYTES_MAX)] {
        let large = refusal(batch).await;
        assert_matches!(large, Rejected::TooLarge { limit, .. } if limit == expected);
    }
    let full = refusal(sized(1000, 1000)).await;
    assert_matches!(full, Rejected::Full { .. });

    // Values that are replaced do not count.
    for _ in 0..2 {
        kv.put_all(sized(900, 1000)).await.unwrap();
    }
    assert_eq!(keys(&nodes[0]).await.len(), 900);
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_keys_takes_only_a_batch_of_its_own() {
    let (cluster, nodes) = apart(3, |_| ()).await;
    join_to_first(&nodes[..2]).await;
    nodes[0].kv().put("mode", "active").await.unwrap();
    sleep(secs(2)).await;
    let new = &nodes[2];
    cluster.faults().silence(new.rpc_address());
    new.join(&address(&nodes[0])).await.unwrap();
    let mixed = [(owned(new, "a"), ""), (Key::from("b"), "")];
    let refused = new.kv().put_all(mixed).await;
    assert_eq!(refused, Err(ServiceError::Synchronizing));
    let invalid = within(ms(10), new.kv().put_all([("", "")])).await;
    assert_matches!(invalid, Err(ServiceError::Rejected(_)));
    new.kv().put_all([(owned(new, "c"), "")]).await.unwrap();
    cluster.faults().unsilence(new.rpc_address());
    all_list(secs(60), &cluster, &["c", "mode"]).await;
}

#[tokio::test(start_paused = true)]
async fn a_watch_is_caught_up_exactly_after_the_present_keys() {
    let cluster = hosts(1);
    let node = cluster[0].start().await.unwrap();
    let kv = node.kv();
    assert!(kv.watch("").await.unwrap().is_caught_up());
    kv.put_all([("a", ""), ("b", "")]).await.unwrap();
    let mut watch = kv.watch("").await.unwrap();
    kv.put_all([("c", ""), ("d", "")]).await.unwrap();
    for is_caught_up in [false, false, true, true] {
        assert_eq!(watch.is_caught_up(), is_caught_up);
        within(ms(10), watch.next()).await.unwrap().unwrap();
    }
    assert!(watch.is_caught_up() && watch.next().now_or_never().is_none());
}
