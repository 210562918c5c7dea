//! Commands, conditions and metrics tell voters from workers.

use convoke_tests::{Cut, Network, Node};
use serde_json::Value;

use super::conditions::{text, wait_for_warnings};

/// Three voters and two workers.
fn start_fleet(network: &Network) -> Vec<Node> {
    let launch = |n| {
        network
            .launch(n)
            .env("CONVOKE_CLUSTER_VOTER", (n <= 3).to_string())
    };
    let nodes = Node::start_all((1..=5).map(launch));
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&Vec::from_iter(&nodes));
    for node in &nodes {
        node.wait_for_metric("convoke_voters", 3..=3);
    }
    nodes
}

fn listed(node: &Node, flags: &[&str], field: &str) -> Vec<String> {
    let run = node.convoke(&[&["members", "--json"], flags].concat());
    let members: Vec<Value> = serde_json::from_str(&run.expect_code(0).stdout).expect("JSON");
    members.iter().map(|it| text(&it[field]).into()).collect()
}

#[test]
fn voters_are_named_while_they_run_and_when_they_are_lost() {
    let network = Network::new(5);
    let mut nodes = start_fleet(&network);
    let voters = [1, 2, 3].map(Network::name);
    for (node, role) in [(&nodes[0], "voter"), (&nodes[4], "worker")] {
        let status = node.wait_for_status_line(&["Role:", role]);
        assert!(
            status.lines().any(|line| line.trim() == voters.join(", ")),
            "{status}"
        );
        node.wait_for_metric(&format!(r#"convoke_role{{role="{role}"}}"#), 1..=1);
        assert_eq!(listed(node, &["--voters"], "name"), voters);
        assert_eq!(
            listed(node, &[], "role")[2..],
            ["voter", "worker", "worker"]
        );
    }

    for node in nodes[2..].iter_mut().rev() {
        node.terminate();
    }
    let lost = format!("stopped, failed or left: {}", voters[2]);
    let status = nodes[0].wait_for_status_line(&[&lost]);
    assert!(
        nodes[3..].iter().all(|it| !status.contains(&it.name)),
        "{status}"
    );
    nodes[0]
        .convoke(&["cluster", "force-leave", &voters[2]])
        .expect_code(0);
    wait_for_warnings(&nodes[0], &["no_margin"], &[]);
}

#[test]
fn two_silent_workers_are_critical_only_on_their_own_side() {
    const PARTITION: &str = r#"convoke_condition{id="partition",severity="critical"}"#;
    let network = Network::new(5);
    let mut nodes = start_fleet(&network);
    network.cut(&Cut::sides(&[1..=3, 4..=5]));
    nodes[0].wait_for_metric("convoke_workers_failed", 2..=2);
    nodes[0].wait_for_status_line(&["workers went silent together"]);
    nodes[0].wait_for_metric(PARTITION, 0..=0);
    nodes[4].wait_for_status_line(&["no_quorum", &nodes[0].name]);
    nodes[2].kill();
    nodes[0].wait_for_status_line(&["start it or repair its network", &nodes[2].name]);
}

#[test]
#[ignore = "long: twin is twins::workers::workers_that_reach_only_voters_name_each_other"]
fn a_firewall_between_a_worker_and_the_voters_is_reported_on_both_sides() {
    const BLOCKED: &[&str] = &["links_blocked"];
    let network = Network::new(5);
    let nodes = start_fleet(&network);
    network.cut(&Cut::sides(&[1..=3, 5..=5]));
    let voters = [1, 2, 3].map(Network::name).join(", ");
    nodes[4].wait_for_status_line(&[BLOCKED[0], &voters, "firewall"]);
    wait_for_warnings(&nodes[0], BLOCKED, BLOCKED);
    wait_for_warnings(&nodes[3], BLOCKED, &[]);
    network.mend();
    for node in &nodes {
        wait_for_warnings(node, BLOCKED, &[]);
    }
}

#[test]
fn a_static_quorum_misses_the_worker_that_was_its_margin() {
    let network = Network::new(3);
    let launch = |n| {
        let launch = network
            .launch(n)
            .env("CONVOKE_CLUSTER_VOTER", (n <= 2).to_string());
        launch.args(&["--set=cluster.quorum=static:2", "--set=cluster.expect=2"])
    };
    let mut nodes = Node::start_all((1..=3).map(launch));
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    nodes[0].wait_for_status_line(&["Margin:", "1 more"]);
    nodes[2].terminate();
    wait_for_warnings(&nodes[0], &["no_margin"], &["no_margin"]);
    nodes[0].wait_for_status_line(&["stopped, failed or left", &nodes[2].name]);
}
