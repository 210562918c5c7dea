//! The remedies for a lack of quorum, followed until quorum returns. [`super::advice`] tests the cautions.

use convoke_tests::{Fleet, Launch, Node, eventually, run};

use super::advice::operator::run_printed;
use super::conditions::text;

const RULES: [&str; 3] = ["majority", "static:2", "none"];
const RULE: &str = "CONVOKE_CLUSTER_QUORUM";

/// Node `n`, with the first three as its seeds.
fn launch(fleet: &Fleet, n: u8, rule: &str) -> Launch {
    let seeds = [1, 2, 3].map(|n| fleet.name(n)).join(",");
    fleet.launch(n).args(&["--seed", &seeds]).env(RULE, rule)
}

fn three(fleet: &Fleet, rule: &str) -> Vec<Node> {
    let nodes = Node::start_all((1..=3).map(|n| launch(fleet, n, rule)));
    Node::wait_until_voters(&nodes);
    nodes
}

/// Kills all nodes but the first, and waits until that one knows it.
fn lose_two(nodes: &mut [Node]) {
    Node::kill_together(&mut nodes[1..]);
    for lost in &nodes[1..] {
        nodes[0].wait_for_state(&lost.name, "failed");
    }
}

/// The remedy of what the node waits for, if it waits.
fn remedy(node: &Node) -> Result<Option<String>, String> {
    let status = node.api().json("/v1/status")?;
    let mut conditions = status["conditions"].as_array().into_iter().flatten();
    let wait = conditions.find(|it| it["id"] == "no_quorum" || it["id"] == "not_reached");
    Ok(wait.map(|it| text(&it["remedy"]).to_owned()))
}

#[track_caller]
fn wait_for_remedy(node: &Node, words: &str) -> String {
    eventually(&format!("the remedy says {words:?}"), || {
        let remedy = remedy(node)?.unwrap_or_default();
        remedy.contains(words).then(|| remedy.clone()).ok_or(remedy)
    })
}

#[track_caller]
fn wait_for_quorum(node: &Node) {
    eventually("the node has quorum, and waits for nothing", || {
        remedy(node)?.map_or_else(|| node.ready(), Err)
    });
}

#[test]
fn under_the_majority_rule_quorum_returns_with_a_voter() {
    let fleet = Fleet::new();
    let mut nodes = three(&fleet, "majority");
    lose_two(&mut nodes);
    wait_for_remedy(&nodes[0], "Start the missing voters");
    nodes[1].restart();
    wait_for_quorum(&nodes[0]);
}

#[test]
fn under_a_static_rule_quorum_returns_with_an_old_or_a_new_member() {
    let fleet = Fleet::new();
    let mut nodes = three(&fleet, "static:2");
    lose_two(&mut nodes);
    let remedy = wait_for_remedy(&nodes[0], "Start the missing members");
    let unready = nodes[0].convoke(&["health"]);
    let longest = unready.stderr.lines().map(str::len).max();
    assert!(longest < Some(300), "{}", unready.stderr);
    for advice in [&remedy, &unready.expect_code(1).stderr] {
        let is_right = advice.contains("add new members") && !advice.contains("force-leave");
        assert!(is_right, "{advice}");
    }
    nodes[1].restart();
    wait_for_quorum(&nodes[0]);

    nodes[1].kill();
    wait_for_remedy(&nodes[0], "add new members");
    let _added = launch(&fleet, 4, "static:2").start();
    wait_for_quorum(&nodes[0]);
}

fn lower_the_rule(node: &mut Node) {
    let remedy = wait_for_remedy(node, "set cluster.quorum to");
    let rule = remedy.split('"').nth(1).expect("the rule is quoted");
    node.terminate();
    node.restart_as(|launch| launch.env(RULE, rule));
    wait_for_quorum(node);
}

#[test]
fn a_side_that_its_static_quorum_has_downed_follows_both_remedies() {
    let fleet = Fleet::new();
    let launch = |n| {
        let launch = launch(&fleet, n, "static:2").env("CONVOKE_CLUSTER_STABLE_AFTER", "12s");
        launch.env("CONVOKE_CLUSTER_SPLIT_BRAIN", "static-quorum")
    };
    let mut nodes = Node::start_all((1..=3).map(launch));
    Node::wait_until_voters(&nodes);
    lose_two(&mut nodes);
    nodes[0].wait_for_status_line(&["force-leave", "then see no_quorum"]);
    for lost in &nodes[1..] {
        let removal = ["cluster", "force-leave", "--without-quorum", &lost.name];
        nodes[0].convoke(&removal).expect_code(0);
    }
    lower_the_rule(&mut nodes[0]);
}

#[test]
fn without_a_rule_a_survivor_needs_no_remedy() {
    let fleet = Fleet::new();
    let mut nodes = three(&fleet, "none");
    lose_two(&mut nodes);
    assert_eq!(remedy(&nodes[0]), Ok(None));
    assert!(nodes[0].view().cluster.quorum);
}

#[test]
fn a_new_node_gains_quorum_from_its_seeds_or_a_join_under_each_rule() {
    for rule in RULES {
        let fleet = Fleet::new();
        let first = launch(&fleet, 1, rule).start();
        wait_for_remedy(&first, "Start the missing");
        let _others = Node::start_all((2..=3).map(|n| launch(&fleet, n, rule)));
        wait_for_quorum(&first);

        let manual = fleet.launch(4).env(RULE, rule);
        let manual = manual.env("CONVOKE_CLUSTER_FOUNDER", "none").start();
        let remedy = wait_for_remedy(&manual, "`convoke cluster join NODE`");
        run_printed(
            &manual,
            &remedy.replace("NODE", &first.name),
            "convoke cluster join",
        );
        wait_for_quorum(&manual);
    }
}

#[test]
fn a_command_for_a_remote_node_says_where_to_run_its_remedies() {
    let fleet = Fleet::new();
    let node = fleet
        .launch(1)
        .env("CONVOKE_CLUSTER_FOUNDER", "none")
        .args(&["--seed", &fleet.name(9)])
        .start();
    node.convoke(&["cluster", "discovery", "disable"])
        .expect_code(0);
    let stranger = fleet.start(2);
    let url = node.http_address().to_string();
    for (command, subject) in [
        (&["cluster", "status"][..], Some(&node.name)),
        (&["diagnose", &stranger.name], Some(&node.name)),
        (&["cluster", "discovery", "run"], Some(&url)),
        (&["health"], Some(&url)),
        (&["cluster", "leave"], None),
        (&["cluster", "force-leave", &stranger.name], None),
    ] {
        let local = node.convoke(command);
        assert!(!format!("{local:?}").contains("--url"), "{local:?}");
        let mut remote = fleet.command(command);
        remote.args(["--url", &url, "--token-file"]);
        let remote = run(remote.arg(node.data_dir().join("http.token")));
        assert_eq!(remote.code, local.code);
        let printed = remote.stdout + &remote.stderr;
        let footer = printed.split_once("\nThe remedies are for ");
        let named = footer.and_then(|(_, rest)| rest.split(": ").next());
        assert_eq!(named, subject.map(String::as_str), "{printed}");
    }
}
