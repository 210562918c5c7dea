//! Starting, stopping or replacing a node loses no keys, events or queries.

mod blocked_io;
mod formation;
mod history;
mod keys;
mod queries;
mod readiness;
mod stopping;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::thread;

use convoke_tests::{Api, Launch, Network, Node, eventually};
use serde_json::Value;

/// Values by key. An owned key is written `KEY (OWNER)`.
type Keys = BTreeMap<String, String>;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Sigterm,
    Command,
    Kill,
}

impl Stop {
    /// Ends the node, and returns its peak resident memory.
    fn apply(self, node: &mut Node) -> u64 {
        let mut peak = node.resident_peak().expect("the node is running");
        let command = match self {
            Self::Kill => {
                node.kill();
                return peak;
            }
            Self::Sigterm => {
                node.signal(rustix::process::Signal::TERM);
                None
            }
            Self::Command => Some(node.convoke_in_background(&["stop", "--timeout", "90s"])),
        };
        eventually(&format!("{} stops", node.name), || {
            peak = node.resident_peak().unwrap_or(peak);
            node.has_ended().ok_or("it runs".into())
        });
        assert_eq!(node.wait_until_ended(), Some(0), "{}", node.name);
        if let Some(command) = command {
            let output = command.wait_with_output().expect("the child is ours");
            assert!(output.status.success(), "{output:?}");
        }
        peak
    }
}

/// The node of host `n`, with the first `seeds` hosts as its seeds.
fn launch(network: &Network, n: u8, seeds: u8) -> Launch {
    let seeds = Vec::from_iter((1..=seeds).map(Network::name)).join(",");
    network.launch(n).unhurried().args(&["--seed", &seeds])
}

/// Starts nodes on the first `size` hosts, which find each other as seeds.
fn form(network: &Network, size: u8, change: impl Fn(u8, Launch) -> Launch) -> Vec<Node> {
    let nodes = Node::start_all((1..=size).map(|n| change(n, launch(network, n, size))));
    wait_until_settled(&nodes);
    nodes
}

/// Waits until the nodes are one cluster, and all vote and are ready.
fn wait_until_settled(nodes: &[Node]) {
    Node::wait_until_one(&Vec::from_iter(nodes));
    Node::wait_until_voters(nodes);
    nodes.iter().for_each(wait_until_ready);
}

fn wait_until_ready(node: &Node) {
    eventually(&format!("{} is ready", node.name), || node.ready());
}

fn lifecycle(node: &Node) -> Value {
    node.api().json("/v1/status").expect("the node answers")["lifecycle"].take()
}

fn wipe(node: &Node) {
    fs::remove_dir_all(node.data_dir()).expect("the data directory is ours");
}

/// Drops all RPC traffic to host `n`, and passes its gossip.
pub(crate) fn block_rpc(network: &Network, n: u8) {
    network.host(n).firewall(
        "table inet rpc {
            chain input {
                type filter hook input priority 0;
                udp dport 5370-5399 drop
                udp sport 5370-5399 drop
            }
        }\n",
    );
}

fn unblock_rpc(network: &Network, n: u8) {
    network.host(n).firewall("delete table inet rpc\n");
}

/// Sends a request that must succeed.
#[track_caller]
fn send(api: &Api, request: &str, body: &str) -> String {
    let reply = api.send(request, body).expect("the node answers");
    assert_eq!(reply.status, 200, "{request}: {}", reply.body);
    reply.body
}

/// Writes a key, and repeats that while the disk is too slow to confirm it.
pub(crate) fn store(api: &Api, key: &str, value: &str) {
    let reply = eventually(&format!("{key} is stored"), || {
        let reply = api
            .send(&format!("PUT /v1/kv/{key}"), value)
            .expect("the node answers");
        if reply.body.contains("urn:convoke:problem:not-persisted") {
            return Err(reply.body);
        }
        Ok(reply)
    });
    assert_eq!(reply.status, 200, "{key}: {}", reply.body);
}

/// Writes `count` keys named `fill/N`, each with a value of `bytes` random letters.
fn fill(node: &Node, count: usize, bytes: usize) -> Keys {
    let mut rng = fastrand::Rng::with_seed(1);
    let letters = String::from_iter((0..count + bytes).map(|_| rng.alphanumeric()));
    let entry = |n: usize| (format!("fill/{n}"), letters[n..n + bytes].to_owned());
    let entries = Vec::from_iter((0..count).map(entry));
    // Concurrent writes share a flush.
    thread::scope(|scope| {
        for part in entries.chunks(count.div_ceil(8)) {
            let api = node.api();
            scope.spawn(move || {
                for (key, value) in part {
                    store(&api, key, value);
                }
            });
        }
    });
    entries.into_iter().collect()
}

fn list(node: &Node, prefix: &str) -> Result<Keys, String> {
    let listed = node.api().json(&format!("/v1/kv?prefix={prefix}"))?;
    let text = |value: &Value| value.as_str().expect("text").to_owned();
    let entry = |entry: &Value| match entry["owner"].as_str() {
        Some(owner) => (
            format!("{} ({owner})", text(&entry["key"])),
            text(&entry["value"]),
        ),
        None => (text(&entry["key"]), text(&entry["value"])),
    };
    Ok(listed
        .as_array()
        .expect("a list")
        .iter()
        .map(entry)
        .collect())
}

/// Whether the node has exactly these keys under the prefix.
fn holds(node: &Node, prefix: &str, expected: &Keys) -> Result<(), String> {
    let found = list(node, prefix)?;
    let all = BTreeSet::from_iter(found.keys().chain(expected.keys()));
    let wrong = all
        .into_iter()
        .filter(|key| found.get(*key) != expected.get(*key));
    let short = |keys: &Keys, key| keys.get(key).map(|value: &String| format!("{value:.20}"));
    let describe = |key| {
        format!(
            "{key} is {:?}, not {:?}",
            short(&found, key),
            short(expected, key)
        )
    };
    none_of(&format!("wrong keys on {}", node.name), wrong.map(describe))
}

fn wait_for_keys(nodes: &[Node], expected: &Keys) {
    eventually("every node has the keys", || {
        nodes.iter().try_for_each(|node| holds(node, "", expected))
    });
}

/// Whether each of these events of one sender is in the feed, or counted there as missed.
fn delivered_or_missed(feed: &[Value], sender: &str, payloads: &[&str]) -> Result<(), String> {
    let from_sender = || feed.iter().filter(|event| event["node"] == sender);
    let delivered = BTreeSet::from_iter(from_sender().filter_map(|it| it["payload"].as_str()));
    let gaps = from_sender().filter(|event| event["event"] == "user_events_missed");
    let missed: u64 = gaps.filter_map(|gap| gap["count"].as_u64()).sum();
    let absent = payloads.iter().filter(|it| !delivered.contains(*it));
    let unexplained = absent.skip(missed as usize).map(ToString::to_string);
    none_of(
        &format!("of {} events of {sender} vanished", payloads.len()),
        unexplained,
    )
}

/// An error with the number of findings and the first few, if there are any.
fn none_of(what: &str, findings: impl Iterator<Item = String>) -> Result<(), String> {
    let findings = Vec::from_iter(findings);
    match findings.len() {
        0 => Ok(()),
        count => Err(format!("{count} {what}: {:?}", &findings[..count.min(5)])),
    }
}

#[test]
fn a_vanished_event_is_found_unless_its_sender_has_a_gap() {
    let gap = |node| serde_json::json!({"event": "user_events_missed", "node": node, "count": 1});
    let first = serde_json::json!({"event": "user_event", "node": "a", "payload": "1"});
    let check = |feed: &[Value], sent: &[&str]| delivered_or_missed(feed, "a", sent).is_ok();
    assert!(check(&[first.clone(), gap("a")], &["1", "2"]));
    assert!(!check(&[first.clone(), gap("a")], &["1", "2", "3"]));
    assert!(!check(&[first, gap("b")], &["1", "2"]));
}
