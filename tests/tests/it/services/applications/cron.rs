//! The manual's crontab line.

use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Fleet, Node, artifact, eventually, run, throughout};
use rustix::process::Signal;

use super::{block, words_after};
use crate::services::elections::{Process, is_running, wait_until_gone};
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
        (!has_quorum).ok_or_else(String::new)
    });
    let failed = run(&mut nightly(&nodes[0], "echo ran"));
    assert_eq!(
        failed.expect_code(4).expect_complaint(&["quorum"]).stdout,
        ""
    );
}

#[test]
fn the_lines_find_the_program_of_the_archive_and_of_the_package() {
    let root = tempfile::tempdir().unwrap();
    let (path, _) = block("text").split_once('\n').unwrap();
    let path = path.replace("/usr/", &format!("{}/usr/", root.path().display()));
    for folder in ["usr/local/bin", "usr/bin"] {
        let program = root.path().join(folder).join("convoke");
        std::fs::create_dir_all(program.parent().unwrap()).unwrap();
        symlink(artifact("convoke"), &program).unwrap();
        let found =
            run(Command::new("/bin/sh").args(["-c", &format!("{path}; command -v convoke")]));
        assert_eq!(
            found.expect_code(0).stdout.trim(),
            program.to_str().unwrap()
        );
        std::fs::remove_file(program).unwrap();
    }
}

#[test]
fn the_job_outlasts_a_short_silence_and_is_not_started_again_after_a_lost_lease() {
    let fleet = Fleet::new();
    let nodes = Node::start_all((1..=3).map(|n| fleet.launch(n).tolerating_silence()));
    Node::form_cluster(&nodes);
    Node::wait_until_voters(&nodes);
    let mut job = Process::start(&mut nightly(&nodes[0], "echo pid $$; exec sleep 600"));
    let pid = job.number("pid", 0);
    nodes[1..].iter().for_each(Node::freeze);
    // This is longer than the lease without `--min-term`.
    throughout("the job runs", Duration::from_secs(5), || {
        is_running(pid).ok_or_else(|| job.output())
    });
    nodes[1..].iter().for_each(Node::thaw);

    output(&nodes[1], &["leader", "backup", "--step-down"]);
    assert_eq!(job.exit_code(), Some(1), "{}", job.output());
    job.wait_for("it is not run again");
    assert_eq!(job.output().matches("pid ").count(), 1);
}
