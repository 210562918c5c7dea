//! Routine operations that must not cost a connected cluster its quorum.

use std::time::Duration;

use convoke_tests::{Disk, Fleet, Launch, Node, eventually};

use super::support::{
    bind, expect_no_lapse, keep_majority, serves, short_timers, wait, wait_until_settled,
    with_seeds,
};

fn safe_to_stop(node: &Node) -> Result<(), String> {
    let run = node.convoke(&["health", "--safe-to-stop"]);
    (run.code == Some(0)).ok_or(run.stderr)
}

fn wait_until_unsafe_to_stop(node: &Node, words: &str) {
    eventually("stopping is refused", || match safe_to_stop(node) {
        Err(text) if text.contains(words) => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn a_host_of_an_earlier_cluster_joins_a_rebuilt_one_by_command() {
    let fleet = Fleet::new();
    let start = |hosts: &[u8]| {
        let launch = |&n: &u8| with_seeds(keep_majority(fleet.launch(n)), &fleet, hosts);
        let nodes = Node::start_all(hosts.iter().map(launch));
        wait_until_settled(&nodes);
        bind(&nodes);
        nodes
    };
    let mut old = start(&[1, 2, 3]);
    for node in &mut old {
        node.terminate();
    }
    let mut nodes = start(&[4, 5, 6, 7, 8]);
    // Restart node 1 on its old data directory, with only a new seed.
    drop(old);
    nodes.push(with_seeds(keep_majority(fleet.launch(1)), &fleet, &[4]).start());
    nodes[5].wait_for_status_line(&["foreign_seed:"]);
    wait_until_settled(&nodes[..5]);
    nodes[5].join(&nodes[0].name);
    wait("all six vote", &nodes, |status| {
        serves(status) && status.cluster.voting.voters == 6
    });
    expect_no_lapse(&nodes[..5]);
}

#[test]
fn the_last_voter_of_an_earlier_cluster_does_not_displace_a_rebuilt_one() {
    let fleet = Fleet::new();
    let launch = |n| with_seeds(fleet.launch(n), &fleet, &[1, 2]);
    let mut old = Node::start_all((1..=2).map(launch));
    wait_until_settled(&old);
    bind(&old);
    for node in &mut old {
        node.terminate();
    }
    let launch = |n| with_seeds(fleet.launch(n), &fleet, &[3, 4, 5]);
    let nodes = Node::start_all((3..=5).map(launch));
    wait_until_settled(&nodes);
    bind(&nodes);
    old[1].restart_as(|launch| with_seeds(launch, &fleet, &[3]));
    old[1].wait_for_status_line(&["foreign_seed:"]);
    old[1].kill();
    wait("the others serve", &nodes, |status| {
        serves(status) && status.cluster.size == 3
    });
    expect_no_lapse(&nodes);
}

#[test]
fn a_voter_stops_just_after_another_returned_with_an_empty_disk() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let launch = |n| with_seeds(fleet.launch(n).on_disk(&disk), &fleet, &[1, 2, 3]);
    let mut nodes = Node::start_all((1..=3).map(launch));
    wait_until_settled(&nodes);
    disk.slow(Duration::from_millis(100));
    nodes[1].terminate();
    std::fs::remove_dir_all(nodes[1].data_dir()).unwrap();
    nodes[1].restart();
    eventually("it may stop", || safe_to_stop(&nodes[2]));
    assert_eq!(nodes[2].terminate().0, Some(0));
    wait("the others do without it", &nodes[..2], |status| {
        serves(status) && status.cluster.voting.unreachable == [fleet.name(3)]
    });
    expect_no_lapse(&nodes[..1]);
}

#[test]
fn one_of_two_nodes_stops_on_slow_disks() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let launch = |n| with_seeds(fleet.launch(n).on_disk(&disk), &fleet, &[1, 2]);
    let mut nodes = Node::start_all((1..=2).map(launch));
    wait_until_settled(&nodes);
    assert_eq!(nodes[0].view().cluster.voting.margin, Some(0));
    eventually("either may stop", || safe_to_stop(&nodes[1]));
    disk.slow(Duration::from_millis(500));
    assert_eq!(nodes[1].terminate().0, Some(0));
    wait("the other is the only voter", &nodes[..1], |status| {
        serves(status) && status.cluster.voting.voters == 1
    });
    expect_no_lapse(&nodes[..1]);
}

#[test]
fn the_healthy_nodes_restart_beside_a_failing_disk() {
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let launch = |n| with_seeds(fleet.launch(n), &fleet, &[1, 2, 3]);
    let mut nodes = Node::start_all([launch(1).on_disk(&disk), launch(2), launch(3)].into_iter());
    wait_until_settled(&nodes);
    disk.fail();
    for node in 1..3 {
        nodes[node].terminate();
        nodes[node].restart();
        wait_until_settled(&nodes);
    }
    wait("the failing disk uses up the margin", &nodes, |status| {
        let voting = &status.cluster.voting;
        voting.unwritable == [fleet.name(1)] && voting.margin == Some(0)
    });
    wait_until_unsafe_to_stop(&nodes[1], &fleet.name(1));
    expect_no_lapse(&nodes[..1]);
    disk.heal();
    wait("the margin returns", &nodes, |status| {
        status.cluster.voting.margin == Some(1)
    });
    eventually("a node may stop", || safe_to_stop(&nodes[1]));
}

#[test]
fn three_voters_keep_their_seats_and_quorum_during_a_rolling_restart() {
    let fleet = Fleet::new();
    let launch = |n| with_seeds(fleet.launch(n), &fleet, &[1, 2, 3]);
    let mut nodes = Node::start_all((1..=3).map(launch));
    wait_until_settled(&nodes);
    for _ in 0..3 {
        eventually("it may stop", || safe_to_stop(&nodes[2]));
        nodes[2].terminate();
        wait("it keeps its seat", &nodes[..2], |status| {
            let voting = &status.cluster.voting;
            serves(status) && (voting.voters, voting.margin) == (3, Some(0))
        });
        nodes[2].restart();
        wait_until_settled(&nodes);
        expect_no_lapse(&nodes[..2]);
        nodes.rotate_left(1);
    }
    let status = nodes[0].convoke(&["cluster", "status"]).stdout;
    assert!(status.contains("Margin:      1 more"), "{status}");
}

#[test]
fn the_only_holder_of_a_key_is_not_safe_to_stop() {
    let fleet = Fleet::new();
    let nodes = Node::start_all((1..=2).map(|n| fleet.launch(n)));
    eventually("it holds nothing", || safe_to_stop(&nodes[0]));
    nodes[0].convoke(&["kv", "put", "a", "1"]).expect_code(0);
    wait_until_unsafe_to_stop(&nodes[0], "keys");
    nodes[1].join(&nodes[0].name);
    eventually("the key is copied", || safe_to_stop(&nodes[0]));
}

/// Starts five nodes that wait for each other, and joins the second to the first. Then stops the first
/// and erases its disk.
fn erase_the_first_of_five(fleet: &Fleet) -> Vec<Node> {
    let launch = |n| -> Launch { short_timers(fleet.launch(n)).env("CONVOKE_CLUSTER_EXPECT", "5") };
    let mut nodes = Node::start_all((1..=5).map(launch));
    nodes[1].join(&fleet.name(1));
    nodes[0].terminate();
    std::fs::remove_dir_all(nodes[0].data_dir()).expect("the data directory is ours");
    nodes
}

#[test]
fn nodes_that_are_joined_by_hand_form_a_cluster_although_the_first_was_rebuilt() {
    let fleet = Fleet::new();
    let mut nodes = erase_the_first_of_five(&fleet);
    // The second node keeps contacting the old port, where it would find this one before the command.
    let new_port = format!("{}:4999", fleet.address(1));
    nodes[0].restart_as(|launch| launch.args(&["--listen", &new_port]));
    for node in [0, 2, 3, 4] {
        nodes[node].join(&fleet.name(2));
    }
    wait_until_settled(&nodes);
}

#[test]
fn nodes_that_are_joined_by_hand_form_a_cluster_after_the_second_has_found_the_rebuilt_first() {
    let fleet = Fleet::new();
    let mut nodes = erase_the_first_of_five(&fleet);
    nodes[0].restart();
    Node::wait_until_one(&[&nodes[0], &nodes[1]]);
    for node in &nodes[2..] {
        node.join(&fleet.name(2));
    }
    wait_until_settled(&nodes);
}
