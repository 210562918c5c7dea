//! Hosts and ports as seeds and as targets of `cluster join`.

use std::net::Ipv4Addr;

use convoke_tests::{Fleet, Launch, Network, Node, eventually};

/// Node `n` on port 4370. The host name `web0N` resolves first to an unused address, and then to
/// the address of node `N`.
fn launch(fleet: &Fleet, n: u8) -> Launch {
    let entries = (1..=3).map(|host| {
        let (unused, used) = (fleet.address(host), fleet.address(10 + host));
        let names = format!("web0{host} web0{host}.test");
        format!("{unused} {names}\n{used} {names}\n")
    });
    fleet
        .launch_named(&format!("app@{}", fleet.address(10 + n)))
        .hosts(&entries.collect::<String>())
}

#[test]
fn hosts_as_seeds_count_once_for_each_node_that_they_may_stand_for() {
    let fleet = Fleet::new();
    let [a, b, c] = [1, 2, 3].map(|n| fleet.address(n));
    let hosts = format!("{a} all.test web01\n{b} all.test\n{c} all.test\n");
    for seeds in [
        "all.test".to_owned(),
        format!("{a},web01,app@{a},{b}"),
        format!("web01,{b},gone.invalid:4370"),
    ] {
        let data = tempfile::tempdir().unwrap();
        let start = |ip: Ipv4Addr| {
            let data_dir = data.path().join(ip.to_string());
            let launch = fleet.launch_named(&format!("app@{ip}")).hosts(&hosts);
            launch
                .args(&["--seed", &seeds])
                .env("CONVOKE_NODE_DATA_DIR", data_dir.to_string_lossy())
                .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
                .start()
        };
        let first = start(a);
        eventually(&seeds, || match first.ready() {
            Err(reason) if reason.contains("met 1, need 2") => Ok(()),
            other => Err(format!("{other:?}")),
        });
        if seeds.contains("gone") {
            first.wait_for_log(&["cannot resolve gone.invalid"]);
            eventually("readiness names the seed", || {
                let reason = first.ready().unwrap_err();
                let names_it = reason.contains("cannot resolve gone.invalid");
                names_it.ok_or(reason)
            });
            // The two are enough, and wait only for that name.
            let awaited = ["whose lookup fails", "gone.invalid:4370"];
            start(b).wait_for_status_line(&awaited);
        } else {
            Node::wait_until_voters(&[first, start(b)]);
        }
    }
}

#[test]
fn hosts_in_node_names_show_a_loopback_node_that_its_seed_is_remote() {
    let network = Network::new(2);
    let far = Network::address(2);
    let node = network
        .launch_named(1, "app@127.0.0.1")
        .hosts(&format!("127.0.0.2 near.test\n{far} far.test\n"))
        .args(&["--seed", "app@near.test,app@far.test"])
        .start();
    let flag = format!("`--node-name app@{}`", Network::address(1));
    node.wait_for_log(&["WARN", &format!("127.0.0.1 to {far}"), &flag]);
}

#[test]
fn hosts_are_joined_at_the_address_that_answers() {
    let fleet = Fleet::new();
    let nodes = [1, 2, 3].map(|n| launch(&fleet, n).start());
    nodes[1].join("web01");
    nodes[2].join("web02.test:4370");
    Node::wait_until_one(&nodes.each_ref());
}

#[test]
fn a_name_with_a_port_reaches_only_that_node() {
    let fleet = Fleet::new();
    let address = format!("{}:4999", fleet.address(1));
    let first = fleet.launch(1).args(&["--listen", &address]).start();
    let second = fleet
        .launch(2)
        .args(&["--seed", &format!("convoke1@{address}")])
        .start();
    Node::wait_until_one(&[&first, &second]);
    second
        .convoke(&["cluster", "join", &format!("other@{address}")])
        .expect_code(1)
        .expect_complaint(&[&format!("is {}, not other@", first.name)]);
}

#[test]
fn join_tries_several_targets_and_stops_at_a_member() {
    let fleet = Fleet::new();
    let [node, peer, outsider] = [1, 2, 3].map(|n| fleet.start(n));
    let join = |targets: &[&str]| node.convoke(&[&["cluster", "join"], targets].concat());
    let absent = fleet.address(9).to_string();
    join(&[&node.name, &absent])
        .expect_code(1)
        .expect_complaint(&["none of the nodes"]);
    join(&[&node.name, &absent, &peer.name, &outsider.name])
        .expect_code(0)
        .expect_complaint(&[&format!("cannot join {absent}:4370")]);
    join(&[&format!("{},{}", peer.name, outsider.name)])
        .expect_code(1)
        .expect_complaint(&["already in the cluster"]);
    Node::wait_until_one(&[&node, &peer]);
    outsider.expect_alone();
}

#[test]
fn a_join_by_address_advises_the_name_that_it_finds_there() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    let named = fleet.launch_named("web707@localhost").start();
    for (target, advice) in [
        ("web707@127.0.0.1", "use its name web707@localhost;"),
        ("web707@127.0.0.1:5077", "use web707@localhost:5077"),
    ] {
        node.convoke(&["cluster", "join", target])
            .expect_code(1)
            .expect_complaint(&[advice]);
    }
    node.join("web707@localhost");
    Node::wait_until_one(&[&node, &named]);
}

#[test]
fn a_wait_for_the_cluster_also_waits_for_the_agent() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    let url = node.http_address().to_string();
    let token = node.http_token();
    node.terminate();
    let start = |options: &str| {
        let mut command = fleet.command(&["cluster", "status"]);
        command
            .env("CONVOKE_TOKEN", &token)
            .args(options.split(' '))
            .stdout(std::process::Stdio::null());
        command.spawn().unwrap()
    };
    let waits = [
        "--wait-size 1",
        "--wait-converged",
        &format!("--wait-size 1 --url {url}"),
    ]
    .map(|options| start(&format!("{options} --timeout 3m")));
    node.convoke(&[
        "cluster",
        "status",
        "--wait-size",
        "1",
        "--timeout",
        "500ms",
    ])
    .expect_code(3)
    .expect_complaint(&["running on this host"]);
    node.restart_as(|launch| launch.env("CONVOKE_HTTP_LISTEN", url));
    for mut wait in waits {
        assert!(wait.wait().unwrap().success());
    }
}
