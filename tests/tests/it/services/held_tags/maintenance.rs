//! `convoke maintenance`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::{Fleet, Node};
use rustix::process::Signal;
use serde_json::json;

use super::{SERVICE, run, signal, wait_for_check, wait_for_tags};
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

/// The job outlasts the node's drain timeout, or the agent that got its lease.
#[test]
fn enable_succeeds_only_when_a_job_that_ignores_its_stop_signal_has_ended() {
    let fleet = Fleet::new();
    let launch = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1");
    let mut node = launch.env("CONVOKE_NODE_DRAIN_TIMEOUT", "1s").start();
    let lead = Process::lead(&node, "60s", &format!("trap '' TERM; {SERVICE}"));
    let enable = |node: &Node| Process::start(&mut node.command(&["maintenance", "enable"]));
    let leading = |node: &Node| node.api().json("/v1/maintenance").unwrap()["leading"].take();

    let job = lead.number("pid", 0);
    let mut enabling = enable(&node);
    node.wait_for_log(&["did not hand over in time"]);
    assert_eq!(leading(&node), json!(["job"]));
    assert_eq!(enabling.output(), "");
    signal(job, Signal::KILL);
    assert_eq!(enabling.exit_code(), Some(0), "{}", enabling.output());

    node.convoke(&["maintenance", "disable"]).expect_code(0);
    let job = lead.number("pid", 1);
    node.terminate();
    node.restart();
    let mut enabling = enable(&node);
    node.wait_for_metric("convoke_maintenance", 1..=1);
    assert_eq!(leading(&node), json!(["job"]));
    assert_eq!(enabling.output(), "");
    signal(job, Signal::KILL);
    assert_eq!(enabling.exit_code(), Some(0), "{}", enabling.output());
}

#[test]
fn enable_warns_of_the_tags_that_no_other_member_has() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(2);
    let _servers = [
        run(&nodes[0], "--tag role=web --tag http_port=80", SERVICE),
        run(&nodes[1], "--tag role=web --tag http_port=81", SERVICE),
    ];
    wait_for_tags(&nodes[0], &nodes[0], "http_port=80 role=web");
    wait_for_tags(&nodes[0], &nodes[1], "http_port=81 role=web");
    wait_for_tags(&nodes[1], &nodes[0], "http_port=80 role=web");
    let enable = |node: &Node| node.convoke(&["maintenance", "enable"]);
    assert_eq!(enable(&nodes[0]).expect_code(0).stderr, "");
    wait_for_tags(&nodes[1], &nodes[0], "");
    let warning = "warning: no other running member has http_port=81, role=web";
    (enable(&nodes[1]).expect_code(0)).expect_complaint(&[warning]);
}

#[test]
fn after_disable_a_tag_returns_only_if_its_latest_probe_passed() {
    let fleet = Fleet::new();
    let file = fleet.folder().join("healthy");
    let probe = format!("cat {}", file.display());
    // Neither check fails during the test.
    let check = format!("command = '{probe}', interval = '500ms', timeout = '1m', failures = 100");
    let checks = format!("{{web = {{{check}, tags = ['a=1']}}}}");
    fs::write(&file, "").unwrap();
    let node = fleet.launch(1).env("CONVOKE_NODE_CHECKS", checks).start();
    let flags = "run --tag b=1 --check-name web --check-interval 500ms --check-timeout 1m \
                 --check-failures 100 --ttl 1h --check-command";
    let mut command = node.command(&Vec::from_iter(flags.split(' ')));
    let _web = Process::start(command.args([&probe, "--", "sleep", "600"]));
    let set = |action| _ = node.convoke(&["maintenance", action]).expect_code(0);
    let stop_server = |state| {
        fs::remove_file(&file).unwrap();
        for name in ["web", "web-command"] {
            wait_for_check(&node, name, state, "No such file");
        }
    };
    let tags = || node.api().get("/v1/tags").unwrap();
    wait_for_tags(&node, &node, "a=1 b=1");
    for is_stopped_first in [false, true] {
        if is_stopped_first {
            stop_server("passing");
            assert_eq!(tags(), r#"{"a":"1","b":"1"}"#);
            set("enable");
        } else {
            set("enable");
            stop_server("failing");
        }
        set("disable");
        assert_eq!(tags(), "{}");
        fs::write(&file, "").unwrap();
        wait_for_tags(&node, &node, "a=1 b=1");
    }
}

#[test]
fn a_restarted_member_still_knows_of_a_reaped_host_in_maintenance() {
    let fleet = Fleet::new();
    let mut nodes = crate::services::cluster(&fleet, 4, |n, launch| {
        let tag = format!("rack=r{n}");
        (launch.args(&["--tag", &tag, "--set", "cluster.autoclean=1s"])).unhurried()
    });
    let off = nodes[3].name.clone();
    (nodes[0].convoke(&["maintenance", "enable", &off])).expect_code(0);
    for node in &nodes[..3] {
        node.wait_for_status_line(&["Not serving:", &off]);
    }
    nodes[3].terminate();
    for node in &nodes[..3] {
        node.wait_for_status_line(&["Reaped:"]);
    }
    nodes[0].terminate();
    nodes[0].restart();
    nodes[0].wait_for_status_line(&["members_in_maintenance", &off]);
    convoke_tests::eventually("the host is named as missed", || {
        let missed = nodes[0].convoke(&["maintenance", "disable", "--tag", "rack=r4"]);
        (missed.code == Some(1) && missed.stderr.contains(&off)).ok_or(missed.stderr)
    });
}
