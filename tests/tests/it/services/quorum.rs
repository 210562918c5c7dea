//! The commands that act for the cluster need quorum, or their override.

use std::{fs, thread};

use convoke_tests::{Fleet, Node, eventually};

use super::{cluster, output, quick};

#[test]
fn the_survivor_of_a_pair_acts_only_with_the_override_or_after_a_removal() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 2, |_, launch| quick(launch));
    Node::wait_until_voters(&nodes);
    output(&nodes[0], &["kv", "put", "old", "1"]);
    assert_eq!(output(&nodes[1], &["kv", "get", "old"]), "1");
    nodes[1].kill();
    let node = &nodes[0];
    eventually("quorum is lost", || {
        node.ready().err().ok_or_else(|| "it is ready".to_owned())
    });

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys.json");
    fs::write(&file, r#"[{"key": "imported", "value": "a value"}]"#).unwrap();
    let commands: [&[&str]; 4] = [
        &["kv", "put", "new", "1"],
        &["kv", "delete", "old"],
        &["kv", "import", file.to_str().unwrap()],
        &["event", "deploy"],
    ];
    thread::scope(|scope| {
        for command in commands {
            scope.spawn(move || {
                let refused = node.convoke(command);
                (refused.expect_code(75)).expect_complaint(&["no quorum", "--without-quorum"]);
            });
        }
        let reply = node.api().send("PUT /v1/kv/new", "1").unwrap();
        assert!(reply.is_unavailable("no-quorum"), "{reply:?}");
    });
    assert_eq!(output(node, &["kv", "list"]), "old = 1\n");
    let owner = node.convoke(&["owner", "key"]);
    owner.expect_code(1).expect_complaint(&["--stale"]);

    for command in commands {
        output(node, &[command, &["--without-quorum"]].concat());
    }
    assert_eq!(
        output(node, &["kv", "list"]),
        "imported = a value\nnew = 1\n"
    );

    output(node, &["cluster", "force-leave", &nodes[1].name]);
    for command in commands {
        output(node, command);
    }
}
