//! Split-brain policies, which take the losing side of a partition down.

use std::time::Duration;

use convoke_tests::cluster::start_last_first;
use convoke_tests::{Cut, Hosts, Launch, Network, Node, eventually, throughout};

const SIDES: [Hosts; 2] = [1..=3, 4..=5];
/// Longer than a side needs to detect a partition after restarting during it.
const UNSEEN: Duration = Duration::from_secs(20);
/// The exit code of a downed node if `on_down` is `exit`.
const DOWNED: i32 = 79;

/// Starts five nodes with `keep-majority`, and the minimum `stable_after` of 12 s.
fn start(change: impl Fn(Launch) -> Launch) -> (Vec<Node>, Network) {
    let network = Network::new(5);
    let nodes = network.start_cluster_as(|launch| {
        let launch = launch.env("CONVOKE_CLUSTER_SPLIT_BRAIN", "keep-majority");
        change(launch.env("CONVOKE_CLUSTER_STABLE_AFTER", "12s"))
    });
    (nodes, network)
}

fn count(node: &Node, event: &str) -> usize {
    let events = node.events();
    events.iter().filter(|found| found.event == event).count()
}

/// Waits until all are one cluster with quorum, and no node is down.
fn wait_until_up(nodes: &[Node]) {
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    eventually("all are up", || {
        nodes.iter().try_for_each(|node| {
            let seen = node.status()?;
            let up = seen.cluster.quorum && seen.cluster.down.is_none();
            up.ok_or_else(|| format!("{seen:#?}"))
        })
    });
}

#[test]
fn the_smaller_side_is_down_until_the_partition_heals() {
    let (nodes, network) = start(|launch| launch);
    let (kept, lost) = nodes.split_at(3);
    network.cut(&Cut::sides(&SIDES));
    eventually("the smaller side is down", || {
        lost.iter().try_for_each(|node| {
            let seen = node.status()?;
            let down = seen.cluster.down.as_ref();
            let down = down.is_some_and(|down| down.policy == "keep-majority");
            (down && !seen.cluster.quorum).ok_or_else(|| format!("{seen:#?}"))
        })
    });
    for node in lost {
        node.wait_for_log(&["ERROR", "down"]);
    }
    network.mend();
    wait_until_up(&nodes);
    for node in lost {
        assert_eq!((count(node, "downed"), count(node, "restored")), (1, 1));
    }
    for node in kept {
        assert_eq!((count(node, "downed"), count(node, "quorum_lost")), (0, 0));
    }
}

#[test]
fn a_downed_side_can_exit_with_its_own_code_and_rejoins_after_a_restart() {
    let (mut nodes, network) = start(|launch| launch.env("CONVOKE_CLUSTER_ON_DOWN", "exit"));
    network.cut(&Cut::sides(&SIDES));
    for node in &mut nodes[3..] {
        assert_eq!(node.wait_until_ended(), Some(DOWNED));
        let log = node.log();
        assert!(log.contains("downed by cluster.split_brain"), "{log}");
    }
    // Restart one downed node, as a service manager would. It runs, but has no quorum while it is
    // isolated.
    nodes[3].restart();
    assert!(!nodes[3].view().cluster.quorum, "{:#?}", nodes[3].view());
    for node in &nodes[..3] {
        let seen = node.view();
        let goes_on = seen.cluster.quorum && seen.cluster.down.is_none();
        assert!(goes_on && count(node, "downed") == 0, "{seen:#?}");
    }
    network.mend();
    nodes[4].restart();
    wait_until_up(&nodes);
}

/// Policies are set per node, so one partition tests them all.
#[test]
#[ignore = "long: twin is twins::split_brain::each_policy_downs_the_side_that_it_says"]
fn each_policy_downs_the_side_that_it_says() {
    const POLICIES: [&str; 5] = [
        "keep-majority",
        "static-quorum",
        "keep-oldest",
        "down-all",
        "off",
    ];
    let policy = |host: u8| POLICIES[usize::from(host - 1) % POLICIES.len()];
    let sides: [Hosts; 2] = [1..=5, 6..=9];
    let network = Network::new(9);
    let launches = (1..=9).map(|n| {
        let launch = network.launch(n);
        // Both sides have at least four members.
        let quorum = match policy(n) {
            "static-quorum" => "static:4",
            _ => "majority",
        };
        let launch = launch.env("CONVOKE_CLUSTER_QUORUM", quorum);
        let launch = launch.env("CONVOKE_CLUSTER_SPLIT_BRAIN", policy(n));
        // Nodes with another policy would otherwise unseat the failed voters, which `keep-oldest` counts.
        let launch = launch.env("CONVOKE_CLUSTER_AUTOCLEAN", "never");
        launch.env("CONVOKE_CLUSTER_STABLE_AFTER", "12s")
    });
    // The oldest member is on the smaller side.
    let nodes = start_last_first(launches.collect());
    network.cut(&Cut::sides(&sides));
    let right = || {
        (1..=9).zip(&nodes).try_for_each(|(host, node)| {
            let seen = node.status()?;
            let down = match policy(host) {
                "keep-majority" => sides[1].contains(&host),
                "keep-oldest" => sides[0].contains(&host),
                policy => policy == "down-all",
            };
            let cut = seen.cluster.partition.is_some();
            (cut && seen.cluster.down.is_some() == down)
                .ok_or_else(|| format!("{}: {seen:#?}", policy(host)))
        })
    };
    eventually("each has decided by its policy", right);
    throughout("no decision changes", Duration::from_secs(3), right);
    network.mend();
    wait_until_up(&nodes);
}

/// The larger side lacks the oldest member, and restarts while it is down. Having a majority must
/// not bring that side back up.
#[test]
#[ignore = "long: twin is twins::split_brain::a_downed_side_stays_down_after_a_restart"]
fn a_downed_side_stays_down_after_a_restart() {
    let network = Network::new(5);
    let launches = (1..=5).map(|n| {
        let launch = network.launch(n);
        let launch = launch.env("CONVOKE_CLUSTER_SPLIT_BRAIN", "keep-oldest");
        let launch = launch.env("CONVOKE_CLUSTER_STABLE_AFTER", "12s");
        launch.env("CONVOKE_CLUSTER_QUORUM", "none")
    });
    let mut nodes = start_last_first(launches.collect());
    network.cut(&Cut::sides(&SIDES));
    let (lost, kept) = ([0, 1, 2], [3, 4]);
    let all_down = |nodes: &[Node]| {
        lost.into_iter().try_for_each(|host| {
            let seen = nodes[host].status()?;
            let down = seen.cluster.down.is_some();
            down.ok_or_else(|| format!("{seen:#?}"))
        })
    };
    eventually("the larger side is down", || all_down(&nodes));
    // The nodes report that they are down at once, but may store that state a little later.
    eventually("the down state is stored", || {
        lost.into_iter().try_for_each(|host| {
            let file = nodes[host].data_dir().join("state.json");
            let state = std::fs::read_to_string(file).map_err(|error| error.to_string())?;
            let known = state.contains(r#""down": true"#);
            known.ok_or(state)
        })
    });
    for host in lost {
        nodes[host].kill();
    }
    for host in lost {
        nodes[host].restart();
    }
    throughout("it stays down", UNSEEN, || all_down(&nodes));
    eventually("the downed side lists the unreachable nodes", || {
        lost.into_iter().try_for_each(|host| {
            let seen = nodes[host].status()?;
            let partition = seen.cluster.partition.as_ref();
            let unreachable = partition.map(|partition| partition.unreachable.len());
            let sees = unreachable == Some(2) && seen.stopped_nodes.len() == 2;
            sees.ok_or_else(|| format!("{seen:#?}"))
        })
    });
    all_down(&nodes).expect("the larger side is still down");
    for host in kept {
        let seen = nodes[host].view();
        assert!(seen.cluster.down.is_none(), "{seen:#?}");
    }
    network.mend();
    wait_until_up(&nodes);
}
