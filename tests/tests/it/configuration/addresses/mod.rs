//! Address choice and address changes, on hosts with their own interfaces and hosts files.

mod changes;
mod layouts;

use std::fmt::Debug;

use convoke_tests::{Fleet, Host, Launch, Network, Node, eventually};

const WILDCARD: &[&str] = &["--listen", "0.0.0.0"];
const HOSTS: &str = "10.77.0.1 box1\n10.77.0.2 box2\n";
const MOVED: &str = "10.77.1.1 box1\n10.77.1.2 box2\n";

/// Prepares node `n` as `convoke@boxN` with this hosts file. If the node is already running, the
/// call replaces its hosts file.
fn named(network: &Network, n: u8, hosts: &str) -> Launch {
    network
        .launch_named(n, &format!("convoke@box{n}"))
        .hosts(hosts)
}

fn pair(launch: impl Fn(u8) -> Launch) -> Vec<Node> {
    let nodes = Node::start_all((1..=2).map(launch));
    nodes[1].join(&nodes[0].name);
    Node::wait_until_voters(&nodes);
    nodes
}

fn renumber(network: &Network, n: u8) {
    network.host(n).ip(&format!(
        "addr del 10.77.0.{n}/16 dev eth0\naddr add 10.77.1.{n}/16 dev eth0\n"
    ));
}

#[track_caller]
fn wait_for<T: Debug>(what: &str, read: impl Fn() -> T, holds: impl Fn(&T) -> bool) {
    eventually(what, || {
        let value = read();
        holds(&value).ok_or_else(|| format!("{value:#?}"))
    });
}

#[track_caller]
fn wait_for_address(observer: &Node, member: &Node, address: &str) {
    wait_for(
        address,
        || observer.view(),
        |view| {
            view.member(&member.name)
                .is_some_and(|seen| seen.state == "alive" && seen.address == address)
        },
    );
}

#[test]
fn a_name_on_loopback_is_replaced_or_warned_about() {
    let network = Network::new(3);
    let nodes = pair(|n| {
        named(
            &network,
            n,
            &HOSTS.replace(&format!("10.77.0.{n}"), "127.0.1.1"),
        )
        .args(WILDCARD)
    });
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:4370");
    nodes[0].wait_for_log(&["advertised      10.77.0.1:4370"]);
    let local = named(&network, 3, "127.0.1.1 box3\n").start();
    local.wait_for_log(&["no other host can reach this node"]);
}

#[test]
fn a_seed_of_one_word_helps_to_choose_the_address() {
    let host = Host::new();
    for (n, address) in ["10.8.0.3/32", "10.7.0.3/24"].iter().enumerate() {
        host.ip(&format!(
            "link add eth{n} up type veth peer name far{n}\nlink set far{n} up\naddr add {address} dev eth{n}\n"
        ));
    }
    host.ip("route add 10.20.0.0/24 dev eth0\nroute add 10.9.0.0/24 dev eth1\n");
    for (seed, chosen) in [
        ("web1", "10.7.0.3"),
        ("convoke@box,web1", "10.7.0.3"),
        ("unknown", "10.8.0.3"),
        // A word does not compete with a seed of another form.
        ("far,10.9.0.1", "10.7.0.3"),
    ] {
        let fleet = Fleet::new();
        let launch = fleet.launch_named("convoke@box").on(&host);
        let node = launch
            .hosts("127.0.1.1 box\n10.9.0.1 web1\n10.20.0.1 far\n")
            .args(&["--interface", "10.0.0.0/8", "--seed", seed])
            .start();
        let address = node.view().members.remove(0).address;
        assert_eq!(address, format!("{chosen}:4370"), "{seed}");
    }
}

#[test]
fn ipv6_pods_bind_the_advertised_family_or_refuse_to_start() {
    let network = Network::new(2);
    let pod =
        |n| named(&network, n, "fd77::1 box1\n").args(&["--advertise", &format!("fd77::{n}")]);
    pod(1)
        .args(WILDCARD)
        .run_to_end()
        .expect_code(78)
        .expect_complaint(&["node.listen"]);
    let nodes = pair(pod);
    wait_for_address(&nodes[0], &nodes[1], "[fd77::2]:4370");
}

#[test]
fn a_start_waits_for_its_name_and_times_out_with_a_temporary_code() {
    let fleet = Fleet::new();
    let launch = fleet.launch_named("convoke@box").on(&Host::new()).hosts("");
    launch
        .clone()
        .env("CONVOKE_NODE_ADDRESS_TIMEOUT", "1s")
        .run_to_end()
        .expect_code(75);
    std::thread::scope(|scope| {
        let starting = scope.spawn(|| {
            let node = launch.clone().start();
            wait_for_address(&node, &node, "127.0.0.9:4370");
        });
        let log = fleet.folder().join("logs/convoke@box.log");
        wait_for(
            "the node waits",
            || std::fs::read_to_string(&log).unwrap_or_default(),
            |log| log.contains("for an address"),
        );
        drop(launch.clone().hosts("127.0.0.9 box\n"));
        starting.join().expect("the node starts");
    });
}

#[test]
fn running_nodes_follow_their_name_or_interface_to_a_new_address() {
    let network = Network::new(2);
    let nodes = pair(|n| {
        named(&network, n, HOSTS).args(if n == 1 {
            WILDCARD
        } else {
            &["--interface", "10.77.0.0/16"]
        })
    });
    // Allow binding to any address, as on a load balancer. A successful bind then does not show
    // that the host has the address.
    network.host(2).enable("ip_nonlocal_bind");
    renumber(&network, 2);
    wait_for_address(&nodes[0], &nodes[1], "10.77.1.2:4370");
    renumber(&network, 1);
    drop(named(&network, 1, MOVED));
    wait_for_address(&nodes[1], &nodes[0], "10.77.1.1:4370");
}

#[test]
fn nodes_that_all_restart_at_new_addresses_find_each_other() {
    let network = Network::new(2);
    let mut nodes = pair(|n| named(&network, n, HOSTS));
    Node::kill_together(&mut nodes);
    for (n, node) in (1..).zip(&mut nodes) {
        renumber(&network, n);
        node.restart_as(|launch| launch.hosts(MOVED));
    }
    wait_for_address(&nodes[0], &nodes[1], "10.77.1.2:4370");
}

#[test]
fn a_dead_address_of_a_name_does_not_hide_the_working_one() {
    let network = Network::new(2);
    let nodes = pair(|n| {
        named(
            &network,
            n,
            "10.77.0.9 box1\nfd77::1 box1\nfd77::2 box2\nfd77::3 box1\n",
        )
        .args(&["--listen", "::"])
    });
    wait_for_address(&nodes[1], &nodes[0], "[fd77::1]:4370");
}

#[test]
fn a_clone_refuses_to_start_and_names_the_original() {
    let network = Network::new(2);
    let original = network.launch(1).args(WILDCARD).start();
    let clone = network.launch_named(2, &original.name).args(WILDCARD);
    clone
        .run_to_end()
        .expect_code(1)
        .expect_complaint(&["name conflict", "10.77.0.1:4371"]);
    eventually("the original is ready", || original.ready());
}

#[test]
fn a_member_with_a_dead_advertised_address_is_reached_by_its_name_or_its_connection() {
    for name in ["convoke2@10.77.0.2", "convoke2@10.77.0.9"] {
        let network = Network::new(2);
        let nodes = pair(|n| match n {
            1 => network.launch(1),
            _ => network.launch_named(2, name).args(&[
                "--listen",
                "10.77.0.2",
                "--advertise",
                "10.77.0.9",
            ]),
        });
        nodes[0].wait_for_log(&["a connection to 10.77.0.2:4372 is used"]);
        wait_for_address(&nodes[0], &nodes[1], "10.77.0.9:4372");
        nodes[0]
            .convoke(&["cluster", "status", "--wait-converged"])
            .expect_code(0);
    }
}

#[test]
fn seeds_count_at_addresses_that_they_do_not_advertise() {
    let network = Network::new(2);
    let args = [
        "--listen",
        "::",
        "--seed",
        "[fd77::1]:4371",
        "--seed",
        "[fd77::2]:4372",
    ];
    let nodes = Node::start_all((1..=2).map(|n| network.launch(n).args(&args)));
    for node in &nodes {
        eventually("the seeds have quorum", || node.ready());
    }
}

#[test]
fn gossip_and_rpc_pass_a_nat_that_changes_the_ports() {
    let network = Network::new(2);
    let (router, private) = (network.host(2), Host::new());
    router.connect(&private, "lan");
    router.ip("addr add 192.168.0.1/24 dev lan\n");
    private.ip("addr add 192.168.0.2/24 dev lan\nroute add default via 192.168.0.1\n");
    router.enable("ip_forward");
    router.firewall(
        "table ip nat {
            chain inbound {
                type nat hook prerouting priority -100;
                iifname eth0 udp dport 14370 dnat to 192.168.0.2:4370
                iifname eth0 udp dport 15370 dnat to 192.168.0.2:5370
            }
            chain outbound {
                type nat hook postrouting priority 100;
                oifname eth0 masquerade random
            }
        }\n",
    );
    let nodes = pair(|n| match n {
        1 => network.launch(1),
        _ => named(&network, 2, "")
            .on(&private)
            .args(WILDCARD)
            .args(&["--advertise", "10.77.0.2:14370"])
            .env("CONVOKE_NODE_RPC_ADVERTISE_PORT", "15370"),
    });
    wait_for_address(&nodes[0], &nodes[1], "10.77.0.2:14370");
    nodes[0]
        .convoke(&["cluster", "status", "--wait-converged"])
        .expect_code(0);
}
