//! `convoke event`, `convoke query` and `convoke call`.

use convoke_tests::Fleet;
use serde_json::{Value, json};

use super::{Background, cluster, output, wait_for_text};

#[test]
fn events_reach_a_monitor_once_and_in_order() {
    let fleet = Fleet::new();
    let nodes = cluster(&fleet, 3, |_, launch| launch);
    let args = ["monitor", "--json", "--filter", "user:deploy-*,user:ready"];
    let monitor = Background::start(&fleet, &nodes[2], &args);
    monitor.wait_until_subscribed(&nodes[0]);
    let largest = "x".repeat(64 << 10);
    let payloads = ["", "\x1b]0;x\x07", &largest, "last"];
    output(&nodes[0], &["event", "unrelated"]);
    for payload in payloads {
        output(&nodes[0], &["event", "deploy-web", payload]);
    }
    let printed = wait_for_text(&monitor.output, "\"last\"}\n");
    let events = printed
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let events: Vec<_> = events.filter(|event| event["name"] != "ready").collect();
    assert!(events.iter().all(|event| event["node"] == *nodes[0].name));
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| &event["payload"])),
        payloads
    );

    let too_large = nodes[0].convoke(&["event", "big", &format!("{largest}x")]);
    too_large
        .expect_code(1)
        .expect_complaint(&["too large", "65536"]);
}

#[test]
fn a_query_names_exactly_the_two_paused_nodes() {
    let fleet = Fleet::new();
    let nodes = cluster(&fleet, 5, |n, launch| {
        let role = if n <= 2 { "role=db" } else { "role=web" };
        // The paused nodes must still be members when the query starts.
        launch.tolerating_silence().args(&["--tag", role])
    });
    let all = output(&nodes[0], &["query", "ping", "--timeout", "40s"]);
    assert!(
        all.contains(&format!("answer      {}  pong\n", nodes[4].name)),
        "{all}"
    );
    assert!(
        all.ends_with("5 of 5 members acknowledged, 5 answered.\n"),
        "{all}"
    );

    nodes[3..].iter().for_each(|node| node.freeze());
    // The query lasts for its whole timeout, within which the three running nodes must answer.
    let run = nodes[0].convoke(&["query", "ping", "--timeout", "20s", "--json"]);
    run.expect_code(1).expect_complaint(&["2 of 5"]);
    let summary: Value = serde_json::from_str(run.stdout.lines().last().unwrap()).unwrap();
    assert_eq!(summary["missing"], json!([nodes[3].name, nodes[4].name]));
    assert_eq!(summary["answered"], 3);

    let tagged = output(
        &nodes[0],
        &["query", "ping", "--tag", "role=db", "--timeout", "40s"],
    );
    assert!(
        tagged.ends_with("2 of 2 members acknowledged, 2 answered.\n"),
        "{tagged}"
    );
    let nobody = nodes[0].convoke(&["query", "ping", "--tag", "role=none"]);
    nobody
        .expect_code(1)
        .expect_complaint(&["no running member"]);
}

#[test]
fn a_call_prints_the_response_or_the_reason() {
    let fleet = Fleet::new();
    let nodes = cluster(&fleet, 2, |_, launch| {
        launch
            .args(&[
                "--handler",
                "call:upper=tr a-z A-Z",
                "--handler",
                "call:slow=sleep 60",
            ])
            .args(&[
                "--handler",
                "call:bad=sh -c 'echo broken, sorry >&2; exit 3'",
            ])
    });
    let peer = nodes[1].name.as_str();
    let call = |args: &[&str]| nodes[0].convoke(&[&["call"], args].concat());
    assert_eq!(
        call(&[peer, "upper", "abc", "--timeout", "40s"]).stdout,
        "ABC"
    );
    assert_eq!(call(&[peer, "ping", "--timeout", "40s"]).stdout, "pong");
    for (args, reason) in [
        (
            &[peer, "bad", "--timeout", "40s"][..],
            "exit status: 3: broken, sorry",
        ),
        (
            &[peer, "slow", "--timeout", "200ms"],
            "no response within 200ms",
        ),
        (&[peer, "ping", "--timeout", "1h"], "at most 600 s"),
        (
            &[peer, "none", "--timeout", "40s"],
            "no call handler named \"none\"",
        ),
        (&["nobody", "ping"], "not a running member"),
    ] {
        call(args).expect_code(1).expect_complaint(&[reason]);
    }
}
