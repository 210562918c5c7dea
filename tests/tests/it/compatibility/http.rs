//! Replays `http.json`, a session with the released binary, on the control socket of a real node.
//! In that file, `$1` to `$3` stand for node names; only the first two nodes run.

use std::io::{BufRead, BufReader, Write, read_to_string};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use convoke_tests::{Fleet, Node, eventually};
use serde::Deserialize;
use serde_json::{Value, json};

use super::shape;

const DEADLINE: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct Exchange {
    request: String,
    body: Option<Value>,
    /// A command that prints the same document.
    command: Option<String>,
    status: u16,
    content_type: String,
    response: Value,
}

#[test]
fn released_routes_keep_their_status_codes_and_fields() {
    let fleet = Fleet::new();
    let seed = fleet.start(2);
    let args = ["--tag", "zone=a", "--seed", &seed.name];
    let node = fleet.launch(1).args(&args).start();
    Node::wait_until_one(&[&node, &seed]);

    let mut session = include_str!("http.json").to_owned();
    for n in 1..=3 {
        session = session.replace(&format!("${n}"), &fleet.name(n));
    }
    for exchange in serde_json::from_str::<Vec<Exchange>>(&session).unwrap() {
        // Some fields, such as the round-trip time, are null at first.
        eventually(&exchange.request, DEADLINE, || replay(&node, &exchange));
        if let Some(command) = &exchange.command {
            eventually(command, DEADLINE, || {
                let run = node.convoke(&command.split(' ').collect::<Vec<_>>());
                let printed = serde_json::from_str(&run.stdout).map_err(|_| format!("{run:?}"))?;
                shape::check(&printed, &exchange.response)
            });
        }
    }
}

#[test]
fn the_event_stream_keeps_its_framing_and_fields() {
    let nodes = Fleet::new().start_cluster(2);
    let stream = send(&nodes[0], "GET /v1/events", "Last-Event-ID: 0", "");
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    let mut block = || -> Vec<_> { lines.by_ref().take_while(|line| !line.is_empty()).collect() };
    let (head, frame) = (block(), block());
    assert!(head.contains(&"content-type: text/event-stream".into()));
    let field = |name| frame.iter().find_map(|line| line.strip_prefix(name));
    let event = serde_json::from_str(field("data: ").unwrap()).unwrap();
    let seq: u64 = field("id: ").unwrap().parse().unwrap();
    let expected = json!({"at": "<string>", "seq": seq, "event": field("event: ").unwrap()});
    assert_eq!(shape::check(&event, &expected), Ok(()));
}

fn replay(node: &Node, exchange: &Exchange) -> Result<(), String> {
    let body = exchange
        .body
        .as_ref()
        .map(Value::to_string)
        .unwrap_or_default();
    let header = "Content-Type: application/json";
    let response = read_to_string(send(node, &exchange.request, header, &body));
    let response = response.map_err(|error| error.to_string())?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or("no response")?;
    let status = exchange.status.to_string();
    let content_type = format!("content-type: {}", exchange.content_type);
    if head.split(' ').nth(1) != Some(&status) || !head.contains(&content_type) {
        return Err(format!("expected {status}, {content_type}: {response}"));
    }
    let body = serde_json::from_str(body).unwrap_or_else(|_| json!(body));
    shape::check(&body, &exchange.response)
}

/// Uses HTTP/1.0, so the response is not chunked.
fn send(node: &Node, request: &str, header: &str, body: &str) -> UnixStream {
    let length = body.len();
    let text = format!("{request} HTTP/1.0\r\n{header}\r\nContent-Length: {length}\r\n\r\n{body}");
    let socket = node.data_dir().join("control.sock");
    let mut stream = UnixStream::connect(socket).expect("the node is running");
    stream
        .set_read_timeout(Some(DEADLINE))
        .expect("the timeout is not zero");
    stream
        .write_all(text.as_bytes())
        .expect("the node reads requests");
    stream
}
