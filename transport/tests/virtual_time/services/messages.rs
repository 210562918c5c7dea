//! User events and queries.

use convoke::services::PAYLOAD_BYTES_MAX;
use convoke::{Node, QueryOptions, QueryUpdate, StreamExt as _};

use crate::common::*;

#[tokio::test(start_paused = true)]
async fn large_events_pass_relays_in_order_and_the_sender_is_paced() {
    let (_cluster, nodes) = fleet(10, |_| ()).await;
    let listeners: Vec<_> = nodes.iter().map(Node::user_events).collect();
    for n in 0..35 {
        let sent = nodes[3].send_event("big", vec![n; PAYLOAD_BYTES_MAX]).await;
        assert_eq!(sent, Ok(u64::from(n) + 1));
    }
    for listener in listeners {
        let firsts = listener.take(35).map(|event| event.unwrap().payload[0]);
        assert_eq!(
            within(ms(100), firsts.collect::<Vec<_>>()).await,
            Vec::from_iter(0..35)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_ends_as_soon_as_every_member_has_replied() {
    let (_cluster, nodes) = fleet(3, |_| ()).await;
    let (mut first, mut second) = (nodes[1].queries(), nodes[2].queries());
    let options = QueryOptions::default().with_timeout(secs(200));
    let updates = nodes[0].query("double", "21", options).await.unwrap();
    let query = within(ms(100), first.next()).await.unwrap().unwrap();
    assert_eq!((query.from(), query.name()), (nodes[0].name(), "double"));
    let doubled = query.payload().repeat(2);
    query.answer(doubled);
    within(ms(100), second.next())
        .await
        .unwrap()
        .unwrap()
        .fail("no");

    let updates: Vec<_> = within(ms(100), updates.collect()).await;
    assert!(updates.contains(&QueryUpdate::Answered(
        nodes[1].name().clone(),
        "2121".into()
    )));
    assert!(updates.contains(&QueryUpdate::Failed(nodes[2].name().clone(), "no".into())));
    let [_, _, _, _, _, QueryUpdate::Finished(summary)] = &updates[..] else {
        panic!("{updates:?}");
    };
    assert!(summary.missing.is_empty() && summary.unfinished.is_empty());
}

#[tokio::test(start_paused = true)]
async fn abandoned_queries_free_their_slots() {
    let (_cluster, nodes) = fleet(1, |_| ()).await;
    let _never_replies = nodes[0].queries();
    let ask = || nodes[0].query("slow", "", QueryOptions::default().with_timeout(TIMEOUT));
    let mut open = Vec::new();
    for _ in 0..128 {
        open.push(ask().await.unwrap());
    }
    assert!(ask().await.is_err());
    open.clear();
    ask().await.unwrap();
}
