//! Packets that wait for the hardware addresses of dead hosts do not silence three healthy voters.
//!
//! The cause lies in the kernel, so these tests have no twin in virtual time.

use std::net::IpAddr;
use std::ops::Range;
use std::process::Command;
use std::time::Duration;

use convoke_tests::discovering::start_at_once;
use convoke_tests::server::{Dnsmasq, Process};
use convoke_tests::{Launch, Network, Node, eventually, lasting, run, throughout};

use crate::services::output;

const VOTERS: Range<u8> = 1..4;
/// The host that has the addresses of all workers.
const RACK: u8 = 4;
const WORKERS: Range<u8> = 100..140;
/// Linux doubles the stock `wmem_max`.
const BUFFER_BYTES: u32 = 2 * 212_992;

#[test]
fn stale_srv_records_leave_room_for_gossip() {
    survive_stale_records(ipv4);
}

#[test]
#[ignore = "long: the same as over IPv4"]
fn stale_srv_records_leave_room_for_gossip_over_ipv6() {
    survive_stale_records(|n| Network::address_v6(n).into());
}

#[test]
#[ignore = "long: 43 agents"]
fn a_rack_that_loses_power_and_stays_listed_does_not_mute_the_voters() {
    let mut subnet = Subnet::new(ipv4);
    let mut workers = subnet.start_rack();
    subnet.list(WORKERS);
    subnet.network.switch_off(RACK, &mut workers);
    for worker in &workers {
        subnet.voters[0].wait_for_state(&worker.name, "failed");
    }
    subnet.assert_buffers_have_room(lasting(10, 45));

    subnet.network.link_up(RACK);
    workers.iter_mut().for_each(Node::restart);
    Node::wait_until_one(&subnet.voters.iter().chain(&workers).collect::<Vec<_>>());
}

#[test]
#[ignore = "long: 43 agents"]
fn a_query_to_a_dead_rack_leaves_room_for_calls() {
    let subnet = Subnet::new(ipv4);
    let mut workers = subnet.start_rack();
    subnet.network.switch_off(RACK, &mut workers);
    // In a large subnet, the kernel forgets the hosts to which it has not sent for a minute.
    subnet.network.host(1).ip("neigh flush dev eth0\n");
    let asker = &subnet.voters[0];
    let mut query = asker.convoke_in_background(&["query", "ping"]);
    throughout("calls have room", Duration::from_secs(8), || {
        output(asker, &["call", &subnet.voters[1].name, "ping"]);
        subnet.has_room(1, 5370)
    });
    query.wait().unwrap();
    asker.wait_for_metric("convoke_sends_withheld_total", 1..);
}

fn survive_stale_records(address: fn(u8) -> IpAddr) {
    let mut subnet = Subnet::new(address);
    let log = tempfile::NamedTempFile::new().expect("the temporary folder is writable");
    let job = [
        "lead",
        "job",
        "--",
        "sh",
        "-c",
        "echo job-began >&2; exec sleep 600",
    ];
    let mut lead = Process::start(&mut subnet.voters[0].command(&job), log.path());
    let starts = || {
        std::fs::read_to_string(&log)
            .unwrap_or_default()
            .lines()
            .filter(|&line| line == "job-began")
            .count()
    };
    eventually("the job runs", || (starts() > 0).ok_or(String::new()));

    subnet.list(100..160);
    subnet.voters[0].wait_for_metric("convoke_sends_withheld_total", 1..);
    subnet.assert_buffers_have_room(lasting(7, 45));
    assert_eq!(starts(), 1);
    lead.terminate();
}

fn ipv4(n: u8) -> IpAddr {
    Network::address(n).into()
}

/// Three voters that find their seeds in SRV records.
struct Subnet {
    voters: Vec<Node>,
    dns: Dnsmasq,
    network: Network,
    address: fn(u8) -> IpAddr,
}

impl Subnet {
    fn new(address: fn(u8) -> IpAddr) -> Self {
        let network = Network::with_arp(RACK);
        let dns = Dnsmasq::start_on(network.host(1), address(1), 53, &[]);
        let mut subnet = Self {
            voters: Vec::new(),
            dns,
            network,
            address,
        };
        subnet.list(0..0);
        let voters = VOTERS.map(|n| {
            subnet
                .launch(n, n)
                .env("CONVOKE_CLUSTER_EXPECT", "3")
                .env("CONVOKE_CLUSTER_DISCOVERY", "dns")
                .env("CONVOKE_CLUSTER_DNS_NAME", "nodes.test.")
                .env("CONVOKE_CLUSTER_DNS_RECORD_TYPE", "srv")
                .env(
                    "CONVOKE_CLUSTER_DNS_SERVER",
                    subnet.dns.address().to_string(),
                )
        });
        subnet.voters = start_at_once(voters.collect());
        Node::wait_until_voters(&subnet.voters);
        subnet
    }

    fn launch(&self, host: u8, n: u8) -> Launch {
        let name = format!("convoke@{}", (self.address)(n));
        let launch = self.network.launch_named(host, &name);
        launch.unhurried().args(&["--http-listen", "off"])
    }

    /// Publishes the voters and these further addresses.
    fn list(&mut self, others: Range<u8>) {
        let records = VOTERS.chain(others).map(|n| {
            let ip = (self.address)(n);
            format!("host-record=n{n}.test,{ip}\nsrv-host=nodes.test,n{n}.test,4370")
        });
        let lines: Vec<_> = records.chain(["local=/test/".to_owned()]).collect();
        self.dns.restart(&lines);
    }

    fn start_rack(&self) -> Vec<Node> {
        let start = |n| {
            self.network
                .host(RACK)
                .ip(&format!("addr add {}/16 dev eth0\n", ipv4(n)));
            let launch = self.launch(RACK, n).args(&["--seed", &self.voters[0].name]);
            launch.env("CONVOKE_CLUSTER_VOTER", "false").start()
        };
        let workers: Vec<_> = WORKERS.map(start).collect();
        Node::wait_until_one(&self.voters.iter().chain(&workers).collect::<Vec<_>>());
        workers
    }

    fn assert_buffers_have_room(&self, span: Duration) {
        throughout("every voter can gossip", span, || {
            VOTERS.into_iter().try_for_each(|n| self.has_room(n, 4370))
        });
        for observer in &self.voters {
            for voter in &self.voters {
                let failures = observer.events_of("member_failed", &voter.name);
                assert!(failures.is_empty(), "{failures:?}");
            }
        }
    }

    /// Whether the socket at this port of host `n` has a stock send buffer that is not full.
    fn has_room(&self, n: u8, port: u16) -> Result<(), String> {
        let mut ss = Command::new("ss");
        ss.args(["-Huanm", &format!("sport = {port}")]);
        ss.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        let socket = run(&mut self.network.host(n).wrap(&ss)).stdout;
        assert!(socket.contains(&format!(",tb{BUFFER_BYTES},")), "{socket}");
        let queued = socket.split_whitespace().nth(2).expect("the column Send-Q");
        let queued: u32 = queued.parse().expect("a number of bytes");
        (queued < BUFFER_BYTES).ok_or(socket)
    }
}
