//! The node that takes an operator's command logs it.

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Node};
use rustix::process::{Signal, getuid};
use serde_json::json;

use crate::membership::slips::hanging_join;
use crate::services::elections::Process;
use crate::services::output;

/// The fields of each logged command, from the action on.
fn commands(node: &Node) -> Vec<String> {
    let log = node.log();
    let lines = log.lines().filter(|line| line.contains("operator command"));
    lines
        .filter_map(|line| Some(line.split_once(" action=")?.1.to_owned()))
        .collect()
}

fn by_this_user(action: &str, targets: &str, result: &str) -> String {
    format!(
        "{action:?} targets={targets:?} result={result:?} caller=uid:{}",
        getuid().as_raw()
    )
}

#[test]
fn each_command_has_one_line_and_other_requests_have_none() {
    let fleet = Fleet::new();
    let [mut node, peer, third] = [1, 2, 3].map(|n| fleet.start(n));
    let [own, second, last, stranger] = &[1, 2, 3, 4].map(|n| fleet.name(n));
    third.join(second);
    let mut expected = Vec::new();
    let mut run = |line: &str, action, targets: &str, result: &str| {
        node.convoke(&line.split(' ').collect::<Vec<_>>());
        expected.push(by_this_user(action, targets, result));
    };
    run(&format!("cluster join {own}"), "join", own, "unchanged");
    run(&format!("cluster join {second}"), "join", second, "ok");
    Node::wait_until_one(&[&node, &peer, &third]);
    output(&node, &["kv", "put", "db", "production"]);
    output(&node, &["lead", "once", "--", "true"]);
    let mut job = Process::lead(&peer, "10s", "echo began; exec sleep 600");
    job.wait_for("began");
    run("leader job --step-down", "step-down", "job", "accepted");
    job.signal(Signal::TERM);
    job.exit_code();
    run("leader --raise-floor 7", "raise-floor", "7", "ok");
    run("maintenance enable", "maintenance enable", own, "ok");
    run("maintenance disable", "maintenance disable", own, "ok");
    run(
        "cluster discovery run",
        "discovery run",
        own,
        "discovery-refused",
    );
    run(
        &format!("cluster force-leave {last} {stranger}"),
        "force-leave",
        &format!("{last}, {stranger}"),
        &format!("not-in-the-cluster: {stranger}; ok: {last}"),
    );
    run("cluster leave", "leave", own, "ok");
    run("secret rotate", "secret rotate", "all members", "accepted");
    run("stop", "stop", own, "accepted");
    node.wait_until_ended();
    assert_eq!(commands(&node), expected);
    assert!(commands(&peer).is_empty(), "{}", peer.log());
}

#[test]
fn a_remote_caller_is_logged_by_its_address_without_its_token_or_its_text() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let token = nodes[0].http_token();
    for (name, status) in [(&format!("{token}\nforged"), 400), (&nodes[1].name, 200)] {
        let request = Request::post("/v1/cluster/force-leave", json!({"node": name}));
        assert_eq!(
            request.token(&token).send(nodes[0].http_address()).status,
            status
        );
    }
    nodes[0].wait_for_log(&["force-leave", &nodes[1].name, r#"result="ok" caller=127."#]);
    let log = nodes[0].log();
    assert!(!log.contains(&token) && !log.contains("forged"), "{log}");
}

#[test]
fn a_command_is_logged_with_its_result_after_its_client_has_gone() {
    let fleet = Fleet::new();
    let node = fleet
        .launch(1)
        .env("CONVOKE_DETECTOR_JOIN_TIMEOUT", "2s")
        .start();
    let (mut join, target) = hanging_join(&fleet, |args| node.convoke_in_background(args));
    join.kill().unwrap();
    join.wait().unwrap();
    let target = target.local_addr().unwrap().to_string();
    node.wait_for_log(&[&by_this_user("join", &target, "timeout")]);
}
