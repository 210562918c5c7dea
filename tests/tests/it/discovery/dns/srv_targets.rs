//! New nodes wait for an SRV target that does not resolve, as they do for a static seed.

use std::time::Duration;

use convoke_discovery::{Dns, DnsOptions, DnsRecord, Strategy as _};
use convoke_tests::server::Dnsmasq;
use convoke_tests::{Fleet, Node, eventually, rounds, throughout};

use super::{NAME, launch, server};

fn target(host: &str) -> String {
    format!("srv-host={NAME},{host},4370")
}

fn address(fleet: &Fleet, host: &str, n: u8) -> String {
    format!("host-record={host},{}", fleet.address(n))
}

/// The records of `count` new nodes. Node 1 is not among them.
fn new_hosts(fleet: &Fleet, count: u8) -> Vec<String> {
    let records = |n| {
        let host = format!("n{n}.fleet.test");
        [target(&host), address(fleet, &host, n)]
    };
    (2..2 + count).flat_map(records).collect()
}

/// Starts `count` new nodes, and checks that they wait for `host` and say so.
fn start_waiting(fleet: &Fleet, dns: &Dnsmasq, host: &str, count: u8) -> Vec<Node> {
    let nodes = Node::start_all((2..2 + count).map(|n| {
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
    // The server knows that the first name does not exist, and refuses to look up the others. It has only an
    // IPv6 address for the last.
    for host in ["old.fleet.test", "old.elsewhere.test", "six.elsewhere.test"] {
        let fleet = Fleet::new();
        let old = fleet.launch_named(&format!("convoke@{}", fleet.address(1)));
        let old = old.start();
        old.convoke(&["kv", "put", "k", "v"]).expect_code(0);
        let mut records = new_hosts(&fleet, 2);
        records.push(target(host));
        records.push("host-record=six.elsewhere.test,fd00::1".to_owned());
        let mut dns = server(&fleet, &records);
        let new = start_waiting(&fleet, &dns, host, 2);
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

#[tokio::test]
async fn a_target_resolves_only_in_a_family_that_the_node_can_reach() {
    let fleet = Fleet::new();
    let mut records = vec![
        "host-record=four.fleet.test,10.0.0.4".to_owned(),
        "host-record=six.fleet.test,fd00::6".to_owned(),
        "host-record=both.fleet.test,10.0.0.2,fd00::2".to_owned(),
    ];
    records.extend(["four.fleet.test", "six.fleet.test", "both.fleet.test"].map(target));
    let server = server(&fleet, &records);
    for (local, is_dual_stack, reached, awaited) in [
        (
            "10.0.0.9:1",
            false,
            "10.0.0.2:4370 10.0.0.4:4370",
            "six.fleet.test",
        ),
        (
            "[fd00::9]:1",
            false,
            "[fd00::2]:4370 [fd00::6]:4370",
            "four.fleet.test",
        ),
        (
            "10.0.0.9:1",
            true,
            "10.0.0.2:4370 10.0.0.4:4370 [fd00::6]:4370",
            "",
        ),
        (
            "[fd00::9]:1",
            true,
            "10.0.0.4:4370 [fd00::2]:4370 [fd00::6]:4370",
            "",
        ),
    ] {
        let dns = Dns::new(DnsOptions {
            name: NAME.to_owned(),
            app: "convoke".to_owned(),
            record: DnsRecord::Srv,
            server: Some(server.address()),
        });
        dns.set_local_address(local.parse().unwrap());
        if is_dual_stack {
            dns.set_dual_stack();
        }
        let seeds = dns.discover().await.unwrap();
        let mut seeds: Vec<_> = seeds.iter().map(ToString::to_string).collect();
        seeds.sort();
        assert_eq!(seeds.join(" "), reached);
        let hosts = dns.listed_hosts().into_iter();
        let failed = hosts.filter_map(|host| host.failure.and(Some(host.name)));
        assert_eq!(failed.collect::<String>(), awaited);
    }
}

#[test]
fn the_wait_ends_when_the_srv_record_is_deleted() {
    for count in [2, 3, 13].into_iter().take(rounds(2, 3)) {
        let fleet = Fleet::new();
        let mut records = new_hosts(&fleet, count);
        records.push(target("gone.fleet.test"));
        let mut dns = server(&fleet, &records);
        let nodes = start_waiting(&fleet, &dns, "gone.fleet.test", count);
        dns.restart(&new_hosts(&fleet, count));
        Node::wait_until_voters(&nodes);
        eventually("all are ready", || nodes.iter().try_for_each(Node::ready));
        let status = nodes[0].convoke(&["cluster", "status"]).stdout;
        assert!(!status.contains("gone.fleet.test"), "{status}");
    }
}

#[test]
fn nobody_waits_for_the_target_that_a_member_is_named_after() {
    let fleet = Fleet::new();
    let mut records = new_hosts(&fleet, 2);
    records.push(target("n1.fleet.test"));
    let dns = server(&fleet, &records);
    let named = (fleet.launch_named("convoke@n1.fleet.test"))
        .args(&["--listen", &fleet.address(1).to_string()])
        .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
        .env("CONVOKE_CLUSTER_DNS_NAME", NAME)
        .env("CONVOKE_CLUSTER_DNS_SERVER", dns.address().to_string());
    let others = (2..=3).map(|n| launch(&fleet, n, dns.address()));
    let launches = others.chain([named]);
    let launches = launches.map(|it| it.env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", "srv"));
    Node::wait_until_voters(&Node::start_all(launches));
}
