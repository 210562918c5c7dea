//! `convoke tags` and `convoke owner`.

use convoke_tests::{Fleet, Node};
use serde_json::json;

use super::{cluster, json, output, quick, wait_for_output};
use crate::monitoring::conditions::wait_for_warnings;

#[test]
fn tags_spread_survive_a_crash_and_steer_ownership() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |_, launch| {
        quick(launch).args(&["--tag", "zone=a"])
    });
    let name = nodes[2].name.clone();
    let set = output(&nodes[2], &["tags", "set", "role=db", "old=1", "zone=b"]);
    assert_eq!(set, "old=1\nrole=db\nzone=b\n");
    output(&nodes[2], &["tags", "delete", "old", "absent"]);
    let too_large = nodes[2].convoke(&["tags", "set", &format!("big={}", "x".repeat(500))]);
    too_large
        .expect_code(1)
        .expect_complaint(&["too large", "512"]);
    nodes[2].kill();
    nodes[2].restart();
    assert_eq!(
        json(&nodes[2], &["tags", "list", "--json"]),
        json!({"role": "db", "zone": "b"})
    );

    wait_for_output(
        &nodes[0],
        &["owner", "any", "--tag", "role=db"],
        &format!("{name}\n"),
    );
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    for key in ["a", "b/c", "d"] {
        let owners = output(&nodes[0], &["owner", key, "-n", "2"]);
        assert!(
            owners.lines().count() == 2 && owners.contains(&name),
            "{owners}"
        );
        wait_for_output(&nodes[1], &["owner", key, "--count", "2"], &owners);
    }
    let nobody = nodes[0].convoke(&["owner", "a", "--tag", "role=none"]);
    nobody
        .expect_code(1)
        .expect_complaint(&["no running member"]);
}

#[test]
fn owners_prefer_the_local_zone_on_request_and_fall_back() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |_, launch| quick(launch));
    output(&nodes[1], &["tags", "set", "role=db", "zone=a"]);
    output(&nodes[2], &["tags", "set", "role=db", "zone=b"]);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    let usual = ["owner", "k", "-n", "2", "--tag", "role=db"];
    let preferring = [&usual[..], &["--prefer-local-zone"]].concat();
    let assigned = output(&nodes[0], &usual);
    let unzoned = nodes[0].convoke(&preferring);
    unzoned.expect_code(0).expect_complaint(&["no zone"]);
    assert_eq!(unzoned.stdout, assigned);

    let [a, b] = [1, 2].map(|n| format!("{}\n", nodes[n].name));
    for (zone, expected) in [
        ("zone=c", assigned.clone()),
        ("zone=a", format!("{a}{b}")),
        ("zone=b", format!("{b}{a}")),
    ] {
        output(&nodes[0], &["tags", "set", zone]);
        wait_for_output(&nodes[0], &preferring, &expected);
        assert_eq!(output(&nodes[0], &usual), assigned);
    }
    nodes[2].kill();
    wait_for_output(&nodes[0], &preferring, &a);
}

#[test]
fn a_deleted_tag_stays_deleted_when_the_configuration_outgrows_the_limit() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("c.toml");
    let configure = |labels: usize| {
        let labels = (0..labels).map(|n| format!("label{n:02}=vvvvvvvvvvv"));
        let tags = Vec::from_iter(labels.chain(["role=web".into()]));
        let (name, tags) = (fleet.name(1), json!(tags));
        std::fs::write(&file, format!("[node]\nname = {name:?}\ntags = {tags}")).unwrap();
    };
    let path = file.to_str().unwrap();
    let launch = fleet.launch(1).args(&["--config", path]);
    configure(30);
    launch
        .run_to_end()
        .expect_code(78)
        .expect_complaint(&["512"]);
    configure(20);
    let mut node = launch.start();
    output(
        &node,
        &["tags", "set", &format!("build={}", "b".repeat(95))],
    );
    output(&node, &["tags", "delete", "role"]);

    configure(21);
    let left_out = ["build", "left out", "512"];
    (node.convoke(&["config", "check", path]).expect_code(0)).expect_complaint(&left_out);
    node.reload();
    node.wait_for_log(&["cannot apply node.tags", "512"]);
    assert!(!output(&node, &["tags", "list"]).contains("role"));
    // The second start reads the file that `tags set` rewrote.
    for count in [21, 22] {
        node.kill();
        node.restart();
        let tags = output(&node, &["tags", "list"]);
        assert!(
            !tags.contains("role") && tags.lines().count() == count,
            "{tags}"
        );
        output(&node, &["tags", "set", "x=1"]);
    }
    node.wait_for_log(&left_out);

    // The condition lasts until the operator has decided about the tag.
    let id = &["tags_left_out"];
    output(&node, &["tags", "delete", "x"]);
    configure(20);
    node.kill();
    node.restart();
    output(
        &node,
        &["tags", "set", &format!("build={}", "b".repeat(95))],
    );
    configure(21);
    node.kill();
    node.restart();
    output(&node, &["tags", "set", "x=1"]);
    wait_for_warnings(&node, id, id);
    output(&node, &["tags", "delete", "build"]);
    wait_for_warnings(&node, id, &[]);
}
