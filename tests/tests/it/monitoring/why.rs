//! `convoke why` explains a member's state, even on a node that did not observe the cause.

use convoke_tests::{Fleet, Node, eventually};
use serde_json::Value;

fn account(of: &str, by: &Node) -> Value {
    let run = by.convoke(&["why", of, "--json"]);
    run.expect_code(0);
    serde_json::from_str(&run.stdout).unwrap_or_else(|error| panic!("{error}: {run:#?}"))
}

fn texts<'a>(values: &'a Value, key: &str) -> Vec<&'a str> {
    let values = values.as_array().expect("a list");
    values
        .iter()
        .filter_map(|value| value[key].as_str())
        .collect()
}

/// The findings of one kind.
fn of_kind<'a>(account: &'a Value, kind: &str) -> Vec<&'a Value> {
    let findings = account["findings"].as_array().expect("a list");
    findings
        .iter()
        .filter(|found| found["finding"] == kind)
        .collect()
}

#[test]
fn a_killed_node_is_explained_from_the_suspicion_to_the_declaration() {
    let fleet = Fleet::new();
    // Turn crash hints off, because with them no probe would time out.
    let launch = |n| fleet.launch(n).env("CONVOKE_DETECTOR_CRASH_HINTS", "false");
    let mut members = Node::start_all((1..=6).map(launch));
    for member in &members[1..] {
        member.join(&members[0].name);
    }
    Node::wait_until_one(&members.iter().collect::<Vec<_>>());
    let mut dead = members.pop().expect("six members");
    let mut names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    names.sort_unstable();
    dead.kill();
    for member in &members {
        member.wait_for_state(&dead.name, "failed");
    }

    for asked in &members {
        let told = eventually("every queried node answers", || {
            let told = account(&dead.name, asked);
            match texts(&told["asked"], "error").is_empty() {
                true => Ok(told),
                false => Err(format!("{told:#}")),
            }
        });
        assert_eq!(told["member"]["state"], "failed");
        let mut witnesses = texts(&told["asked"], "name");
        assert_eq!(witnesses[0], asked.name);
        witnesses.sort_unstable();
        assert_eq!(witnesses, names, "only the live nodes are asked");
        assert!(texts(&told["findings"], "at").is_sorted(), "{told:#}");

        // A probe failed, and every suspecting node that a failure declaration names has logged its
        // own suspicion.
        let accusers = of_kind(&told, "silent");
        assert!(accusers.iter().any(|one| one["way"] == "probe"), "{told:#}");
        let accusers: Vec<&str> = accusers
            .iter()
            .filter_map(|one| one["node"].as_str())
            .collect();
        let verdicts = of_kind(&told, "convicted");
        assert!(!verdicts.is_empty(), "{told:#}");
        for verdict in verdicts {
            let named = verdict["accusers"].as_array().expect("a list");
            assert!(!named.is_empty(), "{told:#}");
            let known = |name: &Value| accusers.contains(&name.as_str().expect("a name"));
            assert!(named.iter().all(known), "{told:#}");
        }
    }

    let first = format!("{} has been failed since ", dead.name);
    let findings = [
        "suspected it: no response to datagram and stream probes",
        "declared it failed: suspected by",
    ];
    eventually("the text has every finding", || {
        let words = members[0].convoke(&["why", &dead.name]);
        words.expect_code(0);
        assert!(words.stdout.starts_with(&first), "{words:#?}");
        let is_complete = findings.iter().all(|said| words.stdout.contains(said));
        is_complete.ok_or(words.stdout)
    });

    // A former member can still be explained while some node has findings about it.
    members[1]
        .convoke(&["cluster", "force-leave", &dead.name])
        .expect_code(0);
    eventually("the others know of the removal", || {
        let told = account(&dead.name, &members[0]);
        let removed = of_kind(&told, "removed").len();
        (told["member"].is_null() && removed == members.len()).ok_or_else(|| format!("{told:#}"))
    });
    let words = members[0].convoke(&["why", &dead.name]);
    let first = format!("{} is not in the cluster.", dead.name);
    assert!(words.stdout.starts_with(&first), "{words:#?}");
    assert!(
        words.stdout.contains("removed it by force-leave"),
        "{words:#?}"
    );
}

#[test]
fn a_suspected_node_reports_its_own_refutation() {
    let fleet = Fleet::new();
    let members = Node::start_all((1..=4).map(|n| fleet.launch(n).tolerating_silence()));
    Node::form_cluster(&members);
    let name = &members[3].name;
    members[3].freeze();
    members[0].wait_for_state(name, "suspect");
    members[3].thaw();
    eventually("the suspected node has refuted the suspicion", || {
        let told = account(name, &members[0]);
        let denied = of_kind(&told, "denied");
        let denied = denied.iter().any(|one| one["node"] == name.as_str());
        let cleared = ["refuted", "answered_late", "returned"]
            .iter()
            .any(|kind| !of_kind(&told, kind).is_empty());
        let done = told["member"]["state"] == "alive" && denied && cleared;
        done.ok_or_else(|| format!("{told:#}"))
    });
}

#[test]
fn the_host_of_a_frozen_node_still_answers() {
    let fleet = Fleet::new();
    let members = Node::start_all((1..=3).map(|n| fleet.launch(n).tolerating_silence()));
    Node::form_cluster(&members);
    members[2].freeze();
    eventually("a member has checked the host", || {
        let words = members[0].convoke(&["why", &members[2].name]).stdout;
        let says_so = words.contains("found that its host still accepts TCP connections");
        says_so.ok_or(words)
    });
    members[2].thaw();
    let told = account(&members[2].name, &members[0]);
    assert!(!of_kind(&told, "host_answered").is_empty(), "{told:#}");
}

#[test]
fn an_unknown_name_has_no_explanation() {
    let fleet = Fleet::new();
    let members = [1, 2].map(|n| fleet.launch(n).unhurried().start());
    members[1].join(&members[0].name);
    Node::wait_until_one(&members.each_ref());
    let unknown = fleet.name(77);
    members[0]
        .convoke(&["why", &unknown])
        .expect_code(1)
        .expect_complaint(&["not in the cluster", &unknown]);
    let quiet = members[0].convoke(&["why", &members[1].name]);
    quiet.expect_code(0);
    assert!(
        quiet
            .stdout
            .contains("No recent failure detector decisions"),
        "{quiet:#?}"
    );
    fleet
        .convoke(&["--node", &unknown, "why", &members[0].name])
        .expect_code(3);
}

#[test]
fn a_move_to_another_cluster_is_not_taken_for_a_force_leave() {
    let fleet = Fleet::new();
    let nodes = Node::start_all((1..=5).map(|n| fleet.launch(n)));
    for cluster in [&nodes[..3], &nodes[3..]] {
        Node::form_cluster(cluster);
        Node::wait_until_voters(cluster);
    }
    let [mover, target] = [2, 3].map(|n| &nodes[n]);
    mover.join(&target.name);
    eventually("both former peers know of the move", || {
        let told = account(&mover.name, &nodes[0]);
        let left = of_kind(&told, "left").len();
        (left >= 2).ok_or_else(|| format!("{told:#}"))
    });
    let words = nodes[0].convoke(&["why", &mover.name]);
    assert!(!words.stdout.contains("force-leave"), "{words:#?}");
}
