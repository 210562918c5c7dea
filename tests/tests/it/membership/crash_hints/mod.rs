//! Crash hints between real processes: true, false, blocked and missing ones.

mod proxy;

use std::io::Read;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::Ordering;
use std::time::Duration;

use convoke_tests::{Fleet, Host, Launch, Node, TIMEOUT, eventually, throughout};

pub(crate) const CONNECTIONS: &str = "convoke_crash_hint_connections";
pub(crate) const HINTS: &str = "convoke_crash_hints_total";

/// Starts a cluster whose suspicion timeout exceeds the test's waits, so that a member is not
/// declared failed merely for being silent.
fn cluster(launches: impl Iterator<Item = Launch>) -> Vec<Node> {
    let nodes: Vec<Node> = launches
        .map(Launch::tolerating_silence)
        .map(Launch::start)
        .collect();
    for node in &nodes[1..] {
        node.join(&nodes[0].name);
    }
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    nodes
}

fn gossip(fleet: &Fleet, n: u8) -> SocketAddr {
    (fleet.address(n), 4370 + u16::from(n)).into()
}

#[track_caller]
pub(crate) fn wait_for_metric(nodes: &[Node], name: &str, expected: u64) {
    eventually(&format!("{name} is {expected}"), || {
        nodes.iter().try_for_each(|node| match node.metric(name)? {
            value if value == expected => Ok(()),
            value => Err(format!("{value} on {}", node.name)),
        })
    });
}

/// Asserts that no node counts a hint. The check lasts longer than a node takes to publish a counter.
#[track_caller]
fn expect_no_hint(nodes: &[Node]) {
    throughout("there is no hint", Duration::from_secs(3), || {
        nodes.iter().try_for_each(|node| match node.metric(HINTS)? {
            0 => Ok(()),
            hints => Err(format!("{hints} on {}", node.name)),
        })
    });
}

/// Kills the last node, and returns its name once all others have found its port closed.
#[track_caller]
fn kill_last(nodes: &mut Vec<Node>) -> String {
    let mut victim = nodes.pop().expect("a cluster");
    victim.kill();
    for node in &*nodes {
        node.wait_for_state(&victim.name, "failed");
        let failures = node.events_of("member_failed", &victim.name);
        let refused: Vec<_> = failures.iter().map(|event| event.refused).collect();
        assert_eq!(refused, [Some(true)], "{}", node.name);
    }
    victim.name.clone()
}

#[track_caller]
fn expect_output(node: &Node, args: &[&str], words: &str) {
    let output = node.convoke(args).expect_code(0).stdout.clone();
    assert!(output.contains(words), "{output}");
}

fn filter(host: &Host, rule: &str) {
    host.firewall(&format!(
        "table inet filtered {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}\n"
    ));
}

#[test]
fn diagnose_and_why_show_the_hints() {
    let fleet = Fleet::new();
    let mut nodes = cluster((1..=5).map(|n| fleet.launch(n)));
    wait_for_metric(&nodes, CONNECTIONS, 4);
    let available = "crash hints are available on TCP port 4375";
    expect_output(&nodes[0], &["diagnose", &nodes[4].name], available);
    let victim = kill_last(&mut nodes);
    expect_output(&nodes[0], &["why", &victim], "received a crash hint");
    wait_for_metric(&nodes, CONNECTIONS, 3);
}

#[test]
fn behind_a_firewall_that_drops_icmp_hints_detect_a_crash() {
    let (fleet, host) = (Fleet::new(), Host::new());
    filter(&host, "meta l4proto icmp drop");
    let mut nodes = cluster((1..=6).map(|n| fleet.launch(n).on(&host)));
    while nodes.len() > 1 {
        wait_for_metric(&nodes, CONNECTIONS, 4.min(nodes.len() as u64 - 1));
        kill_last(&mut nodes);
    }
}

#[test]
fn behind_a_firewall_that_blocks_tcp_probes_detect_a_crash() {
    for verdict in ["drop", "reject with tcp reset"] {
        let (fleet, host) = (Fleet::new(), Host::new());
        filter(&host, &format!("tcp dport 4370-4399 counter {verdict}"));
        let mut nodes = cluster((1..=3).map(|n| fleet.launch(n).on(&host)));
        let blocked = "no crash hints from TCP port 4373";
        expect_output(&nodes[0], &["diagnose", &nodes[2].name], blocked);
        kill_last(&mut nodes);
        expect_no_hint(&nodes);
        // Each of six connections is tried eight times in ten minutes, with up to three SYNs.
        let rules = host.firewall("list table inet filtered\n");
        let mut words = rules
            .split_whitespace()
            .skip_while(|word| *word != "packets");
        let packets: u32 = words.nth(1).unwrap().parse().unwrap();
        assert!((1..=6 * 8 * 3).contains(&packets), "{rules}");
    }
}

#[test]
fn behind_a_firewall_that_loses_the_leave_message_a_graceful_stop_is_no_hint() {
    let (fleet, host) = (Fleet::new(), Host::new());
    let mut nodes = cluster((1..=3).map(|n| fleet.launch(n).on(&host)));
    wait_for_metric(&nodes, CONNECTIONS, 2);
    filter(&host, "udp sport 4373 drop");
    assert_eq!(nodes[2].terminate().0, Some(0));
    wait_for_metric(&nodes[..2], CONNECTIONS, 1);
    expect_no_hint(&nodes[..2]);
}

#[test]
fn a_proxy_carries_no_hints_and_fails_nobody_when_it_stops() {
    let fleet = Fleet::new();
    let (front, back) = (gossip(&fleet, 9), gossip(&fleet, 1));
    proxy::forward_udp(front, back);
    proxy::forward_udp((front.ip(), 5371).into(), (back.ip(), 5371).into());
    let (forwarder, forwarded) = proxy::forward_tcp(front, back);
    let addresses = [
        "--listen",
        &back.to_string(),
        "--advertise",
        &front.to_string(),
    ];
    let launches = (1..=4).map(|n| match n {
        1 => fleet.launch(n).unhurried().args(&addresses),
        _ => fleet.launch(n).unhurried(),
    });
    let nodes = cluster(launches);
    let (member, observers) = nodes.split_first().unwrap();
    eventually("the observers try more than once", || {
        let count = forwarded.load(Ordering::Relaxed);
        (count > observers.len()).ok_or(format!("{count} attempts"))
    });
    wait_for_metric(observers, CONNECTIONS, 2);
    let cause = "a proxy or source NAT is on the path";
    expect_output(&observers[0], &["diagnose", &member.name], cause);

    member.signal(rustix::process::Signal::STOP);
    drop(forwarder);
    expect_no_hint(observers);
    member.signal(rustix::process::Signal::CONT);
    for observer in observers {
        assert!(observer.events_of("member_failed", &member.name).is_empty());
    }
}

#[test]
fn strangers_use_few_descriptors_and_displace_no_observer() {
    let fleet = Fleet::new();
    let mut nodes = cluster((1..=2).map(|n| fleet.launch(n)));
    wait_for_metric(&nodes, CONNECTIONS, 1);
    let before = nodes[1].descriptors();
    let mut strangers = Vec::new();
    for n in 0..200 {
        let mut stream = TcpStream::connect(gossip(&fleet, 2)).unwrap();
        stream.read_exact(&mut [0; 24]).unwrap();
        if n % 4 == 0 {
            std::io::Write::write_all(&mut stream, &[n; 40]).unwrap();
            assert_eq!(
                stream.read(&mut [0]).unwrap(),
                0,
                "a wrong proof gets no reply"
            );
        }
        strangers.push(stream);
        assert!(nodes[1].descriptors() <= before + 16);
        assert_eq!(nodes[0].metric(CONNECTIONS), Ok(1));
    }
    kill_last(&mut nodes);
    wait_for_metric(&nodes, HINTS, 1);
}

#[test]
fn another_program_on_the_tcp_port_is_sent_nothing() {
    let fleet = Fleet::new();
    let other = TcpListener::bind(gossip(&fleet, 2)).unwrap();
    let mut nodes = cluster((1..=2).map(|n| fleet.launch(n)));
    nodes[1].wait_for_log(&["cannot listen for crash hints on TCP"]);
    other.set_nonblocking(true).unwrap();
    let (mut stream, _) = eventually("the observer connects", || {
        other.accept().map_err(|error| error.to_string())
    });
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(stream.read(&mut [0]).unwrap(), 0);
    drop(other);
    kill_last(&mut nodes);
    expect_no_hint(&nodes);
}

#[test]
fn the_key_and_an_http_api_on_the_same_port_number_turn_hints_off() {
    let fleet = Fleet::new();
    let nodes = cluster(
        [
            fleet
                .launch(1)
                .args(&["--set", "detector.crash_hints=false"]),
            (fleet.launch(2)).args(&["--http-listen", &gossip(&fleet, 2).to_string()]),
            fleet.launch(3),
        ]
        .into_iter(),
    );
    TcpListener::bind(gossip(&fleet, 1)).unwrap();
    for node in &nodes[..2] {
        let off = "crash hints are off on this node";
        expect_output(node, &["diagnose", &nodes[2].name], off);
    }
    wait_for_metric(&nodes, CONNECTIONS, 0);
}

#[test]
fn handlers_inherit_no_socket() {
    let fleet = Fleet::new();
    let (script, listed) = (fleet.folder().join("handler"), fleet.folder().join("open"));
    let text = "#!/bin/sh\nls -l /proc/$$/fd/ > \"$0.part\" && mv \"$0.part\" \"${0%/*}/open\"\n";
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, PermissionsExt::from_mode(0o755)).unwrap();
    let handler = ["--handler", &format!("user={}", script.display())];
    let nodes = cluster([fleet.launch(1).args(&handler), fleet.launch(2)].into_iter());
    wait_for_metric(&nodes, CONNECTIONS, 1);
    nodes[0].convoke(&["event", "list"]).expect_code(0);
    let open = eventually("the handler has run", || {
        std::fs::read_to_string(&listed).map_err(|error| error.to_string())
    });
    assert!(
        open.contains(" 0 -> ") && !open.contains("socket:"),
        "{open}"
    );
}
