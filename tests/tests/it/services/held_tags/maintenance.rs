//! `convoke maintenance`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::{Fleet, Node};

use super::{SERVICE, run, wait_for_tags};
use crate::services::elections::{Process, is_running};
use crate::upgrades::rolling::released_binary;

#[test]
fn beside_a_released_member_the_node_gives_up_its_tags_and_leaders_until_it_is_disabled() {
    let fleet = Fleet::new();
    let old = fleet.launch(1).binary(Some(&released_binary()));
    let mut nodes =
        [old, fleet.launch(2).args(&["--tag", "zone=a"])].map(|it| it.unhurried().start());
    Node::form_cluster(&nodes);
    let [old, node] = &mut nodes;
    let _web = run(node, "--tag role=web", SERVICE);
    let first = Process::lead(node, "60s", SERVICE);
    let command = first.number("pid", 0);
    let second = Process::lead(old, "60s", SERVICE);
    second.wait_for("waiting to lead");
    wait_for_tags(old, node, "role=web zone=a");
    assert_eq!(node.metric("convoke_maintenance"), Ok(0));

    let enabled = node.convoke(&["maintenance", "enable", "--reason", "new \x1b[2Jdisk"]);
    assert!(enabled.expect_code(0).stdout.contains(r"new \u{1b}[2Jdisk"));
    assert!(!is_running(command));
    second.wait_for("leading job with token");
    first.wait_for("waiting to lead job: this node is in maintenance");
    wait_for_tags(old, node, "zone=a");

    node.kill();
    node.restart();
    node.convoke(&["health", "--wait", "55s"]).expect_code(0);
    node.wait_for_status_line(&["maintenance: since", r"new \u{1b}[2Jdisk"]);
    assert_eq!(node.metric("convoke_maintenance"), Ok(1));
    assert_eq!(node.api().get("/v1/tags").unwrap(), r#"{"zone":"a"}"#);
    let once = node.convoke(&["lead", "other", "--wait", "0", "--", "true"]);
    once.expect_code(4).expect_complaint(&["in maintenance"]);

    node.convoke(&["maintenance", "disable"]).expect_code(0);
    wait_for_tags(old, node, "role=web zone=a");
    drop(second);
    first.number("pid", 1);
    assert!(node.api().json("/v1/status").unwrap()["maintenance"].is_null());
}

#[test]
fn it_is_set_on_a_new_volume_and_on_a_stopped_node() {
    let fleet = Fleet::new();
    let dir = fleet.folder().join("volume");
    fs::create_dir(&dir).unwrap();
    fs::set_permissions(&dir, fs::Permissions::from_mode(0o775)).unwrap();
    let dir = dir.to_str().unwrap();
    let set = |action| fleet.convoke(&["maintenance", action, "--data-dir", dir]);
    set("enable").expect_code(0);
    let mut node = fleet.launch(1).env("CONVOKE_NODE_DATA_DIR", dir).start();
    assert_eq!(node.metric("convoke_maintenance"), Ok(1));
    set("disable").expect_code(1).expect_complaint(&["in use"]);
    let too_long = node.convoke(&["maintenance", "enable", "--reason", &"x".repeat(257)]);
    too_long.expect_code(1).expect_complaint(&["256"]);

    assert_eq!(node.terminate().0, Some(0));
    let disabled = node.convoke(&["maintenance", "disable"]);
    assert!(disabled.expect_code(0).stdout.contains(dir));
    node.restart();
    assert_eq!(node.metric("convoke_maintenance"), Ok(0));
}

#[test]
fn a_mistyped_name_or_another_hosts_member_is_not_taken_for_a_new_node() {
    let fleet = Fleet::new();
    let _running = fleet.start(1);
    let enable = |name: &str| fleet.convoke(&["maintenance", "enable", "--node", name]);
    for name in ["mistyped", "convoke@192.0.2.1"] {
        (enable(name).expect_code(3)).expect_complaint(&["Nothing has changed"]);
    }
    enable(&fleet.name(2)).expect_code(0);
    assert_eq!(fleet.start(2).metric("convoke_maintenance"), Ok(1));
}
