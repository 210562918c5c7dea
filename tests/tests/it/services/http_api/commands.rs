//! `convoke health`, `convoke stop` and the options that select a remote node.

use convoke_tests::{Fleet, Node};

#[test]
fn health_tells_ready_from_live_and_from_not_running() {
    let fleet = Fleet::new();
    fleet.convoke(&["health"]).expect_code(3);
    fleet.convoke(&["health", "--wait", "300ms"]).expect_code(4);
    let node = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "2").start();
    node.convoke(&["health", "--live", "--wait", "50s"])
        .expect_code(0);
    node.convoke(&["health", "--ready"])
        .expect_code(1)
        .expect_complaint(&["is not ready"]);

    let other = fleet.start(2);
    node.join(&other.name);
    let ready = node.convoke(&["health", "--wait", "50s"]);
    assert_eq!(
        ready.expect_code(0).stdout,
        format!("{} is ready.\n", node.name)
    );
}

#[test]
fn a_lookup_exits_with_1_only_if_there_is_nothing_to_find() {
    let fleet = Fleet::new();
    let node = fleet.launch(1).env("CONVOKE_CLUSTER_EXPECT", "1").start();
    node.convoke(&["health", "--wait", "3m"]).expect_code(0);
    let (url, closed) = (
        node.http_address().to_string(),
        format!("{}:1", fleet.address(9)),
    );
    for lookup in [&["kv", "get", "k"][..], &["leader", "job"]] {
        for (url, token, code) in [
            (&url, &*node.http_service_token(), 1),
            (&url, "", 75),
            (&url, "wrong-0123456789abcdef", 75),
            (&closed, "", 75),
        ] {
            let mut command = fleet.command(lookup);
            command.args(["--url", url]).env("CONVOKE_TOKEN", token);
            convoke_tests::run(&mut command).expect_code(code);
        }
    }
}

#[test]
fn stop_leaves_gracefully_and_the_node_rejoins_at_its_next_start() {
    let mut nodes = Fleet::new().start_cluster(2);
    Node::wait_until_voters(&nodes);
    nodes[1].convoke(&["stop"]).expect_code(0);
    assert!(!nodes[1].data_dir().join("control.sock").exists());
    nodes[1].convoke(&["stop"]).expect_code(3);
    assert_eq!(nodes[1].wait_until_ended(), Some(0));
    nodes[0].wait_for_state(&nodes[1].name, "left");
    nodes[1].restart();
    Node::wait_until_one(&[&nodes[0], &nodes[1]]);
}

#[test]
fn contradictory_options_are_usage_errors() {
    let fleet = Fleet::new();
    for (line, complaint) in [
        ("health --ready --live", "cannot be used with"),
        ("--node a stop --url 127.0.0.1:1", "only one"),
        ("members --token-file token", "needs --url"),
        (
            "health --wait 50s --url ftp://127.0.0.1:1",
            "only http:// and https://",
        ),
        ("members --ca-file ca.pem", "needs --url"),
        ("members --url 127.0.0.1:1 --ca-file ca.pem", "clear text"),
        (
            "health --wait 50s --url https://127.0.0.1:1 --ca-file missing",
            "no such file",
        ),
        (
            "members --url 127.0.0.1:1 --token-file missing",
            "no such file",
        ),
        ("start --token-file token", "http.token_file"),
        ("config show --url 127.0.0.1:1", "does not connect"),
    ] {
        let args: Vec<_> = line.split(' ').collect();
        fleet
            .convoke(&args)
            .expect_code(2)
            .expect_complaint(&[complaint]);
    }
}
