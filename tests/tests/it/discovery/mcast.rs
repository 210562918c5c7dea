//! The mcast strategy on one machine and across a network, including foreign clusters and floods.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use convoke_tests::discovering::{
    die_and_find_each_other_again, leave_and_stay_left, never_meet, start_and_tell, start_another,
    start_at_once, start_in_rounds,
};
use convoke_tests::{Fleet, Launch, Network, Node, eventually, lasting, rounds, throughout};

/// Configures multicast on the loopback interface, which serves all loopback addresses.
fn launch(fleet: &Fleet, n: u8) -> Launch {
    on_loopback(fleet.launch(n))
}

fn on_loopback(launch: Launch) -> Launch {
    launch
        .env("CONVOKE_CLUSTER_DISCOVERY", "mcast")
        .env("CONVOKE_CLUSTER_MCAST_IFACE", "127.0.0.1")
}

#[test]
fn five_nodes_that_start_at_once_form_one_cluster_and_a_sixth_joins() {
    let fleet = Fleet::new();
    let launches = (1..=5).map(|n| launch(&fleet, n)).collect();
    let mut nodes = start_and_tell("five with mcast", launches);
    start_another(&mut nodes, launch(&fleet, 6));
}

#[test]
fn ten_nodes_that_start_at_once_are_one_cluster_every_time() {
    start_in_rounds("ten with mcast", rounds(1, 20), || {
        let fleet = Fleet::new();
        (1..=10).map(|n| launch(&fleet, n)).collect()
    });
}

#[test]
fn after_a_total_outage_all_find_each_other_again() {
    let fleet = Fleet::new();
    let mut nodes = start_at_once((1..=3).map(|n| launch(&fleet, n)).collect());
    die_and_find_each_other_again(&mut nodes);
}

#[test]
fn a_node_that_left_stays_out_and_is_not_announced() {
    let fleet = Fleet::new();
    let launches = (1..=3).map(|n| launch(&fleet, n));
    let launches = launches.map(|launch| launch.env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms"));
    let nodes = start_at_once(launches.collect());
    leave_and_stay_left(&nodes, "mcast", lasting(8, 60));
}

#[test]
fn clusters_of_other_names_and_secrets_on_one_group_never_meet_and_say_so_once() {
    let fleet = Fleet::new();
    let of = |n: u8, name: &str, home: &str| {
        let launch = match home {
            "" => fleet.launch(n),
            home => fleet.launch(n).at_home(home),
        };
        on_loopback(launch)
            .env("CONVOKE_CLUSTER_NAME", name)
            .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
    };
    let clusters = [("one", ""), ("two", ""), ("one", "another")];
    let clusters: Vec<_> = (1..)
        .step_by(2)
        .zip(clusters)
        .map(|(n, (name, home))| {
            let launches = vec![of(n, name, home), of(n + 1, name, home)];
            start_at_once(launches)
        })
        .collect();
    never_meet(&clusters, lasting(5, 30));
    for node in clusters.iter().flatten() {
        let log = node.wait_for_log(&["different cluster name or secret"]);
        let told = log.matches("different cluster name or secret").count();
        assert_eq!(told, 1, "{log}");
        assert!(
            !log.contains("refused"),
            "the other clusters are never dialed: {log}"
        );
        let status = node.convoke(&["cluster", "status"]).stdout;
        assert!(status.contains("messages from other clusters"), "{status}");
    }
}

#[test]
fn hosts_of_a_network_find_each_other_by_ipv4() {
    let network = Network::new(4);
    let of = |n: u8| {
        let launch = network.launch(n);
        launch.env("CONVOKE_CLUSTER_DISCOVERY", "mcast").env(
            "CONVOKE_CLUSTER_MCAST_IFACE",
            Network::address(n).to_string(),
        )
    };
    let mut nodes = start_and_tell("three hosts with mcast by IPv4", (1..=3).map(of).collect());
    start_another(&mut nodes, of(4));
}

#[test]
fn hosts_of_a_network_find_each_other_by_ipv6() {
    // A site-local group, and a link-local one, which is valid only with an interface.
    for group in ["ff15::4370", "ff02::4370"] {
        let network = Network::new(3);
        let of = |n: u8| {
            let name = format!("convoke{n}@{}", Network::address_v6(n));
            network
                .launch_named(n, &name)
                .env("CONVOKE_CLUSTER_DISCOVERY", "mcast")
                .env("CONVOKE_CLUSTER_MCAST_ADDR", group)
                .env("CONVOKE_CLUSTER_MCAST_IFACE", "eth0")
        };
        let mut nodes = start_at_once((1..=2).map(of).collect());
        start_another(&mut nodes, of(3));
    }
}

#[test]
fn hosts_of_a_network_query_the_gossip_interface_and_then_the_default_route() {
    // In the second layout, the gossip addresses are routed to an interface without peers.
    for (subnet, default_route) in [("10.77.0", "out0"), ("10.8.0", "eth0")] {
        let network = Network::new(2);
        let of = |n: u8| {
            for line in [
                "link add out0 up type veth peer name out1",
                "link set out1 up",
                &format!("addr add 10.8.0.{n}/32 dev out0"),
                &format!("route add default dev {default_route}"),
                &format!("route add 10.8.0.0/24 via {}", Network::address(3 - n)),
            ] {
                let mut ip = std::process::Command::new("ip");
                ip.args(line.split(' '))
                    .env("PATH", std::env::var_os("PATH").unwrap_or_default());
                convoke_tests::run(&mut network.host(n).wrap(&ip)).expect_code(0);
            }
            network
                .launch_named(n, &format!("convoke@{subnet}.{n}"))
                .env("CONVOKE_CLUSTER_DISCOVERY", "mcast")
        };
        start_at_once(vec![of(1), of(2)]);
    }
}

#[test]
fn hosts_of_a_network_name_their_firewall_and_meet_with_the_manuals_rule() {
    const HINT: &str = "a firewall may drop the replies";
    let network = Network::new(2);
    let nodes = [1, 2].map(|n| {
        network.host(n).firewall(
            "table inet filter {
                chain input {
                    type filter hook input priority 0; policy drop;
                    iif lo accept
                    ct state established,related accept
                    udp dport { 4369-4372, 5370-5372 } accept
                }
            }\n",
        );
        let launch = network.launch(n).env("CONVOKE_CLUSTER_DISCOVERY", "mcast");
        launch
            .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
            .start()
    });
    for node in &nodes {
        node.wait_for_status_line(&[HINT]);
        node.wait_for_log(&["WARN", HINT]);
        node.wait_for_status_line(&["met 1, need 2"]);
    }

    // One host with the rule is enough, and the other then needs no replies.
    let manual = include_str!("../../../../cli/docs/ports.md");
    let rule = manual.lines().find_map(|line| line.strip_prefix("nft "));
    network
        .host(1)
        .firewall(&(rule.unwrap().replace("10.0.0.0", "10.77.0.0") + "\n"));
    Node::wait_until_one(&nodes.each_ref());
    for node in &nodes {
        let status = node.wait_for_status_line(&["mcast"]);
        assert!(!status.contains(HINT), "{status}");
        assert_eq!(node.log().matches(HINT).count(), 1);
    }
}

#[test]
fn wrong_clocks_do_not_affect_beacons() {
    const YEAR: i64 = 365 * 86_400;
    let fleet = Fleet::new();
    let nodes = [(1, -30 * YEAR), (2, YEAR)]
        .map(|(n, offset)| launch(&fleet, n).with_clock(offset).start());
    for (node, other) in nodes.iter().zip([2, 1]) {
        let found = format!("found: [{}:437{other}]", fleet.address(other));
        eventually(&found, || {
            let run = node.convoke(&["cluster", "discovery", "run"]);
            run.stdout.contains(&found).ok_or(run.stdout)
        });
    }
}

#[test]
fn a_node_whose_interface_was_replaced_answers_again() {
    let network = Network::new(2);
    let of = |n: u8| {
        let launch = network.launch(n);
        launch
            .env("CONVOKE_CLUSTER_DISCOVERY", "mcast")
            .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "500ms")
            .env("CONVOKE_CLUSTER_MCAST_IFACE", "eth0")
    };
    let nodes = start_at_once((1..=2).map(of).collect());
    network.replug(1);
    let address = format!("{}:4371", Network::address(1));
    eventually("node 1 answers the queries of node 2", || {
        let run = nodes[1].convoke(&["cluster", "discovery", "run"]);
        let answers = run.stdout.contains(&address);
        answers.ok_or(format!("{run:#?}"))
    });
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn without_multicast_loop_nodes_of_one_host_meet_only_through_another_host() {
    let network = Network::new(2);
    let of = |n: u8, host: u8, loopback: &str| {
        let name = format!("convoke{n}@{}", Network::address(host));
        let launch = network.launch_named(host, &name);
        launch
            .env("CONVOKE_CLUSTER_DISCOVERY", "mcast")
            .env("CONVOKE_CLUSTER_MCAST_IFACE", "eth0")
            .env("CONVOKE_CLUSTER_MCAST_LOOP", loopback)
    };
    let mut nodes = vec![of(1, 1, "false").start(), of(2, 1, "false").start()];
    for node in &nodes {
        let run = node.convoke(&["cluster", "discovery", "run"]);
        run.expect_code(0);
        assert!(
            run.stdout.contains("Discovery (mcast) found: []"),
            "{run:#?}"
        );
    }
    start_another(&mut nodes, of(3, 2, "true"));
}

/// Sets a flag when it is dropped, so that a failed assertion also ends a scoped thread.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Relaxed);
    }
}

/// The memory growth allowed after a flood, for what the allocator retains.
const MORE_BYTES_MAX: u64 = 8 << 20;
/// Minimum number of packets to send.
const PACKETS_MIN: u64 = 10_000;

#[test]
fn noise_and_floods_on_the_port_harm_nobody() {
    // A port that neither other tests nor concurrent runs of this one use.
    let port = 19_000 + u16::try_from(std::process::id() % 1000).expect("below 1000");
    let fleet = Fleet::new();
    let of = |n: u8| launch(&fleet, n).env("CONVOKE_CLUSTER_MCAST_PORTS", port.to_string());
    let mut nodes = start_at_once((1..=3).map(of).collect());
    let before: Vec<u64> = nodes.iter().map(|node| node.resident()).collect();
    let over = AtomicBool::new(false);
    let sent = std::thread::scope(|scope| {
        let noise = scope.spawn(|| flood((Ipv4Addr::new(239, 192, 0, 1), port).into(), &over));
        let stop_noise = SetOnDrop(&over);
        throughout("the nodes stay one cluster", lasting(5, 30), || {
            for node in &nodes {
                let seen = node.status()?;
                if seen.running_nodes.len() != 3 {
                    return Err(format!("{seen:#?}"));
                }
            }
            Ok(())
        });
        drop(stop_noise);
        noise.join().expect("the flood thread does not panic")
    });
    assert!(sent >= PACKETS_MIN, "only {sent} packets were sent");
    for (node, before) in nodes.iter().zip(before) {
        let after = node.resident();
        assert!(after < before + MORE_BYTES_MAX, "{before} → {after} bytes");
        let events = node.events();
        let failed = events.iter().find(|event| event.event == "member_failed");
        assert!(failed.is_none(), "{failed:?}");
        let log = node.log();
        assert!(!log.contains("panicked"), "{log}");
        assert!(
            log.matches("unrelated traffic on the multicast group")
                .count()
                <= 1,
            "{log}"
        );
    }
    start_another(&mut nodes, of(4));
}

/// Sends random packets, some with a valid header, until `over` is set. Returns their number.
fn flood(to: SocketAddr, over: &AtomicBool) -> u64 {
    // Select the loopback interface explicitly, because the group has no route.
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
    let socket = socket2::Socket::from(socket);
    let loopback = socket.set_multicast_if_v4(&Ipv4Addr::LOCALHOST);
    loopback.expect("the loopback interface is there");
    let mut rng = fastrand::Rng::with_seed(20);
    let (mut buffer, mut sent) = ([0; 1400], 0);
    // A slow machine keeps sending until the minimum is reached.
    let limit = Instant::now() + Duration::from_secs(60);
    while !over.load(Relaxed) || (sent < PACKETS_MIN && Instant::now() < limit) {
        rng.fill(&mut buffer);
        match rng.u8(..4) {
            0 => {}
            1 => buffer[..3].copy_from_slice(b"CVB"),
            _ => buffer[..4].copy_from_slice(b"CVB\x01"),
        }
        let length = rng.usize(..buffer.len());
        // A failed send counts as a lost packet.
        sent += u64::from(socket.send_to(&buffer[..length], &to.into()).is_ok());
    }
    sent
}
