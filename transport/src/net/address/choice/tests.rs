use super::*;

impl Policy {
    /// Parses `listen advertise interface`, with `-` for none.
    pub(in crate::net::address) fn parse(settings: &str) -> Self {
        let words: Vec<_> = settings.split(' ').collect();
        Self {
            name: "a@box".parse().unwrap(),
            listen: words[0].parse().ok(),
            advertise: words[1].parse().ok(),
            interface: words[2].parse().ok().filter(|_| words[2] != "-"),
            peers: Vec::new(),
        }
    }

    /// Like [`Policy::choose_from`], with the result of the lookup given.
    pub(in crate::net::address) fn choose_resolved(
        &self,
        interfaces: &Interfaces,
        former: &[IpAddr],
        resolved: Result<Vec<IpAddr>, LookupError>,
    ) -> Result<Choice, AddressError> {
        let evidence = &Evidence {
            named: resolved.clone().unwrap_or_default(),
            former: former.to_vec(),
            sources: Vec::new(),
        };
        self.decide(
            Machine {
                interfaces,
                evidence,
            },
            resolved,
        )
    }
}

const ROUTED: &str = "lo 127.0.0.1, docker0 172.17.0.1, eth0 fd00::1 0, eth0 10.0.0.1 0";

/// A row is `listen advertise interface resolved,...`, with `-` for none.
fn choose(row: &str, machine: &str) -> Result<Choice, AddressError> {
    let (settings, resolved) = row.rsplit_once(' ').unwrap();
    let resolved = resolved.split(',').map(|ip| {
        ip.parse()
            .map_err(|_| std::io::Error::other("unknown").into())
    });
    Policy::parse(settings).choose_resolved(&Interfaces::parse(machine), &[], resolved.collect())
}

#[test]
fn the_hosts_own_address_wins_over_a_shared_one() {
    let (shared, own) = ("10.0.0.100", "10.0.0.1");
    let routed = "eth0 10.0.0.100 0, lo 10.0.0.1 added source";
    for (name, last, machine) in [
        ("a@box", None, "lo 10.0.0.100 added, eth0 10.0.0.1"),
        ("a@box", None, "eth0 10.0.0.100 0 added, eth1 10.0.0.1"),
        ("a@box", None, "eth0 10.0.0.100, eth0 10.0.0.1 source"),
        ("a@box", None, routed),
        ("a@box", Some("10.0.0.7"), routed),
        ("a@box", Some(own), "eth0 10.0.0.100, lo 10.0.0.1 added"),
        ("a@box", Some(own), "eth0 10.0.0.100 source, eth1 10.0.0.1"),
        (
            "a@box",
            Some(shared),
            "lo 10.0.0.100 added, eth0 10.0.0.1 source",
        ),
        (
            "a@10.0.0.1",
            Some(shared),
            "eth0 10.0.0.100 source, eth0 10.0.0.1",
        ),
    ] {
        let mut policy = Policy::parse("- - 10.0.0.0/8");
        policy.name = name.parse().unwrap();
        let last = last.map(|ip| ip.parse().unwrap());
        let interfaces = Interfaces::parse(machine);
        let choice = policy.choose_resolved(&interfaces, last.as_slice(), Ok(Vec::new()));
        assert_eq!(choice.unwrap().advertise.to_string(), own, "{machine}");
    }
}

#[test]
fn bridges_and_short_lived_addresses_are_chosen_last() {
    let ipv6 = "eth0 fd00::4 0 tentative, eth0 fd00::3 0 deprecated, eth0 fd00::2 0 temporary";
    let unrouted = "docker0 172.17.0.1, eth0 172.20.0.1";
    for (row, machine, expected) in [
        ("- - 0.0.0.0/0 -", unrouted, "172.20.0.1"),
        ("- - 172.16.0.0/12 -", unrouted, "172.20.0.1"),
        ("0.0.0.0 - - 127.0.1.1", unrouted, "172.20.0.1"),
        ("- - - 172.17.0.1,172.20.0.1", unrouted, "172.20.0.1"),
        ("- - docker0 -", unrouted, "172.17.0.1"),
        ("- - eth0 -", ipv6, "fd00::2"),
        ("- - - fd00::4,fd00::3", ipv6, "fd00::3"),
        ("- - ::/0 -", &format!("{ipv6}, eth0 fd00::1 0"), "fd00::1"),
        (
            ":: - - 127.0.1.1",
            &format!("{ipv6}, eth0 fd00::1 0"),
            "fd00::1",
        ),
    ] {
        assert_eq!(
            choose(row, machine).unwrap().advertise.to_string(),
            expected,
            "{row}"
        );
    }
}

#[test]
fn a_link_that_is_down_is_chosen_only_for_want_of_an_equal_one() {
    let only = "lo 127.0.0.1, docker0 172.17.0.1, eth0 10.0.0.1 down";
    let tunneled = "wg0 10.8.0.1, eth0 10.0.0.1 0 down";
    let unrouted = "eth1 10.1.0.1 down, eth0 10.0.0.1";
    let routed = "eth1 10.1.0.1 100 down, eth0 10.0.0.1 600";
    for machine in [only, tunneled, unrouted, routed] {
        for row in [
            "- - 0.0.0.0/0 -",
            "0.0.0.0 - - 127.0.1.1",
            "- - eth0 -",
            "- - - 10.1.0.1,10.0.0.1",
        ] {
            let chosen = choose(row, machine).unwrap().advertise;
            assert_eq!(chosen.to_string(), "10.0.0.1", "{row}: {machine}");
        }
    }
}

#[test]
fn configured_and_deliberately_local_addresses_never_change() {
    for (row, expected) in [
        ("10.0.0.1 - - -", false),
        ("10.0.0.1 - eth0 -", false),
        ("0.0.0.0 192.0.2.1 eth0 -", false),
        ("- 192.0.2.1 - -", false),
        ("- - lo -", false),
        ("- 192.0.2.1 eth0 -", true),
        ("- - - 127.0.1.1", true),
        ("0.0.0.0 - - 192.0.2.1", true),
    ] {
        let choice = choose(row, ROUTED).unwrap();
        assert_eq!(Policy::parse(row).may_change(choice), expected, "{row}");
    }
}

#[test]
fn the_usable_address_is_chosen() {
    for (row, expected) in [
        (
            "- - - 10.9.9.9,127.0.1.1,fd00::1,10.0.0.1",
            "10.0.0.1 10.0.0.1",
        ),
        ("- - - 127.0.1.1,fd00::1", "fd00::1 fd00::1"),
        ("- - - 127.0.1.1", "127.0.1.1 127.0.1.1"),
        ("0.0.0.0 - - 127.0.1.1,fd00::1", "0.0.0.0 10.0.0.1"),
        ("0.0.0.0 - - 192.0.2.2,192.0.2.1", "0.0.0.0 192.0.2.1"),
        (":: - - fd00::1", ":: fd00::1"),
        ("10.0.0.1 - - -", "10.0.0.1 10.0.0.1"),
        ("- fd00::1 - -", "fd00::1 fd00::1"),
        ("- 192.0.2.1 - 10.0.0.1", "10.0.0.1 192.0.2.1"),
        ("- 192.0.2.1 - 127.0.1.1", "0.0.0.0 192.0.2.1"),
        ("- 2001:db8::1 - -", ":: 2001:db8::1"),
        ("- 2001:db8::1 eth0 -", "fd00::1 2001:db8::1"),
        ("- - eth0 -", "10.0.0.1 10.0.0.1"),
        ("0.0.0.0 - 0.0.0.0/0 -", "0.0.0.0 10.0.0.1"),
        (":: - ::/0 -", ":: fd00::1"),
        ("0.0.0.0 - 172.16.0.0/12 -", "0.0.0.0 172.17.0.1"),
    ] {
        let Choice {
            listen, advertise, ..
        } = choose(row, ROUTED).unwrap();
        assert_eq!(format!("{listen} {advertise}"), expected, "{row}");
    }
}

#[test]
fn a_missing_address_is_a_temporary_error_that_names_the_fix() {
    for (row, expected) in [
        ("- - - -", "add it to DNS"),
        ("- - - 10.9.9.9", "not an address of this machine"),
        ("0.0.0.0 - - 127.0.1.1", "correct /etc/hosts"),
        ("0.0.0.0 - fd00::/8 -", "10.0.0.1 (eth0)"),
        ("- - fd00::/8 -", "fd00::1 (eth0, tentative)"),
    ] {
        let error =
            choose(row, "eth0 10.0.0.1, eth0 fd00::1 tentative, eth1 10.1.0.1").unwrap_err();
        assert!(
            error.is_temporary() && error.to_string().contains(expected),
            "{error}"
        );
    }
}
