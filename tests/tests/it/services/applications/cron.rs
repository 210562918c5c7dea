//! The manual's crontab line.

use std::process::Command;

use convoke_tests::{Fleet, Node, eventually, run};
use rustix::process::Signal;

use super::words_after;
use crate::services::elections::{Process, wait_until_gone};
use crate::services::output;

/// The line with a shell script as its job.
fn nightly(node: &Node, script: &str) -> Command {
    let mut words = words_after("0 3 * * * convoke ");
    assert_eq!(words.pop(), Some("/usr/local/bin/backup"));
    let mut command = node.command(&words);
    command.args(["sh", "-c", script]);
    command
}

#[test]
fn the_job_runs_once_for_hosts_that_start_apart_and_fails_where_none_can_run_it() {
    let mut nodes = Fleet::new().start_cluster(3);
    for node in &nodes {
        output(node, &["health", "--wait", "1m"]);
    }
    // Neither a failure nor a term that has passed keeps the next run back.
    run(&mut nightly(&nodes[0], "exit 3")).expect_code(3);
    let brief = [
        "lead",
        "backup",
        "--wait",
        "1m",
        "--min-term",
        "300ms",
        "--",
        "true",
    ];
    assert!(nodes[0].convoke(&brief).expect_code(0).took.as_millis() >= 300);

    let mut first = Process::start(&mut nightly(&nodes[0], "echo pid $$"));
    wait_until_gone(first.number("pid", 0));
    output(&nodes[2], &["maintenance", "enable"]);
    for late in &nodes {
        let skipped = run(&mut nightly(late, "echo ran"));
        assert_eq!(skipped.expect_code(0).stdout, "");
    }
    first.signal(Signal::TERM);
    assert_eq!(first.exit_code(), Some(0), "{}", first.output());

    Node::kill_together(&mut nodes[1..]);
    eventually("quorum is lost", || {
        let has_quorum = nodes[0].status()?.cluster.quorum;
        (!has_quorum).then_some(()).ok_or_else(String::new)
    });
    let failed = run(&mut nightly(&nodes[0], "echo ran"));
    assert_eq!(
        failed.expect_code(4).expect_complaint(&["quorum"]).stdout,
        ""
    );
}
