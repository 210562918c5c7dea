use std::collections::BTreeSet;

use super::*;

const DOCKER: &str = "lo 127.0.0.1, docker0 172.17.0.1";
/// Enough checks for every delay to pass.
const SETTLED: u64 = DELAY_MAX + 1;

/// A node on a modeled machine.
struct Model {
    tracker: Tracker,
    interfaces: Interfaces,
    /// The addresses of the host name.
    resolved: Vec<IpAddr>,
    members: Vec<IpAddr>,
    lookups: usize,
}

fn ips(list: &str) -> Vec<IpAddr> {
    list.split_whitespace()
        .map(|ip| ip.parse().unwrap())
        .collect()
}

impl Model {
    /// `settings` is as for [`Policy::parse`]. Every machine also has loopback and Docker's bridge.
    fn start(settings: &str, resolved: &str, machine: &str) -> Option<Self> {
        let (policy, resolved) = (Policy::parse(settings), ips(resolved));
        let interfaces = Interfaces::parse(&format!("{DOCKER}, {machine}"));
        let choice = policy
            .choose_resolved(&interfaces, &[], Ok(resolved.clone()))
            .ok()?;
        assert!(policy.may_change(choice), "{settings}");
        Some(Self {
            tracker: Tracker::new(policy, choice, interfaces.clone()),
            interfaces,
            resolved,
            members: Vec::new(),
            lookups: 0,
        })
    }

    fn on_default_route(machine: &str) -> Self {
        Self::start("0.0.0.0 - 0.0.0.0/0", "", machine).unwrap()
    }

    fn fresh(&self, former: &[IpAddr]) -> Option<Choice> {
        let (policy, resolved) = (&self.tracker.policy, Ok(self.resolved.clone()));
        policy
            .choose_resolved(&self.interfaces, former, resolved)
            .ok()
    }

    fn set(&mut self, machine: &str) {
        self.interfaces = Interfaces::parse(&format!("{DOCKER}, {machine}"));
    }

    /// Runs one check, and returns the address that the node moved to.
    fn check(&mut self) -> Option<IpAddr> {
        self.tracker
            .observe(Some(self.interfaces.clone()))
            .then_some(())?;
        self.lookups += 1;
        let fresh = self.fresh(&self.tracker.former);
        let choice = self.tracker.decide(fresh, self.members.iter().copied())?;
        self.tracker.moved(choice);
        Some(self.tracker.address())
    }

    /// Changes the machine and runs `checks` checks. Returns the moves, each as `ADDRESS at CHECK`.
    fn run(&mut self, machine: &str, checks: u64) -> String {
        self.set(machine);
        let moves = (1..=checks).filter_map(|n| Some(format!("{} at {n}", self.check()?)));
        moves.collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn a_restart_of_the_network_moves_no_node() {
    for settings in [
        "0.0.0.0 - 0.0.0.0/0",
        "- - 0.0.0.0/0",
        "0.0.0.0 - -",
        "- - 172.16.0.0/12",
    ] {
        let mut node = Model::start(settings, "127.0.1.1", "eth0 172.20.0.3 0").unwrap();
        assert_eq!(node.tracker.address().to_string(), "172.20.0.3");
        for machine in [
            "eth0 172.20.0.3",
            "",
            "eth0 172.20.0.3",
            "eth0 172.20.0.3 0",
        ] {
            assert_eq!(node.run(machine, 500), "", "{settings}: {machine}");
            assert_eq!(node.tracker.problem().is_some(), machine.is_empty());
        }
    }
}

#[test]
fn a_node_that_starts_before_its_lease_moves_at_the_next_check() {
    for settings in ["0.0.0.0 - 0.0.0.0/0", "0.0.0.0 - -"] {
        for lease in ["eth0 10.0.0.1 0", "eth0 10.0.0.1"] {
            let mut node = Model::start(settings, "127.0.1.1", "").unwrap();
            assert_eq!(node.run("", 20), "");
            assert!(
                node.tracker
                    .problem()
                    .unwrap()
                    .contains("cannot reach docker0")
            );
            assert_eq!(node.run(lease, 500), "10.0.0.1 at 1", "{settings}: {lease}");
            assert_eq!(node.tracker.problem(), None);
        }
    }
}

#[test]
fn a_name_on_loopback_or_a_bridge_is_followed_when_its_record_comes_after_the_lease() {
    for early in ["127.0.0.2", "172.17.0.1"] {
        let mut node = Model::start("- - -", early, "").unwrap();
        assert_eq!(node.run("eth0 10.0.0.1 0", 5), "");
        node.resolved = ips("172.17.0.1 10.0.0.1");
        assert_eq!(node.run("eth0 10.0.0.1 0", 500), "10.0.0.1 at 3");
    }
}

#[test]
fn a_node_follows_the_default_route_but_not_a_brief_change() {
    let (first, second) = (
        "eth0 10.0.0.1 0, eth1 10.1.0.1",
        "eth0 10.0.0.1, eth1 10.1.0.1 0",
    );
    let mut node = Model::on_default_route(first);
    assert_eq!(node.run(second, 1) + &node.run(first, 500), "");
    assert_eq!(node.run(second, 500), "10.1.0.1 at 2");
    assert_eq!(node.run("eth0 10.0.0.1, eth1 10.1.0.1", 500), "");
    assert_eq!(
        node.run("eth0 10.0.0.1 100, eth1 10.1.0.1 600", 500),
        "10.0.0.1 at 2"
    );
}

#[test]
fn a_node_leaves_a_link_that_stays_down_and_returns_to_it() {
    let (up, down) = (
        "eth0 10.0.0.1, eth1 10.0.0.2",
        "eth0 10.0.0.1 down, eth1 10.0.0.2",
    );
    let mut node = Model::start("- - 10.0.0.0/24", "", up).unwrap();
    for _ in 0..3 {
        assert_eq!(node.run(down, LINK_DELAY), "");
        assert!(node.tracker.problem().unwrap().contains("no carrier"));
        assert_eq!(node.run(up, 1), "");
        assert_eq!(node.tracker.problem(), None);
    }
    assert_eq!(node.run(down, 500), "10.0.0.2 at 9");
    assert_eq!(node.tracker.problem(), None);
    assert_eq!(node.run(up, 500), "10.0.0.1 at 2");
}

#[test]
fn a_node_waits_at_its_only_link_until_that_has_a_carrier() {
    let (up, down) = ("eth0 10.0.0.1 0", "eth0 10.0.0.1 0 down");
    let mut node = Model::on_default_route(down);
    for machine in [down, up, down, up] {
        assert_eq!(node.run(machine, 500), "");
        assert_eq!(node.tracker.address().to_string(), "10.0.0.1");
        assert_eq!(node.tracker.problem().is_some(), machine == down);
    }
}

#[test]
fn a_flapping_route_moves_the_node_a_few_times_only() {
    let states = [
        "eth0 10.0.0.1 0, eth1 10.1.0.1",
        "eth0 10.0.0.1, eth1 10.1.0.1 0",
    ];
    let mut node = Model::on_default_route(states[0]);
    let moves = (1..30).filter(|n| !node.run(states[n % 2], 5).is_empty());
    assert_eq!(moves.count(), 3);
}

#[test]
fn without_a_default_route_another_interface_is_a_late_and_passing_substitute() {
    let mut node = Model::on_default_route("eth0 10.0.0.1, eth1 10.1.0.1");
    assert_eq!(
        node.run("eth0 10.0.0.2, eth1 10.1.0.1", 500),
        "10.0.0.2 at 1"
    );
    assert_eq!(node.run("eth1 10.1.0.1", 500), "10.1.0.1 at 16");
    assert_eq!(
        node.run("eth1 10.1.0.1, eth0 10.0.0.2", 500),
        "10.0.0.2 at 2"
    );
}

#[test]
fn a_floating_address_is_used_only_while_the_nodes_own_is_gone() {
    let both = "eth0 10.0.0.100 0, eth0 10.0.0.1 0";
    let mut node = Model::on_default_route("eth0 10.0.0.1 0");
    assert_eq!(node.run(both, 500), "");
    assert_eq!(node.run("eth0 10.0.0.100 0", 500), "10.0.0.100 at 1");
    assert_eq!(node.run(both, 500), "10.0.0.1 at 2");
}

#[test]
fn a_stable_ipv6_address_replaces_a_temporary_or_deprecated_one() {
    let mut node = Model::start("- - eth0", "", "eth0 fd00::2 temporary").unwrap();
    assert_eq!(
        node.run("eth0 fd00::1 tentative, eth0 fd00::2 temporary", 500),
        ""
    );
    assert_eq!(
        node.run("eth0 fd00::2 temporary, eth0 fd00::1", 500),
        "fd00::1 at 2"
    );
    assert_eq!(node.run("eth0 fd01::1, eth0 fd00::1", 500), "");
    assert_eq!(
        node.run("eth0 fd01::1, eth0 fd00::1 deprecated", 500),
        "fd01::1 at 2"
    );
}

#[test]
fn a_late_ipv4_lease_moves_a_node_unless_its_cluster_is_on_ipv6() {
    for (members, expected) in [
        ("", "10.0.0.1 at 2"),
        ("fd00::2 10.0.0.3", "10.0.0.1 at 2"),
        ("fd00::2 fd00::3", ""),
    ] {
        let mut node = Model::start("- - eth0", "", "eth0 fd00::1").unwrap();
        node.members = ips(members);
        assert_eq!(
            node.run("eth0 fd00::1, eth0 10.0.0.1", 500),
            expected,
            "{members}"
        );
    }
}

#[test]
fn a_wrong_record_moves_no_working_node_and_a_settled_node_makes_no_lookup() {
    for wrong in ["10.1.0.1", "192.0.2.1", "127.0.1.1", "172.17.0.1"] {
        let mut node = Model::start("0.0.0.0 - -", "10.0.0.1", "eth0 10.0.0.1").unwrap();
        node.resolved = ips(wrong);
        assert_eq!(node.run("eth0 10.0.0.1, eth1 10.1.0.1 0", 500), "");
        assert_eq!(node.lookups, 0);
    }
}

#[test]
fn a_configured_advertised_address_is_bound_when_it_arrives() {
    let mut node = Model::start("- 10.0.0.100 -", "10.0.0.1", "eth0 10.0.0.1").unwrap();
    assert_eq!(
        node.run("eth0 10.0.0.1, eth0 10.0.0.100", 500),
        "10.0.0.100 at 2"
    );
    assert_eq!(node.tracker.choice().advertise.to_string(), "10.0.0.100");
}

/// A machine whose addresses come and go, change their status, and gain and lose default routes.
fn random_machine(rng: &mut fastrand::Rng) -> String {
    let mut lines = Vec::new();
    for (interface, addresses) in [
        ("eth0", "10.0.0.1 10.0.0.2"),
        ("eth0", "fd00::1 fd00::2"),
        ("eth1", "10.1.0.1"),
        ("eth1", "fd01::1"),
        ("virbr0", "10.2.0.1"),
    ] {
        let route = ["", "", "100", "600"][rng.usize(..4)];
        let route = if interface == "virbr0" { "" } else { route };
        let link = ["", "", "", "down"][rng.usize(..4)];
        for ip in addresses.split(' ') {
            let status = ["", "", "temporary", "deprecated", "tentative"][rng.usize(..5)];
            let status = if ip.contains(':') { status } else { "" };
            if rng.bool() {
                lines.push(format!("{interface} {ip} {route} {link} {status}"));
            }
        }
    }
    rng.shuffle(&mut lines);
    lines.join(", ")
}

#[test]
fn the_invariants_hold_in_random_histories() {
    const EVERY_ADDRESS: &str = "127.0.1.1 172.17.0.1 10.0.0.1 10.0.0.2 10.1.0.1 fd00::1 fd00::2";
    let settings = [
        ("0.0.0.0 - 0.0.0.0/0", ""),
        ("- - ::/0", ""),
        ("- - 10.0.0.0/8", ""),
        ("- - eth0", ""),
        (":: - -", "127.0.1.1"),
        ("- - -", EVERY_ADDRESS),
    ];
    let mut causes = BTreeSet::new();
    for seed in 0..1200 {
        let rng = &mut fastrand::Rng::with_seed(seed);
        let (settings, resolved) = settings[rng.usize(..settings.len())];
        let Some(mut node) = Model::start(settings, resolved, &random_machine(rng)) else {
            continue;
        };
        node.members = ips(["", "", "10.0.0.9", "fd00::9"][rng.usize(..4)]);
        let by_route = node.tracker.policy.follows_route(node.tracker.choice);
        let is_internal = |ip| ips("172.17.0.1 10.2.0.1").contains(&ip);
        let is_external = |ip: IpAddr| !ip.is_loopback() && !is_internal(ip);
        let (mut lost, mut last_offer) = (BTreeSet::new(), None);
        for step in 0..20 {
            node.set(&random_machine(rng));
            let (machine, members) = (node.interfaces.clone(), node.members.clone());
            let context = format!("seed {seed}, step {step}, {settings}: {machine:?}");
            let rank = |ip| Rank::of(ip, &machine, by_route);
            let works = |ip| is_external(ip) && rank(ip).is_usable();
            let leaves_cluster = |from: IpAddr, to: IpAddr| {
                let parts =
                    |it: &IpAddr| it.is_ipv4() == from.is_ipv4() && it.is_ipv4() != to.is_ipv4();
                works(from) && members.first().is_some_and(parts)
            };
            let loses_link = |from, to| works(from) && !rank(from).is_down && rank(to).is_down;
            let checks = [1, 1, 2, 5, SETTLED][rng.usize(..5)];
            for _ in 0..checks {
                let from = node.tracker.address();
                let offer = node.fresh(&node.tracker.former).map(|it| it.advertise);
                let earlier_offer = std::mem::replace(&mut last_offer, offer);
                let Some(to) = node.check() else { continue };
                assert!(rank(to).is_usable() && !to.is_loopback(), "{context}");
                assert!(is_external(to) || !is_external(from), "{context}");
                assert!(!leaves_cluster(from, to), "{context}");
                assert!(!loses_link(from, to), "{context}");
                if rank(from).is_down {
                    lost.insert(from);
                }
                assert!(!works(from) || earlier_offer == Some(to), "{context}");
                causes.insert(if !rank(from).is_usable() {
                    lost.insert(from);
                    "lost"
                } else if rank(to) < rank(from) {
                    "better"
                } else {
                    assert!(rank(to) == rank(from) && lost.remove(&to), "{context}");
                    "returned"
                });
            }
            if let Some(start) = node.fresh(&[]).filter(|_| checks == SETTLED) {
                let (own, start) = (node.tracker.address(), start.advertise);
                let is_refused = start.is_loopback()
                    || loses_link(own, start)
                    || (is_internal(start) && is_external(own))
                    || leaves_cluster(own, node.fresh(&node.tracker.former).unwrap().advertise);
                assert!(rank(own) == rank(start) || is_refused, "{own}: {context}");
                assert!((0..SETTLED).all(|_| node.check().is_none()), "{context}");
            }
        }
    }
    assert_eq!(causes, BTreeSet::from(["better", "lost", "returned"]));
}
