//! New nodes wait for an SRV target that does not resolve, as they do for a static seed.

use std::time::Duration;

use convoke_tests::server::Dnsmasq;
use convoke_tests::{Fleet, Node, eventually, throughout};

use super::{NAME, launch, server};

fn target(host: &str) -> String {
    format!("srv-host={NAME},{host},4370")
}

fn address(fleet: &Fleet, host: &str, n: u8) -> String {
    format!("host-record={host},{}", fleet.address(n))
}

/// The records of nodes 2 and 3.
fn new_hosts(fleet: &Fleet) -> Vec<String> {
    let records = |n| {
        let host = format!("n{n}.fleet.test");
        [target(&host), address(fleet, &host, n)]
    };
    (2..=3).flat_map(records).collect()
}

/// Starts nodes 2 and 3, and checks that they wait for `host` and say so.
fn start_waiting(fleet: &Fleet, dns: &Dnsmasq, host: &str) -> Vec<Node> {
    let nodes = Node::start_all((2..=3).map(|n| {
        launch(fleet, n, dns.address())
            .env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", "srv")
            .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1s")
    }));
    let seed = format!("{host}:4370");
    for node in &nodes {
        node.wait_for_status_line(&["waiting for these seeds, whose lookup fails", &seed]);
    }
    let run = nodes[0].convoke(&["cluster", "discovery", "run"]);
    let cause = format!("cannot resolve the SRV target {host}");
    assert!(run.stdout.contains(&cause), "{run:?}");
    nodes
}

#[test]
fn new_nodes_join_the_cluster_of_a_target_once_it_resolves() {
    // The server knows that the first name does not exist, and refuses to look up the second.
    for host in ["old.fleet.test", "old.elsewhere.test"] {
        let fleet = Fleet::new();
        let old = fleet.launch_named(&format!("convoke@{}", fleet.address(1)));
        let old = old.start();
        old.convoke(&["kv", "put", "k", "v"]).expect_code(0);
        let mut records = new_hosts(&fleet);
        records.push(target(host));
        let mut dns = server(&fleet, &records);
        let new = start_waiting(&fleet, &dns, host);
        throughout("no new node is ready", Duration::from_secs(5), || {
            let are_waiting = new.iter().all(|node| node.ready().is_err());
            are_waiting.ok_or("a second cluster".to_owned())
        });
        records.push(address(&fleet, host, 1));
        dns.restart(&records);
        for node in &new {
            eventually("the node is ready", || node.ready());
            assert_eq!(node.convoke(&["kv", "get", "k"]).stdout.trim(), "v");
        }
    }
}

#[test]
fn the_wait_ends_when_the_srv_record_is_deleted() {
    let fleet = Fleet::new();
    let mut records = new_hosts(&fleet);
    records.push(target("gone.fleet.test"));
    let mut dns = server(&fleet, &records);
    let nodes = start_waiting(&fleet, &dns, "gone.fleet.test");
    dns.restart(&new_hosts(&fleet));
    Node::wait_until_voters(&nodes);
    let status = nodes[0].convoke(&["cluster", "status"]).stdout;
    assert!(!status.contains("gone.fleet.test"), "{status}");
}
