//! A cluster that replaces a minority at a time keeps quorum.

use convoke_tests::{Cut, Launch, Network, Node};

use super::support::{reaping, wait, wait_until_settled};

/// Adds a seed, and sets `on_down = "exit"` so that the test fails if the node is ever downed.
fn seeded(launch: Launch, seed: &str) -> Launch {
    reaping(launch)
        .env("CONVOKE_CLUSTER_ON_DOWN", "exit")
        .args(&["--seed", seed])
}

fn start_five(network: &Network) -> Vec<Node> {
    let nodes =
        Node::start_all((1..=5).map(|host| seeded(network.launch(host), &Network::name(1))));
    wait_until_settled(&nodes);
    nodes
}

fn wait_until_whole(nodes: &[Node]) {
    wait_until_settled(nodes);
    wait("no partition is reported", nodes, |status| {
        status.cluster.partition.is_none()
    });
}

#[test]
#[ignore = "long: twin is twins::replacement::new_names_at_old_addresses_leave_no_partition"]
fn new_names_at_old_addresses_leave_no_partition() {
    let network = Network::new(5);
    let mut nodes = start_five(&network);
    for prefix in ["b", "c", "d"] {
        Node::kill_together(&mut nodes.split_off(3));
        nodes.extend(Node::start_all((4..=5).map(|host| {
            let name = format!("{prefix}{host}@{}", Network::address(host));
            seeded(network.launch_named(host, &name), &Network::name(1))
        })));
        wait_until_whole(&nodes);
    }
}

#[test]
#[ignore = "long: twin is twins::replacement::autoscaling_in_pairs_replaces_every_original_node"]
fn autoscaling_in_pairs_replaces_every_original_node() {
    let network = Network::new(11);
    let mut nodes = start_five(&network);
    for newest in [7, 9, 11] {
        let seed = Network::name(newest - 2);
        nodes.extend(Node::start_all(
            (newest - 1..=newest).map(|host| seeded(network.launch(host), &seed)),
        ));
        wait_until_settled(&nodes);
        // Cut off the hosts before killing their nodes: a host that is powered off sends no ICMP
        // errors.
        network.cut(&Cut::sides(&[1..=newest - 5, newest - 4..=11]));
        Node::kill_together(&mut nodes[..2]);
        nodes.drain(..2);
        wait_until_whole(&nodes);
    }
}
