//! Attached discovery, streams, awaited views, stored tags and key ownership.

use std::collections::BTreeMap;

use convoke::discovery::{Seed, Static};
use convoke::{Event, Node, Options, Received, Secret, ServiceError, StreamExt as _};

use super::in_time;
use crate::common::{converged, fleet, options, until};

#[tokio::test]
async fn one_line_attaches_discovery_which_merges_data_and_obeys_a_leave() {
    let secret = Secret::generate();
    let a = Node::start(options("a@127.0.0.1", &secret)).await.unwrap();
    let b = Node::start(options("b@127.0.0.1", &secret)).await.unwrap();
    a.kv().put("of a", "").await.unwrap();
    b.kv().put("of b", "").await.unwrap();
    let mut joins = a.subscribe().filter(|received| {
        let is_join = |event: &Event| matches!(event, Event::MemberJoined(_));
        std::future::ready(matches!(received, Received::Notice(notice) if is_join(&notice.event)))
    });
    a.discover(Static::new(vec![Seed::Address(b.gossip_address())]));
    let discovery = b.discover(Static::new(vec![Seed::Address(a.gossip_address())]));
    assert!(in_time(joins.next()).await.is_some());
    assert!(in_time(b.wait_for(|view| view.size() == 2)).await.is_some());
    until("both hold both keys", || {
        let keys = [&a, &b].map(|node| node.stats().services.kv_keys);
        (keys != [2, 2]).then(|| format!("{keys:?}"))
    })
    .await;

    in_time(async { while b.leave().await.is_err() {} }).await;
    until("discovery is off", || {
        discovery.watch().status().enabled.then(String::new)
    })
    .await;
    b.abort();
    assert!(in_time(b.wait_for(|view| view.size() == 3)).await.is_none());
}

#[tokio::test]
async fn updated_tags_override_the_configured_ones_after_a_restart() {
    let (secret, dir) = (Secret::generate(), tempfile::tempdir().unwrap());
    let tags = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|&(k, v)| (k.into(), v.into())).collect()
    };
    let start = async |configured| {
        let options = Options {
            data_dir: Some(dir.path().into()),
            tags: tags(configured),
            ..options("a@127.0.0.1", &secret)
        };
        Node::start(options).await.unwrap()
    };
    let node = start(&[("gone", "1"), ("kept", "1")]).await;
    let updated = node.update_tags([("gone", None), ("new", Some("2"))]).await;
    assert_eq!(updated, Ok(tags(&[("kept", "1"), ("new", "2")])));
    assert_eq!(
        node.update_tags([("a=b", Some(""))]).await,
        Err(ServiceError::InvalidTag)
    );
    assert!(
        node.update_tags([("big", Some("x".repeat(512)))])
            .await
            .is_err()
    );
    node.abort();
    node.closed().await;
    let node = start(&[("gone", "1"), ("kept", "3")]).await;
    assert_eq!(node.tags(), tags(&[("kept", "3"), ("new", "2")]));
}

#[tokio::test]
async fn equal_views_give_equal_owners() {
    let nodes = fleet(4, |_| ()).await;
    for (node, zone) in nodes.iter().zip(["a", "a", "a", "b"]) {
        node.update_tags([("zone", Some(zone))]).await.unwrap();
    }
    converged(&nodes).await;
    for key in (0..50).map(|n| n.to_string()) {
        let owners = |node: &Node| -> Vec<_> {
            node.view()
                .owners(&key, 2)
                .iter()
                .map(|it| it.name.clone())
                .collect()
        };
        assert!(nodes.iter().all(|node| owners(node) == owners(&nodes[0])));
        assert!(
            owners(&nodes[0]).contains(nodes[3].name()),
            "one in each zone"
        );
    }
}
