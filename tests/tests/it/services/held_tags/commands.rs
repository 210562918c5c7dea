//! `convoke run`, and the routes behind it.

use std::fs;
use std::io::BufRead as _;
use std::process::Stdio;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, eventually};
use rustix::process::Signal;
use serde_json::Value;

use super::{SERVICE, run, signal, wait_for_check, wait_for_tags};
use crate::services::elections::{Process, is_running, wait_until_gone};

#[test]
fn tags_follow_the_command_and_outlast_restarts_of_the_agent() {
    let mut nodes = Fleet::new().start_cluster(2);
    nodes[1].convoke(&["tags", "set", "zone=a"]).expect_code(0);
    // The background job outlives the command's own process, and must not keep the tags.
    let script =
        format!("(trap '' TERM; echo job $(exec sh -c 'echo $PPID'); exec sleep 600) & {SERVICE}");
    let mut web = run(&nodes[1], "--tag role=web --tag port=80", &script);
    let (command, job) = (web.number("pid", 0), web.number("job", 0));
    wait_for_tags(&nodes[0], &nodes[1], "port=80 role=web zone=a");
    nodes[1].kill();
    nodes[1].restart();
    wait_for_tags(&nodes[1], &nodes[1], "port=80 role=web zone=a");
    assert_eq!(nodes[1].terminate().0, Some(0));
    web.wait_for("the node is stopping");
    nodes[1].restart();
    wait_for_tags(&nodes[0], &nodes[1], "port=80 role=web zone=a");

    signal(command, Signal::KILL);
    wait_for_tags(&nodes[0], &nodes[1], "zone=a");
    signal(job, Signal::KILL);
    assert_eq!(web.exit_code(), Some(137));
    let stored = fs::read_to_string(nodes[1].data_dir().join("tags.json")).unwrap();
    assert!(!stored.contains("role"), "{stored}");
}

#[test]
fn sigterm_withdraws_the_tags_before_the_command_stops() {
    let node = Fleet::new().start(1);
    let mut web = run(&node, "--tag role=web --stop-delay 1h", SERVICE);
    let command = web.number("pid", 0);
    wait_for_tags(&node, &node, "role=web");
    web.signal(Signal::TERM);
    wait_for_tags(&node, &node, "");
    assert!(is_running(command));
    web.signal(Signal::TERM);
    assert_eq!(web.exit_code(), Some(143));
}

#[test]
fn a_full_stderr_pipe_does_not_keep_run_from_stopping() {
    let node = Fleet::new().start(1);
    let mut command = node.command(&["run", "--tag", "role=web", "--stop-delay", "100ms"]);
    command.args(["--", "sh", "-c", "exec cat /dev/zero >&2"]);
    let mut web = command.stderr(Stdio::piped()).spawn().unwrap();
    wait_for_tags(&node, &node, "role=web");
    signal(web.id().into(), Signal::TERM);
    wait_for_tags(&node, &node, "");
    eventually("it exits", || {
        web.try_wait().unwrap().ok_or("it runs".to_owned())
    });
    assert_eq!(web.wait().unwrap().code(), Some(143));
}

#[test]
fn a_drain_withdraws_held_tags_at_once_and_keeps_the_others() {
    let fleet = Fleet::new();
    let slow = ["--tag", "zone=a", "--handler", "user=sleep 600"];
    let launch = fleet
        .launch(2)
        .args(&slow)
        .env("CONVOKE_NODE_DRAIN_TIMEOUT", "1h");
    let (observer, node) = (
        fleet.start(1),
        launch.env("CONVOKE_HANDLERS_TIMEOUT", "1h").start(),
    );
    node.join(&observer.name);
    let _web = run(&node, "--tag role=web", SERVICE);
    wait_for_tags(&observer, &node, "role=web zone=a");
    node.convoke(&["event", "work"]).expect_code(0);
    node.signal(Signal::TERM);
    wait_for_tags(&observer, &node, "zone=a");
}

#[test]
fn collisions_and_mistakes_are_refused_before_the_command_starts() {
    let node = Fleet::new().launch(1).args(&["--tag", "zone=a"]).start();
    let _web = run(&node, "--tag role=web", SERVICE);
    wait_for_tags(&node, &node, "role=web zone=a");
    for (flags, code, complaint) in [
        ("--tag zone=a", 1, "already set"),
        ("--tag role=db", 1, "is held"),
        (
            &format!("--tag a={}", "x".repeat(500)),
            1,
            "the limit is 512",
        ),
        ("--tag a=1 --tag a=2", 2, "two values"),
        ("--tag a=1 --check-tcp 80", 2, "a host and a port"),
        ("--tag a=1 --check-passes 1", 2, "--check-http"),
        ("--tag a=1 --ttl 0", 2, "from 1s"),
    ] {
        let line = format!("run {flags} -- echo started");
        let refused = node.convoke(&Vec::from_iter(line.split(' ')));
        refused.expect_code(code).expect_complaint(&[complaint]);
        assert_eq!(refused.stdout, "");
    }
    for command in ["run --tag a=1", "lead job"] {
        let check = "--check-http https://127.0.0.1:1/ --check-ca-file /missing.pem";
        let line = format!("{command} {check} -- echo started");
        let refused = node.convoke(&Vec::from_iter(line.split(' ')));
        (refused.expect_code(1)).expect_complaint(&["cannot use /missing.pem"]);
        assert_eq!(refused.stderr.matches("No such file").count(), 1);
        assert_eq!(refused.stdout, "");
    }
    let deleted = node.convoke(&["tags", "delete", "role"]);
    deleted.expect_code(1).expect_complaint(&["is held"]);
    node.convoke(&["run", "--tag", "role=web", "--", "sh", "-c", "exit 7"])
        .expect_code(7);
    node.convoke(&["run", "--tag", "a=1", "--", "/missing"])
        .expect_code(127);
    wait_for_tags(&node, &node, "role=web zone=a");
}

#[test]
fn a_hold_ends_with_its_connection_or_its_time_to_live() {
    let node = Fleet::new().start(1);
    let open = |body| {
        let (response, stream) = node.api().open(&Request::post("/v1/holds", body)).unwrap();
        assert_eq!(response.status, 200);
        let lines = stream.lines().map_while(Result::ok);
        lines.filter_map(|line| line.strip_prefix("data:")?.parse::<Value>().ok())
    };
    let post = |path: &str, body| {
        node.api()
            .open(&Request::post(path, body))
            .unwrap()
            .0
            .status
    };
    let mut events = open(r#"{"tags": {"a": "1"}}"#);
    let path = format!(
        "/v1/holds/{}",
        events.next().unwrap()["id"].as_str().unwrap()
    );
    assert_eq!(node.api().get("/v1/tags").unwrap(), r#"{"a":"1"}"#);
    assert_eq!(post(&path, r#"{"active": false}"#), 204);
    assert_eq!(node.api().get("/v1/tags").unwrap(), "{}");
    assert_eq!(post("/v1/holds", r#"{"tags": {"a": "2"}}"#), 409);
    assert_eq!(post("/v1/holds", r#"{"tags": {}, "ttl_ms": 0}"#), 400);
    assert_eq!(
        post(
            &path,
            r#"{"checks": [{"name": "a\"", "state": "passing"}]}"#
        ),
        400
    );
    assert_eq!(post(&path, r#"{"active": true}"#), 204);
    drop(events);
    wait_for_tags(&node, &node, "");
    assert_eq!(post(&path, "{}"), 404);

    let mut events = open(r#"{"tags": {"a": "2"}, "ttl_ms": 1000}"#);
    assert_eq!(events.nth(1).unwrap()["event"], "ended");
    wait_for_tags(&node, &node, "");
    let anonymous = Request::post("/v1/holds", r#"{"tags": {"a": "1"}}"#);
    assert_eq!(anonymous.send(node.http_address()).status, 401);
}

#[test]
fn an_unhealthy_service_neither_leads_nor_keeps_leading() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let file = |n: usize| fleet.folder().join(format!("healthy{n}"));
    let lead = |n: usize, flags: &[&str], script: &str| {
        let check = format!("ls {}", file(n).display());
        let mut lead =
            nodes[n].command(&["lead", "db", "--lease", "3s", "--check-command", &check]);
        lead.args(["--check-interval", "200ms", "--check-timeout", "1m"])
            .args(flags);
        Process::start(lead.args(["--", "sh", "-c", script]))
    };
    assert_eq!(lead(0, &["--wait", "0"], "true").exit_code(), Some(4));
    let stubborn = format!("trap '' TERM; {SERVICE}");
    let (first, second) = (lead(0, &[], &stubborn), lead(1, &[], SERVICE));
    second.wait_for("waiting to lead db: check db-command is failing");
    wait_for_check(&nodes[0], "db-command", "failing", "No such file");
    nodes[0].convoke(&["leader", "db"]).expect_code(1);

    fs::write(file(0), "").unwrap();
    let command = first.number("pid", 0);
    fs::write(file(1), "").unwrap();
    wait_for_check(&nodes[1], "db-command", "passing", "");
    fs::remove_file(file(0)).unwrap();
    second.wait_for("leading db with token");
    wait_until_gone(command);
    first.wait_for("no longer leading db");
    drop((first, second));
    eventually("a healthy candidate leads at its first attempt", || {
        let mut once = lead(1, &["--wait", "0"], "exit 9");
        (once.exit_code() == Some(9)).ok_or_else(|| once.output())
    });
}
