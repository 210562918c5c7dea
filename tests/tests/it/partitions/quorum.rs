//! Which side has quorum under each rule. Rules are set per node, so one partition tests them all.

use convoke_tests::cluster::start_last_first;
use convoke_tests::{Cut, Hosts, Launch, Network, Node, eventually};

/// The values of `cluster.quorum` and `cluster.quorum_tie`, assigned to the hosts in rotation.
const RULES: [(&str, &str); 4] = [
    ("majority", "none"),
    ("majority", "oldest"),
    ("static:4", "none"),
    ("none", "none"),
];

fn rule(host: u8) -> (&'static str, &'static str) {
    RULES[usize::from(host - 1) % RULES.len()]
}

/// Whether a node should have quorum on a side with `present` of the eight members.
fn has_quorum(rule: (&str, &str), present: usize, oldest: bool) -> bool {
    match rule {
        ("none", _) => true,
        ("static:4", _) => present >= 4,
        (_, "oldest") if present == 4 => oldest,
        _ => present > 4,
    }
}

#[test]
fn each_rule_says_which_side_has_quorum_in_status_events_and_readiness() {
    let network = Network::new(8);
    let hosts = (1..=8).map(|n| {
        let (quorum, tie) = rule(n);
        let launch: Launch = network.launch(n).env("CONVOKE_CLUSTER_QUORUM", quorum);
        // Otherwise the side that wins the tie can vote the other out, and all its nodes regain quorum.
        let launch = launch.env("CONVOKE_CLUSTER_AUTOCLEAN", "never");
        launch.env("CONVOKE_CLUSTER_QUORUM_TIE", tie)
    });
    let nodes = start_last_first(hosts.collect());
    let shows = |host: u8, quorum: bool| {
        let node = &nodes[usize::from(host) - 1];
        let seen = node.status()?;
        let ready = node.ready();
        let told = |ready: &Result<(), String>| match ready {
            Ok(()) => quorum,
            Err(reason) => !quorum && reason.contains("503") && reason.contains("no quorum"),
        };
        (seen.cluster.quorum == quorum && told(&ready))
            .ok_or_else(|| format!("{:?} {ready:?} {seen:#?}", rule(host)))
    };
    let cuts: [[Hosts; 2]; 2] = [[1..=4, 5..=8], [1..=3, 4..=8]];
    for sides in &cuts {
        let last = |node: &Node| node.events().last().map_or(0, |event| event.seq);
        let marks: Vec<u64> = nodes.iter().map(last).collect();
        network.cut(&Cut::sides(sides));
        let keeps = |host: u8| {
            let side = sides.iter().find(|side| side.contains(&host));
            let side = side.expect("it is on a side");
            has_quorum(rule(host), side.len(), side.contains(&8))
        };
        eventually("each node's quorum follows its rule", || {
            (1..=8).try_for_each(|host| {
                let seen = nodes[usize::from(host) - 1].status()?;
                let cut = seen.cluster.partition.is_some();
                cut.ok_or_else(|| format!("{seen:#?}"))?;
                shows(host, keeps(host))
            })
        });
        network.mend();
        Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
        eventually("all have quorum again", || {
            (1..=8).try_for_each(|host| shows(host, true))
        });
        for (host, (node, mark)) in (1..).zip(nodes.iter().zip(marks)) {
            let mut events = node.events_since(mark);
            events.retain(|event| event.event.starts_with("quorum_"));
            let told: Vec<_> = events.iter().map(|event| event.event.as_str()).collect();
            let expected: &[&str] = match keeps(host) {
                true => &[],
                false => &["quorum_lost", "quorum_gained"],
            };
            assert_eq!(told, expected, "{:?} on {}", rule(host), node.name);
        }
    }
}
