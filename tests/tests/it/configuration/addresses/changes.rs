//! Nodes whose hosts gain and lose addresses and routes. The delays, and that a node stays where it
//! is, are tested on a model in the library's `address::tracker`.

use std::process::Command;

use convoke_tests::{Launch, Network, Node, eventually, run};

use super::{HOSTS, WILDCARD, named, pair, wait_for_address};
use crate::monitoring::conditions::wait_for_warnings;
use crate::upgrades::rolling::released_binary;

const DEFAULT_ROUTE: &str = "route add default dev eth0\n";

#[track_caller]
fn wait_for_condition(node: &Node, message: &str) {
    const ID: &[&str] = &["address_unreachable"];
    node.wait_for_status_line(&[ID[0], message]);
    wait_for_warnings(node, ID, ID);
}

#[track_caller]
fn wait_for_no_condition(node: &Node) {
    wait_for_warnings(node, &["address_unreachable", "startup_warning"], &[]);
    let details = node.api().get("/v1/node").expect("the node runs");
    let details: serde_json::Value = details.parse().expect("JSON");
    assert_eq!(details["warnings"], serde_json::json!([]));
}

/// A node that selects the default route, as an imported Serf configuration does.
fn on_default_route(network: &Network, n: u8) -> Launch {
    named(network, n, HOSTS)
        .args(WILDCARD)
        .args(&["--interface", "0.0.0.0/0"])
}

/// Hosts with Docker's bridge and a default route.
fn docker_hosts() -> Network {
    let network = Network::new(2);
    for n in 1..=2 {
        network.host(n).ip(&format!(
            "link add docker0 up type bridge\naddr add 172.17.0.1/16 dev docker0\n{DEFAULT_ROUTE}"
        ));
    }
    network
}

fn grant_lease(network: &Network) {
    network.host(2).ip(&format!(
        "link set eth0 up\naddr replace 10.77.0.2/16 dev eth0\n{DEFAULT_ROUTE}"
    ));
}

#[test]
fn a_node_keeps_its_address_through_a_restart_of_the_network() {
    let network = docker_hosts();
    let nodes = pair(|n| on_default_route(&network, n));
    network
        .host(2)
        .ip("link set eth0 down\naddr flush dev eth0\n");
    nodes[1].wait_for_log(&["keeping the address 10.77.0.2:4370", "eth0 no longer has"]);
    wait_for_condition(&nodes[1], "eth0 no longer has 10.77.0.2");
    grant_lease(&network);
    wait_for_no_condition(&nodes[1]);
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
    eventually("the node is ready", || nodes[1].ready());
    assert!(!nodes[1].log().contains("address changed"));
}

#[test]
fn a_configured_address_is_reported_while_the_host_lacks_it() {
    let network = Network::new(2);
    let node = network.launch(2).start();
    wait_for_no_condition(&node);
    network.host(2).ip("addr flush dev eth0\n");
    wait_for_condition(&node, "no longer has 10.77.0.2");
    grant_lease(&network);
    wait_for_no_condition(&node);
}

#[test]
fn a_node_starts_without_a_carrier_and_reports_that_until_it_has_one() {
    let network = Network::new(2);
    let interface: &[&str] = &["--interface", "10.78.0.0/24"];
    for (n, args) in [(1, &["--listen", "10.78.0.1"][..]), (2, interface)] {
        let host = network.host(n);
        host.ip(&format!(
            "link add eth1 up type veth peer name switch\naddr add 10.78.0.{n}/24 dev eth1\n"
        ));
        let node = network.launch(n).args(args).start();
        wait_for_condition(&node, "is down or has no carrier");
        host.ip("link set switch up\n");
        wait_for_no_condition(&node);
        host.ip("link set eth1 down\n");
        wait_for_condition(&node, "is down or has no carrier");
    }
}

#[test]
fn a_node_does_not_start_on_a_link_that_is_down() {
    let network = Network::new(1);
    // A bridge without ports reports its state as unknown, as a tunnel does.
    network
        .host(1)
        .ip("link add eth1 up type bridge\naddr add 10.77.0.33/16 dev eth1\nlink set eth0 down\n");
    let node = network
        .launch(1)
        .args(&["--interface", "10.77.0.0/16"])
        .start();
    wait_for_address(&node, &node, "10.77.0.33:4371");
    wait_for_no_condition(&node);
}

#[test]
fn a_wildcard_node_is_warned_until_the_host_has_the_address_in_its_name() {
    let network = Network::new(2);
    network.host(2).ip("addr flush dev eth0\n");
    let node = network.launch(2).args(WILDCARD).start();
    wait_for_condition(&node, "10.77.0.2 is not on this machine");
    grant_lease(&network);
    wait_for_no_condition(&node);
}

fn start_before_the_lease(peer: impl Fn(Launch) -> Launch) {
    let network = docker_hosts();
    network.host(2).ip("addr flush dev eth0\n");
    let launches = [
        peer(on_default_route(&network, 1)),
        on_default_route(&network, 2),
    ];
    let seeded = launches.map(|launch| launch.args(&["--seed", "10.77.0.1"]));
    let nodes = Node::start_all(seeded.into_iter());
    nodes[1].wait_for_log(&["other hosts probably cannot reach docker0"]);
    wait_for_condition(&nodes[1], "cannot reach docker0");
    grant_lease(&network);
    wait_for_no_condition(&nodes[1]);
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
}

#[test]
fn a_node_that_starts_before_its_lease_leaves_dockers_bridge() {
    start_before_the_lease(|peer| peer);
}

#[test]
fn a_released_peer_learns_the_address_of_a_late_lease() {
    let released = released_binary();
    start_before_the_lease(|peer| peer.binary(Some(&released)));
}

#[test]
fn a_name_that_leads_to_loopback_until_the_lease_is_followed() {
    let network = Network::new(2);
    network.host(2).ip("addr flush dev eth0\n");
    let launches = [network.launch(1), named(&network, 2, "127.0.0.2 box2\n")];
    let nodes = Node::start_all(launches.into_iter());
    wait_for_address(&nodes[1], &nodes[1], "127.0.0.2:4370");
    wait_for_condition(&nodes[1], "no other host can reach");
    drop(named(&network, 2, "10.77.0.2 box2\n"));
    grant_lease(&network);
    wait_for_address(&nodes[1], &nodes[1], "10.77.0.2:4370");
    wait_for_no_condition(&nodes[1]);
    nodes[0].join("10.77.0.2:4370");
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
}

#[test]
fn a_node_rebinds_when_only_the_default_route_changes() {
    let network = docker_hosts();
    let host = network.host(2);
    host.ip("link add eth1 up type bridge\naddr add 10.78.0.2/24 dev eth1\n");
    network.host(1).ip("route add 10.78.0.0/24 via 10.77.0.2\n");
    let nodes = pair(|n| named(&network, n, HOSTS).args(&["--interface", "0.0.0.0/0"]));
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
    // The second change comes after the node's first check, so only a notification can reveal it.
    for (interface, address) in [("eth1", "10.78.0.2:4370"), ("eth0", "10.77.0.2:4370")] {
        host.ip(&format!("route replace default dev {interface}\n"));
        wait_for_address(&nodes[0], &nodes[1], address);
    }
}

#[test]
fn temporary_deprecated_and_tentative_addresses_are_passed_over() {
    let network = Network::new(1);
    let host = network.host(1);
    // The kernel lists the newest address first. Without duplicate address detection, the temporary
    // address is usable at once. With 1,000 rounds of it, the last address stays tentative.
    let script = "cd /proc/sys/net/ipv6/conf/eth0; echo 2 > use_tempaddr; echo 0 > accept_dad
        ip addr add fd78::1/64 dev eth0 mngtmpaddr nodad
        ip addr add fd78::2/64 dev eth0 nodad preferred_lft 0
        until ip addr show dev eth0 temporary -tentative | grep -q fd78; do sleep 0.05; done
        echo 1 > accept_dad; echo 1000 > dad_transmits; ip addr add fd78::3/64 dev eth0";
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-ec", script])
        .env("PATH", std::env::var_os("PATH").unwrap_or_default());
    run(&mut host.wrap(&shell)).expect_code(0);
    let node = named(&network, 1, "")
        .args(&["--interface", "fd78::/64"])
        .start();
    wait_for_address(&node, &node, "[fd78::1]:4370");
    host.ip("addr add fd78::4/64 dev eth0 nodad\naddr change fd78::1/64 dev eth0 nodad preferred_lft 0\n");
    wait_for_address(&node, &node, "[fd78::4]:4370");
}

#[test]
fn a_restart_keeps_the_hosts_own_address_beside_a_shared_one() {
    let network = Network::new(2);
    let launch = |n| named(&network, n, HOSTS).args(&["--interface", "10.0.0.0/8"]);
    network.host(1).ip("addr add 10.77.0.100/32 dev lo\n");
    let mut nodes = pair(launch);
    wait_for_address(&nodes[1], &nodes[0], "10.77.0.1:4370");
    // Only the last run tells this address from the host's own, because the kernel now sends from it.
    (network.host(2))
        .ip("addr add 10.77.0.101/32 dev lo\nroute add default dev eth0 src 10.77.0.101\n");
    nodes[1].terminate();
    nodes[1].restart();
    Node::wait_until_one(&[&nodes[0], &nodes[1]]);
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
}
