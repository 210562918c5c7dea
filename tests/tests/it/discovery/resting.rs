//! The load of 48 settled members on their source. `manual::large_fleet` covers etcd.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use convoke_tests::discovering::{LOOKOUTS, start_another, wait_until_resting};
use convoke_tests::server::{Dnsmasq, Kubernetes, Pod};
use convoke_tests::{Cut, Fleet, Launch, Network, Node, eventually};

const SIZE: u8 = 48;
const INTERVAL: Duration = Duration::from_secs(2);

/// Starts 32 nodes, of which none may rest, and then the others. `check` runs at both sizes.
fn start(launch: impl Fn(u8) -> Launch, check: impl Fn(&[Node])) -> Vec<Node> {
    let interval = format!("{}s", INTERVAL.as_secs());
    let launch = |n| {
        let founder = if n == 1 { "any" } else { "none" };
        (launch(n).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", &*interval))
            .env("CONVOKE_CLUSTER_FOUNDER", founder)
    };
    let mut first = Vec::from_iter((1..=SIZE).map(launch));
    let (others, mut nodes) = (first.split_off(LOOKOUTS), Vec::new());
    for launches in [first, others] {
        nodes.extend(Node::start_all(launches.into_iter()));
        Node::wait_until_one(&Vec::from_iter(&nodes));
        eventually("all are ready", || nodes.iter().try_for_each(Node::ready));
        wait_until_resting(&nodes);
        check(&nodes);
    }
    nodes
}

/// Checks how fast the number of passes grows.
fn expect_load_of_lookouts(count: impl Fn() -> usize) {
    let (began, before) = (Instant::now(), count());
    sleep(INTERVAL * 15);
    let rate = (count() - before) as f64 / began.elapsed().div_duration_f64(INTERVAL);
    assert!((16.0..=34.0).contains(&rate), "{rate} passes per interval");
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_program_runs_on_32_members() {
    let fleet = Fleet::new();
    let log = fleet.folder().join("calls");
    // The second seed never resolves, because its number gives no port.
    let command = format!(
        "sh -c 'echo call >> {}; echo {} n70000@127.0.0.1'",
        log.display(),
        fleet.name(1)
    );
    let launch = |n| {
        let launch = fleet.launch(n).args(&["--discovery", "exec"]);
        launch.env("CONVOKE_CLUSTER_EXEC_COMMAND", &*command)
    };
    let calls = || fs::read_to_string(&log).expect("a log").lines().count();
    let nodes = start(launch, |_| expect_load_of_lookouts(calls));

    let resting = wait_until_resting(&nodes);
    for node in &nodes {
        let failures = u64::from(!resting.contains(&node.name));
        node.wait_for_metric("convoke_discovery_seeds_unreachable", failures..=failures);
    }
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_multicast_group_is_queried_by_32_members() {
    let fleet = Fleet::new();
    let launch = |n| {
        let launch = fleet.launch(n).args(&["--discovery", "mcast"]);
        launch.env("CONVOKE_CLUSTER_MCAST_IFACE", "127.0.0.1")
    };
    let metric = "convoke_discovery_lookups_total";
    let passes = |node: &Node| eventually(metric, || node.metric(metric)) as usize;
    start(launch, |nodes| {
        expect_load_of_lookouts(|| nodes.iter().map(passes).sum());
    });
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_name_server_is_asked_by_32_members_which_find_a_replaced_seed() {
    let fleet = Fleet::new();
    let lines = |seed| {
        [
            format!("host-record=nodes.fleet.test,{}", fleet.address(seed)),
            "log-queries".to_owned(),
        ]
    };
    let mut dns = Dnsmasq::start(fleet.address(251), 15_353, &lines(1));
    let server = dns.address().to_string();
    let launch = |n| {
        (fleet.launch_named(&format!("convoke@{}", fleet.address(n))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
            .env("CONVOKE_CLUSTER_DNS_NAME", "nodes.fleet.test")
            .env("CONVOKE_CLUSTER_DNS_SERVER", &*server)
    };
    let queries = || dns.log().matches("query[A] nodes.fleet.test").count();
    let mut nodes = start(launch, |_| expect_load_of_lookouts(queries));

    // The new seed finds only itself.
    let mut seed = nodes.remove(0);
    seed.convoke(&["cluster", "leave"]).expect_code(0);
    seed.terminate();
    dns.restart(&lines(SIZE + 1));
    start_another(
        &mut nodes,
        launch(SIZE + 1).env("CONVOKE_CLUSTER_FOUNDER", "none"),
    );
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_name_server_s_dangling_target_is_reported_by_32_members() {
    let fleet = Fleet::new();
    let sound = [
        "local=/fleet.test/".to_owned(),
        format!("host-record=n1.fleet.test,{}", fleet.address(1)),
        "srv-host=nodes.fleet.test,n1.fleet.test,4370".to_owned(),
    ];
    let dangling = ["srv-host=nodes.fleet.test,gone.fleet.test,4370".to_owned()];
    let mut dns = Dnsmasq::start(fleet.address(251), 15_353, &sound);
    let server = dns.address().to_string();
    let launch = |n| {
        (fleet.launch_named(&format!("convoke@{}", fleet.address(n))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
            .env("CONVOKE_CLUSTER_DNS_NAME", "nodes.fleet.test")
            .env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", "srv")
            .env("CONVOKE_CLUSTER_DNS_SERVER", &*server)
    };
    let nodes = start(launch, |_| {});
    dns.restart(&[&sound[..], &dangling].concat());
    for node in &nodes {
        let run = node.convoke(&["cluster", "discovery", "run"]);
        assert!(run.stdout.contains("gone.fleet.test"), "{run:?}");
    }
    // A resting node would not notice a repair for a long time.
    let resting = wait_until_resting(&nodes);
    for node in &nodes {
        let failures = u64::from(!resting.contains(&node.name));
        node.wait_for_metric("convoke_discovery_seeds_unreachable", failures..=failures);
    }
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn an_api_server_is_watched_by_32_members() {
    let network = Network::new(2);
    let api = Kubernetes::start(Network::address(2), Some(network.host(2)));
    api.apply_manifest();
    let pod = Pod {
        address: Network::address(1).into(),
        hostname: None,
        ready: true,
    };
    api.set_slices("convoke", &[vec![pod]]);
    let launch = |n| {
        api.in_pod(network.launch_named(1, &format!("convoke{n}@{}", Network::address(1))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
            .env("CONVOKE_CLUSTER_K8S_APP_NAME", "convoke1")
    };
    let has_32_watchers = || {
        let metrics = api.kubectl("get --raw /metrics");
        let words = [
            "apiserver_longrunning_requests{",
            "\"endpointslices\"",
            "scope=\"namespace\"",
        ];
        let line = metrics
            .lines()
            .find(|line| words.iter().all(|it| line.contains(it)));
        let is_right = line.is_some_and(|it| it.ends_with(&format!(" {LOOKOUTS}")));
        is_right.ok_or(format!("{line:?}"))
    };
    start(launch, |_| eventually("32 watchers", has_32_watchers));
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_resting_node_reloads_its_static_seeds() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("seeds.toml");
    let list = |seeds: &[String]| {
        let text = format!("[cluster]\ndiscovery = 'static'\nstatic.seeds = {seeds:?}\n");
        fs::write(&file, text).expect("a writable folder");
    };
    list(&[fleet.name(1)]);
    let launch = |n| {
        fleet
            .launch(n)
            .args(&["--config", file.to_str().expect("UTF-8")])
    };
    let nodes = start(launch, |_| {});
    let resting = wait_until_resting(&nodes);
    let stranger = fleet.start(SIZE + 1);
    list(&[fleet.name(1), stranger.name.clone()]);
    let node = nodes.iter().find(|node| node.name == resting[0]);
    node.expect("a resting node").reload();
    nodes[0].wait_for_state(&stranger.name, "alive");
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_side_that_is_cut_off_looks_out_and_returns_after_it_was_reaped() {
    const MAJORITY: u8 = 38;
    let network = Network::new(2);
    let host = |n: u8| if n <= MAJORITY { 1 } else { 2 };
    let name = |n| format!("convoke{n}@{}", Network::address(host(n)));
    let launch = |n| {
        let launch = network.launch_named(host(n), &name(n));
        (launch.args(&["--seed", &name(1)])).env("CONVOKE_CLUSTER_AUTOCLEAN", "5s")
    };
    let nodes = start(launch, |_| {});
    let (majority, minority) = nodes.split_at(MAJORITY.into());
    network.cut(&Cut::sides(&[1..=1, 2..=2]));
    for node in majority {
        eventually("the minority is reaped", || {
            match node.status()?.members.len() {
                listed if listed == majority.len() => Ok(()),
                listed => Err(format!("{listed} members")),
            }
        });
    }
    wait_until_resting(majority);
    wait_until_resting(minority);
    network.mend();
    Node::wait_until_one(&Vec::from_iter(&nodes));
    wait_until_resting(&nodes);
}
