//! `leader`, and leaders in events, handlers, the log, the status and the metrics.

use convoke_tests::{Fleet, Node, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{HOLD, Process, single};

#[test]
fn another_member_shows_the_leader_and_its_end() {
    let nodes = Fleet::new().start_cluster(3);
    let (holder, observer) = (&nodes[0], &nodes[1]);
    let json = |args: &[&str], code| {
        observer
            .convoke(args)
            .expect_code(code)
            .stdout
            .parse::<Value>()
            .unwrap()
    };
    observer
        .convoke(&["leader", "job"])
        .expect_code(1)
        .expect_complaint(&["job has no leader"]);
    assert_eq!(json(&["leader", "job", "--json"], 1), Value::Null);
    assert_eq!(json(&["leader", "--json"], 0), json!([]));
    let watch = Process::start(&mut observer.command(&["leader", "job", "--watch"]));
    let watch_all = Process::start(&mut observer.command(&["leader", "--watch", "--json"]));
    watch.wait_for("none\n");
    watch_all.wait_for("[]\n");
    let feeds = ["*", "leader:j*", "leader:other", "membership"].map(|filter| {
        observer
            .api()
            .follow(&format!("/v1/events?filter={filter}"))
    });

    let lead = Process::lead(holder, "30s", HOLD);
    let (name, token) = (&holder.name, lead.number("token", 0));
    watch.wait_for(&format!("none\n{name} {token}\n"));
    let leader = json!({"name": "job", "holder": name, "token": token});
    assert_eq!(json(&["leader", "job", "--json"], 0), leader);
    assert_eq!(
        json(&["cluster", "status", "--json"], 0)["leaders"],
        json!([leader])
    );
    watch_all.wait_for(&format!(
        r#"[{{"name":"job","holder":"{name}","token":{token}}}]"#
    ));
    for (args, expected) in [
        (&["leader", "job"][..], format!("{name} {token}\n")),
        (&["leader"], format!("job       {name}  {token}\n")),
        (
            &["cluster", "status"],
            format!("Leader:      job: {name}, token {token}\n"),
        ),
    ] {
        let run = observer.convoke(args);
        assert!(run.expect_code(0).stdout.contains(&expected), "{run:?}");
    }
    observer.wait_for_metric("convoke_leaders", 1..=1);
    observer.wait_for_metric(r#"convoke_election_token{election="job"}"#, token..=token);
    holder.wait_for_metric(r#"convoke_election_leading{election="job"}"#, 1..=1);
    observer.wait_for_log(&["leader elected", name, &token.to_string()]);

    lead.signal(Signal::TERM);
    watch.wait_for(&format!("{token}\nnone\n"));
    let expected = ["leader_elected", "leader_ended"].map(|kind| json!([kind, "job", name, token]));
    for (feed, count) in feeds.iter().zip([2, 2, 0, 0]) {
        eventually("the events arrive", || {
            let events = feed.events().into_iter().filter(|it| it["token"].is_u64());
            let found = Vec::from_iter(
                events.map(|it| json!([it["event"], it["name"], it["node"], it["token"]])),
            );
            (found == expected[..count]).ok_or(format!("{found:?}"))
        });
    }
}

#[test]
fn a_member_without_quorum_does_not_claim_that_there_is_no_leader() {
    let mut nodes = Fleet::new().start_cluster(3);
    let watch = Process::start(&mut nodes[0].command(&["leader", "job", "--watch"]));
    watch.wait_for("none\n");
    let json = Process::start(&mut nodes[0].command(&["leader", "job", "--watch", "--json"]));
    json.wait_for("null\n");
    Node::kill_together(&mut nodes[1..]);
    json.wait_for("\"unknown\"\n");
    watch.wait_for("unknown\n");
    nodes[0]
        .convoke(&["leader", "job"])
        .expect_code(75)
        .expect_complaint(&["unknown", "no quorum", "--stale"]);
    for (line, code, expected) in [
        ("leader job --json", 75, "\"unknown\"\n"),
        ("leader job --json --stale", 1, "null\n"),
        ("leader --json --stale", 0, "[]\n"),
    ] {
        let run = nodes[0].convoke(&Vec::from_iter(line.split(' ')));
        assert_eq!(run.expect_code(code).stdout, expected, "{line}");
    }
    Process::start(&mut nodes[0].command(&["leader", "job", "--watch", "--stale"]))
        .wait_for("none\n");
    Process::lead(&nodes[0], "5s", HOLD).wait_for("no quorum");
}

#[test]
fn stale_shows_the_last_known_leader_on_a_member_without_quorum() {
    let mut nodes = Fleet::new().start_cluster(3);
    let lead = Process::lead(&nodes[1], "60s", HOLD);
    let expected = format!("{} {}\n", nodes[1].name, lead.number("token", 0));
    let shows = |node: &Node, wanted: &str| {
        eventually("the member shows it", || {
            let run = node.convoke(&["leader", "job"]);
            let text = run.stdout + &run.stderr;
            text.contains(wanted).ok_or(text)
        });
    };
    shows(&nodes[0], &expected);
    Node::kill_together(&mut nodes[1..]);
    shows(&nodes[0], "the leader is unknown");
    let stale = nodes[0].convoke(&["leader", "job", "--stale"]);
    assert_eq!(stale.expect_code(0).stdout, expected);
}

#[test]
fn a_handler_runs_when_a_leader_is_elected() {
    let fleet = Fleet::new();
    let handler = r#"leader_elected=sh -c 'echo "$CONVOKE_EVENT_NAME $CONVOKE_EVENT_NODE $(cat)" >&2; exit 1'"#;
    let node = single(fleet.launch(1))
        .args(&["--handler", handler])
        .start();
    let lead = Process::lead(&node, "5s", HOLD);
    let token = lead.number("token", 0).to_string();
    node.wait_for_log(&["handler failed", &format!("job {} {{", node.name), &token]);
}

#[test]
fn a_worker_of_a_small_cluster_reports_leaders_under_the_default_filter() {
    let fleet = Fleet::new();
    let voter = single(fleet.launch(1)).start();
    let worker = |n| fleet.launch(n).env("CONVOKE_CLUSTER_VOTER", "false");
    let handling = worker(2).args(&["--handler", "false"]).start();
    let monitored = worker(3).start();
    for node in [&handling, &monitored] {
        node.join(&voter.name);
    }
    let _lead = Process::lead(&voter, "30s", HOLD);
    handling.wait_for_log(&["handler failed", "leader_elected"]);
    handling.wait_for_metric("convoke_leaders", 1..=1);
    Process::start(&mut monitored.command(&["monitor", "--json", "--filter=*"]))
        .wait_for("leader_elected");
}
