//! A lease is released as soon as its command has ended, and operators can end a wait or a term.

use std::process::Command;

use convoke_tests::{Fleet, Node, eventually, run};
use rustix::process::Signal;

use super::{HOLD, Process, is_running, start_single, without_expiry, wrapped};

#[test]
fn a_killed_remote_lead_is_succeeded_at_once_although_its_token_came_from_a_pipe() {
    let (fleet, node) = start_single();
    let url = format!("http://{}", node.http_address());
    let mut lead = fleet.command(&["--url", &url, "--token-file", "/dev/fd/7", "lead", "job"]);
    lead.args(["--lease", "60s", "--", "sh", "-c", HOLD]);
    let pipe = format!(r#"exec "$@" 7< <(echo {})"#, node.http_token());
    let first = Process::start(&mut wrapped(&["bash", "-c", &pipe, "bash"], &lead));
    let command = first.number("pid", 0);
    let second = Process::lead(&node, "5s", HOLD);
    second.wait_for("waiting to lead job");
    first.signal(Signal::KILL);
    without_expiry(|| second.number("token", 0));
    assert!(!is_running(command));
}

#[test]
fn a_restarted_agent_releases_the_lease_only_when_its_command_has_ended() {
    let mut nodes = Fleet::new().start_cluster(3);
    let script = r#"trap 'echo got TERM' TERM; trap exit USR1; echo "pid $$"
        echo "token $CONVOKE_FENCING_TOKEN"; while :; do sleep 0.1; done"#;
    for ending in [Signal::USR1, Signal::KILL] {
        let first = Process::lead(&nodes[0], "60s", script);
        let (command, token) = (first.number("pid", 0), first.number("token", 0));
        let mut second = Process::lead(&nodes[1], "5s", HOLD);
        second.wait_for(&format!("{} leads", nodes[0].name));
        // Tell the first `lead` to exit, because it might otherwise win the election again.
        first.signal(Signal::TERM);
        first.wait_for("got TERM");
        nodes[0].kill();
        if ending == Signal::USR1 {
            nodes[0].restart();
            eventually("it is ready", || nodes[0].ready());
            let guess = format!("POST /v1/elections/job/resign?token={token}&id=0");
            assert_eq!(nodes[0].api().send(&guess, "").unwrap().status, 204);
            let attempt = nodes[2].convoke(&["lead", "job", "--wait", "1s", "--", "true"]);
            attempt.expect_code(4);
            first.signal(ending);
        } else {
            first.signal(ending);
            nodes[0].restart();
        }
        assert!(without_expiry(|| second.number("token", 0)) > token);
        assert!(!is_running(command));
        second.signal(Signal::TERM);
        second.exit_code();
    }
}

#[test]
fn a_lone_agent_that_crashes_and_restarts_runs_the_command_again_at_once() {
    let (_fleet, mut node) = start_single();
    let lead = Process::lead(&node, "60s", HOLD);
    let token = lead.number("token", 0);
    node.kill();
    lead.wait_for("no longer leading job");
    node.restart();
    assert!(without_expiry(|| lead.number("token", 1)) > token);
}

#[test]
fn a_resignation_that_is_still_pending_does_not_hold_up_the_reader_of_the_output() {
    let (_fleet, node) = start_single();
    let details = node.api().send("GET /v1/node", "").unwrap().body;
    let agent = &details.parse::<serde_json::Value>().unwrap()["pid"];
    // The script ignores SIGTERM, because `lead` may notice that the agent is gone and send that signal
    // before the `echo` has run.
    let script = format!("trap '' TERM; kill -KILL {agent}; echo done");
    let lead = node.command(&[
        "lead", "job", "--lease", "60s", "--wait", "0", "--", "sh", "-c", &script,
    ]);
    let piped = || {
        run(&mut wrapped(
            &["sh", "-c", r#""$@" 2>&1 | cat"#, "sh"],
            &lead,
        ))
    };
    let output = without_expiry(piped);
    assert!(output.stdout.contains("done"), "{output:?}");
}

#[test]
fn wait_gives_up_with_its_own_exit_code_and_zero_tries_once() {
    let mut nodes = Fleet::new().start_cluster(3);
    let attempt = |n: usize, options: &str| -> Command {
        let line = format!("lead job --lease 60s {options} -- echo ran");
        nodes[n].command(&Vec::from_iter(line.split(' ')))
    };
    for _ in 0..5 {
        let free = run(&mut attempt(0, "--wait 0"));
        assert_eq!(free.expect_code(0).stdout, "ran\n");
    }
    let holder = Process::lead(&nodes[0], "60s", HOLD);
    holder.number("token", 0);
    let remote = format!("{} leads", nodes[0].name);
    for (n, options, code, reason) in [
        (0, "--wait 0", 4, "another client of this node leads"),
        (1, "--wait 0", 4, &remote),
        (1, "--wait 300ms", 4, &remote),
        (1, "--wait 0 --wait-exit-code 0", 0, &remote),
    ] {
        let held = run(&mut attempt(n, options));
        held.expect_code(code);
        let complaint = format!("gave up waiting to lead job: {reason}");
        assert!(
            held.stderr.contains(&complaint) && held.stdout.is_empty(),
            "{held:?}"
        );
    }
    let mut patient = Process::start(&mut attempt(1, "--wait 60s"));
    patient.wait_for("waiting to lead job");
    holder.signal(Signal::TERM);
    assert_eq!(patient.exit_code(), Some(0));
    patient.wait_for("ran\n");

    let mut alone = attempt(0, "--wait 0");
    Node::kill_together(&mut nodes[1..]);
    run(&mut alone)
        .expect_code(4)
        .expect_complaint(&["gave up"]);
}

#[test]
fn of_simultaneous_attempts_exactly_one_runs() {
    let nodes = Fleet::new().start_cluster(3);
    let line = ["lead", "job", "--wait", "0", "--", "sh", "-c", HOLD];
    let mut attempts = [0, 0, 1, 2].map(|n| Process::start(&mut nodes[n].command(&line)));
    let winner = eventually("all but one give up", || {
        let outputs = Vec::from_iter(attempts.iter().map(Process::output));
        let losers = outputs
            .iter()
            .filter(|it| it.contains("gave up") && it.ends_with(" leads\n"));
        let winner = outputs.iter().position(|it| it.contains("pid "));
        (winner.filter(|_| losers.count() == 3)).ok_or(outputs.concat())
    });
    for (_, loser) in attempts.iter_mut().enumerate().filter(|it| it.0 != winner) {
        assert_eq!(loser.exit_code(), Some(4));
    }
}

#[test]
fn any_member_asks_the_leader_to_step_down() {
    let nodes = Fleet::new().start_cluster(3);
    let step_down = |n: usize| nodes[n].convoke(&["leader", "job", "--step-down"]);
    step_down(2)
        .expect_code(1)
        .expect_complaint(&["job has no leader"]);
    let line = [
        "lead", "job", "--lease", "60s", "--wait", "0", "--", "sh", "-c", HOLD,
    ];
    let mut first = Process::start(&mut nodes[0].command(&line));
    let command = first.number("pid", 0);
    let second = Process::lead(&nodes[1], "60s", HOLD);
    second.wait_for(&format!("{} leads", nodes[0].name));
    let known = |leader: usize| {
        eventually("the third member knows the leader", || {
            let shown = nodes[2].convoke(&["leader", "job"]).stdout;
            shown.starts_with(&nodes[leader].name).ok_or(shown)
        });
    };
    known(0);

    let done = without_expiry(|| step_down(2));
    let expected = format!("{} has stepped down from job\n", nodes[0].name);
    assert_eq!(done.expect_code(0).stdout, expected);
    assert!(!is_running(command));
    let token = second.number("token", 0);
    // The exit code is 1, because 4 (`--wait` gave up) would mean that the command never ran.
    assert_eq!(first.exit_code(), Some(1));
    first.wait_for("the command was interrupted");

    known(1);
    step_down(1).expect_code(0);
    assert!(second.number("token", 1) > token);
    let late = format!("POST /v1/elections/job/resign?token={token}");
    assert_eq!(nodes[2].api().send(&late, "").unwrap().status, 409);
}
