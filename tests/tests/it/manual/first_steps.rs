//! The first five minutes of an operator.

use std::collections::BTreeSet;
use std::time::Duration;

use convoke_tests::{Fleet, Host, Node, Run, eventually};
use serde_json::Value;

fn keys(value: &Value) -> BTreeSet<&str> {
    value
        .as_object()
        .unwrap_or_else(|| panic!("an object: {value}"))
        .keys()
        .map(String::as_str)
        .collect()
}

fn json(run: &Run) -> Value {
    serde_json::from_str(&run.expect_code(0).stdout)
        .unwrap_or_else(|error| panic!("{error}: {run:#?}"))
}

#[test]
fn a_node_starts_with_no_configuration_at_all() {
    let fleet = Fleet::new();
    let host = Host::new();
    // No argument but `start`, so the node has the default name.
    let log =
        std::fs::File::create(fleet.folder().join("log")).expect("a fresh folder is writable");
    let mut command = host.wrap(&fleet.command(&["start"]));
    command
        .stdout(log.try_clone().expect("a file can be shared"))
        .stderr(log);
    let mut child = Killed(command.spawn().expect("it runs"));
    let status = eventually("it serves", || {
        let status = fleet.convoke(&["cluster", "status", "--json"]);
        if status.code == Some(0) {
            Ok(json(&status))
        } else {
            Err(format!("{status:#?}"))
        }
    });
    assert_eq!(
        status["running_nodes"],
        serde_json::json!(["convoke@127.0.0.1"])
    );
    assert_eq!(status["members"][0]["address"], "127.0.0.1:4370");
    let secret = fleet.folder().join("config/convoke/secret");
    let mode = std::os::unix::fs::PermissionsExt::mode(
        &secret.metadata().expect("a secret").permissions(),
    );
    assert_eq!(mode & 0o777, 0o600);
    child.0.kill().expect("the child is ours");
}

struct Killed(std::process::Child);

impl Drop for Killed {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn static_seeds_form_a_cluster_with_no_command() {
    let fleet = Fleet::new();
    let seeds = format!("{},{}", fleet.name(1), fleet.name(2));
    let launch = |n| {
        let launch = fleet.launch(n).env("CONVOKE_CLUSTER_STATIC_SEEDS", &seeds);
        launch.env("CONVOKE_CLUSTER_DISCOVERY", "static")
    };
    let nodes: Vec<Node> = (1..=4).map(|n| launch(n).start()).collect();
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn waiting_for_a_cluster_ends_with_it_or_with_exit_code_4() {
    let fleet = Fleet::new();
    let nodes = fleet.start_cluster(3);
    let wait = [
        "cluster",
        "status",
        "--wait-size",
        "3",
        "--wait-converged",
        "--timeout",
        "10s",
    ];
    nodes[1].convoke(&wait).expect_code(0);
    let late = nodes[1].convoke(&["cluster", "status", "--wait-size", "4", "--timeout", "3s"]);
    late.expect_code(4).expect_complaint(&["3 running"]);
    assert!(late.took >= Duration::from_millis(2900), "{late:?}");
}

#[test]
fn commands_find_the_node_or_say_why_not() {
    let fleet = Fleet::new();
    fleet.convoke(&["cluster", "status"]).expect_code(3);
    let first = fleet.start(1);
    // With only one node on the machine, commands need no name.
    assert_eq!(
        json(&fleet.convoke(&["cluster", "status", "--json"]))["local"],
        first.name
    );
    let second = fleet.start(2);
    let ambiguous = fleet.convoke(&["cluster", "status"]);
    assert_ne!(ambiguous.code, Some(0), "{ambiguous:#?}");
    ambiguous.expect_complaint(&[&first.name, &second.name]);
    fleet
        .convoke(&["--node", &fleet.name(9), "cluster", "status"])
        .expect_code(3);
    let by_variable = fleet
        .command(&["cluster", "status"])
        .env("CONVOKE_NODE_NAME", &second.name)
        .output();
    assert!(by_variable.expect("it runs").status.success());
    fleet.convoke(&["cluster", "dance"]).expect_code(2);
    fleet.convoke(&["top"]).expect_code(2);
}

#[test]
fn the_unknown_command_reload_says_how_to_reload() {
    for command in [&["reload"][..], &["config", "reload"]] {
        let advice = ["SIGHUP", "systemctl reload convoke"];
        Fleet::new()
            .convoke(command)
            .expect_code(2)
            .expect_complaint(&advice);
    }
}

#[test]
fn monitor_prints_events_as_they_happen() {
    let fleet = Fleet::new();
    let mut nodes = fleet.start_cluster(2);
    let newcomer = fleet.start(3);
    let path = fleet.folder().join("events");
    let file = std::fs::File::create(&path).expect("the fleet's folder is writable");
    let mut command = fleet.command(&["--node", &nodes[0].name, "monitor", "--json"]);
    let _monitor = Killed(command.stdout(file).spawn().expect("it runs"));
    let look_for = |event: &str, node: &str| {
        let text = std::fs::read_to_string(&path).expect("a file");
        let lines = text
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let mut lines = lines.filter(|line| line["event"] == event && line["node"] == node);
        lines.next().ok_or(text.clone())
    };
    let wait_for = |event: &str, node: &str| {
        let what = format!("{event} of {node} is printed");
        eventually(&what, || look_for(event, node))
    };
    // The monitor shows only events after it subscribes, so repeat the join until it shows one.
    let joined = eventually("a newcomer is printed", || {
        newcomer.join(&nodes[1].name);
        let seen = look_for("member_joined", &newcomer.name);
        if seen.is_err() {
            newcomer.convoke(&["cluster", "leave"]).expect_code(0);
        }
        seen
    });
    for key in ["at", "event", "incarnation", "node", "seq"] {
        assert!(keys(&joined).contains(key), "no {key}: {joined}");
    }
    newcomer.convoke(&["cluster", "leave"]).expect_code(0);
    wait_for("member_left", &newcomer.name);
    nodes[1].kill();
    wait_for("member_failed", &nodes[1].name);
}

#[test]
fn a_closed_pipe_is_no_panic() {
    let fleet = Fleet::new();
    let convoke = fleet.command(&[]);
    let script = format!(
        "'{}' config default | head -1",
        convoke.get_program().display()
    );
    let mut command = std::process::Command::new("sh");
    let run = convoke_tests::run(command.args(["-c", &script]));
    run.expect_code(0).expect_complaint(&[]);
    assert_eq!(run.stdout.lines().count(), 1);
}

#[test]
fn the_default_configuration_is_valid_and_shown_with_its_origin() {
    let fleet = Fleet::new();
    let template = fleet.convoke(&["config", "default"]);
    let file = fleet.folder().join("convoke.toml");
    std::fs::write(&file, &template.expect_code(0).stdout).expect("the fleet's folder is writable");
    fleet
        .convoke(&["config", "check", "convoke.toml"])
        .expect_code(0);
    let shown = fleet
        .command(&["config", "show"])
        .env("CONVOKE_CLUSTER_NAME", "orchestra")
        .output();
    let shown = shown.expect("it runs");
    let text = String::from_utf8_lossy(&shown.stdout).into_owned();
    assert!(
        shown.status.success()
            && text.contains("orchestra")
            && text.contains("CONVOKE_CLUSTER_NAME"),
        "{text}"
    );
}
