//! `convoke watch`.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::time::Duration;

use convoke_tests::{Fleet, throughout};
use rustix::process::{Signal, kill_process, kill_process_group};

use super::Watch;
use crate::services::elections::{Process, is_running, pid, wait_until_gone, wrapped};
use crate::services::{json, output, wait_for_output};

#[test]
fn a_command_runs_at_the_start_and_for_each_change_across_restarts_of_the_agent() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    let service = Watch::start(&nodes[0], "service http --tag role=web", "port", "");
    let keys = Watch::start(&nodes[0], "kv flags/", "key", "");
    service.wait_for("");
    keys.wait_for("");
    output(&nodes[1], &["tags", "set", "http_port=82", "role=web"]);
    service.wait_for("82");
    for (key, state) in [("flags/a", "flags/a"), ("flags/b", "flags/a flags/b")] {
        output(&nodes[1], &["kv", "put", key, "on"]);
        keys.wait_for(state);
    }
    for (watch, args) in [
        (&service, &["services", "http", "--json"][..]),
        (&keys, &["kv", "list", "flags/", "--json"]),
    ] {
        let printed = watch.process.output();
        let (_, state) = printed.rsplit_once("state ").unwrap();
        assert_eq!(
            json(&nodes[0], args),
            state.parse::<serde_json::Value>().unwrap()
        );
    }

    // None of this changes a state.
    output(&nodes[2], &["tags", "set", "http_port=83", "role=db"]);
    output(&nodes[2], &["kv", "put", "flags/b", "on"]);
    output(&nodes[2], &["kv", "put", "other", "1"]);
    nodes[0].terminate();
    nodes[0].restart();
    wait_for_output(&nodes[0], &["kv", "get", "other"], "1");
    throughout("no command runs", Duration::from_millis(500), || {
        let states = [service.states(), keys.states()];
        let is_same = states[0].len() == 2 && states[1].len() == 3;
        is_same.ok_or(format!("{states:?}"))
    });

    nodes[0].kill();
    output(&nodes[1], &["kv", "delete", "flags/a"]);
    output(&nodes[2], &["tags", "set", "role=web"]);
    let early = Watch::start(&nodes[0], "kv flags/", "key", "");
    early.process.wait_for("waiting for a new state");
    nodes[0].restart();
    keys.wait_for("flags/b");
    early.wait_for("flags/b");
    service.wait_for("82 83");
    output(&nodes[0], &["tags", "set", "http_port=81", "role=web"]);
    service.wait_for("81 82 83");
    assert_eq!(service.states(), ["", "82", "82 83", "81 82 83"]);
    assert_eq!(keys.states(), ["", "flags/a", "flags/a flags/b", "flags/b"]);
    assert_eq!(early.states(), ["flags/b"]);
}

#[test]
fn a_slow_or_failing_command_delays_no_other_and_gets_the_newest_state() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let gate = fleet.folder().join("gate");
    let is_open = format!("[ -e {} ]", gate.display());
    let put = |value: u8| {
        let response = node.api().send("PUT /v1/kv/key", &value.to_string());
        assert_eq!(response.unwrap().status, 200);
    };
    put(0);
    let wait = format!(
        "until {is_open} || [ ! -d {} ]; do sleep 0.05; done",
        fleet.folder().display()
    );
    let [slow, failing, prompt] =
        [&*wait, &is_open, ""].map(|rest| Watch::start(&node, "kv", "value", rest));
    slow.wait_for("0");
    failing
        .process
        .wait_for("sh failed, and runs again within 2s");
    assert_eq!(failing.states()[..2], ["0", "0"]);
    (1..=20).for_each(put);
    prompt.wait_for("20");
    failing.wait_for("20");
    assert_eq!(slow.states(), ["0"]);

    fs::write(gate, "").unwrap();
    slow.wait_for("20");
    // The watch may not have read the last writes when the gate opens.
    assert!(slow.states().len() < 10, "{:?}", slow.states());
}

#[test]
fn sigterm_ends_a_watch_with_its_run_and_a_missing_program_is_an_error() {
    let node = Fleet::new().start(1);
    let rest = "trap 'kill $!; echo terminated; exit' TERM; sleep 600 & echo pid $$; wait";
    let mut watch = Watch::start(&node, "service http", "port", rest).process;
    let run = watch.number("pid", 0);
    watch.signal(Signal::TERM);
    assert_eq!(watch.exit_code(), Some(0));
    assert!(watch.output().contains("terminated") && !is_running(run));

    let missing = node.convoke(&["watch", "kv", "--", "/no/such/program"]);
    missing
        .expect_code(1)
        .expect_complaint(&["cannot run /no/such/program"]);
}

#[test]
fn a_timeout_ends_a_run_with_its_children_and_spares_those_of_a_finished_run() {
    let node = Fleet::new().start(1);
    let script = r#"if grep -q hang; then (trap '' TERM; exec sleep 600) & echo child $!; wait
        else sleep 600 & echo daemon $!; fi"#;
    let line = ["watch", "kv", "--timeout", "2s", "--", "sh", "-c", script];
    let mut watch = Process::start(&mut node.command(&line));
    let daemon = watch.number("daemon", 0);
    output(&node, &["kv", "put", "key", "hang"]);
    watch.wait_for("sh failed, and runs again within 1s: it was ended after --timeout 2s");
    assert!(!is_running(watch.number("child", 0)));
    let child = watch.number("child", 1);
    watch.signal(Signal::TERM);
    assert_eq!(watch.exit_code(), Some(0));
    wait_until_gone(child);
    assert!(is_running(daemon));
    kill_process(pid(daemon), Signal::KILL).unwrap();

    let zero = node.convoke(&["watch", "kv", "--timeout", "0", "--", "true"]);
    zero.expect_code(2)
        .expect_complaint(&["leave the flag out"]);
}

#[test]
fn a_killed_watch_takes_its_run_along_and_spares_the_children_of_a_finished_run() {
    let node = Fleet::new().start(1);
    // `timeout` has a process group of its own.
    let script = r#"if grep -q hang; then trap '' TERM; timeout 600 sh -c 'echo child $$; exec sleep 600' &
        echo run $$; wait; else sleep 600 & echo daemon $!; fi"#;
    let mut command = node.command(&["watch", "kv", "--", "sh", "-c", script]);
    let watch = Process::start(command.process_group(0));
    let daemon = watch.number("daemon", 0);
    output(&node, &["kv", "put", "key", "hang"]);
    let run = ["run", "child"].map(|label| watch.number(label, 0));
    kill_process_group(pid(watch.id().into()), Signal::KILL).unwrap();
    for process in run {
        wait_until_gone(process);
    }
    assert!(is_running(daemon));
    kill_process(pid(daemon), Signal::KILL).unwrap();
}

#[test]
fn a_watch_whose_supervisor_is_killed_ends_the_run_and_fails() {
    let node = Fleet::new().start(1);
    let rest = "echo pid $$; echo parent $PPID; exec sleep 600";
    let mut watch = Watch::start(&node, "kv", "key", rest).process;
    kill_process(pid(watch.number("parent", 0)), Signal::KILL).unwrap();
    assert_eq!(watch.exit_code(), Some(1));
    watch.wait_for("the supervisor process ended unexpectedly");
    wait_until_gone(watch.number("pid", 0));
}

#[test]
fn the_signals_of_a_terminal_end_the_run_too() {
    let node = Fleet::new().start(1);
    for signal in [Signal::HUP, Signal::QUIT] {
        let command = node.command(&[
            "watch",
            "kv",
            "--",
            "sh",
            "-c",
            "echo pid $$; exec sleep 600",
        ]);
        // A background job inherits some signals as ignored.
        let mut watch = Process::start(&mut wrapped(&["env", "--default-signal"], &command));
        let run = watch.number("pid", 0);
        watch.signal(signal);
        assert_eq!(watch.exit_code(), Some(0));
        wait_until_gone(run);
    }
}

#[test]
#[ignore = "long: waits 30 s for the report"]
fn a_run_that_hangs_is_reported_and_keeps_running() {
    let node = Fleet::new().start(1);
    let mut watch = Watch::start(&node, "kv", "key", "echo pid $$; exec sleep 600").process;
    watch.wait_for("sh still runs after 30s");
    assert!(is_running(watch.number("pid", 0)));
    watch.signal(Signal::TERM);
    assert_eq!(watch.exit_code(), Some(0));
}

#[test]
fn a_token_file_that_is_missing_or_empty_is_awaited() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let url = node.http_address().to_string();
    let files = ["missing", "empty"].map(|name| fleet.folder().join(name));
    fs::write(&files[1], "").unwrap();
    for file in &files {
        let flags = [
            "--token-file",
            file.to_str().unwrap(),
            "watch",
            "kv",
            "--",
            "echo",
            "ran",
        ];
        fleet
            .convoke(&flags)
            .expect_code(2)
            .expect_complaint(&["needs --url"]);
        let watch = Process::start(fleet.command(&["--url", &url]).args(flags));
        watch.wait_for("waiting for a new state: --token-file");
        fs::write(file, node.http_read_token()).unwrap();
        watch.wait_for("ran\n");
    }
}
