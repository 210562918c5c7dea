//! Seeds that name hosts, as those of containers do.

use convoke_tests::{Launch, Network, Node, eventually};

/// A hosts file with the names `web1` to `webN`.
fn hosts(last: u8) -> String {
    let line = |n| format!("{} web{n}\n", Network::address(n));
    (1..=last).map(line).collect()
}

/// A node that would wait for a silent seed for longer than a test may take.
fn container(network: &Network, n: u8, hosts: &str) -> Launch {
    let launch = network.launch_named(n, &format!("convoke@web{n}"));
    let launch = launch.hosts(hosts).tolerating_silence();
    launch.args(&["--seed", "web1,web2,web3"])
}

fn expect_no_loopback_seed(nodes: &[Node]) {
    for node in nodes {
        let status = node.convoke(&["cluster", "status"]).stdout;
        let text = status + &node.log();
        assert!(!text.contains("127.0.0.1:437"), "{text}");
        assert!(!text.contains("@127.0.0.1"), "{text}");
    }
}

#[test]
fn words_that_are_hosts_are_not_awaited_on_loopback() {
    let network = Network::new(3);
    let nodes = Node::start_all((1..=3).map(|n| container(&network, n, &hosts(3))));
    Node::wait_until_voters(&nodes);
    expect_no_loopback_seed(&nodes);
}

#[test]
fn a_word_is_reported_as_a_host_until_it_resolves() {
    let network = Network::new(3);
    let first = container(&network, 1, &hosts(1)).start();
    first.wait_for_log(&["WARN", "cannot resolve web3"]);
    first.wait_for_status_line(&["cannot join seed", "cannot resolve web2"]);
    let launches = [1, 2, 3].map(|n| container(&network, n, &hosts(3)));
    let mut nodes = Node::start_all(launches.into_iter().skip(1));
    nodes.push(first);
    Node::wait_until_voters(&nodes);
    expect_no_loopback_seed(&nodes);
}

#[test]
fn a_word_that_does_not_resolve_counts_as_its_host() {
    let network = Network::new(1);
    let launch = super::short_timers(network.launch_named(1, "convoke@web1"));
    let launch = launch.hosts(&hosts(1)).args(&["--seed", "web1,web2,web3"]);
    let node = launch.start();
    node.wait_for_status_line(&["met 1, need 2", "web2:4370", "web3:4370"]);
    expect_no_loopback_seed(&[node]);
}

#[test]
fn a_word_means_the_running_node_on_loopback_first() {
    let network = Network::new(1);
    let address = Network::address(1).to_string();
    let local = |name: &str| {
        let launch = network.launch_named(1, &format!("{name}@127.0.0.1"));
        launch.args(&["--listen", "0.0.0.0", "--advertise", &address])
    };
    let seeking = |n: u8, seed: &str| {
        let launch = network.launch_named(1, &format!("app{n}@{address}"));
        let launch = super::short_timers(launch).hosts("");
        launch.args(&["--seed", seed]).start()
    };
    Node::wait_until_voters(&[local("early1").start(), seeking(2, "early1")]);

    let waiting = seeking(4, "late3");
    waiting.wait_for_log(&["cannot resolve late3"]);
    let nodes = [local("late3").start(), waiting];
    Node::wait_until_voters(&nodes);
    eventually("the failed lookup is forgotten", || {
        let status = nodes[1].convoke(&["cluster", "status"]).stdout;
        assert!(!status.contains("members_missing"), "{status}");
        let is_clear = !status.contains("cannot resolve");
        is_clear.ok_or(status)
    });

    let _stranger = local("other5").at_home("stranger").start();
    seeking(6, "other5").wait_for_status_line(&["cannot join seed", "127.0.0.1:4375", "secret"]);
}

#[test]
fn nodes_on_loopback_wait_for_words_as_node_names() {
    let network = Network::new(1);
    let start = |n: u8| {
        let launch = network.launch_named(1, &format!("web{n}@127.0.0.1"));
        let launch = super::short_timers(launch).hosts("");
        launch.args(&["--seed", "web1,web2,web3"]).start()
    };
    let first = start(1);
    first.wait_for_status_line(&["met 1, need 2", "web2@127.0.0.1"]);
    assert!(!first.log().contains("cannot resolve"), "{}", first.log());
    Node::wait_until_voters(&[first, start(2)]);
}

#[test]
fn a_numbered_name_that_misses_its_own_seed_says_so() {
    let network = Network::new(2);
    let launch = |n: u8, seeds: &str| {
        let launch = network.launch_named(n, &format!("web{n}@web{n}"));
        let launch = super::short_timers(launch).hosts(&hosts(2));
        launch.args(&["--seed", seeds])
    };
    let mut nodes =
        [(1, "web1,web2"), (2, "10.77.0.1,10.77.0.2")].map(|(n, seeds)| launch(n, seeds).start());
    for (node, port) in nodes.iter_mut().zip(["port 4371", "port 4372"]) {
        let words = [port, "the number in its name", "node names", &node.name];
        node.wait_for_log(&words);
        let status = node.wait_for_status_line(&words);
        assert!(!status.contains("Start the missing"), "{status}");
        node.terminate();
    }
    let advised = (1..=2).map(|n| launch(n, "web1@web1,web2@web2"));
    Node::wait_until_voters(&Node::start_all(advised));
}

#[test]
fn a_records_of_nodes_with_host_names_are_explained() {
    let network = Network::new(2);
    let hosts = hosts(2).replace('\n', " replicas\n");
    let launch = |n: u8| {
        let launch = network.launch_named(n, &format!("convoke@web{n}"));
        let launch = super::short_timers(launch).resolver("").hosts(&hosts);
        launch
            .env("CONVOKE_CLUSTER_EXPECT", "2")
            .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
            .env("CONVOKE_CLUSTER_DNS_NAME", "replicas")
    };
    let words = [
        "A records cannot find",
        "cluster.static.seeds = [\"replicas\"]",
    ];
    let mut nodes = Node::start_all((1..=2).map(launch));
    nodes[0].wait_for_log(&words);
    let status = nodes[0].wait_for_status_line(&words);
    assert!(!status.contains("another secret"), "{status}");
    for node in &mut nodes {
        node.terminate();
        node.restart_as(|launch| {
            launch
                .env("CONVOKE_CLUSTER_DISCOVERY", "static")
                .env("CONVOKE_CLUSTER_STATIC_SEEDS", "replicas")
        });
    }
    Node::wait_until_voters(&nodes);
}
