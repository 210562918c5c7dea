//! What the agent does for HTTP clients that stall or vanish.

use std::io::{BufRead as _, BufReader};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use convoke_tests::Node;
use convoke_tests::http::{Request, Response};
use serde_json::Value;

use super::{Process, is_running, start_single, without_expiry};

/// The event stream of a campaign. Dropping it closes the connection.
struct Campaign(BufReader<TcpStream>);

impl Campaign {
    fn start(node: &Node, lease: &str) -> Self {
        let (response, stream) =
            post(node, &format!("campaign?lease={lease}")).open(node.http_address());
        assert_eq!(response.status, 200, "{response:?}");
        Self(stream)
    }

    /// Skips to the next event of this kind.
    #[track_caller]
    fn expect(&mut self, kind: &str) -> Value {
        let began = Instant::now();
        let lines = (&mut self.0).lines().map_while(Result::ok);
        let lines = lines.take_while(|_| began.elapsed() < Duration::from_secs(40));
        let mut events = lines.filter_map(|line| line.strip_prefix("data:")?.parse::<Value>().ok());
        events.find(|event| event["event"] == kind).expect(kind)
    }

    #[track_caller]
    fn grant(&mut self) -> Grant {
        let event = self.expect("elected");
        Grant {
            token: event["token"].as_u64().expect("a token"),
            id: event["id"].as_str().expect("an id").to_owned(),
        }
    }
}

struct Grant {
    token: u64,
    id: String,
}

fn post(node: &Node, action: &str) -> Request {
    Request::post(&format!("/v1/elections/job/{action}"), "").token(&node.http_token())
}

fn request(node: &Node, action: &str, Grant { token, id }: &Grant) -> Request {
    post(node, &format!("{action}?token={token}&id={id}"))
}

fn send(node: &Node, action: &str, grant: &Grant) -> Response {
    request(node, action, grant).send(node.http_address())
}

#[test]
fn another_client_can_only_ask_the_holder_to_step_down() {
    let (_fleet, node) = start_single();
    // The command survives SIGTERM, so after the request to step down, `lead` keeps renewing the
    // lease for as long as the node allows.
    let script = r#"trap 'echo got TERM' TERM; echo "token $CONVOKE_FENCING_TOKEN"; echo "pid $$"
        while :; do sleep 0.1; done"#;
    let first = Process::lead(&node, "4s", script);
    let (token, command) = (first.number("token", 0), first.number("pid", 0));
    let mut second = Campaign::start(&node, "60s");
    let guess = Grant {
        token,
        id: "0".into(),
    };
    assert_eq!(send(&node, "renew", &guess).status, 409);
    let ask = |token| post(&node, &format!("resign?token={token}")).send(node.http_address());
    assert_eq!(ask(token).status, 202);
    first.wait_for("got TERM");
    assert_eq!(send(&node, "resign", &guess).status, 202);
    let grant = second.grant();
    assert!(!is_running(command), "{}", first.output());
    assert_eq!(send(&node, "renew", &grant).status, 200);
    first.wait_for("no longer leading job: another client asked for a handover");
    assert_eq!(ask(token).status, 409);

    assert_eq!(ask(grant.token).status, 202);
    second.expect("step_down");
    assert_eq!(send(&node, "renew", &grant).status, 200);
    assert_eq!(send(&node, "resign", &grant).status, 204);
    without_expiry(|| first.number("pid", 1));
}

#[test]
fn a_promise_is_kept_to_a_client_that_vanishes_or_stalls() {
    let (_fleet, node) = start_single();
    for vanishes in [true, false] {
        let mut first = Campaign::start(&node, "4s");
        let (grant, sent) = (first.grant(), Instant::now());
        let remaining = send(&node, "renew", &grant).json()["remaining_ms"]
            .as_u64()
            .unwrap();
        assert!(remaining <= 3600, "{remaining}");
        let stalled = (!vanishes).then_some(first);
        let next = Campaign::start(&node, "4s").grant();
        assert!(sent.elapsed() >= Duration::from_millis(remaining) && next.token > grant.token);
        assert_eq!(send(&node, "renew", &grant).status, 409);
        if let Some(mut first) = stalled {
            assert_eq!(
                first.expect("lost")["reason"],
                "the client did not renew in time"
            );
        }
    }
}

#[test]
fn a_candidate_that_has_vanished_or_stalls_does_not_hold_up_the_next() {
    let (_fleet, node) = start_single();
    let mut first = Campaign::start(&node, "60s");
    let grant = first.grant();
    assert_eq!(send(&node, "renew", &grant).status, 200);
    let [vanished, mut stalled, mut next] =
        ["60s", "3s", "60s"].map(|lease| Campaign::start(&node, lease));
    drop(vanished);
    assert_eq!(send(&node, "resign", &grant).status, 204);
    let next = without_expiry(|| next.grant());
    stalled.expect("lost");
    // A stale resignation does not end a newer grant.
    assert_eq!(send(&node, "resign", &grant).status, 204);
    assert_eq!(send(&node, "renew", &next).status, 200);
}

#[test]
fn a_draining_node_asks_for_a_handover_and_serves_it() {
    let (_fleet, mut node) = start_single();
    let mut leading = Campaign::start(&node, "30s");
    let grant = leading.grant();
    assert_eq!(send(&node, "renew", &grant).status, 200);
    let mut waiting = Campaign::start(&node, "30s");
    node.signal(rustix::process::Signal::TERM);
    leading.expect("step_down");
    assert_eq!(waiting.expect("refused")["reason"], "this node is draining");
    let refused = post(&node, "campaign").send(node.http_address());
    assert_eq!(refused.json()["type"], "urn:convoke:problem:draining");
    assert_eq!(send(&node, "renew", &grant).status, 200);
    let _unread = request(&node, "resign", &grant).open(node.http_address());
    assert_eq!(node.wait_until_ended(), Some(0));
    assert!(!node.log().contains("did not hand over"), "{}", node.log());
}
