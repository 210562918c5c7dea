//! A process that is killed on a running host is detected by its closed port, without a timeout.

use std::process::Command;

use convoke_tests::{Fleet, Host, Node, run};

/// A cluster of nodes `1..=n`, optionally on `host`, in which only a port check can fail a member.
/// Crash hints are off, and the suspicion timeout is long.
fn port_check_cluster(fleet: &Fleet, n: u8, host: Option<&Host>) -> Vec<Node> {
    let nodes: Vec<Node> = (1..=n)
        .map(|n| {
            let launch = fleet
                .launch(n)
                .env("CONVOKE_DETECTOR_CRASH_HINTS", "false")
                .tolerating_silence();
            match host {
                Some(host) => launch.on(host).start(),
                None => launch.start(),
            }
        })
        .collect();
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    nodes
}

/// Kills the last node. Asserts that all others detect its closed port, and see no partition.
#[track_caller]
fn expect_refused(mut nodes: Vec<Node>) {
    let mut victim = nodes.pop().expect("a cluster");
    victim.kill();
    for node in &nodes {
        node.wait_for_state(&victim.name, "failed");
        assert!(node.view().cluster.partition.is_none(), "{}", node.name);
        let verdicts = node.events_of("member_failed", &victim.name);
        let refused: Vec<_> = verdicts.iter().map(|event| event.refused).collect();
        assert_eq!(refused, [Some(true)], "{}: {verdicts:?}", node.name);
    }
}

#[test]
fn a_killed_process_is_detected_by_its_closed_port() {
    for n in [2, 3, 8] {
        expect_refused(port_check_cluster(&Fleet::new(), n, None));
    }
}

#[test]
fn a_closed_port_is_also_detected_in_a_network_namespace() {
    let host = Host::new();
    expect_refused(port_check_cluster(&Fleet::new(), 5, Some(&host)));
}

#[test]
fn behind_a_firewall_that_drops_packets_a_killed_process_times_out() {
    let (fleet, host) = (Fleet::new(), Host::new());
    let mut nodes: Vec<Node> = (1..=4).map(|n| fleet.launch(n).on(&host).start()).collect();
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    let mut victim = nodes.pop().expect("four were started");
    let rules = format!(
        "table inet filtered {{ chain input {{ type filter hook input priority 0; ip daddr {} drop; }}; }}",
        fleet.address(4)
    );
    convoke_tests::require("nft");
    let mut nft = Command::new("nft");
    nft.arg(rules)
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    run(&mut host.wrap(&nft)).expect_code(0);
    victim.kill();
    for node in &nodes {
        node.wait_for_state(&victim.name, "failed");
        let verdicts = node.events_of("member_failed", &victim.name);
        let refused: Vec<_> = verdicts.iter().map(|event| event.refused).collect();
        assert_eq!(refused, [Some(false)], "{}: {verdicts:?}", node.name);
    }
}
