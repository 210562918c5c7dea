//! Node-to-node calls.

use std::assert_matches;
use std::time::Duration;

use convoke::services::CALL_BYTES_MAX;
use convoke::{CallError, Payload};

use crate::common::*;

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
            assert_matches!(
                call("test", payload.into()).await,
                Err(CallError::Failed(_))
            );
        }
        assert_eq!(
            call("none", "".into()).await,
            Err(CallError::NoHandler("none".into()))
        );
        let too_large = call("test", vec![0; CALL_BYTES_MAX + 1].into()).await;
        assert_matches!(too_large, Err(CallError::Rejected(_)));
    }
    assert!(server.remove_call_handler("test") && !server.remove_call_handler("test"));
    let nobody = name("nobody@127.0.0.1");
    let unknown = nodes[0].call(&nobody, "ping", "", PATIENCE).await;
    assert_eq!(unknown, Err(CallError::NotRunning(nobody)));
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
