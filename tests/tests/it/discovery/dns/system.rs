//! Agreement with the system resolver: server order, the hosts file and slow servers.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::process::Command;
use std::time::Duration;

use convoke_tests::server::Dnsmasq;
use convoke_tests::{Fleet, Node, eventually, run};

use super::{NAME, addresses, server};

/// Serves the answers of `upstream` on port 53, each after a delay.
fn relay(at: Ipv4Addr, upstream: SocketAddr, delay: Duration) {
    let socket = UdpSocket::bind((at, 53)).expect("the address is free");
    std::thread::spawn(move || {
        let mut packet = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut packet) {
            let socket = socket.try_clone().expect("an open socket");
            std::thread::spawn(move || {
                let forward = UdpSocket::bind((at, 0))?;
                forward.send_to(&packet[..length], upstream)?;
                std::thread::sleep(delay);
                let length = forward.recv(&mut packet)?;
                socket.send_to(&packet[..length], client)
            });
        }
    });
}

/// Rewrites the `resolv.conf` of the fleet's running nodes.
fn use_servers(fleet: &Fleet, servers: &[u8], search: &str) {
    let line = |n: &u8| format!("nameserver {}\n", fleet.address(*n));
    let text = servers.iter().map(line).collect::<String>() + "search " + search;
    std::fs::write(fleet.folder().join("resolv.conf"), text).expect("the folder is writable");
}

fn start(fleet: &Fleet, record: &str) -> Node {
    fleet
        .launch_named(&format!("convoke@{}", fleet.address(1)))
        .resolver("")
        .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
        .env("CONVOKE_CLUSTER_DISCOVERY_INTERVAL", "1h")
        .env("CONVOKE_CLUSTER_DNS_NAME", "nodes")
        .env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", record)
        .start()
}

/// The process id of the fleet's only node, from its entry in the run directory.
fn process_id(fleet: &Fleet) -> u64 {
    let pid = |entry: std::fs::DirEntry| {
        let text = std::fs::read(entry.path()).ok()?;
        serde_json::from_slice::<serde_json::Value>(&text).ok()?["pid"].as_u64()
    };
    eventually("the node is registered", || {
        let entries = fleet.folder().join("run/convoke").read_dir();
        let found = entries.into_iter().flatten().flatten().find_map(pid);
        found.ok_or("no entry".into())
    })
}

/// Gives the fleet's only node a hosts file with its own address under `host`.
fn list_in_hosts_file(fleet: &Fleet, host: &str) {
    let pid = process_id(fleet);
    for (name, text) in [
        ("hosts", format!("{} {host}\n", fleet.address(1))),
        ("nsswitch.conf", "hosts: files dns\n".into()),
    ] {
        let file = fleet.folder().join(name);
        std::fs::write(&file, text).expect("the folder is writable");
        // The node has a mount namespace of its own.
        convoke_tests::require("namespaces");
        let mut mount = Command::new("nsenter");
        mount.args(["--mount", "--target", &pid.to_string(), "mount", "--bind"]);
        run(mount.arg(file).arg(format!("/etc/{name}"))).expect_code(0);
    }
}

fn expect_found(node: &Node, seeds: &str, case: &str) {
    eventually(case, || {
        let run = node.convoke(&["cluster", "discovery", "run"]);
        run.stdout
            .contains(&format!("found: [{seeds}]"))
            .ok_or(format!("{run:#?}"))
    });
}

#[test]
fn servers_count_in_their_order_and_bad_ones_are_skipped_for_addresses() {
    check_order_of_servers("a");
}

#[test]
fn servers_count_in_their_order_and_bad_ones_are_skipped_for_services() {
    check_order_of_servers("srv");
}

fn check_order_of_servers(record: &str) {
    let fleet = Fleet::new();
    let [knows, slow, denies, refuses, silent] = [240, 241, 242, 243, 244];
    let mut zone = addresses(&fleet, 1..=1);
    zone.push("local-ttl=300".into());
    zone.push(format!("host-record=one.fleet.test,{}", fleet.address(1)));
    zone.push(format!("srv-host={NAME},one.fleet.test,4370"));
    let upstream = server(&fleet, &zone);
    for (n, millis) in [(knows, 50), (slow, 2500)] {
        relay(
            fleet.address(n),
            upstream.address(),
            Duration::from_millis(millis),
        );
    }
    let _denies = Dnsmasq::start(fleet.address(denies), 53, &["local=/#/".into()]);
    let _refuses = Dnsmasq::start(fleet.address(refuses), 53, &[]);
    let _silent = UdpSocket::bind((fleet.address(silent), 53)).expect("the address is free");
    let node = start(&fleet, record);
    let seed = if record == "a" {
        node.name.clone()
    } else {
        format!("{}:4370", fleet.address(1))
    };
    for (servers, found) in [
        ([knows, denies], true),
        ([denies, knows], false),
        ([knows, refuses], true),
        ([refuses, knows], true),
        ([silent, knows], true),
        ([slow, denies], true),
    ] {
        use_servers(
            &fleet,
            &servers,
            "a.fleet.test b.fleet.test c.fleet.test fleet.test",
        );
        expect_found(
            &node,
            if found { &seed } else { "" },
            &format!("{servers:?}"),
        );
    }
}

#[test]
fn the_hosts_file_precedes_search_domains_and_needs_no_server() {
    let fleet = Fleet::new();
    let _dns = Dnsmasq::start(fleet.address(251), 53, &addresses(&fleet, 2..=2));
    let node = start(&fleet, "a");
    list_in_hosts_file(&fleet, "nodes");
    expect_found(&node, &node.name, "without a server");
    use_servers(&fleet, &[251], "fleet.test");
    expect_found(&node, &node.name, "with a record in the search domain");
}

#[test]
fn a_failure_in_a_search_domain_is_no_empty_answer() {
    let fleet = Fleet::new();
    // It refuses the search domain and denies the plain name. The system resolver reports only the latter.
    let _dns = Dnsmasq::start(fleet.address(251), 53, &["local=//".into()]);
    let node = start(&fleet, "a");
    // The system resolver applies no search domain to the hosts file.
    list_in_hosts_file(&fleet, "nodes.elsewhere.test");
    use_servers(&fleet, &[251], "elsewhere.test");
    eventually("the refusal is reported", || {
        let run = node.convoke(&["cluster", "discovery", "run"]);
        let is_reported = run.stderr.contains("REFUSED for nodes.elsewhere.test");
        is_reported.ok_or(format!("{run:#?}"))
    });
}

#[test]
fn srv_targets_that_fail_and_the_other_family_are_left_out() {
    let fleet = Fleet::new();
    let ip = fleet.address(1);
    let zone = [
        format!("host-record=good.fleet.test,{ip},::1"),
        format!("srv-host={NAME},good.fleet.test,4370"),
        format!("srv-host={NAME},refused.elsewhere.test,4370"),
    ];
    let _dns = Dnsmasq::start(fleet.address(251), 53, &zone);
    let node = start(&fleet, "srv");
    use_servers(&fleet, &[251], "fleet.test");
    expect_found(&node, &format!("{ip}:4370"), "the usable target");
}

#[test]
fn an_unknown_option_is_logged_once_for_each_version_of_the_file() {
    let fleet = Fleet::new();
    let file = |option| format!("nameserver {}\noptions {option}\n", fleet.address(200));
    let _dns = Dnsmasq::start(fleet.address(200), 53, &["local=/#/".into()]);
    let node = (fleet.launch(1).resolver(&file("novel")))
        .env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", "srv")
        .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
        .env("CONVOKE_CLUSTER_DNS_NAME", NAME)
        .start();
    let pass_thrice = || {
        for _ in 0..3 {
            node.convoke(&["cluster", "discovery", "run"])
                .expect_code(0);
        }
    };
    pass_thrice();
    std::fs::write(fleet.folder().join("resolv.conf"), file("newer")).unwrap();
    pass_thrice();
    node.convoke(&["stop"]).expect_code(0);
    let log = node.log();
    assert_eq!(log.matches("error parsing resolv.conf").count(), 2, "{log}");
}
