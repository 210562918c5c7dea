//! Faults in routes, host names and advertised addresses.

use convoke_tests::{Network, Node};

use super::{Diagnosis, verdict};

#[test]
fn a_wrong_family_and_a_small_mtu_are_named() {
    let network = Network::new(2);
    let (node, peer) = (network.launch(1).start(), network.launch(2).start());
    let ipv6 = format!("[{}]:4372", Network::address_v6(2));
    Diagnosis::by(&node, &ipv6).expect_failed("udp", &["address family"], &["node.listen"]);

    network.host(1).ip("link set eth0 mtu 1227\n");
    Diagnosis::by(&node, &peer.name).expect_failed("udp", &["MTU of 1227"], &["1280"]);
    node.convoke(&["cluster", "join", &peer.name])
        .expect_code(1)
        .expect_complaint(&["MTU of 1227"]);
    network.host(1).ip("link set eth0 mtu 1228\n");
    verdict(&node, &peer.name, "ok");
}

#[test]
fn a_firewall_that_rejects_packets_as_prohibited_is_named() {
    for (ip, reply) in [
        ("10.77.0.N", "icmp type admin-prohibited"),
        ("10.77.0.N", "icmp type host-prohibited"),
        ("fd77::N", "icmpv6 type admin-prohibited"),
    ] {
        let network = Network::new(2);
        let name = |n: &str| format!("convoke@{}", ip.replace('N', n));
        let node = network.launch_named(1, &name("1")).start();
        network.host(2).firewall(&format!(
            "table inet test {{ chain in {{ type filter hook input priority 0; meta l4proto {{ tcp, udp }} reject with {reply}; }}; }}\n"
        ));
        // The second check meets the host's limit on ICMP errors.
        for _ in 0..2 {
            let fix = ["open UDP port 4370", "firewalls on and between"];
            Diagnosis::by(&node, &name("2")).expect_failed("udp", &[], &fix);
        }
    }
}

#[test]
fn every_address_of_a_name_is_checked() {
    let network = Network::new(3);
    let hosts = "10.77.0.1 box\n10.77.0.2 box\n10.77.0.3 box\n127.0.1.1 debian\n";
    let node = network.launch(1).hosts(hosts).start();
    let peer = network
        .launch_named(3, "convoke3@box")
        .hosts("10.77.0.3 box\n")
        .start();
    assert_eq!(
        verdict(&node, &peer.name, "ok").json["address"],
        "10.77.0.3:4373"
    );
    Diagnosis::by(&node, "convoke2@debian").expect_failed(
        "name",
        &["127.0.1.1", "loopback"],
        &["/etc/hosts"],
    );
}

#[test]
fn a_stale_advertised_address_is_named() {
    let network = Network::new(2);
    let node = network.launch(1).start();
    network.host(2).ip("addr add 10.77.0.99/16 dev eth0\n");
    let arguments = ["--listen", "0.0.0.0:4372", "--advertise", "10.77.0.99:4372"];
    let peer = network.launch(2).args(&arguments).start();
    peer.join(&node.name);
    Node::wait_until_one(&[&node, &peer]);
    network.host(2).ip("addr del 10.77.0.99/16 dev eth0\n");
    let found = ["10.77.0.99:4372", "stale", "answers at 10.77.0.2:4372"];
    verdict(&node, &peer.name, "name").expect_failed("name", &found, &["node.advertise"]);
}

#[test]
fn a_cloned_machine_and_a_copied_advertised_address_are_named() {
    let network = Network::new(3);
    let peer = network.launch(1).start();
    let arguments = ["--listen", "0.0.0.0:4372", "--advertise", "10.77.0.2:4372"];
    let clone = network
        .launch_named(3, &Network::name(2))
        .at_home_with_secret("clone");
    // Start the clone first, because it refuses to start if it finds the original running.
    let mut clone = clone.args(&arguments).start();
    let original = network.launch(2).start();
    for (node, target, other) in [
        (&clone, &*peer.name, "10.77.0.2:4372"),
        (&original, "10.77.0.3:4372", "10.77.0.3:4372"),
    ] {
        verdict(node, target, "admission").expect_failed(
            "admission",
            &["name conflict", other],
            &["rename"],
        );
    }
    clone.kill();

    let renamed = network.launch(3).args(&arguments).start();
    verdict(&renamed, &peer.name, "return").expect_failed(
        "return",
        &[&original.name],
        &["node.advertise", "10.77.0.3:4372"],
    );
}
