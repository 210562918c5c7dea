//! Keys, events, queries, calls, votes and rotation between the previous release and the current build.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use convoke_tests::{Fleet, Node, eventually, throughout};
use serde_json::Value;

use super::{json, launch, released_binary, start_joined, wait_until_healthy};

const HANDLER: &str = r#"user:log,query:log,call:log=sh -c 'echo "$CONVOKE_EVENT $(cat) on $CONVOKE_NODE_NAME" | tee -a runs'"#;

#[test]
fn the_services_work_at_every_step_of_an_upgrade_and_a_rollback() {
    let released = released_binary();
    let fleet = Fleet::new();
    let start = |n| launch(&fleet, n, Some(&released)).args(&["--handler", HANDLER]);
    let mut nodes = start_joined((1..=3).map(start));
    let mut keys = BTreeMap::<String, String>::new();
    let steps = [None, Some(&*released)].map(|binary| (0..3).map(move |n| (n, binary)));
    for (step, (n, binary)) in steps.into_iter().flatten().enumerate() {
        assert_eq!(nodes[n].terminate().0, Some(0));
        // Change keys while the node is down, so that it must fetch the changes from a peer.
        let peer = &nodes[(n + 1) % 3];
        if let Some((key, _)) = keys.pop_last() {
            peer.convoke(&["kv", "delete", &key]).expect_code(0);
        }
        put(peer, &mut keys, &format!("missed/{step}"));
        nodes[n].restart_as(|launch| launch.binary(binary));
        wait_until_healthy(&nodes);
        Node::wait_until_voters(&nodes);
        for node in &nodes {
            put(node, &mut keys, &format!("written/{step}/{}", node.name));
            assert_messages_arrive(&fleet, node, &nodes, &format!("{step}/{}", node.name));
        }
        nodes.iter().for_each(|node| wait_for_keys(node, &keys));
    }
}

#[test]
fn an_empty_node_fetches_several_pages_from_the_other_version() {
    let released = released_binary();
    for [holder, joiner] in [[Some(&*released), None], [None, Some(&*released)]] {
        let fleet = Fleet::new();
        let holder = launch(&fleet, 1, holder).start();
        let value = "x".repeat(60_000);
        let keys = BTreeMap::from_iter((0..8).map(|n| (n.to_string(), value.clone())));
        for key in keys.keys() {
            holder.convoke(&["kv", "put", key, &value]).expect_code(0);
        }
        let joiner = launch(&fleet, 2, joiner).start();
        joiner.join(&holder.name);
        wait_for_keys(&joiner, &keys);
        wait_until_healthy(&[holder, joiner]);
    }
}

#[test]
fn each_version_reads_the_files_of_the_other() {
    let released = released_binary();
    let mut node = launch(&Fleet::new(), 1, Some(&released)).start();
    let mut keys = BTreeMap::new();
    let binaries: [Option<&Path>; 3] = [None, Some(&released), None];
    for (step, binary) in binaries.into_iter().enumerate() {
        put(&node, &mut keys, &format!("{step}/snapshot"));
        put(&node, &mut keys, &format!("{step}/appended"));
        let tag = format!("step={step}");
        node.convoke(&["tags", "set", &tag]).expect_code(0);
        node.kill();
        node.restart_as(|launch| launch.binary(binary));
        wait_for_keys(&node, &keys);
        let tags = json(&node.convoke(&["tags", "list", "--json"]));
        assert_eq!(tags["step"], step.to_string());
    }
}

#[test]
fn each_version_leads_a_secret_rotation_of_a_mixed_cluster() {
    let released = released_binary();
    let fleet = Fleet::new();
    let first = launch(&fleet, 1, None).start();
    let second = launch(&fleet, 2, Some(&released)).at_home_with_secret("second");
    let nodes = [first, second.start()];
    nodes[1].join(&nodes[0].name);
    for leader in &nodes {
        wait_until_healthy(&nodes);
        let rotated = json(&leader.convoke(&["secret", "rotate", "--json"]));
        for node in &nodes {
            crate::security::wait_for_credentials(node, |credentials| {
                credentials["secrets"] == serde_json::json!([rotated["fingerprint"]])
            });
        }
    }
    wait_until_healthy(&nodes);
}

#[test]
fn calls_in_both_directions_survive_a_rotation_step_of_the_current_version() {
    let (released, fleet) = (released_binary(), Fleet::new());
    let [old, new] = [(); 2].map(|()| fleet.convoke(&["secret", "generate"]).stdout);
    let file = |name: &str| fleet.folder().join(name);
    let hold = "call:hold=sh -c 'echo >> held; while [ -e held ]; do sleep 0.1; done'";
    let nodes = start_joined(
        [(1, None), (2, Some(&*released))]
            .into_iter()
            .map(|(n, binary)| {
                crate::security::replace(&file(&format!("secret{n}")), format!("{old}{new}"));
                let launch = launch(&fleet, n, binary).args(&["--handler", hold]);
                launch.env("CONVOKE_SECURITY_SECRET_FILE", format!("secret{n}"))
            }),
    );
    let pairs = [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])];
    let calls = pairs.map(|(from, to)| {
        from.convoke_in_background(&["call", &to.name, "hold", "--timeout", "5m"])
    });
    eventually("both handlers run", || {
        let held = std::fs::read_to_string(file("held")).unwrap_or_default();
        (held.len() == 2).ok_or(held)
    });
    let before = crate::security::credentials(&nodes[0]);
    crate::security::replace(&file("secret1"), format!("{new}{old}"));
    crate::security::wait_for_credentials(&nodes[0], |now| now["secrets"] != before["secrets"]);
    throughout("new calls succeed", Duration::from_secs(5), || {
        pairs.iter().try_for_each(|(from, to)| {
            let run = from.convoke(&["call", &to.name, "ping", "--timeout", "40s"]);
            (run.code == Some(0)).ok_or(run.stderr)
        })
    });
    std::fs::remove_file(file("held")).unwrap();
    for call in calls {
        let output = call.wait_with_output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

pub(crate) fn put(node: &Node, keys: &mut BTreeMap<String, String>, key: &str) {
    node.convoke(&["kv", "put", key, &node.name]).expect_code(0);
    keys.insert(key.into(), node.name.clone());
}

pub(crate) fn wait_for_keys(node: &Node, expected: &BTreeMap<String, String>) {
    eventually(&format!("{} has the keys", node.name), || {
        let run = node.convoke(&["kv", "list", "--json"]);
        let entries: Vec<Value> = serde_json::from_str(&run.stdout).map_err(|_| run.stderr)?;
        let text = |value: &Value| value.as_str().expect("text").to_owned();
        let pairs = entries
            .iter()
            .map(|it| (text(&it["key"]), text(&it["value"])));
        let found = BTreeMap::from_iter(pairs);
        (found == *expected).ok_or_else(|| format!("{:?}", found.keys()))
    });
}

/// Sends an event, a query and a call to every node, and checks that its handler logs each of them
/// once.
fn assert_messages_arrive(fleet: &Fleet, sender: &Node, nodes: &[Node], payload: &str) {
    sender.convoke(&["event", "log", payload]).expect_code(0);
    let query = sender.convoke(&["query", "log", payload, "--timeout", "40s"]);
    let summary = "3 of 3 members acknowledged, 3 answered.\n";
    assert!(query.expect_code(0).stdout.ends_with(summary), "{query:?}");
    for node in nodes {
        let call = sender.convoke(&["call", &node.name, "log", payload, "--timeout", "40s"]);
        let line = |kind| format!("{kind} {payload} on {}\n", node.name);
        assert_eq!(call.expect_code(0).stdout, line("call"));
        eventually("each handler ran once", || {
            let runs = crate::security::read(fleet.folder().join("runs"));
            let counts =
                ["user_event", "query", "call"].map(|kind| runs.matches(&line(kind)).count());
            (counts == [1; 3]).ok_or(runs)
        });
    }
}
