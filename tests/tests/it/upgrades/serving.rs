//! What members of the previous release and of the current build tell each other about their service.

use std::fs;

use convoke_tests::{Fleet, Node, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::compatibility::shape;
use super::rolling::released_binary;
use crate::services::applications::wait_for_states;
use crate::services::elections::Process;
use crate::services::held_tags::{SERVICE, run, signal};

const CHECK: &str = "
    [node.checks.db]
    command = \"sh -c 'echo the pool is empty; false'\"
    interval = '100ms'
    timeout = '1m'
    tags = ['role=db']
";

#[test]
fn each_version_shows_why_the_other_is_not_serving() {
    let (released, fleet) = (released_binary(), Fleet::new());
    fs::write(fleet.folder().join("db.toml"), CHECK).unwrap();
    let binaries = (1..).zip([Some(&*released), None]);
    let launch = |(n, binary)| {
        fleet
            .launch(n)
            .binary(binary)
            .args(&["--config", "db.toml"])
    };
    let nodes = Node::start_all(binaries.map(launch));
    Node::form_cluster(&nodes);
    for (observer, member) in [(&nodes[0], &nodes[1]), (&nodes[1], &nodes[0])] {
        let check = json!({"name": "db", "state": "failing", "tags": {"role": "db"}});
        let report = json!({"conditions": [{"id": "check_failing"}], "checks": [check]});
        let account = wait_for_account(observer, member, "check-failing", &report);
        let output = account["report"]["checks"][0]["output"].to_string();
        assert!(output.contains("the pool is empty"), "{account}");

        let enabled = member.convoke(&["maintenance", "enable", "--reason", "new disk"]);
        enabled.expect_code(0);
        let report = json!({"maintenance": {"reason": "new disk"}});
        wait_for_account(observer, member, "maintenance", &report);
    }
}

#[test]
fn the_previous_release_lists_failing_instances_and_serves_a_watch() {
    let released = released_binary();
    let fleet = Fleet::new();
    let launches = (1..).zip([Some(&*released), None]);
    let nodes = Node::start_all(launches.map(|(n, binary)| fleet.launch(n).binary(binary)));
    Node::form_cluster(&nodes);
    let servers = [0, 1].map(|n| run(&nodes[n], &format!("--tag web_port=8{n}"), SERVICE));
    wait_for_states(&nodes[1], "web", "80 passing, 81 passing");
    let mut watch = fleet.command(&["--node", &nodes[0].name, "watch", "service", "web"]);
    let watch = Process::start(watch.args(["--", "sh", "-c", "echo instances $(grep -c address)"]));
    watch.wait_for("instances 2");
    signal(servers[1].number("pid", 0), Signal::KILL);
    for node in &nodes {
        wait_for_states(node, "web", "80 passing, 81 crashed");
    }
    eventually("the watch has the other instance", || {
        let output = watch.output();
        output.ends_with("instances 1\n").ok_or(output)
    });
    Node::wait_until_one(&[&nodes[0], &nodes[1]]);
}

/// Waits until `why` shows this word and this report of the member.
fn wait_for_account(observer: &Node, member: &Node, word: &str, report: &Value) -> Value {
    let expected = json!({"member": {"not_serving": word}, "report": report});
    eventually(&format!("{} is {word}", member.name), || {
        let path = format!("/v1/members/{}/why", member.name);
        let account = observer.api().json(&path)?;
        shape::check(&account, &expected).map(|()| account)
    })
}
