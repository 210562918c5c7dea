//! Tokens and leases through recoveries, restores, joins, broken links and slow disks.

use std::fs;
use std::time::Duration;

use convoke_tests::{Cut, Disk, Fleet, Launch, Network, Node, eventually, throughout};

use super::{HOLD, Process, is_running, single};

/// Leads once, and returns the token.
fn token_of(node: &Node) -> u64 {
    let mut lead = Process::lead(node, "2s", r#"echo "token $CONVOKE_FENCING_TOKEN""#);
    assert_eq!(lead.exit_code(), Some(0), "{}", lead.output());
    lead.number("token", 0)
}

#[test]
fn tokens_rise_when_a_stale_node_recovers_alone() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(4);
    nodes[3].terminate();
    Node::wait_until_voters(&nodes[..3]);
    let before = token_of(&nodes[0]);
    Node::kill_together(&mut nodes[..3]);
    // An hour has passed.
    nodes[3].restart_as(|launch| launch.with_clock(3600));
    for lost in &nodes[..3] {
        let removal = nodes[3].convoke(&["cluster", "force-leave", "--without-quorum", &lost.name]);
        removal.expect_code(0);
    }
    let after = token_of(&nodes[3]);
    assert!(after > before, "{before}, then {after}");
}

#[test]
fn tokens_rise_after_a_restore_although_one_clock_is_years_ahead() {
    const TEN_YEARS: i64 = 10 * 365 * 24 * 3600;
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(3);
    token_of(&nodes[0]);
    let state = |node: &Node| node.data_dir().join("state.json");
    let backups = Vec::from_iter(nodes.iter().map(|node| fs::read(state(node)).unwrap()));
    let before = nodes.iter().map(token_of).max().unwrap();
    Node::kill_together(&mut nodes);
    for (node, backup) in nodes.iter().zip(backups) {
        fs::write(state(node), backup).unwrap();
    }
    // An hour has passed.
    for (node, offset) in nodes.iter_mut().zip([3600, 3600, 3600 + TEN_YEARS]) {
        node.restart_as(|launch| launch.with_clock(offset));
    }
    Node::wait_until_one(&Vec::from_iter(&nodes));
    let step = Duration::from_micros(token_of(&nodes[1]).saturating_sub(before));
    assert!((3000..4000).contains(&step.as_secs()), "{step:?}");
}

#[test]
fn a_join_waits_for_the_command_of_a_leader_and_a_refused_one_leaves_it_running() {
    let fleet = Fleet::new();
    let (leader, other) = (single(fleet.launch(1)).start(), fleet.start(2));
    let lingers = r#"trap 'sleep 1; echo ended; exit' TERM; echo "token $CONVOKE_FENCING_TOKEN"; sleep 600 & wait"#;
    let first = Process::lead(&leader, "60s", lingers);
    let before = first.number("token", 0);
    let second = Process::lead(&other, "60s", HOLD);
    second.wait_for("this node is not in a cluster");
    let refused = leader.convoke(&["cluster", "join", &fleet.name(3)]);
    assert_ne!(refused.code, Some(0));
    assert!(!first.output().contains("ended"), "{}", first.output());
    leader.join(&other.name);
    assert!(first.output().contains("ended"), "{}", first.output());
    let after = super::without_expiry(|| {
        eventually("one of them leads", || {
            let leads = leader.convoke(&["leader", "job"]).stdout;
            let token = leads
                .split_whitespace()
                .nth(1)
                .and_then(|it| it.parse::<u64>().ok());
            token.ok_or(leads)
        })
    });
    assert!(after > before, "{before}, then {after}");
}

/// The link breaks before the election, so the far node can learn of the leader only through the
/// third node. The scenarios in `elections::continuity` follow it through many renewals.
#[test]
fn a_node_behind_a_broken_link_names_the_leader_and_writes_nothing() {
    let network = Network::new(3);
    let nodes = network.start_cluster_as(Launch::tolerating_silence);
    network.cut(&Cut::between(&(1..=1), &(3..=3)));
    let leader = Process::lead(&nodes[0], "60s", HOLD);
    let token = leader.number("token", 0);
    let knows = || {
        let known = nodes[2].convoke(&["leader", "job"]);
        let expected = format!("{} {token}\n", nodes[0].name);
        (known.stdout == expected).ok_or(format!("{known:?}"))
    };
    eventually("the far node learns of the leader", knows);
    let candidate = Process::lead(&nodes[2], "60s", HOLD);
    candidate.wait_for(&format!("{} leads", nodes[0].name));
    let tokens = || {
        let state = fs::read_to_string(nodes[2].data_dir().join("state.json")).unwrap();
        let state: serde_json::Value = serde_json::from_str(&state).unwrap();
        state["state"]["votes"]["ledger"]["tokens"]["job"].as_u64()
    };
    throughout(
        "it claims nothing",
        Duration::from_secs(5),
        || match tokens().filter(|&stored| stored > token) {
            Some(stored) => Err(format!("it stored {stored} after {token}")),
            None => knows(),
        },
    );
}

/// The disk hangs for longer than the lease, so the result does not depend on a flush racing a renewal.
/// The scenarios in `elections::continuity` cover the shortest lease.
#[test]
fn a_command_outlives_a_join_and_a_leave_on_slow_disks() {
    const LEASE: Duration = Duration::from_secs(12);
    const FLUSH: Duration = Duration::from_millis(400);
    let (fleet, disk) = (Fleet::new(), Disk::new());
    let launch = |n| {
        fleet
            .launch(n)
            .on_disk(&disk)
            .unhurried()
            .tolerating_silence()
    };
    let mut nodes = vec![single(launch(1)).start(), launch(2).start()];
    let lead = Process::lead(&nodes[0], &format!("{LEASE:?}"), HOLD);
    let pid = lead.number("pid", 0);
    let outlives_a_lease = || {
        throughout("the command runs", LEASE, || {
            is_running(pid).ok_or_else(|| lead.output())
        });
    };
    disk.slow(FLUSH);
    Node::form_cluster(&nodes);
    disk.hang();
    let _write = Process::start(&mut nodes[0].command(&["kv", "put", "k", "v"]));
    outlives_a_lease();
    disk.slow(FLUSH);
    let leaver = nodes.pop().unwrap();
    leaver.convoke(&["cluster", "leave"]).expect_code(0);
    Node::wait_until_voters(&nodes);
    outlives_a_lease();
}
