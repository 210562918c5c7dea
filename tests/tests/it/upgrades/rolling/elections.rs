//! Elections and crash hints between the previous release and the current build.

use std::path::Path;

use convoke_tests::{Fleet, Node, eventually};

use super::{json, launch, released_binary, start_joined, wait_until_healthy};
use crate::services::elections::Process;

/// A job that takes a file lock and appends its fencing token to a file. If another leader's job
/// still holds the lock, it also appends `overlap`.
const JOB: &str = r#"exec 9>>lock; flock -n 9 || echo overlap >>tokens; echo "$CONVOKE_FENCING_TOKEN" >>tokens; exec sleep 600"#;

/// Floors for the tokens, both far above the tokens that a clock gives.
const FLOORS: [u64; 2] = [6_000_000_000_000_000, 7_000_000_000_000_000];

#[test]
fn keys_stay_tokens_rise_and_terms_do_not_overlap_through_an_upgrade_and_a_rollback() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let mut nodes = start_joined((1..=3).map(|n| launch(&fleet, n, Some(&released))));
    Node::wait_until_voters(&nodes);
    let tokens = || {
        let text = std::fs::read_to_string(fleet.folder().join("tokens")).unwrap_or_default();
        Vec::from_iter(text.lines().map(|line| line.parse::<u64>().expect(&text)))
    };
    // Each node is the leader at the time it is stopped, so its successor is elected while the
    // versions are mixed.
    let lead = |node: &Node| {
        let (terms, process) = (tokens().len(), Process::lead(node, "5s", JOB));
        (terms, process)
    };
    let wait_for_term = |(terms, process): (usize, Process)| {
        eventually("the candidate leads", || {
            (tokens().len() > terms).ok_or(process.output())
        });
        process
    };
    let mut floor = raise_floor(&nodes[1], FLOORS[0]);
    let mut last_writer = put_own_name(&nodes[0]);
    let mut leader = wait_for_term(lead(&nodes[0]));
    assert!(tokens()[0] > floor, "{:?}", tokens());
    for binary in [None, Some(&*released)] {
        if binary.is_some() {
            floor = raise_floor(&nodes[1], FLOORS[1]);
        }
        for n in 0..3 {
            let successor = lead(&nodes[(n + 1) % 3]);
            successor.1.wait_for("waiting to lead");
            assert_eq!(nodes[n].terminate().0, Some(0));
            leader = wait_for_term(successor);
            nodes[n].restart_as(|launch| launch.binary(binary));
            wait_until_healthy(&nodes);
            Node::wait_until_voters(&nodes);
            wait_until_all_name(&nodes, *tokens().last().unwrap());
            let read = nodes[n].convoke(&["kv", "get", "writer"]);
            assert_eq!(read.expect_code(0).stdout, last_writer);
            last_writer = put_own_name(&nodes[(n + 1) % 3]);
            assert!(*tokens().last().unwrap() > floor, "{:?}", tokens());
            if n == 0 {
                // The leader's node runs the other version.
                let terms = tokens().len();
                let step_down = ["leader", "job", "--step-down"];
                nodes[n].convoke(&step_down).expect_code(0);
                leader = wait_for_term((terms, leader));
            }
        }
    }
    drop(leader);
    assert!(
        tokens().len() >= 7 && tokens().is_sorted_by(|a, b| a < b),
        "{:?}",
        tokens()
    );
}

#[test]
fn a_lone_node_continues_the_tokens_of_the_other_version() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let launch = launch(&fleet, 1, Some(&released));
    let mut node = launch.env("CONVOKE_CLUSTER_EXPECT", "1").start();
    wait_until_healthy(std::slice::from_ref(&node));
    let floor = raise_floor(&node, FLOORS[0]);
    let binaries: [Option<&Path>; 3] = [None, Some(&released), None];
    let tokens = binaries.map(|binary| {
        let run = node.convoke(&[
            "lead",
            "job",
            "--lease",
            "1s",
            "--",
            "printenv",
            "CONVOKE_FENCING_TOKEN",
        ]);
        let token = json(&run).as_u64().expect("a token");
        node.kill();
        node.restart_as(|launch| launch.binary(binary));
        token
    });
    assert!(tokens[0] > floor, "{tokens:?}");
    assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
}

#[test]
fn each_version_takes_crash_hints_from_the_other() {
    let released = released_binary();
    for binaries in [[None, Some(&*released)], [Some(&*released), None]] {
        let fleet = Fleet::new();
        let launch = |(n, binary)| launch(&fleet, n, binary).tolerating_silence();
        let mut nodes = start_joined((1..).zip(binaries).map(launch));
        crate::membership::crash_hints::wait_for_metric(
            &nodes[..1],
            crate::membership::crash_hints::CONNECTIONS,
            1,
        );
        nodes[1].kill();
        crate::membership::crash_hints::wait_for_metric(
            &nodes[..1],
            crate::membership::crash_hints::HINTS,
            1,
        );
    }
}

/// Writes a key, which the node has to hand over when it stops. Returns the value.
fn put_own_name(node: &Node) -> String {
    node.convoke(&["kv", "put", "writer", &node.name])
        .expect_code(0);
    node.name.clone()
}

/// Returns the floor that the node reports, which later tokens must exceed.
fn raise_floor(node: &Node, token: u64) -> u64 {
    let run = node.convoke(&["leader", "--json", "--raise-floor", &token.to_string()]);
    let floor = json(&run)["floor"].as_u64().expect("a floor");
    assert!(floor >= token, "{floor}");
    floor
}

fn wait_until_all_name(nodes: &[Node], token: u64) {
    for node in nodes {
        eventually(&format!("{} names the leader", node.name), || {
            let leader = node.api().json("/v1/elections/job")?;
            (leader["token"] == token).ok_or(leader.to_string())
        });
    }
}
