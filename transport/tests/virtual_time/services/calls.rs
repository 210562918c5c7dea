//! Node-to-node calls.

use std::assert_matches;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use convoke::{CallError, Node, Payload};
use tokio::sync::Semaphore;

use crate::common::*;

/// Registers `hang`, which never returns. The returned function gives the number of running calls.
fn hang(node: &Node) -> impl Fn() -> usize + use<> {
    let slots = Arc::new(Semaphore::new(1000));
    let taken = slots.clone();
    let handler = move |_| {
        let slot = taken.clone().try_acquire_owned();
        async move {
            let _slot = slot;
            pending::<Result<Payload, !>>().await
        }
    };
    node.handle_calls("hang", handler).unwrap();
    move || 1000 - slots.available_permits()
}

async fn until_running(running: &impl Fn() -> usize, wanted: usize) {
    until(ms(100), "the expected number of calls are running", || {
        (running() != wanted).then(|| running().to_string())
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_deadline_a_dropped_call_and_a_crash_each_end_the_call() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    let running = hang(&nodes[1]);
    let call = |timeout| nodes[0].call(nodes[1].name(), "hang", "", timeout);
    let short = Duration::from_millis(200);
    assert_eq!(call(short).await, Err(CallError::Timeout(short)));
    until_running(&running, 0).await;

    tokio::select! {
        ended = call(NEVER) => panic!("{ended:?}"),
        () = until_running(&running, 1) => {}
    }
    until_running(&running, 0).await;

    let crash = async {
        until_running(&running, 1).await;
        nodes[1].abort();
    };
    let (ended, ()) = within(secs(5), async { tokio::join!(call(NEVER), crash) }).await;
    assert_matches!(ended, Err(CallError::Disconnected(_)));
}

#[tokio::test(start_paused = true)]
async fn callers_wait_at_the_concurrency_limit_and_replication_continues() {
    let (_cluster, nodes) = fleet(2, |_| ()).await;
    let running = hang(&nodes[1]);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..200 {
        let (caller, server) = (nodes[0].clone(), nodes[1].name().clone());
        calls.spawn(async move { caller.call(&server, "hang", "", NEVER).await });
    }
    until_running(&running, 64).await;
    let mut events = nodes[1].user_events();
    nodes[0].send_event("still", "").await.unwrap();
    within(ms(100), events.next()).await.unwrap().unwrap();
    assert_eq!((running(), nodes[1].stats().services.calls), (64, 64));
    assert!(calls.try_join_next().is_none());
    calls.shutdown().await;
    until_running(&running, 0).await;
}

#[tokio::test(start_paused = true)]
async fn a_holder_of_the_secret_that_is_not_a_member_is_turned_away() {
    let cluster = hosts(1);
    let node = cluster[0].start().await.unwrap();
    node.handle_calls("any", |_| ready(Ok::<_, !>(""))).unwrap();
    let outsider = identity(&cluster[0], "outsider@127.0.0.1");
    let endpoint = client(&cluster[0]);
    let config = outsider.client_config(b"convoke-services/1");
    let server_name = convoke::identity::server_name(node.name().id());
    let connecting = endpoint.connect_with(config, node.rpc_address(), &server_name);
    let closed = within(secs(2), connecting.unwrap().await.unwrap().closed()).await;
    assert!(closed.to_string().contains("not a member"), "{closed}");
}

#[tokio::test(start_paused = true)]
async fn a_restarted_or_removed_member_releases_all_its_connections() {
    let cluster = hosts(2);
    // A new RPC port keeps a stateless reset from closing the connection first.
    cluster[1].configure(|options| options.rpc_listen = Some(cluster[1].address()));
    cluster.start().await.unwrap();
    let (node, member) = (cluster[0].node(), cluster[1].node());
    member.join(&address(&node)).await.unwrap();
    let open = || usize::try_from(node.stats().services.connections).unwrap();
    let endpoint = client(&cluster[0]);
    let connect = async || {
        let identity = identity(&cluster[1], member.name().as_str());
        let config = identity.client_config(b"convoke-services/1");
        let server_name = convoke::identity::server_name(node.name().id());
        let connecting = endpoint.connect_with(config, node.rpc_address(), &server_name);
        let connection = connecting.unwrap().await.unwrap();
        let messages = connection.accept_bi().await.unwrap();
        (connection, messages)
    };
    node.call(member.name(), "ping", "", TIMEOUT).await.unwrap();
    // These two connections stay responsive. They imitate a restarted member that connects before
    // its new process appears in the view.
    let early = [
        within(ms(100), connect()).await,
        within(ms(100), connect()).await,
    ];
    member.halt().await;
    let successor = restart(&cluster[1]).await;
    within(ms(100), successor.wait_for(|view| view.size() == 2)).await;
    until(secs(4), "only the connections that answer remain", || {
        let is_closed = early.iter().any(|it| it.0.close_reason().is_some());
        assert!(!is_closed);
        (open() != 2).then(|| open().to_string())
    })
    .await;

    node.remove_member(member.name()).await.unwrap();
    for (connection, _) in &early {
        let closed = within(ms(100), connection.closed()).await;
        assert!(closed.to_string().contains("not a member"), "{closed}");
    }
    until(ms(100), "no connection remains", || {
        (open() != 0).then(|| open().to_string())
    })
    .await;
}
