//! Quorum with voters of the previous release.

use std::path::Path;
use std::time::Duration;

use convoke_tests::{Cut, Disk, Fleet, Network, Node, eventually, throughout};

use super::{launch, released_binary, start_joined};
use crate::partitions::voting::support::{
    all, bind, expect_no_lapse, keep_majority, lacks_quorum, observe, serves, wait,
    wait_until_settled, with_seeds,
};
use crate::services::{output, wait_for_output};

#[test]
fn no_node_loses_quorum_during_an_upgrade_and_a_rollback() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let mut nodes = start_joined((1..=3).map(|n| launch(&fleet, n, Some(&released))));
    wait_until_settled(&nodes);
    // After the second round, all vote records have been written by the current version.
    for binary in [None, None, Some(&*released)] {
        for n in 0..nodes.len() {
            let seen = nodes.iter().map(|node| node.events().last().unwrap().seq);
            let seen: Vec<_> = seen.collect();
            nodes[n].terminate();
            nodes[n].restart_as(|launch| launch.binary(binary));
            wait_until_settled(&nodes);
            for other in (0..nodes.len()).filter(|&other| other != n) {
                let events = nodes[other].events_since(seen[other]);
                let lapse = events.iter().find(|event| event.event == "quorum_lost");
                assert!(lapse.is_none(), "{}: {lapse:?}", nodes[other].name);
            }
        }
    }
}

#[test]
fn a_stale_host_of_the_release_stays_out_of_a_rebuilt_cluster_until_it_is_upgraded_and_joined() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let start = |hosts: &[u8], binary: Option<&Path>| {
        let launch = |&n: &u8| with_seeds(keep_majority(launch(&fleet, n, binary)), &fleet, hosts);
        let nodes = Node::start_all(hosts.iter().map(launch));
        wait_until_settled(&nodes);
        bind(&nodes);
        nodes
    };
    let mut old = start(&[1, 2, 3], Some(&released));
    for node in &mut old {
        node.terminate();
    }
    let mut nodes = start(&[4, 5, 6], None);
    let mut stale = old.remove(0);
    stale.restart_as(|_| {
        let launch = keep_majority(launch(&fleet, 1, Some(&released)));
        with_seeds(launch, &fleet, &[4])
    });
    stale.wait_for_status_line(&["foreign_seed:"]);
    wait_until_settled(&nodes);
    stale.terminate();
    stale.restart_as(|_| with_seeds(keep_majority(launch(&fleet, 1, None)), &fleet, &[4]));
    stale.join(&nodes[0].name);
    nodes.push(stale);
    wait("all four vote", &nodes, |status| {
        serves(status) && status.cluster.voting.voters == 4
    });
    expect_no_lapse(&nodes[..3]);
}

#[test]
fn a_node_hands_quorum_over_to_the_release_on_slow_disks() {
    let (released, fleet, disk) = (released_binary(), Fleet::new(), Disk::new());
    let binaries = [(1, Some(&*released)), (2, None)].into_iter();
    let mut nodes = start_joined(binaries.map(|(n, it)| launch(&fleet, n, it).on_disk(&disk)));
    wait_until_settled(&nodes);
    disk.slow(Duration::from_millis(500));
    nodes[1].terminate();
    wait("the release is the only voter", &nodes[..1], |status| {
        serves(status) && status.cluster.voting.voters == 1
    });
}

#[test]
fn force_leave_during_a_cut_gives_a_voter_of_the_release_no_quorum() {
    let (released, network) = (released_binary(), Network::new(5));
    let nodes = start_joined((1..=5).map(|host| {
        let binary = (host % 2 == 0).then_some(&*released);
        let launch = network.launch(host).binary(binary);
        launch.env("CONVOKE_DETECTOR_SUSPICION_MIN", "8s")
    }));
    wait_until_settled(&nodes);
    network.cut(&Cut::sides(&[1..=2, 3..=5]));
    std::thread::scope(|scope| {
        for removed in &nodes[3..] {
            scope.spawn(|| {
                let run = nodes[0].convoke(&["cluster", "force-leave", &removed.name]);
                run.expect_code(1).expect_complaint(&["did not confirm"]);
            });
        }
    });
    wait("the minority loses quorum", &nodes[..2], lacks_quorum);
    observe("only the majority serves", || {
        all(&nodes[..2], lacks_quorum)?;
        all(&nodes[2..], serves)
    });
}

#[test]
fn either_version_recovers_quorum_for_both() {
    let released = released_binary();
    for survivors in [[Some(&*released), None], [None, Some(&*released)]] {
        let fleet = Fleet::new();
        let binaries = (1..).zip(survivors.into_iter().chain([None; 2]));
        let mut nodes = start_joined(binaries.map(|(n, it)| keep_majority(launch(&fleet, n, it))));
        wait_until_settled(&nodes);
        Node::kill_together(&mut nodes.split_off(2));
        wait("half is no quorum", &nodes, lacks_quorum);
        let lost = fleet.name(3);
        let run = nodes[0].convoke(&["cluster", "force-leave", "--without-quorum", &lost]);
        run.expect_code(0);
        wait("both serve again", &nodes, serves);
    }
}

/// Neither of the two has heard of the other.
#[test]
fn a_stopped_member_reunites_with_a_later_member_of_the_other_release() {
    let released = released_binary();
    for [returning, added] in [[None, Some(&*released)], [Some(&*released), None]] {
        let fleet = Fleet::new();
        let seeded = |n, binary, seeds: &[u8]| with_seeds(launch(&fleet, n, binary), &fleet, seeds);
        let mut nodes = Node::start_all((1..=3).map(|n| seeded(n, returning, &[1, 2, 3])));
        wait_until_settled(&nodes);
        bind(&nodes);
        let mut stopped = nodes.remove(2);
        stopped.terminate();
        nodes.push(seeded(4, added, &[1, 2, 3]).start());
        wait_until_settled(&nodes);
        nodes[0].terminate();
        nodes[1].terminate();
        stopped.restart();
        wait("the two serve", &[stopped, nodes.remove(2)], |status| {
            serves(status) && status.cluster.size == 2
        });
    }
}

/// The release unseats absent voters that this version keeps. Nobody seats them again, so the votes end.
#[test]
fn the_two_rules_for_seats_settle_on_one_set_and_lose_no_write() {
    let released = released_binary();
    let (old, new) = (Some(&*released), None);
    for binaries in [&[new, old, new][..], &[new, old, new, old, new]] {
        let (fleet, size) = (Fleet::new(), binaries.len());
        let start = |(n, &binary)| {
            let launch = launch(&fleet, n, binary).unhurried();
            launch.env("CONVOKE_CLUSTER_EXPECT", size.to_string())
        };
        let mut nodes = start_joined((1..).zip(binaries).map(start));
        Node::wait_until_voters(&nodes);
        let (staying, going) = nodes.split_at_mut(size / 2 + 1);
        if let [only] = going {
            only.terminate();
        } else {
            Node::kill_together(&mut *going);
        }
        let set_of = |node: &Node| {
            let voting = node.view().cluster.voting;
            (voting.voters, voting.epoch)
        };
        let set = eventually("the release has unseated them", || {
            let sets = Vec::from_iter(staying.iter().map(set_of));
            let is_agreed = sets.iter().all(|it| *it == (staying.len(), sets[0].1));
            is_agreed.then_some(sets[0]).ok_or(format!("{sets:?}"))
        });
        output(&staying[0], &["kv", "put", "mode", "reduced"]);
        throughout("nobody votes again", Duration::from_secs(2), || {
            let now = set_of(&staying[0]);
            (now == set).ok_or(format!("{now:?}"))
        });
        going.iter_mut().for_each(Node::restart);
        Node::wait_until_voters(&nodes);
        for node in &nodes {
            wait_for_output(node, &["kv", "get", "mode"], "reduced");
        }
    }
}
