//! A command says what has happened, also if that is more than its exit code suggests.

use std::fs;

use convoke_tests::{Fleet, Node, TIMEOUT, eventually, run_within};

use super::slips::hanging_join;
use crate::services::{output, wait_for_output};

/// Starts a node that is its own seed, and writes a key.
fn own_seed(fleet: &Fleet, n: u8) -> Node {
    let node = fleet.launch(n).args(&["--seed", &fleet.name(n)]).start();
    eventually("the node is ready", || node.ready());
    output(&node, &["kv", "put", "db", "trial"]);
    node
}

#[test]
fn a_join_that_took_effect_but_was_not_stored_tries_no_further_target() {
    let fleet = Fleet::new();
    let [node, first, second] = [1, 2, 3].map(|n| fleet.start(n));
    first.freeze();
    let mut command = node.command(&["cluster", "join", &first.name, &second.name]);
    let join = std::thread::spawn(move || run_within(&mut command, TIMEOUT));
    eventually("the join has begun", || match node.ready() {
        Err(reason) if reason.contains("joining or leaving") => Ok(()),
        other => Err(format!("{other:?}")),
    });
    eventually("the state cannot be written", || {
        fs::create_dir(node.data_dir().join("state.json.new")).map_err(|error| error.to_string())
    });
    first.thaw();
    let join = join.join().unwrap();
    join.expect_code(1).expect_complaint(&["took effect"]);
    assert!(!join.stderr.contains("none of the nodes"), "{join:?}");
    node.wait_for_state(&first.name, "alive");
    second.expect_alone();
}

#[test]
fn no_join_of_a_ring_reports_success_for_a_lone_node() {
    for _ in 0..4 {
        let fleet = Fleet::new();
        let nodes = Node::start_all((1..=4).map(|n| fleet.launch(n)));
        let join = |n: usize| {
            let target = &nodes[(n + 1) % 4].name;
            nodes[n].convoke_in_background(&["cluster", "join", target])
        };
        for (node, join) in nodes.iter().zip([0, 1, 2, 3].map(join)) {
            let said = join.wait_with_output().unwrap().stdout;
            let said = String::from_utf8_lossy(&said);
            let alone = format!("running_nodes: [{}]", node.name);
            assert!(!said.contains(&alone), "{said}");
        }
        for node in &nodes {
            eventually("the node is ready", || node.ready());
        }
    }
}

#[test]
fn a_failed_join_changes_no_key() {
    let fleet = Fleet::new();
    let node = own_seed(&fleet, 1);
    let peer = own_seed(&fleet, 2);
    let (join, _target) = hanging_join(&fleet, |args| node.convoke_in_background(args));
    peer.join(&node.name);
    let failed = join.wait_with_output().unwrap();
    let said = String::from_utf8_lossy(&failed.stderr);
    assert_eq!(failed.status.code(), Some(1), "{said}");
    assert!(!said.contains("replaced"), "{said}");
    wait_for_output(&node, &["kv", "get", "db"], "trial");
    assert!(!node.data_dir().join("kv-backup-1.json").exists());
}

#[test]
#[ignore = "waits 25 s for a command's time limit: tests/run --long"]
fn a_command_that_times_out_says_that_the_change_may_still_happen() {
    let fleet = Fleet::new();
    let node = fleet.start(1);
    node.freeze();
    let leave = run_within(&mut node.command(&["cluster", "leave"]), TIMEOUT);
    leave
        .expect_code(1)
        .expect_complaint(&["did not respond", "may still happen"]);
}

#[test]
fn a_join_names_a_host_that_joined_this_node_meanwhile() {
    let fleet = Fleet::new();
    let [target, node, follower] = [1, 2, 3].map(|n| fleet.start(n));
    target.freeze();
    let join = node.convoke_in_background(&["cluster", "join", &target.name]);
    node.wait_for_metric("convoke_sent_bytes_total", 1..);
    follower.join(&node.name);
    target.thaw();
    let joined = join.wait_with_output().unwrap();
    // On a slow machine, the first join times out.
    let said = if joined.status.success() {
        String::from_utf8_lossy(&joined.stdout).into_owned()
    } else {
        node.join(&target.name).stdout
    };
    let note = format!("has left the cluster of {}", follower.name);
    assert!(said.contains(&note), "{said}");
}
