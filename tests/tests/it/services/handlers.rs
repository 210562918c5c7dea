//! Configured handlers and `monitor --exec`.

use std::fs;

use convoke_tests::{Fleet, artifact, eventually};

use super::{Background, cluster, output, quick, wait_for_output, wait_for_text};

/// Writes a shell script that runs in the fleet's folder, and returns the command for it.
pub(super) fn script(fleet: &Fleet, name: &str, text: &str) -> String {
    let (folder, path) = (fleet.folder().display(), fleet.folder().join(name));
    fs::write(&path, format!("cd {folder}\n{text}\n")).expect("the folder is writable");
    format!("sh {}", path.display())
}

#[test]
fn handlers_get_filtered_events_as_data_and_answer_queries() {
    let fleet = Fleet::new();
    let line = r#"printf '%s|%s|%s|%s\n' "$CONVOKE_EVENT" "$CONVOKE_EVENT_NAME" "$CONVOKE_EVENT_NODE" "$(cat)" >> log"#;
    let record = format!(
        "member_joined,member_failed,user:a*={}",
        script(&fleet, "record", line)
    );
    let store = format!(
        "user:store={} kv put stored -",
        artifact("convoke").display()
    );
    let mut nodes = cluster(&fleet, 2, |n, launch| match n {
        1 => quick(launch).args(&[
            "--handler",
            &record,
            "--handler",
            &store,
            "--handler",
            "query:echo=cat",
        ]),
        _ => quick(launch),
    });
    let (peer, text) = (
        nodes[1].name.clone(),
        "a; touch made $(touch made) `touch made`",
    );
    output(&nodes[1], &["event", "b", "filtered"]);
    output(&nodes[1], &["event", text, text]);
    output(&nodes[1], &["event", "store", "by a handler"]);
    wait_for_output(&nodes[1], &["kv", "get", "stored"], "by a handler");
    let answers = output(&nodes[1], &["query", "echo", "hello", "--timeout", "40s"]);
    assert!(
        answers.contains(&format!("answer      {}  hello\n", nodes[0].name)),
        "{answers}"
    );
    assert!(
        answers.ends_with("2 of 2 members acknowledged, 1 answered.\n"),
        "{answers}"
    );

    nodes[1].kill();
    let log = wait_for_text(&fleet.folder().join("log"), "member_failed|");
    let lines: Vec<_> = log.lines().collect();
    assert!(
        lines[0].starts_with(&format!("member_joined||{peer}|{{")),
        "{log}"
    );
    assert_eq!(lines[1], format!("user_event|{text}|{peer}|{text}"));
    assert!(!fleet.folder().join("made").exists());
}

#[test]
fn a_slow_handler_is_killed_with_its_children_and_the_next_event_runs() {
    let fleet = Fleet::new();
    let text = "if [ $CONVOKE_EVENT_NAME = slow ]; then sleep 600 & echo $! > pid; wait; fi; echo done > next";
    let handler = format!("user={}", script(&fleet, "handler", text));
    let launch = fleet.launch(1).args(&["--set", "handlers.timeout=2s"]);
    let node = launch
        .args(&[
            "--handler",
            &handler,
            "--handler",
            "user:next=/no/such/program",
        ])
        .start();
    output(&node, &["event", "slow"]);
    output(&node, &["event", "next"]);
    let pid = wait_for_text(&fleet.folder().join("pid"), "\n");
    wait_for_text(&fleet.folder().join("next"), "done");
    node.wait_for_log(&["killed after 2.0s"]);
    node.wait_for_log(&["cannot run /no/such/program"]);
    eventually("the child has ended", || {
        let stat = fs::read_to_string(format!("/proc/{}/stat", pid.trim())).unwrap_or_default();
        (stat.is_empty() || stat.contains(") Z ")).ok_or(stat)
    });
}

#[test]
fn no_more_handlers_run_than_the_limit_allows() {
    let fleet = Fleet::new();
    let handler = format!(
        "user={}",
        script(&fleet, "h", "echo in >> log; sleep 0.1; echo out >> log")
    );
    let launch = fleet.launch(1).args(&["--set", "handlers.concurrency=1"]);
    let node = launch.args(&["--handler", &handler].repeat(4)).start();
    output(&node, &["event", "go"]);
    wait_for_text(&fleet.folder().join("log"), &"in\nout\n".repeat(4));
}

#[test]
fn a_burst_runs_a_handler_for_every_event() {
    let fleet = Fleet::new();
    let text = "until [ -e sent ]; do sleep 0.1; done; echo $CONVOKE_EVENT_SEQUENCE >> log";
    let handler = format!("user={}", script(&fleet, "h", text));
    let launch = fleet.launch(1).args(&["--set", "handlers.timeout=3m"]);
    let node = launch.args(&["--handler", &handler]).start();
    for _ in 0..1100 {
        let response = node.api().send("POST /v1/user-events/purge", "");
        assert_eq!(response.unwrap().status, 200);
    }
    fs::write(fleet.folder().join("sent"), "").unwrap();
    let log = wait_for_text(&fleet.folder().join("log"), "1100\n");
    assert_eq!(log.lines().count(), 1100);
}

#[test]
fn monitor_exec_handles_events_and_answers_queries() {
    let fleet = Fleet::new();
    let nodes = cluster(&fleet, 2, |_, launch| launch);
    let command = script(&fleet, "h", "[ $CONVOKE_EVENT_NAME != bad ] && cat && echo");
    let args = ["monitor", "--filter", "user,query", "--exec", &command];
    let monitor = Background::start(&fleet, &nodes[1], &args);
    monitor.wait_until_subscribed(&nodes[0]);
    let answers = output(&nodes[0], &["query", "echo", "hi", "--timeout", "40s"]);
    assert!(
        answers.contains(&format!("answer      {}  hi\n", nodes[1].name)),
        "{answers}"
    );
    let failed = nodes[0].convoke(&["query", "bad", "--timeout", "40s"]);
    assert!(
        failed.expect_code(1).stdout.contains("exit status: 1"),
        "{failed:?}"
    );

    let wrong = nodes[0].convoke(&["monitor", "--filter", "member_faild"]);
    wrong.expect_code(2).expect_complaint(&["member_failed"]);
}
