//! Attached discovery, streams, awaited views, stored tags and key ownership.

use std::collections::BTreeMap;

use convoke::discovery::{Seed, Static};
use convoke::services::Rejected;
use convoke::{Event, MemberView, Node, Received, ServiceError, StreamExt as _};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn one_line_attaches_discovery_which_merges_data_and_obeys_a_leave() {
    let (_cluster, nodes) = apart(2, |options| options.data_dir = None).await;
    let [a, b] = [0, 1].map(|n| nodes[n].clone());
    a.kv().put("of a", "").await.unwrap();
    b.kv().put("of b", "").await.unwrap();
    let mut joins = a.subscribe().filter(|received| {
        let is_join = |event: &Event| matches!(event, Event::MemberJoined(_));
        std::future::ready(matches!(received, Received::Notice(notice) if is_join(&notice.event)))
    });
    a.discover(Static::new(vec![Seed::Address(b.gossip_address())]));
    let discovery = b.discover(Static::new(vec![Seed::Address(a.gossip_address())]));
    assert!(within(ms(100), joins.next()).await.is_some());
    assert!(
        within(ms(100), b.wait_for(|view| view.size() == 2))
            .await
            .is_some()
    );
    until(ms(100), "both hold both keys", || {
        let keys = [&a, &b].map(|node| node.stats().services.kv_keys);
        (keys != [2, 2]).then(|| format!("{keys:?}"))
    })
    .await;

    within(ms(200), async {
        while b.leave().await.is_err() {
            tokio::time::sleep(ms(1)).await;
        }
    })
    .await;
    until(ms(100), "discovery is off", || {
        discovery.watch().status().enabled.then(String::new)
    })
    .await;
    b.abort();
    assert!(
        within(ms(100), b.wait_for(|view| view.size() == 3))
            .await
            .is_none()
    );
}

#[tokio::test(start_paused = true)]
async fn updated_tags_override_the_configured_ones_after_a_restart() {
    let cluster = hosts(1);
    let tags = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
        pairs.iter().map(|&(k, v)| (k.into(), v.into())).collect()
    };
    let start = async |configured| {
        cluster[0].configure(|options| options.tags = tags(configured));
        restart(&cluster[0]).await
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

    let node = start(&[("gone", "1"), ("kept", "3")]).await;
    assert_eq!(node.tags(), tags(&[("kept", "3"), ("new", "2")]));
}

#[tokio::test(start_paused = true)]
async fn equal_views_give_equal_owners() {
    let (_cluster, nodes) = fleet(4, |_| ()).await;
    for (node, zone) in nodes.iter().zip(["a", "a", "a", "b"]) {
        node.update_tags([("zone", Some(zone))]).await.unwrap();
    }
    converged(ms(100), &nodes).await;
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

#[tokio::test(start_paused = true)]
async fn held_tags_end_with_their_guard_or_a_drain_and_are_never_stored() {
    let (cluster, nodes) = stored_fleet(2).await;
    let (node, peer) = (&nodes[0], &nodes[1]);
    let peer_sees = async |keys: &[&str]| {
        let has_keys = |it: &MemberView| it.tags().keys().eq(keys.iter().copied());
        let seen = peer.wait_for(|view| view.member(node.name()).is_some_and(has_keys));
        within(ms(100), seen).await.unwrap();
    };
    let first = node.hold_tags([("role", "web"), ("x", "1")]).await.unwrap();
    let second = node.hold_tags([("role", "web")]).await.unwrap();
    node.update_tags([("zone", Some("a"))]).await.unwrap();
    node.set_tags(node.tags()).await.unwrap();
    peer_sees(&["role", "x", "zone"]).await;

    let refusal = |key, value: &str| node.reserve_tags([(key, value)]).unwrap_err();
    let is_held = ServiceError::TagHeld("role".into());
    assert_eq!(refusal("role", "db"), is_held);
    assert_eq!(refusal("zone", "a"), ServiceError::TagSet("zone".into()));
    assert_eq!(refusal("", ""), ServiceError::InvalidTag);
    assert!(refusal("y", &"y".repeat(500)).to_string().contains("512"));
    let deleted = node.update_tags([("role", None::<&str>)]).await;
    assert_eq!(deleted, Err(is_held));

    std::thread::spawn(|| drop(first)).join().unwrap();
    peer_sees(&["role", "zone"]).await;
    second.set_active(false);
    peer_sees(&["zone"]).await;
    second.set_active(true);
    peer_sees(&["role", "zone"]).await;
    node.drain().await;
    within(ms(100), second.revoked()).await;
    peer_sees(&["zone"]).await;
    assert_eq!(refusal("y", ""), Rejected::Draining.into());
    node.shutdown().await;
    let restarted = restart(&cluster[0]).await;
    assert!(restarted.tags().keys().eq(["zone"]));
}
