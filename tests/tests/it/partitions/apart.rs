//! Partitions whose sides stay separate, and operator commands during them.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke_tests::cluster::names;
use convoke_tests::{Cut, Hosts, Launch, Network, Node, Status, eventually, throughout};

use crate::services::{output, wait_for_output};

/// Four times the mean interval between attempts to reconnect to a failed member.
const HEALS: Duration = Duration::from_secs(20);

/// Longer than any packet is retransmitted.
const UNDER_WAY: Duration = Duration::from_secs(10);

/// Checks the status of a node on `side` that is partitioned from `lost`.
fn check(seen: &Status, side: &Hosts, lost: &Hosts, quorum: bool) -> Result<(), String> {
    let (own, lost) = (names(side.clone()), names(lost.clone()));
    let partition = seen.cluster.partition.as_ref();
    let cut = partition.is_some_and(|found| found.kind == "cut" && found.unreachable == lost);
    let members = seen.running_nodes == own && seen.stopped_nodes == lost;
    (members && cut && seen.cluster.quorum == quorum).ok_or_else(|| format!("{seen:#?}"))
}

#[test]
#[ignore = "long: twin is twins::apart::without_autoheal_sides_wait_for_a_join_and_one_join_merges_them"]
fn without_autoheal_sides_wait_for_a_join_and_one_join_merges_them() {
    let network = Network::new(6);
    let mut nodes =
        network.start_cluster_as(|launch| launch.env("CONVOKE_CLUSTER_AUTOHEAL", "false"));
    let sides: [Hosts; 2] = [1..=3, 4..=6];
    network.cut(&Cut::sides(&sides));
    let apart = |nodes: &[Node]| {
        nodes.iter().enumerate().try_for_each(|(place, node)| {
            let side = usize::from(place >= 3);
            check(&node.status()?, &sides[side], &sides[1 - side], false)
        })
    };
    eventually("both sides see the cut", || apart(&nodes));
    // Wait before healing the network, or packets that were sent before the failure declarations
    // would still arrive.
    throughout("they stay apart during the cut", UNDER_WAY, || {
        apart(&nodes)
    });
    network.mend();
    throughout("they stay apart", HEALS, || apart(&nodes));
    // A restarted node rejoins its own side, and reports the same partition.
    nodes[5].kill();
    nodes[5].restart();
    eventually("the restarted node has rejoined", || apart(&nodes));
    throughout("they stay apart after that", UNDER_WAY, || apart(&nodes));
    nodes[0].join(&nodes[4].name);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    for node in &nodes {
        eventually("the node reports that the partition has healed", || {
            let mut events = node.events();
            events.retain(|event| event.event == "partition_healed");
            let sides: Vec<_> = events.iter().map(|event| event.sides).collect();
            (sides == [Some(2)]).ok_or_else(|| format!("{events:?}"))
        });
    }
}

#[test]
fn without_autoheal_a_single_node_waits_as_well() {
    let network = Network::new(5);
    let nodes = network.start_cluster_as(|launch| launch.env("CONVOKE_CLUSTER_AUTOHEAL", "false"));
    let sides: [Hosts; 2] = [1..=4, 5..=5];
    network.cut(&Cut::sides(&sides));
    let apart = || {
        nodes.iter().enumerate().try_for_each(|(place, node)| {
            let side = usize::from(place == 4);
            let (own, lost) = (names(sides[side].clone()), names(sides[1 - side].clone()));
            let seen = node.status()?;
            (seen.running_nodes == own && seen.stopped_nodes == lost)
                .ok_or_else(|| format!("{seen:#?}"))
        })
    };
    eventually("each side declares the other failed", apart);
    throughout("they stay apart during the cut", UNDER_WAY, apart);
    output(&nodes[4], &["kv", "put", "db", "first", "--without-quorum"]);
    output(
        &nodes[0],
        &["kv", "put", "db", "second", "--without-quorum"],
    );
    network.mend();
    throughout("they stay apart", HEALS, apart);
    let said = nodes[4].join(&nodes[0].name).stdout;
    assert!(said.contains("`convoke kv conflicts`"), "{said}");
    wait_for_output(&nodes[4], &["kv", "get", "db"], "second");
    assert!(output(&nodes[4], &["kv", "conflicts"]).contains("first"));
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

/// Discovery joins a new node to one of the sides, and does not merge the sides.
#[test]
#[ignore = "long: twin is twins::apart::without_autoheal_a_new_node_that_discovers_both_sides_joins_only_one"]
fn without_autoheal_a_new_node_that_discovers_both_sides_joins_only_one() {
    let by_hand = |launch: Launch| launch.env("CONVOKE_CLUSTER_AUTOHEAL", "false");
    let network = Network::new(7);
    let mut nodes = Node::start_all((1..=4).map(|n| by_hand(network.launch(n))));
    Node::form_cluster(&nodes);
    let sides: [Hosts; 2] = [1..=2, 3..=4];
    network.cut(&Cut::sides(&sides));
    let two_sides = |nodes: &[Node]| {
        let seen: Result<BTreeSet<_>, String> = nodes
            .iter()
            .map(|node| Ok(node.status()?.running_nodes))
            .collect();
        let seen = seen?;
        let members: usize = seen.iter().map(Vec::len).sum();
        (seen.len() == 2 && members == nodes.len()).ok_or_else(|| format!("{seen:#?}"))
    };
    eventually("both sides see the cut", || two_sides(&nodes));
    throughout("they stay apart during the cut", UNDER_WAY, || {
        two_sides(&nodes)
    });
    network.mend();
    let seeds = [Network::name(1), Network::name(3)].join(",");
    for n in 5..=7 {
        let newcomer = by_hand(network.launch(n))
            .env("CONVOKE_CLUSTER_DISCOVERY", "static")
            .env("CONVOKE_CLUSTER_STATIC_SEEDS", &seeds)
            .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms");
        nodes.push(newcomer.start());
        let what = format!("newcomer {n} is on one of the sides");
        eventually(&what, || two_sides(&nodes));
    }
    throughout("they stay apart", HEALS, || two_sides(&nodes));
}

/// A side without quorum still accepts joins, so that a cluster can replace most of its hosts. A
/// joiner counts the unreachable members as the rest of its side does.
#[test]
fn a_side_without_quorum_admits_joiners_that_see_the_same_partition() {
    let network = Network::new(6);
    let mut nodes = Node::start_all((1..=5).map(|n| network.launch(n)));
    Node::form_cluster(&nodes);
    let (most, few): (Hosts, Hosts) = (1..=3, 4..=5);
    network.cut(&Cut::sides(&[most.clone(), 4..=6]));
    eventually("both sides see the cut", || {
        let (large, small) = nodes.split_at(3);
        let mut large = large.iter();
        large.try_for_each(|node| check(&node.status()?, &most, &few, true))?;
        let mut small = small.iter();
        small.try_for_each(|node| check(&node.status()?, &few, &most, false))
    });
    let newcomer = network.launch(6).start();
    newcomer.join(&nodes[4].name);
    nodes.push(newcomer);
    // Three of six are not a majority.
    eventually("the small side agrees on the partition", || {
        let mut small = nodes[3..].iter();
        small.try_for_each(|node| check(&node.status()?, &(4..=6), &most, false))
    });
    network.mend();
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    // Quorum may lag behind the merge, because a node counts only the members that have answered
    // it.
    eventually("all have quorum again", || {
        nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            (seen.cluster.quorum && seen.cluster.partition.is_none())
                .ok_or_else(|| format!("{seen:#?}"))
        })
    });
}

/// Each side assumes that the other's hosts are dead, and removes them. Both keep the cluster id.
#[test]
fn sides_that_removed_each_other_stay_apart_and_a_join_leads_from_one_to_the_other() {
    let network = Network::new(5);
    let nodes = network.start_cluster();
    output(&nodes[0], &["kv", "put", "db", "production"]);
    for node in &nodes {
        wait_for_output(node, &["kv", "get", "db"], "production");
    }
    let sides: [Hosts; 2] = [1..=3, 4..=5];
    network.cut(&Cut::sides(&sides));
    let (most, few) = nodes.split_at(3);
    eventually("both sides see the cut", || {
        let mut most = most.iter();
        most.try_for_each(|node| check(&node.status()?, &sides[0], &sides[1], true))?;
        let mut few = few.iter();
        few.try_for_each(|node| check(&node.status()?, &sides[1], &sides[0], false))
    });
    for (by, others) in [(&most[0], few), (&few[0], most)] {
        for other in others {
            let removed = by.convoke(&["cluster", "force-leave", "--without-quorum", &other.name]);
            removed.expect_code(0);
        }
    }
    network.mend();
    throughout("they stay apart", UNDER_WAY, || {
        nodes.iter().enumerate().try_for_each(|(place, node)| {
            let seen = node.status()?;
            let own = names(sides[usize::from(place >= 3)].clone());
            (seen.running_nodes == own && seen.stopped_nodes.is_empty())
                .ok_or_else(|| format!("{seen:#?}"))
        })
    });
    for node in few {
        let said = node.join(&most[0].name).stdout;
        assert!(said.contains("`convoke kv conflicts`"), "{said}");
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    for node in most {
        let ended = node.events_of("member_removed", &node.name);
        assert!(ended.is_empty(), "nobody expels {}: {ended:?}", node.name);
    }
}
