//! Nothing passes over the RPC port between two identities with one cluster ID and one secret.

use std::assert_matches;
use std::future::ready;

use convoke::{CallError, Node, Payload, Peer, QueryOptions, RpcError};
use futures_util::FutureExt as _;
use tokio::time::sleep;

use super::pasts::{start_seeded, wait_for_vote};
use super::{Testbed, keys, listed_by};
use crate::common::{TIMEOUT, secs};

/// Two clusters swap a host behind a cut of their gossip ports, and are slow to declare a member failed.
/// Hosts 0 and 3 end in staging, and 1 and 2 in production. Hosts 1 and 3 still list each other.
async fn swapped_hosts() -> (Testbed, [Node; 4]) {
    let testbed = Testbed::new(4, |options| {
        options.engine.suspicion_min = secs(300);
        options.engine.suspicion_max = secs(600);
    });
    for (hosts, name) in [([0, 1], "staging"), ([2, 3], "production")] {
        start_seeded(&testbed, &hosts, &hosts).await;
        wait_for_vote(&testbed, &hosts).await;
        testbed.node(hosts[0]).kv().put(name, "v").await.unwrap();
    }
    sleep(secs(2)).await;
    let nodes = [0, 1, 2, 3].map(|n| testbed.node(n));
    let sides = [[0, 3], [1, 2]].map(|side| side.map(|n| nodes[n].gossip_address()).to_vec());
    testbed.faults().cut(&sides);
    let targets = [2, 0].map(|n| Peer::Name(testbed[n].name()));
    tokio::try_join!(nodes[1].join(&targets[0]), nodes[3].join(&targets[1])).unwrap();
    sleep(secs(2)).await;
    let views = nodes.each_ref().map(Node::view);
    assert_eq!(views[1].cluster_id(), views[3].cluster_id());
    assert_ne!(views[1].identity().unwrap(), views[3].identity().unwrap());
    (testbed, nodes)
}

#[track_caller]
fn assert_still_listed(testbed: &Testbed) {
    assert!(listed_by(testbed, 1).contains(&3) && listed_by(testbed, 3).contains(&1));
}

#[tokio::test(start_paused = true)]
async fn keys_events_and_queries_stay_in_their_cluster() {
    let (testbed, nodes) = swapped_hosts().await;
    let mut events = nodes.each_ref().map(Node::user_events);
    let mut queries = nodes.each_ref().map(Node::observe_queries);
    nodes[1].kv().put("later", "v").await.unwrap();
    nodes[1].send_event("deploy", "").await.unwrap();
    let options = QueryOptions::default().with_timeout(TIMEOUT);
    let _responses = nodes[1].query("load", "", options).await.unwrap();
    // Long enough for anti-entropy.
    sleep(secs(30)).await;
    for (n, is_reached) in [(0, false), (2, true), (3, false)] {
        let expected = if is_reached {
            "later=v production=v"
        } else {
            "staging=v"
        };
        assert_eq!(keys(&nodes[n]).await, expected, "host {n}");
        let has_event = events[n].next().now_or_never().is_some();
        let has_query = queries[n].next().now_or_never().is_some();
        assert_eq!((has_event, has_query), (is_reached, is_reached), "host {n}");
    }
    assert_still_listed(&testbed);
}

#[tokio::test(start_paused = true)]
async fn calls_and_requests_are_refused() {
    let (testbed, nodes) = swapped_hosts().await;
    for node in &nodes {
        let handler = |_| ready(Ok::<_, !>(Payload::from("done")));
        node.handle_calls("work", handler).unwrap();
    }
    let call = |n: usize| nodes[1].call(nodes[n].name(), "work", "", TIMEOUT);
    assert_eq!(call(2).await, Ok("done".into()));
    assert_eq!(call(3).await, Err(CallError::Refused));
    let view = nodes[1].view();
    let ask = |n: usize| {
        let member = view.member(nodes[n].name()).unwrap();
        nodes[1].service_address(member, "http", TIMEOUT)
    };
    assert_matches!(ask(2).await, Ok(None));
    assert_matches!(ask(3).await, Err(RpcError::OtherCluster));
    assert_still_listed(&testbed);
}
