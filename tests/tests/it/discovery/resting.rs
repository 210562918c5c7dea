//! The load of 48 settled members on their source. `manual::large_fleet` covers etcd.

use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use convoke_tests::discovering::{LOOKOUTS, start_at_once, wait_until_resting};
use convoke_tests::server::{Dnsmasq, Kubernetes, Pod};
use convoke_tests::{Fleet, Launch, Network, Node, eventually};

const SIZE: u8 = 48;
const INTERVAL: Duration = Duration::from_secs(2);

fn start(launch: impl Fn(u8) -> Launch) -> Vec<Node> {
    let interval = format!("{}s", INTERVAL.as_secs());
    let launch = |n| {
        let founder = if n == 1 { "any" } else { "none" };
        (launch(n).env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", &*interval))
            .env("CONVOKE_CLUSTER_FOUNDER", founder)
    };
    start_at_once((1..=SIZE).map(launch).collect())
}

/// Checks how often a log gets a line with this text.
fn expect_load_of_lookouts(nodes: &[Node], log: &Path, text: &str) {
    wait_until_resting(nodes);
    let count = || {
        fs::read_to_string(log)
            .expect("a log")
            .matches(text)
            .count()
    };
    let (before, began) = (count(), Instant::now());
    sleep(INTERVAL * 15);
    let rate = (count() - before) as f64 / began.elapsed().div_duration_f64(INTERVAL);
    assert!((16.0..=34.0).contains(&rate), "{rate} passes per interval");
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_program_runs_on_32_members() {
    let fleet = Fleet::new();
    let log = fleet.folder().join("calls");
    let command = format!(
        "sh -c 'echo call >> {}; echo {}'",
        log.display(),
        fleet.name(1)
    );
    let nodes = start(|n| {
        let launch = fleet.launch(n).args(&["--discovery", "exec"]);
        launch.env("CONVOKE_CLUSTER_EXEC_COMMAND", &*command)
    });
    expect_load_of_lookouts(&nodes, &log, "call");
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn a_name_server_is_asked_by_32_members() {
    let fleet = Fleet::new();
    let log = fleet.folder().join("queries");
    let lines = [
        format!("host-record=nodes.fleet.test,{}", fleet.address(1)),
        "log-queries".to_owned(),
        format!("log-facility={}", log.display()),
    ];
    let dns = Dnsmasq::start(fleet.address(251), 15_353, &lines);
    let nodes = start(|n| {
        (fleet.launch_named(&format!("convoke@{}", fleet.address(n))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
            .env("CONVOKE_CLUSTER_DNS_NAME", "nodes.fleet.test")
            .env("CONVOKE_CLUSTER_DNS_SERVER", dns.address().to_string())
    });
    expect_load_of_lookouts(&nodes, &log, "query[A] nodes.fleet.test");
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
    let nodes = start(|n| {
        api.in_pod(network.launch_named(1, &format!("convoke{n}@{}", Network::address(1))))
            .env("CONVOKE_CLUSTER_DISCOVERY", "k8s")
            .env("CONVOKE_CLUSTER_K8S_APP_NAME", "convoke1")
    });
    wait_until_resting(&nodes);
    eventually("32 watchers", || {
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
        is_right.then_some(()).ok_or(format!("{line:?}"))
    });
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
    let nodes = start(|n| {
        fleet
            .launch(n)
            .args(&["--config", file.to_str().expect("UTF-8")])
    });
    let resting = wait_until_resting(&nodes);
    let stranger = fleet.start(SIZE + 1);
    list(&[fleet.name(1), stranger.name.clone()]);
    let node = nodes.iter().find(|node| node.name == resting[0]);
    node.expect("a resting node").reload();
    nodes[0].wait_for_state(&stranger.name, "alive");
}
