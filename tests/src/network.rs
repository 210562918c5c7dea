//! Hosts on one bridge, which can partition them and drop packets.
//!
//! The bridge has its own namespace, so the machine's network is unaffected. nftables drops packets
//! silently in the bridge's forward hook, like a failed switch. Only IPv4 is dropped, so hosts keep
//! each other's hardware addresses. If ARP were dropped too, a one-way partition would soon become
//! two-way, and healing would wait up to a second for the next ARP request.
//!
//! Hosts know each other's hardware addresses for good, unless a test asks for [`Network::with_arp`].

use std::fmt::Write;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use crate::cut::Cut;
use crate::delay::Delay;
use crate::fleet::{Fleet, Launch};
use crate::host::Host;
use crate::namespace::Namespace;
use crate::node::Node;

/// Interval between the 1 KB packets that congest the links.
const FLOOD_INTERVAL: Duration = Duration::from_millis(30);

/// Hosts numbered from 1, each with one IPv4 and one IPv6 address on the same network. Their nodes
/// have separate home directories and share a secret.
#[derive(Debug)]
pub struct Network {
    fleet: Fleet,
    hosts: Vec<Host>,
    bridge: Namespace,
    has_arp: bool,
}

impl Network {
    /// Creates a network of up to 250 hosts.
    ///
    /// # Panics
    /// Without root privileges, `ip` (package iproute2) or `nft` (package nftables).
    pub fn new(hosts: u8) -> Self {
        Self::create(hosts, false)
    }

    /// Creates up to 12 hosts that ask for each other's hardware addresses, as on a real subnet. Each
    /// address that a host sends to takes an entry of the neighbor table. All namespaces share that
    /// table, which has 1,024 entries by default, so a test should use at most 200.
    pub fn with_arp(hosts: u8) -> Self {
        assert!(
            hosts <= 12,
            "{hosts} hosts take too much of the neighbor table"
        );
        Self::create(hosts, true)
    }

    fn create(hosts: u8, has_arp: bool) -> Self {
        let fleet = Fleet::new();
        fleet.make_secret();
        let network = Self {
            fleet,
            hosts: (0..hosts).map(|_| Host::new()).collect(),
            bridge: Namespace::new(),
            has_arp,
        };
        network.connect();
        network.bridge.nft(
            "table bridge convoke {
                set cut { type ifname . ifname; }
                counter cut {}
                counter lost {}
                chain loss {}
                chain forward {
                    type filter hook forward priority 0; policy accept;
                    ether type != ip accept
                    iifname . oifname @cut counter name cut drop
                    jump loss
                }
            }\n",
        );
        network
    }

    fn connect(&self) {
        self.bridge
            .ip("link add br0 type bridge\nlink set br0 up\n");
        for (n, _) in self.numbered() {
            self.plug(n);
        }
    }

    fn plug(&self, n: u8) {
        let host = self.host(n).namespace();
        let (name, mac) = (host.name(), Self::mac(n));
        self.bridge.ip(&format!(
            "link add h{n} type veth peer name eth0 address {mac} netns {name}\nlink set h{n} master br0 up\n"
        ));
        let (four, six) = (Self::address(n), Self::address_v6(n));
        let mut lines = format!(
            "addr add {four}/16 dev eth0\naddr add {six}/64 dev eth0 nodad\nlink set eth0 up\n"
        );
        // Add permanent ARP entries, because learned ones are limited to 1024 by default across all
        // namespaces. Eight networks of twelve hosts would exceed that.
        for (peer, _) in self
            .numbered()
            .filter(|(peer, _)| *peer != n && !self.has_arp)
        {
            let (ip, mac) = (Self::address(peer), Self::mac(peer));
            let _ = writeln!(
                lines,
                "neigh replace {ip} lladdr {mac} dev eth0 nud permanent"
            );
        }
        host.ip(&lines);
    }

    fn mac(n: u8) -> String {
        format!("02:77:00:00:00:{n:02x}")
    }

    /// Replaces the interface of host `n` by a new one with the same addresses.
    pub fn replug(&self, n: u8) {
        self.bridge.ip(&format!("link del h{n}\n"));
        self.plug(n);
    }

    /// Takes the switch port of host `n` down, so that the host loses its carrier.
    pub fn link_down(&self, n: u8) {
        self.bridge.ip(&format!("link set h{n} down\n"));
    }

    /// Undoes [`Self::link_down`], or reconnects a host that was switched off.
    pub fn link_up(&self, n: u8) {
        self.bridge.ip(&format!("link set h{n} up\n"));
    }

    /// Cuts the power of host `n`, which runs these nodes. No reset or ICMP error reaches their peers.
    pub fn switch_off(&self, n: u8, nodes: &mut [Node]) {
        self.link_down(n);
        Node::kill_together(nodes);
    }

    fn numbered(&self) -> impl Iterator<Item = (u8, &Host)> {
        (1..).zip(&self.hosts)
    }

    /// The IPv4 address of host `n`.
    pub fn address(n: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, n)
    }

    /// The IPv6 address of host `n`. Partitions and packet loss affect only IPv4.
    pub fn address_v6(n: u8) -> Ipv6Addr {
        Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, n.into())
    }

    /// The name of the node on host `n`.
    pub fn name(n: u8) -> String {
        format!("convoke{n}@{}", Self::address(n))
    }

    /// Host `n`.
    pub fn host(&self, n: u8) -> &Host {
        &self.hosts[usize::from(n) - 1]
    }

    /// Prepares the launch of the node on host `n`.
    pub fn launch(&self, n: u8) -> Launch {
        self.launch_named(n, &Self::name(n))
    }

    /// Prepares the launch of a node with this name on host `n`.
    pub fn launch_named(&self, n: u8, name: &str) -> Launch {
        let launch = self.fleet.launch_named(name);
        let launch = launch.on(self.host(n));
        launch.at_home_with_secret(&format!("host{n}"))
    }

    /// Like [`Network::start_cluster`], with `change` applied to each launch.
    pub fn start_cluster_as(&self, change: impl Fn(Launch) -> Launch) -> Vec<Node> {
        let launches = self.numbered().map(|(n, _)| change(self.launch(n)));
        let nodes = Node::start_all(launches);
        Node::form_cluster(&nodes);
        nodes
    }

    /// Starts a node on every host, and joins them into one cluster.
    pub fn start_cluster(&self) -> Vec<Node> {
        self.start_cluster_as(|launch| launch)
    }

    /// Drops all packets on these links. This replaces any earlier cut.
    pub fn cut(&self, cut: &Cut) {
        let mut lines = String::from("flush set bridge convoke cut\n");
        let pairs: Vec<String> = cut
            .pairs()
            .map(|(from, to)| format!("\"h{from}\" . \"h{to}\""))
            .collect();
        if !pairs.is_empty() {
            let elements = pairs.join(", ");
            let _ = writeln!(lines, "add element bridge convoke cut {{ {elements} }}");
        }
        self.bridge.nft(&lines);
    }

    /// Restores all links. Random packet loss continues.
    pub fn mend(&self) {
        self.cut(&Cut::default());
    }

    /// Drops this percentage of packets at random from now on.
    pub fn lose(&self, percent: u8) {
        let mut lines = String::from("flush chain bridge convoke loss\n");
        if percent > 0 {
            let _ = writeln!(
                lines,
                "add rule bridge convoke loss numgen random mod 100 < {percent} counter name lost drop"
            );
        }
        self.bridge.nft(&lines);
    }

    /// Limits the combined traffic of all hosts to `rate` bytes per second, and drops the excess.
    /// Replaces any loss set by [`Self::lose`].
    pub fn throttle(&self, rate: Option<u32>) {
        let rule = rate.map(|rate| format!("add rule bridge convoke loss limit rate over {rate} bytes/second burst 1500 bytes counter name lost drop\n"));
        self.bridge.nft(&format!(
            "flush chain bridge convoke loss\n{}",
            rule.unwrap_or_default()
        ));
    }

    /// Limits the link of host `n` to this many kbit/s in each direction, with a queue of 50 ms.
    ///
    /// # Panics
    /// If the kernel has no `tbf` queue.
    pub fn narrow(&self, n: u8, kbit: Option<u32>) {
        // The burst is 10 ms of traffic, and at least a few packets.
        let tbf = |kbit: u32| {
            format!(
                "tbf rate {kbit}kbit burst {} latency 50ms",
                (kbit * 10 / 8).max(4096)
            )
        };
        let queue = kbit.map_or_else(|| "pfifo limit 1000".to_owned(), tbf);
        self.bridge
            .tc(&format!("qdisc replace dev h{n} root {queue}\n"));
        let host = self.host(n).namespace();
        host.tc(&format!("qdisc replace dev eth0 root {queue}\n"));
    }

    /// Delays the packets to and from host `n`. Dropping the returned guard disconnects the host.
    /// Call this before the host's node starts. [`Self::cut`] does not apply to the host.
    ///
    /// # Panics
    /// Without `python3` or `/dev/net/tun`.
    pub fn delay(&self, n: u8, inbound: Duration, outbound: Duration) -> Delay {
        let (near, far) = (format!("near{n}"), format!("far{n}"));
        let delay = Delay::start(&self.bridge, [(&near, inbound), (&far, outbound)]);
        self.bridge.ip(&format!(
            "link add br{n} type bridge\nlink set br{n} up\nlink set h{n} master br{n}\n\
             link set {far} master br{n} up\nlink set {near} master br0 up\n"
        ));
        delay
    }

    /// Runs `work` while other traffic saturates the link to each host. Each link carries 20 KB/s,
    /// and its queue of 0.8 s overflows.
    ///
    /// # Panics
    /// If the kernel has no `tbf` queue.
    pub fn congested(&self, work: impl FnOnce()) {
        let on_each_link = |verb: &str, queue: &str| {
            let line = |(n, _)| format!("qdisc {verb} dev h{n} root {queue}\n");
            self.bridge
                .tc(&self.numbered().map(line).collect::<String>());
        };
        self.bridge.ip("addr replace 10.77.255.254/16 dev br0\n");
        let socket = self.bridge.udp_socket().expect("a socket on the bridge");
        socket.set_broadcast(true).expect("it may broadcast");
        on_each_link("add", "tbf rate 20kbps burst 1600 limit 16000");
        thread::scope(|scope| {
            let (_working, done) = mpsc::channel::<()>();
            scope.spawn(move || {
                while done.recv_timeout(FLOOD_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    // A full queue may fail the send.
                    let _ = socket.send_to(&[0; 1000], "10.77.255.255:9");
                }
            });
            work();
        });
        on_each_link("del", "");
    }

    /// Number of packets dropped so far, by partitions and by loss.
    pub fn dropped(&self) -> u64 {
        let listed = self.bridge.nft("list counters table bridge convoke\n");
        let words: Vec<&str> = listed.split_whitespace().collect();
        let counts = words.windows(2).filter(|pair| pair[0] == "packets");
        counts.filter_map(|pair| pair[1].parse::<u64>().ok()).sum()
    }
}
