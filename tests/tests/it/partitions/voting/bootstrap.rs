//! What a new node waits for before it has quorum.

use convoke_tests::{Cut, Fleet, Network, Node};

use super::support::{
    all, keep_majority, lacks_quorum, observe, short_timers, wait_for_explanation,
    wait_until_settled,
};

#[test]
fn a_named_founder_forms_the_cluster_without_a_silent_seed() {
    let network = Network::new(3);
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    let seeds = [1, 2, 3].map(Network::name).join(",");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("convoke.toml");
    std::fs::write(
        &file,
        "# No settings
",
    )
    .unwrap();
    let args = ["--seed", &seeds, "--config", file.to_str().unwrap()];
    let nodes = Node::start_all((1..=2).map(|host| network.launch(host).args(&args)));
    wait_for_explanation(&nodes[0], &["cluster.founder"]);
    let named = format!(
        "cluster.founder = {:?}
",
        nodes[0].name
    );
    std::fs::write(&file, named).unwrap();
    for node in &nodes {
        node.reload();
    }
    wait_until_settled(&nodes);
}

#[test]
fn new_nodes_wait_for_a_silent_seed() {
    let network = Network::new(3);
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    let [a, b, c] = [1, 2, 3].map(Network::name);
    let seeds = ["--seed", &a, "--seed", &b, "--seed", &c];
    let nodes =
        Node::start_all((1..=3).map(|host| keep_majority(network.launch(host)).args(&seeds)));
    // For the pair, the silent seed may be a running cluster.
    wait_for_explanation(
        &nodes[0],
        &["waiting for these seeds", "10.77.0.3:", "gone for good"],
    );
    wait_for_explanation(&nodes[2], &["met 1, need 2", &a, &b]);
    observe("no node has quorum", || all(&nodes, lacks_quorum));
    network.mend();
    wait_until_settled(&nodes);
}

#[test]
fn expect_overrides_the_seeds_and_waits_for_a_majority() {
    let fleet = Fleet::new();
    let start = |n| {
        short_timers(fleet.launch(n))
            .args(&["--seed", &fleet.name(1), "--set", "cluster.expect=5"])
            .start()
    };
    let mut nodes = vec![start(1), start(2)];
    for node in &nodes {
        wait_for_explanation(node, &["cluster.expect", "met 2, need 3"]);
    }
    observe("two of five have no quorum", || all(&nodes, lacks_quorum));
    nodes.push(start(3));
    wait_until_settled(&nodes);
}

#[test]
fn expect_is_met_by_joining_a_member_that_has_quorum() {
    let fleet = Fleet::new();
    let nodes = [
        fleet.start(1),
        fleet.launch(2).env("CONVOKE_CLUSTER_EXPECT", "9").start(),
    ];
    wait_until_settled(&nodes[..1]);
    wait_for_explanation(&nodes[1], &["met 1, need 5"]);
    nodes[1].join(&nodes[0].name);
    wait_until_settled(&nodes);
}

#[test]
fn a_seed_that_refuses_the_secret_is_named() {
    let fleet = Fleet::new();
    let seed = fleet.start(1);
    let node = fleet
        .launch(2)
        .at_home("other")
        .args(&["--seed", &seed.name])
        .start();
    wait_for_explanation(&node, &[&format!("{}:4371", fleet.address(1)), "secret"]);
}

#[test]
fn a_reload_changes_the_bootstrap_condition() {
    let fleet = Fleet::new();
    let configure = |seed, more: &str| {
        let text = format!(
            "[cluster]\ndiscovery = 'static'\nstatic.seeds = ['{}']\n{more}",
            fleet.name(seed)
        );
        std::fs::write(fleet.folder().join("convoke.toml"), text).unwrap();
    };
    configure(2, "");
    let node = fleet.start(1);
    wait_for_explanation(&node, &["met 0, need 1", &fleet.name(2)]);
    configure(1, "expect = 3");
    node.reload();
    wait_for_explanation(&node, &["cluster.expect", "met 1, need 2"]);
    configure(1, "");
    node.reload();
    wait_until_settled(&[node]);
}
