//! `Last-Event-ID` on `/v1/events`.

use std::io::BufRead as _;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node};
use serde_json::Value;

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
