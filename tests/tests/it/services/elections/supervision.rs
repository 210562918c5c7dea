//! The command ends in time, whichever of the processes around it is killed or frozen.

use std::time::Duration;

use convoke_tests::{Fleet, Node, require, throughout};
use rustix::process::{Signal, kill_process};

use super::{
    HOLD, Process, is_running, pid, start_single, wait_until_gone, without_expiry, wrapped,
};

/// A script that ignores SIGTERM, as does its background job.
const STUBBORN: &str =
    r#"trap '' TERM; sleep 600 & echo "job $!"; echo "supervisor $PPID"; echo "pid $$"; wait"#;

/// A script whose job runs in another process group, which `timeout` creates.
const IN_ANOTHER_GROUP: &str = r#"echo "supervisor $PPID"; echo "pid $$"
    timeout 120 sh -c 'echo "job $$"; exec sleep 120'; echo done"#;

/// Applies a fault to the leader of three nodes. Asserts that the leader's command has ended before
/// the successor's command starts.
fn succeeds_after(fault: impl FnOnce(&mut Node, &Process)) -> (Vec<Node>, Process, Process) {
    let mut nodes = Fleet::new().start_cluster(3);
    let first = Process::lead(&nodes[0], "4s", STUBBORN);
    let second = successor(&nodes[1], &first);
    fault(&mut nodes[0], &first);
    assert_eq!(second.number("running", 0), 0, "{}", first.output());
    (nodes, first, second)
}

/// Starts a candidate that waits behind `first`. Once elected, it prints `running N`, where N is the
/// number of `first`'s processes that are still alive.
fn successor(node: &Node, first: &Process) -> Process {
    let (command, job) = (first.number("pid", 0), first.number("job", 0));
    let count = format!("cat /proc/{command}/stat /proc/{job}/stat 2>/dev/null | grep -vc ') Z '");
    let second = Process::lead(
        node,
        "4s",
        &format!("echo running $({count}); exec sleep 600"),
    );
    second.wait_for("waiting to lead job");
    second
}

#[test]
fn when_the_agent_restarts_at_once_and_has_another_client() {
    let (_fleet, mut node) = start_single();
    let first = Process::lead(&node, "8s", STUBBORN);
    let second = successor(&node, &first);
    // Tell the first `lead` to exit, because it might otherwise win the election again.
    first.signal(Signal::TERM);
    node.kill();
    node.restart();
    assert_eq!(second.number("running", 0), 0, "{}", first.output());
}

#[test]
fn when_lead_is_killed() {
    succeeds_after(|_, lead| lead.signal(Signal::KILL));
}

#[test]
fn when_lead_is_frozen_and_it_campaigns_again_afterwards() {
    let (_nodes, first, second) = succeeds_after(|_, lead| lead.signal(Signal::STOP));
    first.signal(Signal::CONT);
    first.wait_for("no longer leading job");
    second.signal(Signal::TERM);
    first.number("pid", 1);
}

#[test]
fn when_the_agent_is_killed_and_lead_outlasts_its_restart() {
    let (mut nodes, first, second) = succeeds_after(|node, _| node.kill());
    nodes[0].restart();
    second.signal(Signal::TERM);
    first.number("pid", 1);
}

#[test]
fn when_the_agent_is_frozen() {
    let (nodes, first, second) = succeeds_after(|node, _| node.freeze());
    first.wait_for("no longer leading job: the lease was not renewed in time");
    nodes[0].thaw();
    second.signal(Signal::TERM);
    first.number("pid", 1);
}

#[test]
fn when_the_supervisor_is_killed() {
    let (_nodes, mut first, _) = succeeds_after(|_, lead| {
        kill_process(pid(lead.number("supervisor", 0)), Signal::KILL).unwrap();
    });
    assert_eq!(first.exit_code(), Some(1));
    first.wait_for("the supervisor process ended unexpectedly");
}

#[test]
fn when_the_supervisor_and_the_agent_are_frozen() {
    let (_fleet, node) = start_single();
    let lead = Process::lead(&node, "4s", STUBBORN);
    let (command, supervisor) = (lead.number("pid", 0), pid(lead.number("supervisor", 0)));
    kill_process(supervisor, Signal::STOP).unwrap();
    node.freeze();
    wait_until_gone(command);
    lead.wait_for("the supervisor process did not respond");
    node.thaw();
    lead.number("pid", 1);
}

#[test]
fn a_late_supervisor_does_not_hide_why_the_term_ended() {
    let (_fleet, node) = start_single();
    let script =
        r#"trap 'echo got TERM' TERM; echo "supervisor $PPID"; while :; do sleep 0.1; done"#;
    let lead = Process::lead(&node, "8s", script);
    let supervisor = pid(lead.number("supervisor", 0));
    let _asking = Process::start(&mut node.command(&["leader", "job", "--step-down"]));
    lead.wait_for("got TERM");
    kill_process(supervisor, Signal::STOP).unwrap();
    lead.wait_for(
        "another client asked for a handover, and the supervisor process did not respond",
    );
}

#[test]
fn jobs_in_other_groups_end_when_the_supervisor_is_killed_or_frozen() {
    for signal in [Signal::KILL, Signal::STOP] {
        let (_fleet, node) = start_single();
        let first = Process::lead(&node, "4s", IN_ANOTHER_GROUP);
        let second = successor(&node, &first);
        kill_process(pid(first.number("supervisor", 0)), signal).unwrap();
        assert_eq!(second.number("running", 0), 0, "{}", first.output());
    }
}

#[test]
fn a_frozen_supervisor_does_not_keep_the_lease_of_a_dead_command() {
    let (_fleet, node) = start_single();
    let first = Process::lead(&node, "4s", STUBBORN);
    let second = successor(&node, &first);
    kill_process(pid(first.number("supervisor", 0)), Signal::STOP).unwrap();
    kill_process(pid(first.number("pid", 0)), Signal::KILL).unwrap();
    assert_eq!(second.number("running", 0), 0, "{}", first.output());
    first.wait_for("no longer leading job: the supervisor process did not respond");
}

#[test]
fn a_waiting_lead_exits_when_its_supervisor_is_killed() {
    let (_fleet, node) = start_single();
    let first = Process::lead(&node, "60s", HOLD);
    first.number("pid", 0);
    let mut waiting = Process::lead(&node, "60s", HOLD);
    waiting.wait_for("waiting to lead job");
    let parent = format!("PPid:\t{}\n", waiting.child.id());
    let supervisor = std::fs::read_dir("/proc")
        .unwrap()
        .flatten()
        .find_map(|entry| {
            let status = std::fs::read_to_string(entry.path().join("status")).ok()?;
            entry
                .file_name()
                .to_str()?
                .parse()
                .ok()
                .filter(|_| status.contains(&parent))
        });
    kill_process(pid(supervisor.expect("it has a child")), Signal::KILL).unwrap();
    assert_eq!(waiting.exit_code(), Some(1));
    waiting.wait_for("the supervisor process ended unexpectedly\n");
}

#[test]
fn a_remaining_job_in_another_group_gets_sigterm_first() {
    let (_fleet, node) = start_single();
    let script = r#"timeout 120 sh -c 'trap "echo cleaned up; exit" TERM; echo ready
        while :; do sleep 0.1; done'; echo done"#;
    let mut lead = Process::lead(&node, "60s", script);
    lead.wait_for("ready");
    lead.signal(Signal::TERM);
    assert_eq!(lead.exit_code(), Some(143));
    assert!(lead.output().contains("cleaned up"), "{}", lead.output());
}

#[test]
fn background_jobs_and_daemons_end_before_lead_resigns() {
    let (_fleet, node) = start_single();
    let script = r#"trap '' TERM; sleep 600 & echo "job $!"; trap - TERM; trap 'exit 0' USR1
        setsid sh -c 'trap "echo cleaned up" TERM; echo "daemon $$"; kill -USR1 $PPID
            for _ in $(seq 1200); do sleep 0.1; done' &
        wait"#;
    let mut lead = Process::lead(&node, "5s", script);
    assert_eq!(lead.exit_code(), Some(0));
    assert!(!is_running(lead.number("job", 0)) && !is_running(lead.number("daemon", 0)));
    assert!(lead.output().contains("cleaned up"), "{}", lead.output());
}

#[test]
fn daemons_end_when_lead_or_the_supervisor_is_killed() {
    assert_jobs_end_when_killed(&["setsid -f sh", "setsid -w sh"]);
}

#[test]
fn jobs_of_other_users_end_when_lead_or_the_supervisor_is_killed() {
    require("root");
    assert_jobs_end_when_killed(&["su nobody -s /bin/sh"]);
}

/// Starts a job through each of `shells`, and checks that it has ended when the successor starts.
fn assert_jobs_end_when_killed(shells: &[&str]) {
    let (_fleet, node) = start_single();
    for shell in shells {
        let script = format!(
            r#"echo "supervisor $PPID"; echo "pid $$"
            {shell} -c 'echo "job $$"; exec sleep 120'; exec sleep 120"#
        );
        for kills_lead in [true, false] {
            let first = Process::lead(&node, "60s", &script);
            let mut second = successor(&node, &first);
            match kills_lead {
                true => first.signal(Signal::KILL),
                false => kill_process(pid(first.number("supervisor", 0)), Signal::KILL)
                    .expect("the supervisor runs"),
            }
            let running = without_expiry(|| second.number("running", 0));
            assert_eq!(running, 0, "{shell}: {}", first.output());
            second.signal(Signal::TERM);
            second.exit_code();
        }
    }
}

#[test]
fn a_process_that_may_not_be_signalled_is_reported_and_keeps_the_lease() {
    require("root");
    let (_fleet, node) = start_single();
    // The daemon starts a job and then changes its user, so `lead` may signal the job but not the daemon.
    let script = r#"trap 'exit 7' USR1
        setsid sh -c 'sleep 120 & echo "job $!"; exec setpriv --reuid=65534 sh -c "
            echo pid $$; exec sleep 120"' &
        wait"#;
    let lead = node.command(&["lead", "job", "--lease", "3s", "--", "sh", "-c", script]);
    let mut first = Process::start(&mut wrapped(&["setpriv", "--bounding-set=-kill"], &lead));
    let second = successor(&node, &first);
    let (daemon, job) = (first.number("pid", 0), first.number("job", 0));
    first.signal(Signal::USR1);
    first.wait_for(&format!("no permission to end process {daemon} "));
    wait_until_gone(job);
    throughout("the successor waits", Duration::from_secs(4), || {
        let output = second.output();
        (!output.contains("running")).ok_or(output)
    });
    kill_process(pid(daemon), Signal::KILL).unwrap();
    assert_eq!(first.exit_code(), Some(7), "{}", first.output());
    assert_eq!(second.number("running", 0), 0);
}
