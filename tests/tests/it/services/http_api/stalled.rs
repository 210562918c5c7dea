//! Event streams that are not read.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

use convoke_tests::{Fleet, Node};

use super::services::request;

/// Opens a stream, and sends more user events than its socket can buffer.
fn stall(node: &Node, path: &str) -> UnixStream {
    let mut socket = UnixStream::connect(node.data_dir().join("control.sock")).expect("it listens");
    write!(socket, "GET {path} HTTP/1.0\r\n\r\n").expect("the node reads");
    socket.read_exact(&mut [0]).expect("the node responds");
    let event = request("POST", "/v1/user-events/e", &"x".repeat(60_000), node);
    for _ in 0..20 {
        assert_eq!(event.send(node.http_address()).status, 200);
    }
    socket
}

#[test]
fn only_a_stream_that_replies_to_a_query_can_keep_it_open() {
    let node = Fleet::new().start(1);
    let _observer = stall(&node, "/v1/events?filter=*");
    let _replier = stall(&node, "/v1/events?filter=user,query:held&reply=true");
    node.convoke(&["query", "load", "--timeout", "15s"])
        .expect_code(0);
    let held = node.convoke(&["query", "held", "--timeout", "2s"]);
    assert!(
        held.expect_code(1).stdout.contains("unfinished"),
        "{held:?}"
    );
}

#[test]
fn a_stream_that_does_not_reply_fails_queries_beyond_its_limit() {
    let node = Fleet::new().start(1);
    let _replier = stall(&node, "/v1/events?filter=*&reply=true");
    let (address, query) = (
        node.http_address(),
        request("POST", "/v1/queries/q?timeout=10ms", "", &node),
    );
    for _ in 0..256 {
        assert_eq!(query.send(address).status, 200);
    }
    let refused = node.convoke(&["query", "q", "--timeout", "15s"]);
    assert!(
        refused.stdout.contains("256 queries are already waiting"),
        "{refused:?}"
    );
}
