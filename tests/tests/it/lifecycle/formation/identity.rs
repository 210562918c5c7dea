//! A repeated name, a changed name, and seeds in two clusters.

use convoke_tests::{Fleet, Launch, Network, Node, eventually, throughout};

use super::{OBSERVATION, expect_unreached, form, wait_for_hazard, wait_for_value};
use crate::partitions::voting::support::{short_timers, wait_until_settled, with_seeds};

#[test]
fn a_node_whose_seed_has_its_name_is_not_ready_and_says_why() {
    let network = Network::new(3);
    let seed = format!("{}:4370", Network::address(1));
    let start = |n: u8| {
        let launch = network.launch_named(n, "convoke@127.0.0.1");
        let launch = launch.at_home_with_secret(&format!("host{n}"));
        let launch = launch.args(&["--listen", "0.0.0.0", "--seed", &seed]);
        // Host 3 needs no other node, so only the conflict keeps it from forming a cluster.
        let expect = if n == 3 { "1" } else { "" };
        launch.env("CONVOKE_CLUSTER_EXPECT", expect).start()
    };
    let nodes = [1, 2, 3].map(start);
    eventually("the seed is ready", || nodes[0].ready());
    for node in &nodes[1..] {
        wait_for_hazard(node, "name_in_use", "node.name");
    }
    expect_unreached(&nodes[1..]);
}

#[test]
fn new_nodes_with_another_secret_or_wrong_seed_names_form_no_second_cluster() {
    let network = Network::new(7);
    let _cluster = form(&network, |launch| launch);
    let start = |hosts: [u8; 2], prefix: &str, change: fn(Launch) -> Launch| {
        let old = (1..=3).map(|n| format!("{prefix}{}", Network::name(n)));
        // Add seeds that never answer. The seeds that refuse the node must still count as refusing.
        let absent = (8..=12).map(Network::name);
        let seeds = Vec::from_iter(old.chain(hosts.map(Network::name)).chain(absent)).join(",");
        Node::start_all(hosts.into_iter().map(|n| {
            let launch = short_timers(network.launch(n)).args(&["--seed", &seeds]);
            change(launch.env("CONVOKE_CLUSTER_EXPECT", "3"))
        }))
    };
    let mut new = start([4, 5], "", |launch| launch.at_home("other"));
    new.extend(start([6, 7], "wrong-", |launch| launch));
    // Observe for longer than a new node waits for a silent seed.
    for _ in 0..3 {
        expect_unreached(&new);
    }
    for (node, cause) in [(&new[0], "secret"), (&new[2], "is another node")] {
        eventually("the status names the cause for each old node", || {
            let status = node.convoke(&["cluster", "status"]).stdout;
            let is_cause = |line: &&str| line.contains("cannot join seed") && line.contains(cause);
            let count = status.lines().filter(is_cause).count();
            (count == 3).ok_or(status)
        });
    }
}

#[test]
fn a_renamed_host_names_its_old_data_and_a_way_to_recover_the_keys() {
    let fleet = Fleet::new();
    let mut old = fleet.start(1);
    old.convoke(&["kv", "put", "k", "v"]).expect_code(0);
    let beside = fleet.start(2);
    let status = beside.convoke(&["cluster", "status"]);
    assert!(
        !status.expect_code(0).stdout.contains("holds the data"),
        "{status:?}"
    );
    old.terminate();

    let mut renamed = fleet.start(3);
    let expect_warning = |node: &Node| {
        let status = node.convoke(&["cluster", "status"]).stdout;
        let warning = format!("holds the data of {}", old.name);
        assert_eq!(status.matches("holds the data").count(), 1, "{status}");
        node.wait_for_log(&["WARN", &warning, "--listen 127.0.0.1:0 --discovery manual"]);
    };
    expect_warning(&renamed);
    renamed.terminate();
    renamed.restart();
    expect_warning(&renamed);

    old.restart_as(|it| it.args(&["--listen", "127.0.0.1:0", "--discovery", "manual"]));
    let listed = old.convoke(&["kv", "list", "--json", "--stale"]).stdout;
    std::fs::write(fleet.folder().join("keys.json"), listed).unwrap();
    renamed
        .convoke(&["kv", "import", "keys.json"])
        .expect_code(0);
    wait_for_value(&[renamed], "v");
    assert!(!beside.log().contains("holds the data"), "{}", beside.log());
}

#[test]
fn a_key_from_a_trial_on_loopback_does_not_hold_back_a_member_of_a_real_cluster() {
    let network = Network::new(2);
    let name = Network::name(1);
    let (local, _) = name.split_once('@').unwrap();
    let mut trial = network
        .launch_named(1, &format!("{local}@127.0.0.1"))
        .start();
    trial.convoke(&["kv", "put", "k", "v"]).expect_code(0);
    trial.terminate();
    let nodes = Node::start_all((1..=2).map(|n| super::launch(&network, n, 2)));
    nodes[0]
        .convoke(&["health", "--wait", "30s"])
        .expect_code(0);
    nodes[0].wait_for_status_line(&["holds the data of", &trial.name]);
}

#[test]
#[ignore = "long: twin is twins::formation::a_node_with_seeds_in_two_clusters_stays_in_one_and_mixes_no_keys"]
fn a_node_with_seeds_in_two_clusters_stays_in_one_and_mixes_no_keys() {
    for by_discovery in [false, true] {
        let fleet = Fleet::new();
        let clusters = [([1, 2], "a"), ([3, 4], "b")].map(|(hosts, value)| {
            let seeds = if by_discovery { &hosts[..] } else { &[] };
            let nodes = Node::start_all(
                hosts
                    .iter()
                    .map(|&n| with_seeds(fleet.launch(n), &fleet, seeds)),
            );
            if !by_discovery {
                Node::form_cluster(&nodes);
            }
            wait_until_settled(&nodes);
            nodes[0].convoke(&["kv", "put", "k", value]).expect_code(0);
            (nodes, value)
        });
        let mut node = with_seeds(short_timers(fleet.launch(5)), &fleet, &[1, 3]).start();
        wait_for_hazard(&node, "foreign_seed", "is in the cluster that you keep");
        let (own, value) = eventually("the node is in one of the clusters", || {
            let is_with = |nodes: &[Node]| Node::check_one(&[&nodes[0], &nodes[1], &node]).is_ok();
            let found = clusters.iter().find(|(nodes, _)| is_with(nodes));
            found.ok_or_else(|| format!("{:#?}", node.status()))
        });
        node.kill();
        node.restart();
        node.wait_for_metric("convoke_hazard{kind=\"foreign_seed\"}", 1..=1);
        Node::wait_until_one(&[&own[0], &own[1], &node]);
        wait_for_value(std::slice::from_ref(&node), value);
        // A write now would reach the other cluster at once if the node connected them.
        let key = |value: &str| format!("only-{value}");
        for (nodes, value) in &clusters {
            wait_for_value(nodes, value);
            nodes[0]
                .convoke(&["kv", "put", &key(value), value])
                .expect_code(0);
        }
        let has_only = |node: &Node, value: &str, size: usize| {
            let listed = node.api().json("/v1/kv")?;
            let keys = listed.as_array().ok_or(listed.to_string())?.iter();
            let keys = Vec::from_iter(keys.filter_map(|entry| entry["key"].as_str()));
            let (found, members) = (node.api().get("/v1/kv/k")?, node.status()?.members);
            (keys == ["k", &key(value)] && found == value && members.len() == size)
                .ok_or(format!("{}: {listed} {members:#?}", node.name))
        };
        let are_apart = || {
            for (nodes, theirs) in &clusters {
                let size = if theirs == value { 3 } else { 2 };
                nodes.iter().try_for_each(|it| has_only(it, theirs, size))?;
            }
            has_only(&node, value, 3)
        };
        eventually("each write has reached its cluster", are_apart);
        throughout("the clusters stay apart", OBSERVATION, are_apart);
    }
}
