//! What `lead` does while its processes are healthy, and what it refuses.

use std::time::{Duration, Instant};

use convoke_tests::{Fleet, Node, eventually, run};
use rustix::process::Signal;

use super::{HOLD, Process, is_running, single, start_single, without_expiry, wrapped};
use crate::monitoring::top::Terminal;

#[test]
fn lead_passes_on_the_exit_code_and_resigns() {
    let (_fleet, node) = start_single();
    let lead =
        |words: &[&str]| node.convoke(&[&["lead", "job", "--lease", "60s", "--"], words].concat());
    let script = r#"echo "$CONVOKE_ELECTION $CONVOKE_NODE_NAME $CONVOKE_FENCING_TOKEN"; exit 7"#;
    let tokens = [(); 2].map(|()| {
        let run = without_expiry(|| lead(&["sh", "-c", script]));
        let token = run
            .expect_code(7)
            .stdout
            .strip_prefix(&format!("job {} ", node.name));
        token
            .expect("only the command prints")
            .trim()
            .parse::<u64>()
            .unwrap()
    });
    assert!(tokens[0] < tokens[1], "{tokens:?}");
    lead(&["sh", "-c", "kill -KILL $$"]).expect_code(137);
    lead(&["/no/such/program"])
        .expect_code(127)
        .expect_complaint(&["cannot run /no/such/program"]);
    lead(&["/"]).expect_code(126);
    let program = node.command(&[]).get_program().to_str().unwrap().to_owned();
    let nested = lead(&[&program, "leader", "job"]);
    assert!(
        nested.expect_code(0).stdout.starts_with(&node.name),
        "{nested:?}"
    );
    let inherited = run(std::process::Command::new("ls").arg("/proc/self/fd")).stdout;
    assert_eq!(
        lead(&["ls", "/proc/self/fd"]).expect_code(0).stdout,
        inherited
    );
}

#[test]
fn bad_arguments_and_unsuitable_settings_are_refused_with_the_reason() {
    let fleet = Fleet::new();
    for (line, code, words) in [
        ("lead Job -- true", 2, "use a-z"),
        ("lead job --lease 500ms -- true", 2, "from 1s to 60s"),
        ("lead job --lease 61s -- true", 2, "from 1s to 60s"),
        ("lead job", 2, "COMMAND"),
        ("lead job --wait soon -- true", 2, "--wait"),
        ("lead job --wait-exit-code 0 -- true", 2, "--wait <T>"),
        ("leader job --raise-floor 1", 2, "cannot be used with"),
        ("leader --raise-floor 9007199254740992", 2, "is not in"),
        ("leader --step-down", 2, "<NAME>"),
        ("leader job --step-down --watch", 2, "cannot be used with"),
        ("leader a.b", 2, "use a-z"),
        ("lead job -- true", 3, "no node is running"),
    ] {
        let args = Vec::from_iter(line.split(' '));
        fleet
            .convoke(&args)
            .expect_code(code)
            .expect_complaint(&[words]);
    }
    let node = single(fleet.launch(1))
        .env("CONVOKE_CLUSTER_QUORUM", "none")
        .start();
    let refused = node.convoke(&["lead", "job", "--", "true"]);
    refused.expect_code(1).expect_complaint(&["cluster.quorum"]);
}

#[test]
fn a_node_that_was_not_meant_to_be_alone_waits_for_its_cluster() {
    let fleet = Fleet::new();
    let (node, other) = (fleet.start(1), fleet.start(2));
    let lead = Process::lead(&node, "5s", HOLD);
    lead.wait_for("waiting to lead job: this node is not in a cluster");
    node.join(&other.name);
    lead.number("token", 0);
}

#[test]
fn a_raised_floor_applies_to_later_terms_and_names_the_leaders_below_it() {
    let nodes = Fleet::new().start_cluster(3);
    let lead = Process::lead(&nodes[0], "60s", HOLD);
    let (command, seen) = (
        lead.number("pid", 0),
        lead.number("token", 0) + 10_u64.pow(15),
    );
    let raise = |n: usize, token: u64| {
        let raised = nodes[n].convoke(&["leader", "--json", "--raise-floor", &token.to_string()]);
        let json: serde_json::Value = raised.expect_code(0).stdout.parse().unwrap();
        (json["floor"].as_u64().unwrap(), raised.stderr)
    };
    let (floor, advice) = raise(1, seen);
    assert!(floor >= seen && is_running(command));
    assert!(
        advice.contains("convoke leader job --step-down"),
        "{advice}"
    );
    let former = nodes[0].convoke(&["leader", "job", "--step-down", "--json"]);
    let former: serde_json::Value = former.expect_code(0).stdout.parse().unwrap();
    assert_eq!(former["token"], lead.number("token", 0));
    assert!(lead.number("token", 1) > floor);
    let (lowered, advice) = raise(1, 1);
    assert!(lowered >= floor && advice.is_empty(), "{lowered} {advice}");
}

#[test]
fn signals_reach_the_command_and_end_a_lead_that_waits() {
    let (_fleet, node) = start_single();
    let script =
        "trap 'echo got USR1' USR1; trap 'exit 5' TERM; echo ready; while :; do sleep 0.1; done";
    let mut first = Process::lead(&node, "60s", script);
    first.wait_for("ready");
    let [mut second, third] = [(); 2].map(|()| {
        let waiting = Process::lead(&node, "60s", HOLD);
        waiting.wait_for("another client of this node leads");
        waiting
    });
    second.signal(Signal::INT);
    assert_eq!(second.exit_code(), Some(130));
    first.signal(Signal::USR1);
    first.wait_for("got USR1");
    first.signal(Signal::TERM);
    assert_eq!(first.exit_code(), Some(5));
    without_expiry(|| third.number("token", 0));
}

#[test]
fn a_signal_that_was_ignored_stays_ignored() {
    let (_fleet, node) = start_single();
    let lead = node.command(&[
        "lead",
        "job",
        "--",
        "sh",
        "-c",
        "kill -HUP $$; echo survived",
    ]);
    let mut nohup = wrapped(&["nohup"], &lead);
    assert_eq!(run(&mut nohup).expect_code(0).stdout, "survived\n");
}

#[test]
fn a_draining_agent_lets_the_command_finish_and_hands_over() {
    let mut nodes = Fleet::new().start_cluster(3);
    let script =
        "trap 'sleep 1; echo finished; exit' TERM; echo pid $$; while :; do sleep 0.1; done";
    let first = Process::lead(&nodes[0], "60s", script);
    let command = first.number("pid", 0);
    let second = Process::lead(&nodes[1], "5s", HOLD);
    second.wait_for(&format!("waiting to lead job: {} leads", nodes[0].name));
    nodes[0].signal(Signal::TERM);
    without_expiry(|| second.number("token", 0));
    assert!(
        !is_running(command) && first.output().contains("finished"),
        "{}",
        first.output()
    );
    first.wait_for("no longer leading job: this node is draining");
    assert_eq!(nodes[0].wait_until_ended(), Some(0));
    assert!(
        !nodes[0].log().contains("did not hand over"),
        "{}",
        nodes[0].log()
    );

    nodes[0].restart();
    first.wait_for(&format!("waiting to lead job: {} leads", nodes[1].name));
    second.signal(Signal::TERM);
    first.number("pid", 1);
}

#[test]
fn a_node_is_unready_while_its_leader_ends_and_stops_within_one_drain_timeout() {
    let fleet = Fleet::new();
    let launch = |n| {
        let launch = fleet.launch(n).env("CONVOKE_NODE_DRAIN_TIMEOUT", "10s");
        launch.args(&["--handler", "call:slow=sleep 60"])
    };
    let mut nodes = Node::start_all((1..=2).map(launch));
    Node::form_cluster(&nodes);
    let lead = Process::lead(&nodes[0], "5s", &format!("trap '' TERM; {HOLD}"));
    lead.number("pid", 0);
    let slow = ["call", &nodes[0].name, "slow", "--timeout", "50s"];
    let _call = Process::start(&mut nodes[1].command(&slow));
    eventually("the call runs", || {
        let calls = nodes[0].metric("convoke_calls_total")?;
        (calls > 0).ok_or("no call".into())
    });

    let began = Instant::now();
    nodes[0].signal(Signal::TERM);
    eventually("the node is unready", || {
        nodes[0].ready().err().map(drop).ok_or("ready".into())
    });
    let put = || nodes[0].convoke(&["kv", "put", "state", "saved"]);
    put().expect_code(0);
    let refused = nodes[1].convoke(&slow);
    refused.expect_code(1).expect_complaint(&["is stopping"]);
    eventually("writes are refused before the limit", || {
        let reply = nodes[0].api().send("PUT /v1/kv/late", "1")?;
        let is_refused = reply.is_unavailable("draining");
        is_refused.ok_or(reply.body)
    });
    assert_eq!(nodes[0].wait_until_ended(), Some(0));
    assert!(
        began.elapsed() < Duration::from_secs(20),
        "the stop took two drain timeouts"
    );
    nodes[0].wait_for_log(&["the drain abandoned work (calls: 1)"]);
    let saved = nodes[1].convoke(&["kv", "get", "state"]);
    assert_eq!(saved.expect_code(0).stdout.trim(), "saved");
}

#[test]
fn sigterm_and_a_drain_send_the_command_one_sigterm() {
    for drains_first in [false, true] {
        let (_fleet, mut node) = start_single();
        let script = "trap 'echo got TERM' TERM; trap 'sleep 1; exit 5' USR1; echo ready
            while :; do sleep 0.1; done";
        let mut lead = Process::lead(&node, "60s", script);
        lead.wait_for("ready");
        let steps: [&dyn Fn(); 2] = [&|| lead.signal(Signal::TERM), &|| node.signal(Signal::TERM)];
        steps[usize::from(drains_first)]();
        lead.wait_for("got TERM");
        steps[usize::from(!drains_first)]();
        // Allow time for an unwanted second SIGTERM to arrive. Its absence cannot be waited for.
        std::thread::sleep(Duration::from_secs(1));
        lead.signal(Signal::USR1);
        assert_eq!(lead.exit_code(), Some(5));
        lead.wait_for("no longer leading job: this node is draining");
        assert_eq!(
            lead.output().matches("got TERM").count(),
            1,
            "{}",
            lead.output()
        );
        assert_eq!(node.wait_until_ended(), Some(0));
    }
}

#[test]
fn a_remote_lead_hands_over_when_its_node_leaves_the_cluster() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(3);
    let url = format!("http://{}", nodes[0].http_address());
    let remote = |token: String| {
        let mut lead = fleet.command(&["--url", &url, "lead", "job", "--lease", "60s", "--"]);
        let script = format!(r#"echo "node ${{CONVOKE_NODE_NAME-unset}}"; {HOLD}"#);
        lead.args(["sh", "-c", &script]).env("CONVOKE_TOKEN", token);
        lead.env("CONVOKE_NODE_NAME", "inherited");
        lead
    };
    run(&mut remote(nodes[0].http_read_token()))
        .expect_code(1)
        .expect_complaint(&["read-only"]);
    let first = Process::start(&mut remote(nodes[0].http_token()));
    let token = first.number("token", 0);
    first.wait_for("node unset");
    let second = Process::lead(&nodes[1], "5s", HOLD);
    second.wait_for("waiting to lead job");
    nodes[0].convoke(&["cluster", "leave"]).expect_code(0);
    assert!(without_expiry(|| second.number("token", 0)) > token);
    first.wait_for("no longer leading job: this node is leaving");
    first.wait_for("waiting to lead job: this node is not in a cluster");
}

#[test]
fn in_tmux_the_command_gets_the_terminal_and_returns_it() {
    let (fleet, node) = start_single();
    let script = r#"echo ask; read -r one; echo "got $one"; stty -echo; read -r two; echo "got $two"; exit 3"#;
    let terminal = Terminal::start(
        &fleet,
        &node.command(&["lead", "job", "--", "sh", "-c", script]),
    );
    terminal.shows("ask");
    terminal.press(&["first", "Enter"]);
    terminal.shows("got first");
    terminal.press(&["C-z"]);
    terminal.press(&["second", "Enter"]);
    terminal.shows("got second");
    terminal.shows("exit code 3");
    terminal.press(&["echoed"]);
    terminal.shows("echoed");
}
