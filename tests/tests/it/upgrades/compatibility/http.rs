//! Replays the `http.json` files on the control socket of a real node. They record sessions with the
//! released binaries. In those files, `$1` to `$3` stand for node names; only the first two nodes run.
//! `$id` stands for the `id` of the latest hold.

use std::io::{BufRead, read_to_string};
use std::time::{Instant, UNIX_EPOCH};

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node, TIMEOUT, eventually};
use serde::Deserialize;
use serde_json::{Value, json};

use super::shape;

#[derive(Deserialize)]
struct Exchange {
    request: String,
    body: Option<Value>,
    /// Replaces the `Content-Type` header.
    header: Option<String>,
    /// A command that runs while the response's event stream is open.
    meanwhile: Option<String>,
    /// A CLI command whose output must also match `response`.
    command: Option<String>,
    /// The output of `command`, if it differs from `response`.
    printed: Option<Value>,
    status: u16,
    content_type: Option<String>,
    /// For an event stream, an array of events.
    response: Value,
}

#[test]
fn the_routes_of_0_1_0_keep_their_status_codes_and_fields() {
    replay_session(include_str!("http.json"));
}

#[test]
fn the_routes_of_0_1_1_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.1/http.json"));
}

#[test]
fn the_routes_of_0_1_2_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.2/http.json"));
}

#[test]
fn the_routes_of_0_1_3_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.3/http.json"));
    let fleet = Fleet::new();
    let launch = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "3");
    replay_on(
        &fleet,
        &launch.start(),
        include_str!("0.1.3/http-unreached.json"),
    );
}

#[test]
fn the_routes_of_0_1_4_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.4/http.json"));
}

#[test]
fn the_routes_of_0_1_5_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.5/http.json"));
    let fleet = Fleet::new();
    let seed = fleet.start(2);
    let node = fleet.launch(1).args(&["--seed", &seed.name]).start();
    let nodes = [node, seed];
    Node::wait_until_voters(&nodes);
    let removal = nodes[1].convoke(&["cluster", "force-leave", &nodes[0].name]);
    removal.expect_code(0);
    replay_on(&fleet, &nodes[0], include_str!("0.1.5/http-removed.json"));
}

#[test]
fn the_routes_of_0_1_6_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.6/http.json"));
}

#[test]
fn the_routes_of_0_1_7_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.1.7/http.json"));
}

#[test]
fn the_routes_of_0_2_0_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.2.0/http.json"));
}

#[test]
fn the_routes_of_0_3_0_keep_their_status_codes_and_fields() {
    replay_session(include_str!("0.3.0/http.json"));
}

/// This session uses TCP, because the control socket needs no token. It reads no event stream.
#[test]
fn the_service_token_keeps_its_routes() {
    let launch = Fleet::new().launch(1);
    let node = launch.env("CONVOKE_CLUSTER_EXPECT", "1").start();
    eventually("the node is ready", || node.ready());
    let token = std::fs::read_to_string(node.data_dir().join("http.service-token")).unwrap();
    let session = include_str!("0.1.4/http-service-token.json");
    for exchange in serde_json::from_str::<Vec<Exchange>>(session).unwrap() {
        let body = exchange.body.map(|it| it.to_string()).unwrap_or_default();
        let request = Request::new(&exchange.request, body).token(token.trim());
        let request = request.header("Content-Type", "application/json");
        let (head, stream) = request.open(node.http_address());
        let expected = (exchange.status, exchange.content_type.as_deref());
        let found = (head.status, head.header("content-type"));
        assert_eq!(found, expected, "{}", exchange.request);
        if expected.1.is_some_and(|it| it.ends_with("json")) {
            let response: Value = serde_json::from_reader(stream).unwrap();
            let checked = shape::check(&response, &exchange.response);
            assert_eq!(checked, Ok(()), "{}", exchange.request);
        }
    }
}

/// Clients rely on this to resume a stream after a restart of the agent, also across an upgrade.
#[test]
fn event_numbers_begin_at_the_start_time_in_microseconds() {
    let now = || u64::try_from(UNIX_EPOCH.elapsed().unwrap().as_micros()).unwrap();
    let before = now();
    let nodes = Fleet::new().start_cluster(2);
    let first = nodes[0].events()[0].seq;
    assert!((before..now()).contains(&first), "{before}, {first}");
}

fn replay_session(session: &str) {
    let fleet = Fleet::new();
    let seed = fleet
        .launch(2)
        .args(&["--tag", "zone=b", "--handler", "call:upper=tr a-z A-Z"])
        .start();
    let args = ["--tag", "zone=a", "--seed", &seed.name];
    let node = fleet
        .launch(1)
        .args(&args)
        .args(&["--handler", "query:bad=false"])
        .start();
    Node::wait_until_one(&[&node, &seed]);
    replay_on(&fleet, &node, session);
}

fn replay_on(fleet: &Fleet, node: &Node, session: &str) {
    let mut session = session.to_owned();
    for n in 1..=3 {
        session = session.replace(&format!("${n}"), &fleet.name(n));
    }
    let (mut open, mut id) = (Vec::new(), String::new());
    for mut exchange in serde_json::from_str::<Vec<Exchange>>(&session).expect("valid JSON") {
        exchange.request = exchange.request.replace("$id", &id);
        // Some fields, such as the round-trip time, are null at first.
        let (stream, response) = eventually(&exchange.request, || replay(node, &exchange));
        // Keep the streams of campaigns and holds open, because they end with their streams.
        if exchange.request.contains("/campaign") || exchange.request.ends_with("/holds") {
            response[0]["id"]
                .as_str()
                .unwrap_or_default()
                .clone_into(&mut id);
            open.push(stream);
        }
        if let Some(command) = &exchange.command {
            eventually(command, || {
                let run = node.convoke(&command.split(' ').collect::<Vec<_>>());
                let printed = serde_json::from_str(&run.stdout).map_err(|_| format!("{run:?}"))?;
                shape::check(
                    &printed,
                    exchange.printed.as_ref().unwrap_or(&exchange.response),
                )
            });
        }
    }
}

#[test]
fn the_event_stream_keeps_its_framing_and_fields() {
    let nodes = Fleet::new().start_cluster(2);
    let request = Request::get("/v1/events").header("Last-Event-ID", "0");
    let (head, stream) = nodes[0].api().open(&request).unwrap();
    assert_eq!(head.header("content-type"), Some("text/event-stream"));
    let lines = stream.lines().map(Result::unwrap);
    let frame: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let field = |name| frame.iter().find_map(|line| line.strip_prefix(name));
    let event = serde_json::from_str(field("data: ").unwrap()).unwrap();
    let seq: u64 = field("id: ").unwrap().parse().unwrap();
    let expected = json!({"at": "<string>", "seq": seq, "event": field("event: ").unwrap()});
    assert_eq!(shape::check(&event, &expected), Ok(()));
}

/// Returns the open stream and the response.
fn replay(node: &Node, exchange: &Exchange) -> Result<(impl BufRead + use<>, Value), String> {
    let body = exchange
        .body
        .as_ref()
        .map(Value::to_string)
        .unwrap_or_default();
    let header = exchange.header.as_deref();
    let header = header.unwrap_or("Content-Type: application/json");
    let (name, value) = header.split_once(": ").expect("a name and a value");
    let request = Request::new(&exchange.request, body).header(name, value);
    let (head, mut stream) = node.api().open(&request)?;
    let expected = (exchange.status, exchange.content_type.as_deref());
    if (head.status, head.header("content-type")) != expected {
        return Err(format!("expected {expected:?}: {head:?}"));
    }
    if let Some(command) = &exchange.meanwhile {
        node.convoke(&command.split(' ').collect::<Vec<_>>());
    }
    if expected.1 == Some("text/event-stream") {
        return check_events(&mut stream, &exchange.response).map(|events| (stream, events));
    }
    let body = read_to_string(&mut stream).map_err(|error| error.to_string())?;
    let parsed = serde_json::from_str(&body).ok();
    let parsed = parsed.filter(|_| expected.1.is_some_and(|it| it.ends_with("json")));
    let response = parsed.unwrap_or_else(|| json!(body));
    shape::check(&response, &exchange.response).map(|()| (stream, response))
}

/// Reads until the expected events have arrived or `TIMEOUT` has passed. A read timeout is not
/// enough, because each keep-alive line resets it.
fn check_events(stream: impl BufRead, expected: &Value) -> Result<Value, String> {
    let (began, mut events) = (Instant::now(), Vec::new());
    for line in stream.lines().map_while(Result::ok) {
        let event = line.strip_prefix("data:").map(str::parse::<Value>);
        events.extend(event.transpose().map_err(|error| error.to_string())?);
        if shape::check(&json!(events), expected).is_ok() || began.elapsed() > TIMEOUT {
            break;
        }
    }
    shape::check(&json!(events), expected).map(|()| json!(events))
}
