//! What scripts rely on: results as JSON, and the manual's own scripts.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::{Fleet, Node};
use serde_json::{Value, json};

use super::{first_script, output, shell};

#[track_caller]
fn result(node: &Node, line: &str) -> Value {
    let args: Vec<_> = line.split(' ').chain(["--json"]).collect();
    super::json(node, &args)
}

#[test]
fn commands_that_change_something_print_their_results_as_json() {
    let fleet = Fleet::new();
    let nodes = Node::start_all((1..=2).map(|n| fleet.launch(n)));
    let [node, peer] = &nodes[..] else {
        panic!("two were started");
    };
    let keys = fleet.folder().join("keys.json");
    fs::write(&keys, r#"[{"key": "a", "value": "1"}]"#).unwrap();
    let import = format!("kv import {}", keys.display());
    let tag = json!({"a": "1"});
    for (line, expected) in [
        ("kv put k v", json!({"key": "k"})),
        ("kv delete k", json!({"key": "k", "existed": true})),
        ("kv delete k", json!({"key": "k", "existed": false})),
        (&import, json!({"imported": 1, "skipped": 0})),
        ("tags set a=1", tag),
        ("tags delete a", json!({})),
        ("event deploy", json!({"name": "deploy", "sequence": 1})),
    ] {
        assert_eq!(result(node, line), expected, "{line}");
    }
    let ping = format!("call {} ping --timeout 2m", node.name);
    let plain = output(node, &ping.split(' ').collect::<Vec<_>>());
    assert_eq!(result(node, &ping), json!({"payload": plain}));

    let join = format!("cluster join {}", node.name);
    assert_eq!(result(node, &join), json!({"changed": false, "notes": []}));
    assert_eq!(result(peer, &join)["changed"], true);
    Node::wait_until_voters(&nodes);
    assert_eq!(result(peer, "cluster leave")["changed"], true);
    node.wait_for_state(&peer.name, "left");

    let remove = format!("cluster force-leave {}", peer.name);
    assert_eq!(result(node, &remove)[0]["done"]["changed"], true);
    let note = format!("{} has already been removed.", peer.name);
    let done = json!({"changed": false, "notes": [note]});
    let repeated = json!({"node": peer.name, "done": done, "problem": null});
    assert_eq!(result(node, &remove), json!([repeated]));
    let again = output(node, &["cluster", "force-leave", &peer.name]);
    assert_eq!(again, note + "\n");
    let stranger = fleet.name(9);
    let mixed = node.convoke(&["cluster", "force-leave", "--json", &peer.name, &stranger]);
    let outcomes: Value = mixed.expect_code(1).stdout.parse().unwrap();
    assert_eq!(outcomes[0], repeated);
    assert_eq!(outcomes[1]["problem"]["status"], 404);
    assert!(!mixed.stderr.contains(&peer.name), "{mixed:?}");

    let stopped = json!({"node": peer.name, "stopped": true});
    assert_eq!(result(peer, "stop"), stopped);
}

#[test]
fn a_standby_that_lags_fails_the_check_of_the_manual() {
    let fleet = Fleet::new();
    let mut node = fleet.start(1);
    let script = first_script(include_str!("../../../../cli/docs/elections.md"));
    let passes = |position: &str| {
        let file = fleet.folder().join("position");
        fs::write(&file, format!("#!/bin/sh\n{position}\n")).unwrap();
        fs::set_permissions(file, fs::Permissions::from_mode(0o755)).unwrap();
        shell(&fleet, script).code == Some(0)
    };
    assert!(passes("echo 0"), "no leader has published a position");
    output(&node, &["kv", "put", "primary/position", "100000"]);
    assert!(passes("echo 99000") && passes("echo 200000"));
    assert!(!passes("echo 20000") && !passes("exit 1"));
    node.kill();
    assert!(!passes("echo 200000"), "the agent cannot tell");
}
