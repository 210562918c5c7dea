//! The address that a node takes on hosts with several, in this version and in the previous release.

use convoke_tests::{Fleet, Host, Launch};

use crate::upgrades::rolling::released_binary;

/// A host with the links eth0, eth1 and wg0, in this order, and vip0 before them.
struct Layout {
    name: &'static str,
    /// Commands of `ip`, separated by commas.
    network: &'static str,
    /// `node.interface`.
    interface: &'static str,
    /// The address of the host's name.
    named: &'static str,
    seed: Option<&'static str>,
    /// The address that the node must take.
    choice: &'static str,
}

/// What most rows have. Debian gives a host's name this address.
const PLAIN: Layout = Layout {
    name: "",
    network: "",
    interface: "10.0.0.0/8",
    named: "127.0.1.1",
    seed: None,
    choice: OWN,
};
const OWN: &str = "10.9.0.3";
const SHARED: &str = "10.9.0.100";
const OWN_V6: &str = "fd09::3";

const LEASED_SINGLE_AND_VPN: &str = "a add 10.9.0.3/32 dev eth1 valid_lft 999 preferred_lft 999, \
    r add 10.9.0.0/16 via 10.9.0.254 dev eth1 onlink, a add 10.8.0.1/24 dev wg0";

const LAYOUTS: &[Layout] = &[
    Layout {
        name: "a leased /32 beside a VPN",
        network: LEASED_SINGLE_AND_VPN,
        named: OWN,
        ..PLAIN
    },
    Layout {
        name: "the same, known only from the seed",
        network: LEASED_SINGLE_AND_VPN,
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "a /32 beside the /24 of keepalived",
        network: "a add 10.9.0.3/32 dev eth1, r add 10.9.0.0/16 via 10.9.0.254 dev eth1 onlink, \
            a add 10.9.0.100/24 dev eth1",
        interface: "eth1",
        named: OWN,
        seed: Some("10.9.0.1"),
        choice: OWN,
    },
    Layout {
        name: "keepalived on the host's subnet, where the seed is its address",
        network: "a add 10.9.0.3/24 dev eth0, a add 10.9.0.100/24 dev eth0, r add default dev eth0",
        seed: Some(SHARED),
        ..PLAIN
    },
    Layout {
        name: "keepalived before the lease",
        network: "a add 10.9.0.100/32 dev eth0, a add 10.9.0.3/24 dev eth0, \
            r add default via 10.9.0.254",
        ..PLAIN
    },
    Layout {
        name: "a floating address on the public link",
        network: "a add 192.0.2.3/24 dev eth0, a add 10.9.0.100/32 dev eth0, r add default dev eth0, \
            a add 10.9.0.3/24 dev eth1",
        ..PLAIN
    },
    Layout {
        name: "direct server return on lo",
        network: "a add 10.9.0.100/32 dev lo, a add 10.9.0.3/24 dev eth0",
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "an anycast address on a device of its own",
        network: "a add 10.9.0.100/32 dev vip0, a add 10.9.0.3/24 dev eth0",
        ..PLAIN
    },
    Layout {
        name: "routing to the host's address on lo",
        network: "a add 10.9.0.3/32 dev lo, a add 10.8.0.1/31 dev eth0, \
            r add default via 10.8.0.0 src 10.9.0.3",
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "the same, without a source in the route",
        network: "a add 10.9.0.3/32 dev lo, a add 10.8.0.1/31 dev eth0, r add default via 10.8.0.0",
        named: OWN,
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "a name on the management network",
        network: "a add 10.9.0.3/24 dev eth0, r add default via 10.9.0.254, \
            a add 10.8.0.1/24 dev eth1",
        named: "10.8.0.1",
        ..PLAIN
    },
    Layout {
        name: "a gateway whose peers are behind its tunnel",
        network: "a add 10.9.0.3/24 dev eth1, a add 10.8.0.1/30 dev wg0, \
            r add 10.20.0.0/24 via 10.8.0.2",
        seed: Some("10.20.0.1"),
        ..PLAIN
    },
    Layout {
        name: "a default route into a VPN",
        network: "a add 10.9.0.3/24 dev eth0, a add 10.8.0.1/24 dev wg0, r add default dev wg0",
        named: OWN,
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "a management network on the first link",
        network: "a add 10.8.0.1/24 dev eth0, a add 10.9.0.3/24 dev eth1, \
            r add default via 10.9.0.254",
        named: "10.8.0.1",
        seed: Some("10.9.0.1"),
        ..PLAIN
    },
    Layout {
        name: "a shared /128",
        network: "a add fd09::3/64 dev eth0 nodad, a add fd09::100/128 dev eth0 nodad, \
            r add ::/0 dev eth0",
        interface: "::/0",
        choice: OWN_V6,
        ..PLAIN
    },
    Layout {
        name: "a shared IPv6 address on the host's subnet",
        network: "a add fd09::3/64 dev eth0 nodad, a add fd09::100/64 dev eth0 nodad, \
            r add ::/0 dev eth0",
        interface: "eth0",
        named: OWN_V6,
        choice: OWN_V6,
        ..PLAIN
    },
    Layout {
        name: "the /128 of DHCPv6 beside an autoconfigured address",
        network: "a add fd09::a:b/64 dev eth0 nodad valid_lft 999 preferred_lft 999, \
            a add fd09::3/128 dev eth0 nodad valid_lft 999 preferred_lft 999, r add ::/0 dev eth0",
        interface: "::/0",
        choice: OWN_V6,
        ..PLAIN
    },
];

impl Layout {
    fn launch(&self, fleet: &Fleet, host: &Host) -> Launch {
        let launch = fleet.launch_named("convoke@box").on(host);
        let launch = launch.hosts(&format!("{} box\n", self.named));
        let launch = launch.args(&["--interface", self.interface]);
        match self.seed {
            Some(seed) => launch.args(&["--seed", seed]),
            None => launch,
        }
    }

    /// Every link ends in the host's own namespace, so no packet leaves it.
    fn host(&self) -> Host {
        let link = |name| {
            format!(
                "link add {name} type veth peer name {name}-far\n\
                 link set {name} up\nlink set {name}-far up\n"
            )
        };
        let host = Host::new();
        host.ip(&["vip0", "eth0", "eth1", "wg0"].map(link).concat());
        host.ip(&format!("{}\n", self.network.replace(", ", "\n")));
        host
    }
}

fn advertised(launch: Launch) -> String {
    let node = launch.start();
    let address = node.view().members.remove(0).address;
    let address: std::net::SocketAddr = address.parse().expect("an address");
    address.ip().to_string()
}

#[test]
fn a_host_takes_its_own_address_at_a_first_start_and_after_an_upgrade() {
    let released = released_binary();
    let mut wrong = Vec::new();
    for layout in LAYOUTS {
        let (host, new, upgraded) = (layout.host(), Fleet::new(), Fleet::new());
        let found = [
            advertised(layout.launch(&upgraded, &host).binary(Some(&released))),
            advertised(layout.launch(&upgraded, &host)),
            advertised(layout.launch(&new, &host)),
        ];
        let expected = [layout.choice; 3];
        if found != expected {
            wrong.push(format!("{}: {found:?}, not {expected:?}", layout.name));
        }
    }
    assert!(wrong.is_empty(), "released, upgraded, new: {wrong:#?}");
}
