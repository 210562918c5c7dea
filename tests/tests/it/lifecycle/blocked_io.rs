//! A node whose output, main thread or disk is stuck.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::{UnixDatagram, UnixStream};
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
        is_report(&status).then_some(()).ok_or(status)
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

#[test]
fn commands_fail_while_the_state_file_cannot_be_written() {
    let fleet = Fleet::new();
    // The removal needs a vote that three of the five nodes write to disk. With one node killed and
    // one unable to write, exactly three remain.
    let mut others = fleet.start_cluster(4);
    let node = fleet.launch(5).args(&["--seed", &fleet.name(1)]).start();
    Node::wait_until_one(&others.iter().chain([&node]).collect::<Vec<_>>());
    others[2].kill();
    // Not even root can rename a file over a directory.
    let state = node.data_dir().join("state.json");
    eventually("a directory replaces the state file", || {
        fs::remove_file(&state)
            .and_then(|()| fs::create_dir(&state))
            .map_err(|error| error.to_string())
    });
    let commands: [&[&str]; 4] = [
        &["cluster", "discovery", "disable"],
        &["cluster", "force-leave", &others[2].name],
        &["cluster", "leave"],
        &["cluster", "join", &others[0].name],
    ];
    for command in commands {
        let run = node.convoke(command);
        run.expect_code(1)
            .expect_complaint(&["not written to disk", "is a directory"]);
        assert_eq!(run.stdout, "");
    }
    fs::remove_dir(&state).unwrap();
    node.convoke(&["cluster", "leave"]).expect_code(0);
    assert!(state.is_file());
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
