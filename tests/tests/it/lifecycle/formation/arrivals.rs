//! Nodes that arrive at a running cluster leave it as it is.

use std::path::Path;

use convoke_tests::{Network, Node, eventually};

use super::{form, launch, short_timers, wait_for_value};
use crate::partitions::voting::support::{expect_no_lapse, wait_until_settled};
use crate::upgrades::rolling::released_binary;

/// Removes one of two nodes again and again, because a random cluster ID breaks the tie between them.
/// The binaries are those of the survivor and of the host that returns.
fn remove_and_enable_discovery(binaries: [Option<&Path>; 2]) {
    let network = Network::new(2);
    let launch = |(n, binary)| launch(&network, n, 2).binary(binary);
    let mut nodes = Node::start_all((1..).zip(binaries).map(launch));
    wait_until_settled(&nodes);
    for n in 0..2 {
        nodes[n].terminate();
        nodes[n].restart_as(|launch| launch.env("CONVOKE_CLUSTER_FOUNDER", "none"));
        wait_until_settled(&nodes);
    }
    let [survivor, host] = &nodes[..] else {
        unreachable!()
    };
    survivor.convoke(&["kv", "put", "k", "v"]).expect_code(0);
    let id = survivor.view().cluster.id;
    for _ in 0..6 {
        survivor
            .convoke(&["cluster", "force-leave", &host.name])
            .expect_code(0);
        host.wait_for_status_line(&["was removed"]);
        let refused = host.convoke(&["kv", "put", "k", "lost"]);
        refused
            .expect_code(1)
            .expect_complaint(&["was removed", "convoke cluster join"]);
        host.convoke(&["cluster", "discovery", "enable"])
            .expect_code(0);
        wait_until_settled(&nodes);
        wait_for_value(&nodes, "v");
        assert_eq!(survivor.view().cluster.id, id);
    }
}

#[test]
fn a_removed_host_joins_the_survivor() {
    remove_and_enable_discovery([None, None]);
}

#[test]
fn with_the_release_on_either_side_a_removed_host_joins_the_survivor() {
    let released = released_binary();
    remove_and_enable_discovery([None, Some(&released)]);
    remove_and_enable_discovery([Some(&released), None]);
}

#[test]
fn seeds_that_are_replaced_together_never_deny_a_key() {
    let network = Network::new(4);
    let mut seeds = form(&network, |launch| launch);
    // Only its probes can find the new seeds in time.
    let member = launch(&network, 4, 3).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "10m");
    let member = [member.start()];
    wait_for_value(&member, "v");
    for seed in &mut seeds {
        seed.terminate();
        std::fs::remove_dir_all(seed.data_dir()).unwrap();
    }
    wait_until_settled(&member);
    let seeds = Node::start_all((1..=3).map(|n| launch(&network, n, 3)));
    for seed in &seeds {
        eventually("the seed is ready", || seed.ready());
        assert_eq!(seed.api().get("/v1/kv/k").as_deref(), Ok("v"));
    }
    expect_no_lapse(&member);
}

#[test]
fn seeds_that_return_at_new_addresses_never_deny_a_key() {
    let network = Network::new(5);
    let hosts = |first: u8| {
        let [a, b] = [first, first + 1].map(Network::address);
        format!("{a} s1.test\n{b} s2.test\n")
    };
    // Each seed is listed in another form.
    let launch = |n: u8, name: &str, first: u8| {
        let launch = short_timers(network.launch_named(n, name)).hosts(&hosts(first));
        launch.args(&["--seed", "a@s1.test,s2.test"])
    };
    let start_seeds = |first: u8| {
        let names = (first..).zip(["a@s1.test", "convoke@s2.test"]);
        Node::start_all(names.map(|(n, name)| launch(n, name, first)))
    };
    let mut seeds = start_seeds(2);
    // Only its lookups and probes can find the new seeds in time.
    let member = launch(1, &Network::name(1), 2).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "10m");
    let member = [member.start()];
    member[0].convoke(&["kv", "put", "k", "v"]).expect_code(0);
    wait_for_value(&seeds, "v");
    member[0].wait_for_status_line(&["set cluster.founder"]);
    for seed in &mut seeds {
        seed.terminate();
        std::fs::remove_dir_all(seed.data_dir()).unwrap();
    }
    wait_until_settled(&member);
    drop(launch(1, &Network::name(1), 4));
    for seed in &start_seeds(4) {
        eventually("the seed is ready", || seed.ready());
        assert_eq!(seed.api().get("/v1/kv/k").as_deref(), Ok("v"));
    }
}
