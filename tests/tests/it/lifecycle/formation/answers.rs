//! What a node answers while it is out of contact, and what becomes of the events that it accepted.

use std::process::Command;

use convoke_tests::{Cut, Launch, Network, Node, eventually, run};
use rustix::process::Signal;

use super::{expect_unreached, form, launch, wait_for_value};
use crate::partitions::voting::support::{short_timers, wait, wait_until_settled};

fn with_dns(launch: Launch) -> Launch {
    launch.env("CONVOKE_DNS_LISTEN", "127.0.0.1:8600")
}

/// Waits until host 1 responds with this code for a tag that no member has.
fn wait_for_dns(network: &Network, code: &str) {
    eventually(&format!("DNS responds with {code}"), || {
        convoke_tests::require("dig");
        let mut dig = Command::new("dig");
        dig.args(["-r", "@127.0.0.1", "-p", "8600", "db.role.tag.convoke"]);
        let output = run(&mut network.host(1).wrap(&dig)).stdout;
        output.contains(code).ok_or(output)
    });
}

fn expect_no_owner(node: &Node, reason: &str) {
    for owner in [&["owner", "k"][..], &["owner", "k", "--prefer-local-zone"]] {
        let refused = node.convoke(owner);
        refused
            .expect_code(1)
            .expect_complaint(&[reason, "--stale"]);
        node.convoke(&[owner, &["--stale"]].concat()).expect_code(0);
    }
    node.wait_for_metric("convoke_uncertain", 1..=1);
}

#[test]
fn without_a_quorum_rule_an_isolated_or_restarted_node_answers_for_itself() {
    let network = Network::new(3);
    let mut nodes = form(&network, |it| {
        with_dns(it).env("CONVOKE_CLUSTER_QUORUM", "none")
    });
    network.cut(&Cut::sides(&[1..=1, 2..=3]));
    wait("the first is isolated", &nodes[..1], |it| {
        it.cluster.partition.is_some()
    });
    nodes[0].convoke(&["owner", "k"]).expect_code(0);

    nodes[0].kill();
    nodes[0].restart();
    wait_for_value(&nodes[..1], "v");
    let owner = nodes[0].convoke(&["owner", "k"]);
    assert_eq!(owner.expect_code(0).stdout.trim(), nodes[0].name);
    wait_for_dns(&network, "NXDOMAIN");
}

#[test]
fn an_isolated_or_restarted_node_without_quorum_cannot_tell() {
    let network = Network::new(3);
    let mut nodes = form(&network, with_dns);
    wait_for_dns(&network, "NXDOMAIN");
    network.cut(&Cut::sides(&[1..=1, 2..=3]));
    wait_for_dns(&network, "SERVFAIL");
    // DNS fails from the first failure on, which may come before the node knows that it is isolated.
    nodes[0].wait_for_metric("convoke_uncertain", 1..=1);
    expect_no_owner(&nodes[0], "lost contact");
    assert_eq!(nodes[0].api().get("/v1/kv/k"), Ok("v".into()));
    nodes[1].convoke(&["owner", "k"]).expect_code(0);

    nodes[0].kill();
    nodes[0].restart();
    expect_unreached(&nodes[..1]);
    expect_no_owner(&nodes[0], "has not reached");
    wait_for_dns(&network, "SERVFAIL");
    network.mend();
    wait_for_value(&nodes, "v");
    wait_for_dns(&network, "NXDOMAIN");
}

#[test]
fn the_last_stop_on_one_side_of_a_cut_logs_that_it_abandons_the_events() {
    for is_together in [false, true] {
        let network = Network::new(3);
        let mut nodes = Node::start_all((1..=3).map(|n| launch(&network, n, 3)));
        wait_until_settled(&nodes);
        network.cut(&Cut::sides(&[1..=2, 3..=3]));
        wait("the third has failed", &nodes[..2], |it| {
            it.cluster.size == 2
        });
        nodes[0].convoke(&["event", "deploy"]).expect_code(0);
        if is_together {
            nodes[1].signal(Signal::TERM);
        }
        nodes[0].terminate();
        if !is_together {
            nodes[1].signal(Signal::TERM);
        }
        nodes[1].wait_until_ended();
        let log = nodes[0].log() + &nodes[1].log();
        let is_report = |line: &str| line.contains("abandoned") && line.contains("unreachable");
        assert!(log.lines().any(is_report), "{log}");
    }
}

#[test]
fn an_event_of_a_starting_node_is_delivered_or_logged_as_abandoned() {
    let network = Network::new(3);
    let rule = |launch: Launch| launch.env("CONVOKE_CLUSTER_QUORUM", "none");
    // The seed starts without discovery, so its cluster id differs from the id that new nodes expect.
    let seed = rule(short_timers(network.launch(1))).start();
    let feed = seed.api().follow("/v1/events?filter=user");
    network.cut(&Cut::sides(&[1..=1, 2..=3]));
    let start = |n| rule(launch(&network, n, 1)).env("CONVOKE_NODE_DRAIN_TIMEOUT", "1s");
    let mut nodes = Node::start_all((2..=3).map(start));
    for node in &nodes {
        node.convoke(&["event", "early"]).expect_code(0);
    }
    nodes[1].terminate();
    nodes[1].wait_for_log(&["abandoned work (events: 1)"]);
    network.mend();
    eventually("the seed delivers the event", || {
        let events = feed.events();
        let has_arrived = events.iter().any(|it| it["node"] == nodes[0].name);
        has_arrived.ok_or(format!("{events:?}"))
    });
}
