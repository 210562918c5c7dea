//! Node-to-node calls.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::Arc;
use std::time::Duration;

use convoke::services::CALL_BYTES_MAX;
use convoke::{CallError, Identity, Node, Payload, Secret};
use tokio::sync::Semaphore;

use super::in_time;
use crate::common::{PATIENCE, address, fleet, name, options, panic_quietly, until};

#[tokio::test]
async fn a_call_returns_the_response_or_a_typed_error() {
    let nodes = fleet(2, |_| ()).await;
    let server = &nodes[1];
    let handler = async |call: convoke::Call| match call.payload.as_str() {
        Some("who") => Ok(Payload::from(call.from.as_str())),
        Some("fail") => Err("as asked"),
        Some("panic") => panic_quietly(),
        Some("huge") => Ok(vec![0; CALL_BYTES_MAX + 1].into()),
        _ => Ok(call.payload),
    };
    server.handle_calls("test", handler).unwrap();
    for caller in &nodes {
        let call =
            |handler, payload: Payload| caller.call(server.name(), handler, payload, PATIENCE);
        assert_eq!(
            call("test", "who".into()).await,
            Ok(caller.name().as_str().into())
        );
        assert_eq!(call("ping", "".into()).await, Ok("pong".into()));
        let largest = Payload::from(vec![255; CALL_BYTES_MAX]);
        assert_eq!(call("test", largest.clone()).await, Ok(largest));
        assert_eq!(
            call("test", "fail".into()).await,
            Err(CallError::Failed("as asked".into()))
        );
        for payload in ["panic", "huge"] {
            assert!(matches!(
                call("test", payload.into()).await,
                Err(CallError::Failed(_))
            ));
        }
        assert_eq!(
            call("none", "".into()).await,
            Err(CallError::NoHandler("none".into()))
        );
        let too_large = call("test", vec![0; CALL_BYTES_MAX + 1].into()).await;
        assert!(matches!(too_large, Err(CallError::Rejected(_))));
    }
    assert!(server.remove_call_handler("test") && !server.remove_call_handler("test"));
    let nobody = name("nobody@127.0.0.1");
    let unknown = nodes[0].call(&nobody, "ping", "", PATIENCE).await;
    assert_eq!(unknown, Err(CallError::NotRunning(nobody)));
}

/// Registers `hang`, which never returns. The returned function gives the number of running calls.
fn hang(node: &Node) -> impl Fn() -> usize + use<> {
    let slots = Arc::new(Semaphore::new(1000));
    let taken = slots.clone();
    let handler = move |_| {
        let slot = taken.clone().try_acquire_owned();
        async move {
            let _slot = slot;
            pending::<Result<Payload, Infallible>>().await
        }
    };
    node.handle_calls("hang", handler).unwrap();
    move || 1000 - slots.available_permits()
}

async fn until_running(running: &impl Fn() -> usize, wanted: usize) {
    until("the expected number of calls are running", || {
        (running() != wanted).then(|| running().to_string())
    })
    .await;
}

#[tokio::test]
async fn a_deadline_a_dropped_call_and_a_crash_each_end_the_call() {
    let nodes = fleet(2, |_| ()).await;
    let running = hang(&nodes[1]);
    let call = |timeout| nodes[0].call(nodes[1].name(), "hang", "", timeout);
    let short = Duration::from_millis(200);
    assert_eq!(call(short).await, Err(CallError::Timeout(short)));
    until_running(&running, 0).await;

    tokio::select! {
        ended = call(10 * PATIENCE) => panic!("{ended:?}"),
        () = until_running(&running, 1) => {}
    }
    until_running(&running, 0).await;

    let crash = async {
        until_running(&running, 1).await;
        nodes[1].abort();
    };
    let (ended, ()) = in_time(async { tokio::join!(call(10 * PATIENCE), crash) }).await;
    assert!(
        matches!(ended, Err(CallError::Disconnected(_))),
        "{ended:?}"
    );
}

#[tokio::test]
async fn a_handler_that_gives_up_at_the_deadline_is_a_timeout() {
    let nodes = fleet(2, |_| ()).await;
    let give_up = async |call: convoke::Call| {
        // Blocks the runtime, so that the error is ready before any timer is seen to expire.
        std::thread::sleep(call.deadline - tokio::time::Instant::now());
        Err::<Payload, _>("out of time")
    };
    nodes[1].handle_calls("late", give_up).unwrap();
    let short = Duration::from_millis(200);
    for caller in &nodes {
        let ended = caller.call(nodes[1].name(), "late", "", short).await;
        assert_eq!(ended, Err(CallError::Timeout(short)));
    }
}

#[tokio::test]
async fn callers_wait_at_the_concurrency_limit_and_replication_continues() {
    let nodes = fleet(2, |_| ()).await;
    let running = hang(&nodes[1]);
    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..200 {
        let (caller, server) = (nodes[0].clone(), nodes[1].name().clone());
        calls.spawn(async move { caller.call(&server, "hang", "", 10 * PATIENCE).await });
    }
    until_running(&running, 64).await;
    let mut events = nodes[1].user_events();
    nodes[0].send_event("still", "").await.unwrap();
    in_time(events.next()).await.unwrap().unwrap();
    assert_eq!((running(), nodes[1].stats().services.calls), (64, 64));
    assert!(calls.try_join_next().is_none());
    calls.shutdown().await;
    until_running(&running, 0).await;
}

#[tokio::test]
async fn a_holder_of_the_secret_that_is_not_a_member_is_turned_away() {
    let secret = Secret::generate();
    let node = Node::start(options("a@127.0.0.1", &secret)).await.unwrap();
    node.handle_calls("any", |_| ready(Ok::<_, Infallible>("")))
        .unwrap();
    let outsider = Identity::new(&name("outsider@127.0.0.1"), &secret).unwrap();
    let endpoint = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let config = outsider.client_config(b"convoke-services/1");
    let server_name = convoke::identity::server_name(node.name().id());
    let connecting = endpoint.connect_with(config, node.rpc_address(), &server_name);
    let closed = in_time(connecting.unwrap().await.unwrap().closed()).await;
    assert!(closed.to_string().contains("not a member"), "{closed}");
}

#[tokio::test]
async fn a_restarted_or_removed_member_releases_all_its_connections() {
    let (secret, dir) = (Secret::generate(), tempfile::tempdir().unwrap());
    // These settings keep a failure declaration or a stateless reset from closing the connection first.
    let mut settings = options("b@127.0.0.1", &secret);
    (settings.engine, settings.data_dir) = (convoke::EngineConfig::lan(), Some(dir.path().into()));
    let mut own = options("a@127.0.0.1", &secret);
    own.engine = convoke::EngineConfig::lan();
    own.engine.crash_hints = false;
    let node = Node::start(own).await.unwrap();
    let member = Node::start(settings.clone()).await.unwrap();
    member.join(&address(&node)).await.unwrap();
    let open = || usize::try_from(node.stats().services.connections).unwrap();
    let endpoint = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let connect = async || {
        let identity = Identity::new(member.name(), &secret).unwrap();
        let config = identity.client_config(b"convoke-services/1");
        let server_name = convoke::identity::server_name(node.name().id());
        let connecting = endpoint.connect_with(config, node.rpc_address(), &server_name);
        let connection = connecting.unwrap().await.unwrap();
        let messages = connection.accept_bi().await.unwrap();
        (connection, messages)
    };
    node.call(member.name(), "ping", "", PATIENCE)
        .await
        .unwrap();
    // These two connections stay responsive. They imitate a restarted member that connects before
    // its new process appears in the view.
    let early = [in_time(connect()).await, in_time(connect()).await];
    member.halt().await;
    settings.listen = Some(member.gossip_address());
    let successor = Node::start(settings).await.unwrap();
    successor.wait_for(|view| view.size() == 2).await;
    until("only the connections that answer remain", || {
        let is_closed = early.iter().any(|it| it.0.close_reason().is_some());
        assert!(!is_closed);
        (open() != 2).then(|| open().to_string())
    })
    .await;

    node.force_leave(member.name()).await.unwrap();
    for (connection, _) in &early {
        let closed = in_time(connection.closed()).await;
        assert!(closed.to_string().contains("not a member"), "{closed}");
    }
    until("no connection remains", || {
        (open() != 0).then(|| open().to_string())
    })
    .await;
}
