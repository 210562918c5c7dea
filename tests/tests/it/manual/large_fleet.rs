//! The page "Large fleets", with 48 processes and a real etcd. `production::fleet` runs its commands.

use std::fs;

use convoke_tests::cluster::wait_until_not_overloaded;
use convoke_tests::discovering::{LOOKOUTS, wait_until_resting};
use convoke_tests::server::Etcd;
use convoke_tests::{Fleet, Node, curl, eventually};

use super::{read, repository};
use crate::upgrades::rolling::released_binary;

/// Starts these hosts with one of the page's two files.
fn start(fleet: &Fleet, etcd: &Etcd, block: usize, hosts: impl Iterator<Item = u8>) -> Vec<Node> {
    let page = read(&repository().join("cli/docs/large-fleets.md"));
    let (text, _) = (page.split("```toml").nth(block + 1))
        .and_then(|rest| rest.split_once("```"))
        .expect("a block");
    let file = fleet.folder().join(format!("{block}.toml"));
    let text = text.replace("http://etcd.example.org:2379", &etcd.urls()[0]);
    let text = text.replace("@voter1", &format!("@{}", fleet.address(1)));
    fs::write(&file, text).expect("a writable folder");
    // All hosts have one host name here, so each gets its name from its launch.
    let launch = |n| fleet.launch_named(&format!("convoke@{}", fleet.address(n)));
    let args = ["--config", file.to_str().expect("a UTF-8 path")];
    Node::start_all(hosts.map(|n| {
        launch(n)
            .args(&args)
            .env("CONVOKE_CLUSTER_AUTOCLEAN", "20s")
    }))
}

fn wait_for_watchers(etcd: &Etcd, count: usize) {
    eventually(&format!("{count} watchers"), || {
        let metrics = curl(None, &[&format!("{}/metrics", etcd.urls()[0])])?;
        let mut lines = metrics.lines();
        match lines.find_map(|it| it.strip_prefix("etcd_debugging_mvcc_watcher_total ")) {
            Some(found) if found == count.to_string() => Ok(()),
            found => Err(format!("{found:?}")),
        }
    });
}

fn wait_until_ready(nodes: &[Node]) {
    eventually("all are ready", || nodes.iter().try_for_each(Node::ready));
}

/// Five voters and 43 workers, and the names of those that rest. The load on etcd stops growing at 32.
fn start_fleet(fleet: &Fleet) -> (Etcd, Vec<Node>, Vec<String>) {
    let etcd = Etcd::start(fleet);
    let mut nodes = start(fleet, &etcd, 0, 1..=5);
    wait_until_ready(&nodes);
    let mut resting = Vec::new();
    for hosts in [6..=32, 33..=48] {
        nodes.extend(start(fleet, &etcd, 1, hosts));
        wait_until_ready(&nodes);
        resting = wait_until_resting(&nodes);
        wait_for_watchers(&etcd, LOOKOUTS);
    }
    nodes[0].wait_for_metric("convoke_voters", 5..=5);
    (etcd, nodes, resting)
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn five_voters_and_workers_register_again_while_they_rest() {
    let fleet = Fleet::new();
    let (etcd, _nodes, resting) = start_fleet(&fleet);
    let key = format!("convokecl/shop/nodes/{}", resting[0]);
    let entry: serde_json::Value =
        serde_json::from_str(&etcd.ctl(&["get", &key, "-w", "json"])).expect("JSON");
    let lease = entry["kvs"][0]["lease"].as_i64().expect("a lease");
    etcd.ctl(&["lease", "revoke", &format!("{lease:x}")]);
    eventually("a resting node registers again", || {
        let keys = etcd.keys(&key);
        keys.contains(&key).ok_or(format!("{keys:?}"))
    });
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn five_voters_and_workers_replace_the_lookouts_that_crash() {
    let fleet = Fleet::new();
    let (etcd, mut nodes, resting) = start_fleet(&fleet);
    let mut workers = nodes.split_off(5);
    workers.sort_by_key(|node| !resting.contains(&node.name));
    Node::kill_together(&mut workers.split_off(33));
    nodes.extend(workers);
    wait_until_resting(&nodes);
    wait_for_watchers(&etcd, LOOKOUTS);
}

#[test]
#[ignore = "starts 48 processes; tests/run --long runs it"]
fn five_voters_stay_ready_without_etcd_and_without_any_worker() {
    let fleet = Fleet::new();
    let (mut etcd, mut nodes, resting) = start_fleet(&fleet);
    let last_event = |node: &Node| node.events().last().expect("an event").seq;
    let marks: Vec<_> = nodes[..5].iter().map(last_event).collect();
    etcd.kill(0);
    let lookout = nodes.iter().find(|node| !resting.contains(&node.name));
    (lookout.expect("a lookout")).wait_for_status_line(&["discovery_failing"]);

    wait_until_not_overloaded(&nodes[..5]);
    Node::kill_together(&mut nodes.split_off(5));
    eventually("the workers are reaped", || {
        assert_eq!(nodes.iter().try_for_each(Node::ready), Ok(()));
        let listed = nodes[0].status()?.members.len();
        (listed == 5).ok_or(format!("{listed} members"))
    });
    // The events also show a gap between two polls.
    for (node, mark) in nodes.iter().zip(marks) {
        let events = node.events_since(mark);
        assert!(
            events.iter().all(|it| it.event != "quorum_lost"),
            "{events:?}"
        );
    }
}

#[test]
fn the_voters_stay_ready_when_more_workers_than_voters_are_killed() {
    let fleet = Fleet::new();
    let etcd = Etcd::start(&fleet);
    let (voters, mut workers) = (
        start(&fleet, &etcd, 0, 1..=3),
        start(&fleet, &etcd, 1, 4..=7),
    );
    wait_until_ready(&workers);
    workers[0].convoke(&["kv", "put", "k", "v"]).expect_code(0);
    voters[0].wait_for_status_line(&["3 running that may vote, but cluster.expect is 5"]);
    voters[0].wait_for_metric("convoke_voters", 3..=3);
    Node::kill_together(&mut workers);
    for worker in &workers {
        voters[0].wait_for_state(&worker.name, "failed");
    }
    wait_until_ready(&voters);

    // One command removes them all, and continues after a wrong name.
    let mut command = vec!["cluster", "force-leave", "nobody@h"];
    command.extend(workers.iter().map(|node| node.name.as_str()));
    let removed = voters[0].convoke(&command);
    assert_eq!(removed.code, Some(1), "{removed:?}");
    assert!(removed.stderr.contains("\nnobody@h: "), "{removed:?}");
    assert_eq!(
        removed.stdout.matches("stopped_nodes: []").count(),
        1,
        "{removed:?}"
    );
    assert_eq!(voters[0].view().members.len(), 3);
}

#[test]
fn a_recovery_by_force_leave_survives_a_crash_right_after_it() {
    let mut nodes = Fleet::new().start_cluster(3);
    nodes[0].wait_for_metric("convoke_voters", 3..=3);
    Node::kill_together(&mut nodes[1..]);
    nodes[0].wait_for_metric("convoke_quorum", 0..=0);
    nodes[0]
        .convoke(&[
            "cluster",
            "force-leave",
            "--without-quorum",
            &nodes[1].name,
            &nodes[2].name,
        ])
        .expect_code(0);
    nodes[0].kill();
    nodes[0].restart_as(|launch| launch);
    wait_until_ready(&nodes[..1]);
}

#[test]
fn one_command_removes_several_members_through_a_released_agent() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let mut nodes = fleet.start_cluster(3);
    nodes[0].terminate();
    nodes[0].restart_as(|launch| launch.binary(Some(&*released)));
    wait_until_ready(&nodes);
    let names = [&nodes[1].name, "nobody@h", &nodes[2].name];
    let removed = fleet.convoke(
        &[
            &["--node", &nodes[0].name, "cluster", "force-leave"],
            &names[..],
        ]
        .concat(),
    );
    removed.expect_code(1).expect_complaint(&["\nnobody@h: "]);
    assert_eq!(nodes[0].view().members.len(), 1);
}

#[test]
fn workers_get_no_vote_through_a_rollback_and_an_upgrade() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let etcd = Etcd::start(&fleet);
    let mut nodes = start(&fleet, &etcd, 0, 1..=3);
    nodes.extend(start(&fleet, &etcd, 1, 4..=5));
    wait_until_ready(&nodes);
    for binary in [Some(&*released), None] {
        for n in [0, 3] {
            nodes[n].terminate();
            nodes[n].restart_as(|launch| launch.binary(binary));
        }
        Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
        for node in &nodes {
            node.wait_for_metric("convoke_voters", 3..=3);
        }
        wait_until_ready(&nodes);
    }
}
