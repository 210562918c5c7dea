//! New nodes wait for a seed whose lookup fails, as they do for a silent seed.

use std::time::Duration;

use convoke_tests::{Cut, Launch, Network, Node, throughout};

use super::{expect_unreached, form, wait_for_value};
use crate::partitions::voting::support::{short_timers, wait_until_settled};

fn name_with_port(n: u8) -> String {
    format!("{}:437{n}", Network::name(n))
}

/// Starts nodes 4 and 5, partitioned from the other seeds, and checks that they form no cluster.
fn start_cut_off(
    network: &Network,
    seed: fn(u8) -> String,
    change: impl Fn(Launch) -> Launch,
) -> Vec<Node> {
    network.cut(&Cut::sides(&[1..=3, 4..=5]));
    let seeds = [seed(1), Network::name(4), Network::name(5)].join(",");
    let launch = |n| change(short_timers(network.launch(n)).args(&["--seed", &seeds]));
    let new = Node::start_all((4..=5).map(launch));
    Node::wait_until_one(&new.iter().collect::<Vec<_>>());
    for node in &new {
        node.wait_for_log(&["seed does not resolve"]);
    }
    // Longer than `suspicion_max`, the longest wait for seeds that are absent.
    (0..3).for_each(|_| expect_unreached(&new));
    new[0].wait_for_status_line(&["waiting for these seeds, whose lookup fails", &seed(1)]);
    new
}

fn expect_one_cluster_after_a_cut(seed: fn(u8) -> String, change: fn(Launch) -> Launch) {
    let network = Network::new(5);
    let mut nodes = form(&network, change);
    nodes.extend(start_cut_off(&network, seed, change));
    network.mend();
    wait_until_settled(&nodes);
    wait_for_value(&nodes, "v");
}

#[test]
fn a_seed_with_a_name_and_a_port_is_awaited() {
    expect_one_cluster_after_a_cut(name_with_port, |launch| launch);
}

#[test]
fn a_seed_whose_epmd_is_silent_is_awaited() {
    expect_one_cluster_after_a_cut(Network::name, |launch| {
        let launch = launch.env("WITH_EPMD", "1");
        launch.env("CONVOKE_NODE_EPMD_EMBEDDED", "true")
    });
}

#[test]
fn a_seed_whose_name_server_is_silent_is_awaited() {
    let server = format!("nameserver {}", Network::address(1));
    let seed = |n| format!("old{n}.test");
    start_cut_off(&Network::new(5), seed, |launch| launch.resolver(&server));
}

/// The name server's port is closed, so each lookup fails at once.
#[test]
fn a_seed_whose_lookup_fails_is_awaited() {
    let server = format!("nameserver {}", Network::address(4));
    let seed = |n| format!("old{n}.test");
    start_cut_off(&Network::new(5), seed, |launch| launch.resolver(&server));
}

/// The system resolver gives the same answer if only the query for A records fails.
#[test]
fn a_seed_with_addresses_only_in_the_other_family_is_awaited() {
    let network = Network::new(6);
    let forms = ["old.test", "convoke@old.test", "convoke@old.test:4370"];
    let launch = |n: u8| {
        let pair = n.div_ceil(2);
        let new = [2 * pair - 1, 2 * pair].map(Network::name).join(",");
        let seeds = format!("{},{new}", forms[usize::from(pair) - 1]);
        let launch = short_timers(network.launch(n)).hosts("fd00::1 old.test\n");
        launch.args(&["--seed", &seeds])
    };
    let nodes = Node::start_all((1..=6).map(launch));
    (0..2).for_each(|_| expect_unreached(&nodes));
    for node in &nodes {
        node.wait_for_status_line(&["waiting for these seeds"]);
        node.wait_for_status_line(&["other address family"]);
    }
}

/// Debian's hosts file maps the machine's own name only to 127.0.1.1.
#[test]
fn an_ipv6_host_does_not_wait_for_its_own_name() {
    let network = Network::new(2);
    let launch = |n: u8| {
        let other = 3 - n;
        let address = Network::address_v6(other);
        let hosts = format!("127.0.1.1 host{n}.test\n{address} host{other}.test\n");
        let launch = network.launch_named(n, &format!("convoke@{}", Network::address_v6(n)));
        (short_timers(launch).hosts(&hosts)).args(&["--seed", "host1.test,host2.test"])
    };
    Node::wait_until_voters(&Node::start_all((1..=2).map(launch)));
}

/// Starts a node that waits for node 1 to form the cluster, which that cannot do alone.
fn start_follower(network: &Network, n: u8) -> Node {
    let launch = network.launch(n).args(&["--seed", &Network::name(1)]);
    launch.env("CONVOKE_CLUSTER_FOUNDER", "none").start()
}

#[test]
fn a_source_with_partial_answers_must_omit_a_seed_that_does_not_resolve_twelve_times() {
    let network = Network::new(3);
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("seeds");
    let log = folder.path().join("passes");
    let unknown = "convoke@old.test";
    let closed = Network::name(2);
    let text = format!(
        "echo >> $1; case $(wc -l < $1) in 1 | 3) echo {unknown} {closed} ;; 2) echo {unknown} ;; \
         *) echo {closed} ;; esac"
    );
    std::fs::write(&script, text).unwrap();
    let command = format!("sh {} {}", script.display(), log.display());
    // A new node makes further passes for as long as it waits for a lookup.
    let node = (short_timers(network.launch(1)).hosts(""))
        .env("CONVOKE_CLUSTER_DISCOVERY", "exec")
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1h")
        .env("CONVOKE_CLUSTER_EXEC_COMMAND", command)
        .start();
    let _follower = start_follower(&network, 3);
    node.convoke(&["health", "--wait", "2m"]).expect_code(0);
    let passes = std::fs::read(&log).unwrap().len();
    assert!(passes >= 3 + 12, "ready after {passes} passes");
}

#[test]
fn a_node_whose_source_fails_names_it_and_starts_once_it_answers() {
    let network = Network::new(2);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("seeds");
    let launch = network.launch(1).env("CONVOKE_CLUSTER_DISCOVERY", "exec");
    let command = format!("cat {}", file.display());
    let node = launch.env("CONVOKE_CLUSTER_EXEC_COMMAND", command).start();
    let _follower = start_follower(&network, 2);
    node.wait_for_status_line(&["waiting for discovery, which fails", "the output of cat"]);
    let health = node.convoke(&["health"]);
    let advice = "`convoke cluster discovery run`";
    assert!(format!("{health:?}").contains(advice), "{health:?}");
    std::fs::write(&file, "").unwrap();
    node.convoke(&["cluster", "discovery", "run"])
        .expect_code(0);
    node.convoke(&["health", "--wait", "30s"]).expect_code(0);
}

/// The advice for a seed in another cluster is a join, which would replace the only copy of the keys.
#[test]
fn an_erased_node_whose_source_fails_is_not_taken_for_another_cluster() {
    let network = Network::new(2);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("seeds");
    let list = || std::fs::write(&file, [1, 2].map(Network::name).join("\n")).unwrap();
    list();
    let launch = |n| {
        (network.launch(n).env("CONVOKE_CLUSTER_DISCOVERY", "exec"))
            .env(
                "CONVOKE_CLUSTER_EXEC_COMMAND",
                format!("cat {}", file.display()),
            )
            .env("CONVOKE_CLUSTER_EXPECT", "2")
    };
    let mut nodes = Node::start_all((1..=2).map(launch));
    Node::wait_until_voters(&nodes);
    nodes[0].convoke(&["kv", "put", "k", "v"]).expect_code(0);
    std::fs::remove_file(&file).unwrap();
    nodes[1].kill();
    std::fs::remove_dir_all(nodes[1].data_dir()).unwrap();
    nodes[1].restart();
    throughout("no seed is foreign", Duration::from_secs(14), || {
        let status = nodes[0].api().get("/v1/status")?;
        (!status.contains("foreign_seed")).ok_or(status)
    });
    list();
    nodes[1]
        .convoke(&["cluster", "discovery", "run"])
        .expect_code(0);
    for node in &nodes {
        node.convoke(&["health", "--wait", "1m"]).expect_code(0);
        assert_eq!(node.convoke(&["kv", "get", "k"]).stdout.trim(), "v");
    }
}

#[test]
fn the_wait_ends_when_a_reload_removes_the_seed() {
    let network = Network::new(3);
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("convoke.toml");
    let list = |last| {
        let seeds: Vec<_> = (1..=last).map(name_with_port).collect();
        let text = format!("[cluster]\ndiscovery = \"static\"\nstatic.seeds = {seeds:?}\n");
        std::fs::write(&file, text).unwrap();
    };
    list(3);
    let launch = |n| short_timers(network.launch(n)).args(&["--config", file.to_str().unwrap()]);
    let nodes = Node::start_all((1..=2).map(launch));
    for node in &nodes {
        node.wait_for_log(&["seed does not resolve", &name_with_port(3)]);
        node.wait_for_status_line(&["correct their names", "remove them from the seeds"]);
    }
    list(2);
    nodes.iter().for_each(Node::reload);
    Node::wait_until_voters(&nodes);
}

#[test]
fn a_seed_whose_host_refuses_the_lookup_is_absent() {
    for (has_epmd, seeds) in [
        ("0", [1, 2, 3].map(name_with_port)),
        ("1", [1, 2, 3].map(Network::name)),
    ] {
        let network = Network::new(3);
        let launch = |n| {
            let launch = short_timers(network.launch(n)).env("WITH_EPMD", has_epmd);
            let launch = launch.env("CONVOKE_NODE_EPMD_EMBEDDED", "true");
            launch.args(&["--seed", &seeds.join(",")])
        };
        Node::wait_until_voters(&Node::start_all((1..=2).map(launch)));
    }
}
