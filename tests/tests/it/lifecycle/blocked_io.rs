//! A node whose output, main thread or disk is stuck.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::PathBuf;
use std::time::Duration;

use convoke_tests::http::Request;
use convoke_tests::{Fleet, Launch, Node, TIMEOUT, eventually};
use rustix::process::Signal;
use serde_json::json;

/// Starts a node whose stdout and stderr go to a socket with a full buffer. Also returns the
/// reading end.
fn start_blocked(launch: Launch) -> std::io::Result<(Node, UnixStream)> {
    let (reader, mut writer) = UnixStream::pair()?;
    reader.set_read_timeout(Some(TIMEOUT))?;
    writer.set_nonblocking(true)?;
    while writer.write(b"\n").is_ok() {}
    writer.set_nonblocking(false)?;
    Ok((Node::start_with_output(launch, writer.into()), reader))
}

#[test]
fn a_node_with_blocked_output_stays_a_member_and_exits_gracefully() {
    let fleet = Fleet::new();
    let (first, mut second) = (fleet.start(1), fleet.start(2));
    let (mut blocked, _reader) = start_blocked(fleet.launch(3)).unwrap();
    blocked.join(&first.name);
    second.join(&blocked.name);
    second.terminate();
    second.restart();
    Node::wait_until_one(&[&first, &second, &blocked]);
    eventually("the node is ready", || blocked.ready());
    assert_eq!(blocked.terminate().0, Some(0));
    first.wait_for_state(&blocked.name, "left");
}

#[test]
fn dropped_lines_are_reported_in_the_status_and_in_the_log() {
    let fleet = Fleet::new();
    let (node, reader) = start_blocked(fleet.launch(1).args(&["--log-format", "json"])).unwrap();
    // Each removal logs all its names, which take 54 kB. Forty such lines fill the queue of 2 MiB.
    let names = Vec::from_iter((0..800).map(|n| format!("{n:064}@h")));
    let removal = Request::post("/v1/cluster/removals", json!({"nodes": names}));
    let is_report = |line: &str| line.contains("log lines: stderr was blocked");
    eventually("the status reports dropped lines", || {
        for _ in 0..40 {
            assert_eq!(node.api().open(&removal)?.0.status, 200);
        }
        let status = node.convoke(&["cluster", "status"]).stdout;
        is_report(&status).ok_or(status)
    });
    let mut lines = BufReader::new(reader).lines().map(Result::unwrap);
    let report = lines.find(|line| is_report(line)).unwrap();
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["level"], "WARN");
}

#[test]
fn a_second_signal_ends_a_node_whose_main_thread_is_blocked() {
    let fleet = Fleet::new();
    let path = fleet.folder().join("notify");
    let _manager = UnixDatagram::bind(&path).unwrap();
    let mut node = fleet
        .launch(1)
        .env("NOTIFY_SOCKET", path.display().to_string())
        .start();
    // With the service manager's queue full, the STOPPING notification blocks.
    let send = || {
        let sender = UnixDatagram::unbound()?;
        sender.set_nonblocking(true)?;
        sender.send_to(b"\n", &path)
    };
    while send().is_ok() {}
    node.signal(Signal::TERM);
    eventually("the first signal is handled", || {
        node.log()
            .find("send a second signal")
            .ok_or_else(|| node.log())
    });
    assert_eq!(node.terminate().0, Some(143));
}

/// Not even root can rename a file over a directory.
fn block_state_file(node: &Node) -> PathBuf {
    let state = node.data_dir().join("state.json");
    eventually("a directory replaces the state file", || {
        fs::remove_file(&state)
            .and_then(|()| fs::create_dir(&state))
            .map_err(|error| error.to_string())
    });
    state
}

#[test]
fn commands_change_nothing_while_the_state_file_cannot_be_written() {
    let fleet = Fleet::new();
    let others = fleet.start_cluster(2);
    let node = fleet.launch(3).args(&["--seed", &fleet.name(1)]).start();
    let stranger = fleet.start(4);
    let cluster = [&others[0], &others[1], &node];
    Node::wait_until_one(&cluster);
    let state = block_state_file(&node);
    let commands: [&[&str]; 5] = [
        &["cluster", "discovery", "disable"],
        &["cluster", "force-leave", &others[1].name],
        &["cluster", "leave"],
        &["cluster", "join", &stranger.name],
        &["cluster", "join", &stranger.name, &others[0].name],
    ];
    for command in commands {
        let run = node.convoke(command);
        run.expect_code(1)
            .expect_complaint(&["nothing has changed", "is a directory"]);
        assert_eq!(run.stderr.lines().count(), 1, "{run:#?}");
        assert_eq!(run.stdout, "");
        assert_eq!(node.status().unwrap().running_nodes.len(), 3, "{command:?}");
    }
    fs::remove_dir(&state).unwrap();
    // This is refused while discovery is disabled.
    node.convoke(&["cluster", "discovery", "run"])
        .expect_code(0);
    Node::wait_until_one(&cluster);
    node.convoke(&["cluster", "leave"]).expect_code(0);
    assert!(state.is_file());
}

#[test]
fn a_removal_restores_quorum_although_the_state_file_cannot_be_written() {
    let mut nodes = Fleet::new().start_cluster(3);
    Node::wait_until_voters(&nodes);
    nodes[1].kill();
    nodes[2].kill();
    let [node, second, third] = &nodes[..] else {
        unreachable!("three were started");
    };
    let has_quorum = |expected| {
        let status = node.status()?;
        (status.cluster.quorum == expected).ok_or(format!("{status:?}"))
    };
    eventually("quorum is lost", || has_quorum(false));
    let state = block_state_file(node);
    let removal = ["cluster", "force-leave", "--without-quorum"];
    node.convoke(&[&removal[..], &[&second.name, &third.name]].concat())
        .expect_code(1)
        .expect_complaint(&["took effect but was not written to disk"]);
    fs::remove_dir(state).unwrap();
    eventually("quorum is back", || has_quorum(true));
}

#[test]
fn a_wait_for_a_paused_node_lasts_until_its_own_timeout() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let url = node.http_address().to_string();
    node.freeze();
    // The 12 s timeout is longer than the time limit of one request.
    let wait = ["cluster", "status", "--wait-size", "1", "--timeout", "12s"];
    let expect_timeout = |target: [&str; 2]| {
        (fleet.convoke(&[&wait[..], &target].concat()))
            .expect_code(4)
            .expect_complaint(&["timed out after 12s: the node did not respond"]);
    };
    std::thread::scope(|scope| {
        scope.spawn(|| expect_timeout(["--node", &node.name]));
        expect_timeout(["--url", &url]);
    });
}

#[test]
fn a_failed_join_is_diagnosed_although_the_node_was_paused() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let join = node.convoke_in_background(&["cluster", "join", &fleet.name(2)]);
    node.freeze();
    std::thread::sleep(Duration::from_secs(5));
    node.thaw();
    let output = join.wait_with_output().unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert!(stderr.contains("nothing is listening"), "{stderr}");
}
