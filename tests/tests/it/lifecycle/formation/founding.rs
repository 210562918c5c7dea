//! New nodes join the existing cluster, and form none of their own while they cannot reach it.

use std::time::Duration;

use convoke_tests::{Cut, Launch, Network, Node, eventually};

use super::{expect_no_hazard, expect_unreached, form, launch, wait_for_value};
use crate::partitions::voting::support::{wait_for_explanation, wait_until_settled};

/// Starts nodes 4 and 5, partitioned from nodes 1 to 3, and waits until the two have found each other.
fn scale_out_cut_off(network: &Network, change: impl Fn(Launch) -> Launch) -> Vec<Node> {
    network.cut(&Cut::sides(&[1..=3, 4..=5]));
    let launch = |n| change(launch(network, n, 5).env("CONVOKE_CLUSTER_EXPECT", "3"));
    let new = Node::start_all((4..=5).map(launch));
    Node::wait_until_one(&Vec::from_iter(&new));
    new
}

fn expect_one_cluster(network: &Network, mut nodes: Vec<Node>, new: Vec<Node>) -> Vec<Node> {
    network.mend();
    nodes.extend(new);
    wait_until_settled(&nodes);
    wait_for_value(&nodes, "v");
    nodes
}

#[test]
fn new_nodes_that_meet_first_wait_for_the_seeds_that_answer_late() {
    let network = Network::new(5);
    let nodes = form(&network, |launch| launch);
    let new = scale_out_cut_off(&network, |launch| launch);
    wait_for_explanation(&new[0], &["waiting for these seeds", "10.77.0.1:"]);
    expect_unreached(&new);
    expect_no_hazard(&expect_one_cluster(&network, nodes, new));
}

#[test]
#[ignore = "long: twin is twins::formation::nodes_that_may_only_join_wait_through_a_complete_partition"]
fn nodes_that_may_only_join_wait_through_a_complete_partition() {
    let network = Network::new(5);
    let founder = Network::name(2);
    let nodes = form(&network, |it| it.env("CONVOKE_CLUSTER_FOUNDER", &founder));
    let new = scale_out_cut_off(&network, |launch| {
        let founder = if launch.name() == Network::name(4) {
            "none"
        } else {
            &founder
        };
        launch.env("CONVOKE_CLUSTER_FOUNDER", founder)
    });
    wait_for_explanation(&new[0], &["cluster.founder"]);
    // Check three times, to outlast the time for which a new node normally waits for silent seeds.
    (0..3).for_each(|_| expect_unreached(&new));
    expect_no_hazard(&expect_one_cluster(&network, nodes, new));
}

#[test]
fn a_replacement_without_a_quorum_rule_is_not_ready_before_it_has_the_keys() {
    let network = Network::new(3);
    let mut nodes = form(&network, |it| it.env("CONVOKE_CLUSTER_QUORUM", "none"));
    nodes[2].terminate();
    std::fs::remove_dir_all(nodes[2].data_dir()).unwrap();
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    nodes[2].restart();
    expect_unreached(&nodes[2..]);
    let status = nodes[2].convoke(&["cluster", "status"]).stdout;
    assert!(status.contains("not_reached: waiting to join"), "{status}");
    network.mend();
    eventually("the replacement is ready", || nodes[2].ready());
    // No wait: the key must be there from the moment that the node is ready.
    let stored = nodes[2].convoke(&["kv", "get", "k", "--stale"]);
    assert_eq!(stored.expect_code(0).stdout.trim(), "v");
    nodes[2].wait_for_metric("convoke_kv_keys", 1..=1);
}

#[test]
fn two_nodes_name_the_way_to_quorum_when_one_loses_its_disk_after_a_third_has_stopped() {
    let network = Network::new(3);
    let mut nodes = form(&network, |launch| {
        let timeout = Duration::from_secs(100);
        launch
            .env("CONVOKE_DETECTOR_SUSPICION_MAX", format!("{timeout:?}"))
            .env("CONVOKE_CLUSTER_STABLE_AFTER", format!("{timeout:?}"))
    });
    nodes.pop().unwrap().terminate();
    nodes[1].kill();
    std::fs::remove_dir_all(nodes[1].data_dir()).unwrap();
    nodes[1].restart();
    let third = Network::name(3);
    let removal = ["cluster", "force-leave", "--without-quorum", &third];
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    nodes[0].wait_for_status_line(&[&format!("`convoke {}`", removal.join(" "))]);
    nodes[0].convoke(&removal).expect_code(0);
    wait_until_settled(&nodes);
    wait_for_value(&nodes, "v");
}
