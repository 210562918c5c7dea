//! An upgrade and a rollback of a cluster whose tables of past writers and of removals are full.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::time::{Duration, SystemTime};

use convoke_tests::{Fleet, Node, eventually, throughout};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use super::rolling::services::{put, wait_for_keys};
use super::rolling::{
    assert_no_failure, assert_no_failure_after, released_binary, start_joined, wait_until_healthy,
};

/// A few more than the default `writers_max`.
const PAST_WRITERS: u64 = 8300;
const TOMBSTONES_MAX: usize = 65_536;
const LIMIT_KEY: &str = "detector.tombstones_max";

#[test]
#[ignore = "long: the scenarios of many_removals and aging cover the limits"]
fn an_upgrade_and_a_rollback_lose_no_key_and_no_member() {
    let released = released_binary();
    let fleet = Fleet::new();
    let mut nodes = start_joined((1..=3).map(|n| fleet.launch(n).binary(Some(&released))));
    // All at once: fetching that many removals would stall an unoptimized release until it is declared failed.
    restart_after(&mut nodes, 0..3, add_removals);
    // The first node to start reports a partition if the others take long to load their state.
    let last_event = |node: &Node| node.events().last().map(|event| event.seq);
    let set_up: Vec<_> = nodes.iter().map(last_event).collect();
    remove_a_member(&fleet, 4, &nodes);
    let mut keys = BTreeMap::new();
    put(&nodes[1], &mut keys, "oldest");
    delete_in_a_forgotten_run(&mut nodes, &keys);
    nodes.iter().for_each(|node| wait_for_keys(node, &keys));

    for n in 0..3 {
        assert_no_failure_after(&nodes[n], set_up[n]);
        assert_eq!(nodes[n].terminate().0, Some(0));
        nodes[n].restart_as(|launch| launch.binary(None));
        wait_until_healthy(&nodes);
        put(&nodes[n], &mut keys, &format!("upgraded/{n}"));
    }
    nodes.iter().for_each(|node| wait_for_keys(node, &keys));
    remove_a_member(&fleet, 5, &nodes);
    nodes.iter().for_each(wait_for_one_warning);

    for n in 0..3 {
        assert_no_failure(&nodes[n]);
        assert_eq!(nodes[n].terminate().0, Some(0));
        put(&nodes[(n + 1) % 3], &mut keys, &format!("missed/{n}"));
        nodes[n].restart_as(|launch| launch.binary(Some(&released)));
        wait_until_healthy(&nodes);
        nodes.iter().for_each(|node| wait_for_keys(node, &keys));
    }
    nodes.iter().for_each(assert_no_failure);
}

#[test]
fn a_node_that_passes_the_limit_of_removals_warns_once() {
    let fleet = Fleet::new();
    let limit = format!("{LIMIT_KEY}=1");
    let nodes = [fleet.launch(1).args(&["--set", &limit]).start()];
    remove_a_member(&fleet, 2, &nodes);
    assert_warnings_stay(&nodes[0], 0);
    remove_a_member(&fleet, 3, &nodes);
    wait_for_one_warning(&nodes[0]);
    remove_a_member(&fleet, 4, &nodes);
    assert_warnings_stay(&nodes[0], 1);
}

/// The first node deletes the key `lock` in a run that is older than all those that the cluster remembers.
fn delete_in_a_forgotten_run(nodes: &mut [Node], keys: &BTreeMap<String, String>) {
    let mut with_lock = keys.clone();
    put(&nodes[0], &mut with_lock, "lock");
    wait_for_keys(&nodes[2], &with_lock);
    restart_after(nodes, 2..3, add_past_writers);
    put(&nodes[2], &mut with_lock, "lock");
    nodes
        .iter()
        .for_each(|node| wait_for_keys(node, &with_lock));
    eventually("every node has stored the past writers", || {
        let size = |node: &Node| {
            fs::metadata(node.data_dir().join("kv.log"))
                .expect("the log exists")
                .len()
        };
        let smallest = nodes.iter().map(size).min().expect("there are nodes");
        (smallest > PAST_WRITERS * 8).ok_or(smallest.to_string())
    });
    nodes[0].convoke(&["kv", "delete", "lock"]).expect_code(0);
}

fn restart_after(nodes: &mut [Node], stopped: Range<usize>, edit: fn(&Node)) {
    for node in &mut nodes[stopped.clone()] {
        assert_eq!(node.terminate().0, Some(0));
        edit(node);
    }
    for node in &mut nodes[stopped] {
        node.restart_as(|launch| launch);
    }
    wait_until_healthy(nodes);
}

fn remove_a_member(fleet: &Fleet, n: u8, nodes: &[Node]) {
    let mut member = fleet.start(n);
    member.join(&nodes[0].name);
    nodes[0].wait_for_state(&member.name, "alive");
    member.terminate();
    let removal = nodes[0].convoke(&["cluster", "force-leave", &member.name]);
    removal.expect_code(0);
    wait_until_healthy(nodes);
}

/// Counts only the warnings of the running process: the release has warned before it.
fn has_warned(node: &Node, times: usize) -> Result<(), String> {
    let log = node.log();
    let is_warning = |line: &&str| line.contains("WARN") && line.contains(LIMIT_KEY);
    let lines = log.lines().rev();
    let latest = lines.take_while(|line| !line.ends_with(" is started."));
    let count = latest.filter(is_warning).count();
    (count == times).ok_or(log)
}

fn wait_for_one_warning(node: &Node) {
    eventually("the node names the limit", || has_warned(node, 1));
}

fn assert_warnings_stay(node: &Node, times: usize) {
    let sweep = Duration::from_secs(3);
    throughout("no warning is added", sweep, || has_warned(node, times));
}

/// Fills the tombstones in `state.json`, equally on every node.
fn add_removals(node: &Node) {
    let mut rng = fastrand::Rng::with_seed(0);
    let tombstone = |_| json!([format!("{:016x}", rng.u64(..)), 1]);
    let tombstones = (0..TOMBSTONES_MAX).map(tombstone).collect();
    edit_state(node, |state| state["tombstones"] = tombstones);
}

/// Changes the `state.json` of a stopped node, and corrects its checksum.
pub(super) fn edit_state(node: &Node, edit: impl FnOnce(&mut Value)) {
    let path = node.data_dir().join("state.json");
    let mut file: Value =
        serde_json::from_slice(&fs::read(&path).expect("the file exists")).expect("it is JSON");
    edit(&mut file["state"]);
    let checksum = digest(&SHA256, file["state"].to_string().as_bytes());
    let digits = checksum.as_ref().iter().map(|byte| format!("{byte:02x}"));
    file["sha256"] = digits.collect::<String>().into();
    fs::write(path, file.to_string()).expect("the file is writable");
}

/// Appends to `kv.log` what remains of processes whose only write was overwritten.
fn add_past_writers(node: &Node) {
    let now = SystemTime::UNIX_EPOCH
        .elapsed()
        .expect("it is after 1970")
        .as_secs();
    // An incremental record without entries or removed keys.
    let mut record = vec![0, 0, 0];
    record.extend(varint(PAST_WRITERS));
    for run in 0..PAST_WRITERS {
        record.extend(varint(now + 1));
        record.extend(run.to_le_bytes());
        // One write was seen, and no deletion collected.
        record.extend([1, 0]);
    }
    // The floor of the timestamps.
    record.push(0);

    let path = node.data_dir().join("kv.log");
    let mut log = fs::read(&path).expect("the file exists");
    let length = record.len() as u32;
    log.extend(length.to_le_bytes());
    log.extend((!length).to_le_bytes());
    log.extend(&digest(&SHA256, &record).as_ref()[..8]);
    log.extend(record);
    fs::write(path, log).expect("the file is writable");
    eventually("a new process is younger than those writers", || {
        let later = SystemTime::UNIX_EPOCH
            .elapsed()
            .expect("it is after 1970")
            .as_secs();
        (later > now + 1).ok_or(later.to_string())
    });
}

fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}
