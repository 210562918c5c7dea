//! Readiness and draining.

use std::sync::Arc;
use std::time::Duration;

use convoke::services::{Abandoned, Rejected, Unreplicated};
use convoke::{
    Bootstrap, Call, CallError, Phase, QueryOptions, QueryUpdate, ServiceError, StreamExt as _,
};
use tokio::sync::Notify;

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn a_read_waits_until_the_node_has_the_keys() {
    let cluster = hosts(2);
    let holder = cluster[0].start().await.unwrap();
    holder.kv().put("key", "value").await.unwrap();
    cluster[1]
        .configure(|options| (options.discovery, options.bootstrap) = (true, Bootstrap::Expect(3)));
    let node = cluster[1].start().await.unwrap();
    assert_eq!(node.lifecycle().phase, Phase::Starting);
    assert_eq!(node.kv().stale().get("key").await, Ok(None));

    let seed = address(&holder);
    let (found, joined) = tokio::join!(node.kv().get("key"), node.join(&seed));
    joined.unwrap();
    assert_eq!(found.unwrap().unwrap().value(), b"value");
    assert!(within(ms(100), node.ready()).await);
    assert_eq!(node.kv().get("absent").await, Ok(None));
    let release = node.view().member(holder.name()).unwrap().version.clone();
    assert_eq!(&*release, env!("CARGO_PKG_VERSION"));
    node.shutdown().await;
    assert_eq!(node.lifecycle().phase, Phase::Stopped);
    assert!(!node.ready().await);
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_refuses_new_work_and_finishes_the_accepted() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    let (stays, stops) = (&nodes[0], &nodes[1]);
    let (began, release) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let gates = (began.clone(), release.clone());
    let slow = move |_: Call| {
        let (began, release) = gates.clone();
        async move {
            began.notify_one();
            release.notified().await;
            Ok::<_, String>("done")
        }
    };
    stops.handle_calls("slow", slow).unwrap();
    let (mut events, mut queries) = (stays.user_events(), stops.queries());
    let options = QueryOptions::default().with_timeout(TIMEOUT);
    let updates = stays.query("slow", "", options).await.unwrap();
    let query = within(ms(100), queries.next()).await.unwrap().unwrap();

    let stop = async {
        began.notified().await;
        stops.kv().put("last", "").await.unwrap();
        stops.send_event("last", "").await.unwrap();
        stops.shutdown().await;
    };
    let meanwhile = async {
        let phase = || stops.lifecycle().phase;
        until(ms(100), "it drains", || {
            (phase() != Phase::Draining).then(String::new)
        })
        .await;
        let inbound = stays.call(stops.name(), "ping", "", TIMEOUT).await;
        assert_eq!(inbound, Err(CallError::Draining(stops.name().clone())));
        // The node's own work is refused once the handler has ended. The query keeps it draining.
        release.notify_one();
        tokio::time::sleep(ms(10)).await;
        let refused = Err(ServiceError::Rejected(Rejected::Draining));
        assert_eq!(stops.kv().put("late", "").await, refused);
        assert_eq!(stops.send_event("late", "").await.map(drop), refused);
        let outbound = stops.call(stays.name(), "ping", "", TIMEOUT).await;
        assert_eq!(outbound, Err(Rejected::Draining.into()));
        query.answer("done");
    };
    let call = stays.call(stops.name(), "slow", "", TIMEOUT);
    let (response, (), ()) = tokio::join!(call, stop, meanwhile);
    assert_eq!(response, Ok("done".into()));
    let updates: Vec<_> = within(ms(100), updates.collect()).await;
    assert!(updates.contains(&QueryUpdate::Answered(stops.name().clone(), "done".into())));
    assert!(stays.kv().get("last").await.unwrap().is_some());
    assert_eq!(
        &*within(ms(100), events.next()).await.unwrap().unwrap().name,
        "last"
    );
    assert_eq!(stops.drain().await, Abandoned::default());
}

#[tokio::test(start_paused = true)]
async fn a_drain_logs_and_counts_what_it_abandons() {
    let log = Log::capture();
    let (_cluster, nodes) = fleet(2, |options| {
        options.services.drain_timeout = Duration::from_millis(200);
        // Nothing listens there.
        options.rpc_advertise_port = Some(9.try_into().unwrap());
    })
    .await;
    let node = &nodes[0];
    node.kv().without_quorum().put("key", "").await.unwrap();
    node.send_event("event", "").await.unwrap();
    let _updates = node
        .query("ping", "", QueryOptions::default().with_timeout(secs(20)))
        .await;
    let limit = Duration::from_millis(100);
    let confirmed = node.confirm_replicated(limit).await;
    assert_eq!(confirmed, Err(Unreplicated::Timeout(limit)));
    node.shutdown().await;
    log.says(&["WARN", "abandoned work (writes: 1, events: 1, queries: 1)"])
        .await;
    assert_eq!(node.stats().services.abandoned, 3);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_to_stop_too_confirms_no_copy() {
    let (_cluster, nodes) = fleet(3, |_| ()).await;
    nodes[0].kv().put("key", "").await.unwrap();
    let ids: Vec<_> = nodes.iter().map(|it| it.name().id()).collect();
    let without = |count| nodes[0].confirm_replicated_without(&ids[..count], TIMEOUT);
    assert_eq!(without(3).await, Err(Unreplicated::NoMember));
    assert_eq!(without(2).await, Ok(()));
    // A concurrent question with fewer exclusions does not answer the stricter one.
    let (strict, _) = tokio::join!(without(3), without(1));
    assert_eq!(strict, Err(Unreplicated::NoMember));
    assert_eq!(nodes[0].confirm_replicated(TIMEOUT).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_leave_hands_off_and_the_last_member_reports_that_it_has_the_only_copy() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    for n in 0..50 {
        let value = vec![n; 64 << 10];
        nodes[1].kv().put(format!("k{n}"), value).await.unwrap();
    }
    nodes[1].leave().await.unwrap();
    assert_eq!(nodes[0].kv().list("").await.unwrap().len(), 50);
    converged(ms(100), &nodes[..1]).await;
    nodes[0].kv().put("alone", "").await.unwrap();
    let confirmed = nodes[0].confirm_replicated(TIMEOUT).await;
    assert_eq!(confirmed, Err(Unreplicated::NoMember));
    let abandoned = nodes[0].drain().await;
    assert!(abandoned.is_copy_unconfirmed && abandoned.writes == 0);
}

#[tokio::test(start_paused = true)]
async fn a_stop_after_a_leave_reports_an_only_copy_only_if_the_former_cluster_may_lack_a_key() {
    for (can_hand_off, writes_later) in [(true, false), (true, true), (false, false)] {
        let (_cluster, nodes) = fleet(2, |options| {
            if !can_hand_off {
                // Nothing listens there.
                options.rpc_advertise_port = Some(9.try_into().unwrap());
            }
        })
        .await;
        nodes[1]
            .kv()
            .without_quorum()
            .put("before", "")
            .await
            .unwrap();
        nodes[1].leave_without_handoff().await.unwrap();
        if writes_later {
            nodes[1].kv().put("after", "").await.unwrap();
        }
        tokio::time::sleep(secs(60)).await;
        assert_eq!(
            nodes[1].drain().await.is_copy_unconfirmed,
            !can_hand_off || writes_later,
            "{can_hand_off}, {writes_later}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_has_the_only_copy_again_once_its_former_cluster_has_come_and_gone() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    nodes[1].kv().put("key", "").await.unwrap();
    nodes[1].leave().await.unwrap();
    nodes[0].join(&address(&nodes[1])).await.unwrap();
    tokio::time::sleep(secs(5)).await;
    nodes[0].abort();
    tokio::time::sleep(secs(30)).await;
    nodes[1].remove_member(nodes[0].name()).await.unwrap();
    tokio::time::sleep(secs(30)).await;
    assert!(nodes[1].drain().await.is_copy_unconfirmed);
}
