//! Rolling upgrades and rollbacks between the previous release and the current build.

mod elections;
pub(super) mod services;
mod voting;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use convoke_tests::{
    Fleet, Host, Launch, Node, Run, eventually, run, run_within, throughout,
    without_package_variables,
};
use serde_json::Value;

use crate::services::elections::Process;

const BUILD_LIMIT: Duration = Duration::from_secs(1800);
/// Long enough for an unanswered probe to become a failure with the default timers.
const OBSERVATION: Duration = Duration::from_secs(15);

#[test]
fn a_rolling_upgrade_and_rollback_cause_no_false_failure() {
    let released = released_binary();
    let fleet = Fleet::new();
    let mut nodes = start_cluster(&fleet, &[Some(&*released); 5]);
    let cluster = nodes[0].view().cluster.id;

    for binary in [None, Some(&*released)] {
        for n in 0..nodes.len() {
            // Check now, because a restart clears the node's events.
            assert_no_failure(&nodes[n]);
            assert_eq!(nodes[n].terminate().0, Some(0));
            for peer in nodes.iter().filter(|peer| peer.name != nodes[n].name) {
                peer.wait_for_state(&nodes[n].name, "left");
                assert_eq!(ready(peer), Ok(()));
            }
            // There are no seeds: the node rejoins from the other version's state.json.
            nodes[n].restart_as(|launch| launch.binary(binary));
            wait_until_healthy(&nodes);
            assert_eq!(nodes[n].view().cluster.id, cluster);
            assert_profile_spread(&nodes[n], &nodes);
            assert_rpcs_work(&nodes);
            if n == nodes.len() / 2 {
                throughout("the mixed cluster is ready", OBSERVATION, || {
                    nodes.iter().try_for_each(ready)
                });
            }
        }
    }
    nodes.iter().for_each(assert_no_failure);
}

#[test]
fn with_short_timers_an_upgrade_and_a_rollback_cost_no_quorum() {
    let released = released_binary();
    let fleet = Fleet::new();
    let timers = ["--set", "detector.suspicion_max=4s"];
    let start = |n| launch(&fleet, n, Some(&released)).unhurried().args(&timers);
    let mut nodes = start_joined((1..=3).map(start));
    for binary in [None, Some(&*released)] {
        for n in 0..nodes.len() {
            let losses = |node: &Node| {
                let events = node.events().into_iter();
                events.filter(|it| it.event == "quorum_lost").count()
            };
            let others = [(n + 1) % 3, (n + 2) % 3];
            let before = others.map(|other| losses(&nodes[other]));
            assert_eq!(nodes[n].terminate().0, Some(0));
            nodes[n].restart_as(|launch| launch.binary(binary));
            wait_until_healthy(&nodes);
            if n == 0 && binary.is_none() {
                // For longer than the bound, only released nodes answer the quorum check.
                throughout("the mixed cluster is ready", Duration::from_secs(9), || {
                    nodes.iter().try_for_each(ready)
                });
            }
            assert_eq!(others.map(|other| losses(&nodes[other])), before);
        }
    }
}

#[test]
fn measure_times_the_members_of_both_versions() {
    let released = released_binary();
    let (old, new) = (Some(&*released), None);
    let nodes = start_cluster(&Fleet::new(), &[new, old, old, new, old, new]);
    for origin in &nodes[..2] {
        let report = json(&origin.convoke(&["measure", "--markers", "3", "--json"]));
        let reached = nodes.len() - 1;
        assert_eq!(report["all"]["time_ms"]["samples"], 3 * reached);
    }
    wait_until_healthy(&nodes);
    for node in &nodes {
        assert_no_failure(node);
        assert!(!node.log().contains("invalid packet"), "{}", node.log());
    }
}

#[test]
fn a_crashed_node_is_detected_and_returns_as_the_other_version() {
    let released = released_binary();
    let (old, new) = (Some(&*released), None);
    let mut nodes = start_cluster(&Fleet::new(), &[old, new, old, new]);
    for (n, binary) in [(0, new), (1, old)] {
        eventually("the node has stored a peer", || {
            let state = std::fs::read_to_string(nodes[n].data_dir().join("state.json")).unwrap();
            state.contains(&nodes[2].name).ok_or(state)
        });
        nodes[n].kill();
        for peer in nodes.iter().filter(|peer| peer.name != nodes[n].name) {
            peer.wait_for_state(&nodes[n].name, "failed");
            eventually("the majority is ready", || ready(peer));
        }
        nodes[n].restart_as(|launch| launch.binary(binary));
        wait_until_healthy(&nodes);
    }
}

#[test]
fn each_command_line_operates_a_node_of_the_other_version() {
    let released = released_binary();
    for [client, server] in [[Some(&*released), None], [None, Some(&*released)]] {
        let fleet = Fleet::new();
        let nodes =
            start_joined((1..).zip([server, client, client]).map(|(n, binary)| {
                launch(&fleet, n, binary).args(&["--handler", "query:echo=cat"])
            }));
        let peer = nodes[1].name.as_str();
        let command = |binary| launch(&fleet, 1, binary).command(&["--node", &nodes[0].name]);
        let watch = Process::start(command(client).args(["kv", "watch"]));
        watch.wait_for("caught up");
        assert_held_tag_spreads(command(client), &nodes);
        let diagnosis = json(&run(command(client).args(["diagnose", peer, "--json"])));
        let steps = diagnosis["steps"].as_array().unwrap();
        let rpc = steps.iter().find(|step| step["step"] == "rpc").unwrap();
        assert_eq!(rpc["outcome"], "ok", "{diagnosis}");
        for (action, expected) in [("enable", 1), ("disable", 0)] {
            run(command(client).args(["maintenance", action])).expect_code(0);
            assert_eq!(nodes[0].metric("convoke_maintenance"), Ok(expected));
        }
        let backup = fleet.folder().join("backup.json");
        std::fs::write(&backup, r#"[{"key": "imported", "value": "1"}]"#).unwrap();
        for args in [
            &["cluster", "status", "--wait-converged"][..],
            &["members"],
            &["health", "--serving", "--wait", "1m"],
            &["services"],
            &["services", "--all"],
            &["kv", "put", "mode", "on"],
            &["kv", "get", "mode"],
            &["kv", "import", &backup.to_string_lossy()],
            &["kv", "list"],
            &["kv", "delete", "mode"],
            &["event", "deploy"],
            &["query", "echo", "hello", "--timeout", "40s"],
            &["measure", "--markers", "1"],
            &["owner", "key"],
            &["lead", "job", "--", "true"],
            &["leader"],
            &["credentials"],
            &["why", peer],
            &["diagnose", peer],
            &["cluster", "force-leave", &nodes[2].name],
            &["cluster", "leave"],
            &["cluster", "join", peer],
        ] {
            run(command(client).args(args)).expect_code(0);
        }
        watch.wait_for("put mode = on");
        watch.wait_for("put imported = 1");
        wait_until_healthy(&nodes[..2]);
    }
}

#[test]
fn the_versions_discover_each_other_by_multicast() {
    let released = released_binary();
    let (fleet, host) = (Fleet::new(), Host::new());
    let nodes = [(1, Some(&*released)), (2, None)].map(|(n, binary)| {
        launch(&fleet, n, binary)
            .on(&host)
            .args(&["--discovery", "mcast", "--set", "cluster.mcast.iface=lo"])
            .start()
    });
    wait_until_healthy(&nodes);
}

pub(crate) fn released_binary() -> PathBuf {
    let mut script = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/released-binary"));
    let built = run_within(without_package_variables(&mut script), BUILD_LIMIT);
    built.expect_code(0).stdout.trim_end().into()
}

fn launch(fleet: &Fleet, n: u8, binary: Option<&Path>) -> Launch {
    let tag = format!("owner={}", fleet.name(n));
    fleet.launch(n).binary(binary).args(&["--tag", &tag])
}

fn start_cluster(fleet: &Fleet, binaries: &[Option<&Path>]) -> Vec<Node> {
    let launches = (1..).zip(binaries);
    start_joined(launches.map(|(n, &binary)| launch(fleet, n, binary)))
}

/// Each node joins through the previous one.
pub(super) fn start_joined(launches: impl Iterator<Item = Launch>) -> Vec<Node> {
    let nodes: Vec<Node> = launches.map(Launch::start).collect();
    for pair in nodes.windows(2) {
        pair[1].join(&pair[0].name);
    }
    wait_until_healthy(&nodes);
    nodes
}

fn ready(node: &Node) -> Result<(), String> {
    let cluster = node.status()?.cluster;
    if !cluster.quorum || cluster.down.is_some() {
        return Err(format!("{}: {cluster:?}", node.name));
    }
    node.ready()
}

pub(super) fn wait_until_healthy(nodes: &[Node]) {
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    eventually("every node has quorum and is ready", || {
        nodes.iter().try_for_each(ready)
    });
}

pub(super) fn assert_no_failure(node: &Node) {
    assert_no_failure_after(node, None);
}

/// Ignores the node's events up to the sequence number `seen`.
pub(super) fn assert_no_failure_after(node: &Node, seen: Option<u64>) {
    let events = node.events();
    assert!(events.iter().any(|event| event.event == "member_joined"));
    let alarms = ["member_failed", "partition_detected", "downed", "missed"];
    let mut later = events.iter().filter(|event| Some(event.seq) > seen);
    let alarm = later.find(|event| alarms.contains(&&*event.event));
    assert!(alarm.is_none(), "{} reported {alarm:?}", node.name);
}

fn assert_profile_spread(restarted: &Node, nodes: &[Node]) {
    let printed = restarted.convoke(&["--version"]).stdout;
    for view in nodes.iter().map(Node::view) {
        let member = view.member(&restarted.name).expect("the cluster converged");
        assert_eq!(printed.split_whitespace().nth(1), Some(&*member.version));
        assert_eq!(member.tags["owner"], restarted.name);
    }
}

/// Holds a tag on the first node with `convoke run`, whose check passes, and then kills that process.
fn assert_held_tag_spreads(mut convoke: Command, nodes: &[Node]) {
    let wait_for_tag = |expected: Option<&str>| {
        eventually(&format!("every node has the tag {expected:?}"), || {
            nodes.iter().try_for_each(|node| {
                let view = node.status()?;
                let tags = &view.member(&nodes[0].name).expect("it has joined").tags;
                (tags.get("role").map(String::as_str) == expected)
                    .ok_or_else(|| format!("{}: {tags:?}", node.name))
            })
        });
    };
    let line = "run --tag role=web --check-command true --check-passes 1 -- sleep 600";
    let holder = Process::start(convoke.args(line.split(' ')));
    wait_for_tag(Some("web"));
    drop(holder);
    wait_for_tag(None);
}

/// Sends RPCs from the first and the last node, which run different versions while the cluster is mixed.
fn assert_rpcs_work(nodes: &[Node]) {
    for node in [&nodes[0], &nodes[nodes.len() - 1]] {
        node.convoke(&["cluster", "status", "--wait-converged"])
            .expect_code(0);
        eventually("every node answers the Why RPC", || {
            let account = json(&node.convoke(&["why", &nodes[1].name, "--json"]));
            let asked = account["asked"].as_array().expect("a list of nodes");
            let answered = asked.iter().filter(|peer| peer["error"].is_null()).count();
            (answered == nodes.len()).ok_or(account.to_string())
        });
    }
}

fn json(run: &Run) -> Value {
    serde_json::from_str(&run.expect_code(0).stdout).expect("--json prints JSON")
}
