//! The DNS interface, as `dig` and HAProxy see it.

mod forwarding;
mod wildcard;

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

use convoke_tests::server::Haproxy;
use convoke_tests::{Fleet, Launch, Node, eventually, run, throughout};

use super::held_tags::haproxy::request;

const WAIT: Duration = Duration::from_secs(40);
const MANUAL: &str = concat!(
    include_str!("../../../../../cli/docs/dns.md"),
    include_str!("../../../../../cli/docs/applications.md"),
);
/// The conventional port of node 1.
pub(crate) const PORT: u16 = 8601;

/// The manual's code block in this language.
pub(crate) fn recipe(language: &str) -> &'static str {
    let (_, rest) = MANUAL
        .split_once(&format!("```{language}\n"))
        .expect(language);
    rest.split_once("```").expect("the block ends").0
}

/// Node 1, which serves DNS.
pub(crate) fn server(fleet: &Fleet) -> Launch {
    let address = fleet.address(1).to_string();
    fleet.launch(1).env("CONVOKE_DNS_LISTEN", address)
}

fn dig(fleet: &Fleet, arguments: &str) -> String {
    convoke_tests::require("dig");
    let mut dig = Command::new("dig");
    dig.args([
        "-r",
        &format!("@{}", fleet.address(1)),
        "-p",
        &PORT.to_string(),
    ]);
    run(dig.args(arguments.split(' '))).stdout
}

#[track_caller]
fn wait_for_output(fleet: &Fleet, arguments: &str, parts: &[&str]) {
    eventually(&format!("dig {arguments} prints {parts:?}"), || {
        let output = dig(fleet, arguments);
        let has_all = parts.iter().all(|part| output.contains(part));
        has_all.ok_or(output)
    });
}

/// Waits until the answer to `question` has exactly the records of these members, over both UDP and TCP.
#[track_caller]
pub(crate) fn wait_for_records(
    fleet: &Fleet,
    question: &str,
    members: &[u8],
    record: impl Fn(u8) -> String,
) {
    let expected: BTreeSet<_> = members.iter().copied().map(record).collect();
    for protocol in ["+notcp", "+tcp"] {
        eventually(&format!("{question} is {expected:?}"), || {
            let output = dig(fleet, &format!("+short {protocol} {question}"));
            let found: BTreeSet<_> = output.lines().map(str::to_owned).collect();
            (found == expected).ok_or(output)
        });
    }
}

/// Starts member `n` and a service that replies with `n`. The service outlives the node, so only
/// DNS can take it out of rotation.
fn web_server(fleet: &Fleet, n: u8) -> Node {
    let listener = TcpListener::bind((fleet.address(n), 0)).expect("a free port");
    let port = format!(
        "http_port={}",
        listener.local_addr().expect("a free port").port()
    );
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut head = BufReader::new(&stream).lines().map_while(Result::ok);
            if head.any(|line| line.is_empty()) {
                let _ = write!(stream, "HTTP/1.0 200 OK\r\n\r\n{n}");
            }
        }
    });
    let launch = fleet.launch(n).args(&["--tag", "role=web", "--tag", &port]);
    let node = launch.start();
    node.join(&fleet.name(1));
    node
}

/// The number of the member that a new connection reaches.
fn reply(proxy: &str) -> Option<u8> {
    request(proxy, "/", WAIT).ok()
}

#[test]
fn dig_and_haproxy_follow_a_join_a_drain_and_a_crash() {
    let fleet = Fleet::new();
    let mut node = server(&fleet).start();
    // This test also takes a server out by a tag.
    let recipe = recipe("haproxy").replace("_web._tcp", "_http._tcp.web.role.tag");
    // One proxy uses the manual's recipe, which queries over TCP, and the other queries over UDP.
    let proxies = [("tcp@", 8001), ("", 8002)].map(|(protocol, port)| {
        let (ip, listen) = (fleet.address(1), format!("{}:{port}", fleet.address(1)));
        let config = recipe
            .replace("tcp@127.0.0.1:8600", &format!("{protocol}{ip}:{PORT}"))
            .replace("bind :80", &format!("bind {listen}"));
        assert!(config.contains(&listen) && !config.contains("127.0.0.1"));
        (Haproxy::start(&config), listen)
    });
    let proxies_use = |serving: &[u8]| {
        proxies.iter().try_for_each(|(proxy, listen)| {
            let used: BTreeSet<_> = (0..12).filter_map(|_| reply(listen)).collect();
            let is_right = used.iter().eq(serving);
            is_right.ok_or_else(|| format!("{listen} uses {used:?}\n{}", proxy.log()))
        })
    };
    let expect = |running: &[u8], serving: &[u8]| {
        let address = |n| fleet.address(n).to_string();
        wait_for_records(&fleet, "members.convoke", running, address);
        wait_for_records(&fleet, "web.role.tag.convoke", serving, address);
        eventually(&format!("HAProxy uses {serving:?}"), || {
            proxies_use(serving)
        });
    };

    let (second, mut third) = (web_server(&fleet, 2), web_server(&fleet, 3));
    expect(&[1, 2, 3], &[2, 3]);
    let mut fourth = web_server(&fleet, 4);
    expect(&[1, 2, 3, 4], &[2, 3, 4]);
    let target = format!("convoke4.{}.node.convoke.", fleet.address(4));
    wait_for_output(
        &fleet,
        "_http._tcp.convoke SRV",
        &["ANSWER: 3", "ADDITIONAL: 4", &target],
    );
    wait_for_records(&fleet, &target, &[4], |n| fleet.address(n).to_string());

    second.convoke(&["tags", "delete", "role"]).expect_code(0);
    expect(&[1, 2, 3, 4], &[3, 4]);
    third.terminate();
    expect(&[1, 2, 4], &[4]);
    fourth.kill();
    expect(&[1, 2], &[]);
    fourth.restart();
    expect(&[1, 2, 4], &[4]);
    assert_eq!(node.metric("convoke_dns_dropped_total"), Ok(0));

    node.terminate();
    throughout("HAProxy keeps its servers", Duration::from_secs(5), || {
        proxies_use(&[4])
    });
    node.restart();
    second.convoke(&["tags", "set", "role=web"]).expect_code(0);
    expect(&[1, 2, 4], &[2, 4]);
}

#[test]
fn dig_stays_in_the_local_zone_while_that_has_a_server() {
    let fleet = Fleet::new();
    let node = server(&fleet).start();
    let mut servers = [2, 3].map(|n| web_server(&fleet, n));
    let set = |node: &Node, tag| {
        node.convoke(&["tags", "set", tag]).expect_code(0);
    };
    let expect = |name: &str, members: &[u8]| {
        let name = format!("{name}.convoke");
        wait_for_records(&fleet, &name, members, |n| fleet.address(n).to_string());
    };
    let preferring = "web.role.tag.prefer-local-zone";
    set(&servers[0], "zone=a");
    set(&servers[1], "zone=b");
    expect("a.zone.web.role.tag", &[2]);
    expect("b.zone.web.role.tag", &[3]);
    expect(preferring, &[2, 3]);
    node.wait_for_log(&["prefers the local zone", "node.tags"]);
    set(&node, "zone=a");
    expect(preferring, &[2]);
    expect("web.role.tag", &[2, 3]);
    servers[0].kill();
    expect(preferring, &[3]);
    servers[0].restart();
    expect(preferring, &[2]);
}

#[test]
fn the_name_of_an_election_follows_its_holder() {
    let fleet = Fleet::new();
    let first = server(&fleet).start();
    let mut others = [2, 3].map(|n| fleet.launch(n).start());
    for node in &others {
        node.join(&first.name);
    }
    wait_for_output(&fleet, "job.leader.convoke", &["NXDOMAIN"]);
    for (n, node) in (2..).zip(&others) {
        // The command ends when its input is closed.
        let mut lead = node.command(&["lead", "job", "--", "cat"]);
        let mut lead = lead.stdin(Stdio::piped()).spawn().unwrap();
        wait_for_records(&fleet, "Job.Leader.convoke", &[n], |n| {
            fleet.address(n).to_string()
        });
        wait_for_output(&fleet, "a.job.leader.convoke", &["NXDOMAIN"]);
        assert!(lead.wait().unwrap().success());
    }
    wait_for_output(&fleet, "job.leader.convoke", &["NXDOMAIN"]);
    Node::kill_together(&mut others);
    wait_for_output(&fleet, "job.leader.convoke", &["SERVFAIL"]);
}

#[test]
fn dig_accepts_every_kind_of_response() {
    let fleet = Fleet::new();
    let launch = server(&fleet).env("CONVOKE_DNS_DOMAIN", "Prod.Internal.");
    let node = launch.env("CONVOKE_DNS_TTL", "7s").start();
    node.wait_for_log(&["dns", "domain prod.internal"]);
    for (arguments, parts) in [
        (
            "MemBers.prod.INTERNAL",
            &[
                "flags: qr aa rd;",
                "\nMemBers.prod.INTERNAL.\t7\t",
                "udp: 4096",
            ][..],
        ),
        (
            "+noedns members.prod.internal",
            &["ANSWER: 1, AUTHORITY: 0, ADDITIONAL: 0"],
        ),
        (
            "members.prod.internal AAAA",
            &["NOERROR", "ANSWER: 0, AUTHORITY: 1"],
        ),
        ("none.prod.internal", &["NXDOMAIN", "SOA", " 86400 7\n"]),
        (
            "+edns=1 +noednsnegotiation prod.internal",
            &["BADVERS", "version: 0"],
        ),
        ("+opcode=update prod.internal", &["NOTIMP"]),
        ("members.convoke", &["REFUSED", "flags: qr rd;"]),
    ] {
        wait_for_output(&fleet, arguments, parts);
    }
    node.wait_for_metric(r#"convoke_dns_responses_total{rcode="BADVERS"}"#, 1..=1);
}

#[test]
fn dig_gets_a_truncated_answer_whole_over_tcp() {
    let fleet = Fleet::new();
    // Three SRV records with these targets exceed 512 bytes.
    let nodes = [1, 2, 3].map(|n| {
        let name = format!("n@{0}.{0}.{0}.invalid", ["a", "b", "c"][n - 1].repeat(60));
        let address = fleet.address(n as u8).to_string();
        let launch = fleet
            .launch_named(&name)
            .args(&["--listen", &address, "--tag", "x_port=1"]);
        let launch = launch.env("CONVOKE_DNS_LISTEN", format!("{address}:{PORT}"));
        let data = fleet.folder().join(n.to_string());
        launch
            .env("CONVOKE_NODE_DATA_DIR", data.display().to_string())
            .start()
    });
    for node in &nodes[1..] {
        node.join(&fleet.address(1).to_string());
    }
    wait_for_output(
        &fleet,
        "+noedns _x._tcp.convoke SRV",
        &["ANSWER: 3", "(TCP)"],
    );
    wait_for_output(
        &fleet,
        "+noedns +ignore _x._tcp.convoke SRV",
        &[" tc ", "ANSWER: 2"],
    );
    wait_for_output(&fleet, "_x._tcp.convoke SRV", &["ANSWER: 3", "(UDP)"]);
    nodes[0].wait_for_metric("convoke_dns_truncated_total", 2..);
}

#[test]
fn dig_gets_servfail_until_the_node_has_found_its_cluster() {
    let fleet = Fleet::new();
    let seeds = ["--seed", &fleet.name(1), "--seed", &fleet.name(2)];
    let _first = server(&fleet).args(&seeds).start();
    assert!(dig(&fleet, "members.convoke").contains("SERVFAIL"));
    assert!(dig(&fleet, "members.prefer-local-zone.convoke").contains("SERVFAIL"));
    let _second = fleet.launch(2).args(&seeds).start();
    wait_for_output(&fleet, "members.convoke", &["NOERROR", "ANSWER: 2"]);
}

#[test]
fn dig_is_served_beside_idle_connections_and_stray_datagrams() {
    let fleet = Fleet::new();
    let (node, address) = (server(&fleet).start(), (fleet.address(1), PORT));
    let idle: Vec<_> = (0..100)
        .map(|_| TcpStream::connect(address).unwrap())
        .collect();
    let socket = UdpSocket::bind((fleet.address(2), 0)).unwrap();
    socket.send_to(b"short", address).unwrap();
    wait_for_records(&fleet, "members.convoke", &[1], |n| {
        fleet.address(n).to_string()
    });
    node.wait_for_metric("convoke_dns_connections_evicted_total", 1..);
    node.wait_for_metric("convoke_dns_dropped_total", 1..=1);
    for mut connection in idle {
        connection.set_read_timeout(Some(WAIT)).unwrap();
        assert_eq!(connection.read(&mut [0]).unwrap(), 0, "the agent closes it");
    }
}

#[test]
fn a_port_in_use_or_a_bad_domain_stops_the_start() {
    let fleet = Fleet::new();
    let _taken = UdpSocket::bind((fleet.address(1), PORT)).unwrap();
    let refused = server(&fleet).run_to_end();
    refused
        .expect_code(78)
        .expect_complaint(&["dns.listen", "in use"]);
    for domain in ["a..b", "a b", &"a".repeat(64)] {
        let refused = server(&fleet)
            .env("CONVOKE_DNS_DOMAIN", domain)
            .run_to_end();
        refused.expect_code(78).expect_complaint(&["dns.domain"]);
    }
}
