//! `Last-Event-ID` on `/v1/events`.

use std::io::BufRead as _;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node, eventually};
use serde_json::Value;

use crate::services::output;

/// The events of a stream that resumes at `id`.
fn resume(node: &Node, id: &str) -> impl Iterator<Item = Value> + use<> {
    let request = Request::get("/v1/events").header("Last-Event-ID", id);
    let (_, stream) = node.api().open(&request).expect("the node answers");
    let lines = stream.lines().map_while(Result::ok);
    lines.filter_map(|line| line.strip_prefix("data:")?.parse().ok())
}

#[test]
fn an_id_from_another_process_gets_missed_and_then_the_replay() {
    let mut nodes = Fleet::new().start_cluster(2);
    let first = |node: &Node| resume(node, "0").next().expect("an event");
    let (earlier, peer) = (first(&nodes[0]), first(&nodes[1]));
    nodes[0].kill();
    nodes[0].restart();
    let start = first(&nodes[0]);
    assert_ne!(start["event"], "missed");
    for id in [&earlier["seq"], &peer["seq"], &1.into(), &"x".into()] {
        let events = Vec::from_iter(resume(&nodes[0], &id.to_string()).take(2));
        let missed = &events[0];
        assert!(
            missed["event"] == "missed" && missed["count"].is_null(),
            "{missed}"
        );
        assert_eq!(events[1], start);
        let after = resume(&nodes[0], &missed["seq"].to_string()).next();
        assert_eq!(after.as_ref(), Some(&start));
    }
}

#[test]
fn a_change_of_cluster_is_missed_only_for_readers_of_the_members() {
    let fleet = Fleet::new();
    let handled = fleet.folder().join("handled");
    let handler = format!("*=tee -a {}", handled.display());
    let launch = fleet.launch(1).env("CONVOKE_HANDLERS_RUN", handler);
    let node = launch.start();
    let [former, target] = [2, 3].map(|n| fleet.start(n));
    former.join(&node.name);
    let all = node.api().follow("/v1/events?filter=*");
    let of_users = node.api().follow("/v1/events?filter=user");
    node.join(&target.name);
    output(&node, &["event", "last"]);
    eventually("every reader has the last event", || {
        let read = [
            std::fs::read_to_string(&handled).unwrap_or_default(),
            Value::from(of_users.events()).to_string(),
        ];
        assert!(!read.concat().contains("missed"), "{read:?}");
        let is_complete = read[0].contains(&target.name) && read[1].contains("last");
        is_complete.ok_or(read.concat())
    });
    let missed = eventually("the stream reports the change", || {
        let found = all
            .events()
            .into_iter()
            .find(|event| event["event"] == "missed");
        found.ok_or_else(|| node.log())
    });
    assert_eq!(missed["count"], 0);

    output(&target, &["tags", "set", "later=yes"]);
    let seq = missed["seq"].as_u64().expect("a number");
    let resumed: Vec<_> = resume(&node, &seq.to_string()).take(2).collect();
    assert_eq!(resumed[0], missed);
    assert_eq!(resumed[1]["seq"], seq + 1);
    assert!(!node.log().contains("missed events"), "{}", node.log());
}

#[test]
fn the_stop_of_a_single_node_is_no_change_of_cluster() {
    let mut node = Fleet::new().start(1);
    let mut events = resume(&node, "0");
    node.terminate();
    assert_eq!(events.find(|event| event["event"] == "missed"), None);
}

#[test]
fn a_quiet_stream_can_be_resumed_before_its_first_event() {
    let fleet = Fleet::new();
    let [node, joiner] = [1, 2].map(|n| fleet.start(n));
    let (_, stream) = node.api().open(&Request::get("/v1/events")).unwrap();
    let lines = stream.lines().map_while(Result::ok);
    let opening: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let [id] = &opening[..] else {
        panic!("{opening:?}");
    };
    joiner.join(&node.name);
    let mut events = resume(&node, id.strip_prefix("id: ").expect("an ID"));
    let found = events.find(|it| it["event"] == "member_joined" || it["event"] == "missed");
    assert_eq!(found.expect("an event")["node"], *joiner.name);
}

#[test]
fn a_library_of_server_sent_events_gets_its_first_id_in_a_named_event() {
    let node = Fleet::new().start(1);
    output(&node, &["health", "--wait", "1m"]);
    let request = Request::get("/v1/events").header("Accept", "text/event-stream");
    let first_frame = |request: &Request| -> Vec<_> {
        let (_, stream) = node.api().open(request).expect("the node answers");
        let lines = stream.lines().map_while(Result::ok);
        lines.take_while(|line| !line.is_empty()).collect()
    };
    let frame = first_frame(&request);
    let field = |name| {
        frame
            .iter()
            .find_map(|it| it.strip_prefix(name))
            .expect(name)
    };
    assert_eq!(field("event: "), "opened");
    let event: Value = field("data: ").parse().unwrap();
    assert_eq!(event["event"], "opened");
    assert_eq!(event["seq"].to_string(), field("id: "));

    output(&node, &["tags", "set", "own=yes"]);
    let resumed = first_frame(&request.header("Last-Event-ID", field("id: "))).concat();
    assert!(
        resumed.contains("tags_changed") && resumed.contains(r#""own":"yes""#),
        "{resumed}"
    );
}
