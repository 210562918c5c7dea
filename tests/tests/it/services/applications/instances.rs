//! `convoke services`, and the other answers by tag or service.

use convoke_tests::{Fleet, Node, eventually};
use serde_json::{Value, json};

use crate::services::{cluster, json, output, quick, wait_for_output};

/// Waits until this field of the elements of a JSON array has these values.
#[track_caller]
fn wait_for_fields(node: &Node, line: &str, field: &str, expected: &[&str]) {
    let args: Vec<_> = line.split(' ').chain(["--json"]).collect();
    eventually(&format!("{line} lists {expected:?}"), || {
        let run = node.convoke(&args);
        let listed: Vec<Value> = serde_json::from_str(&run.stdout).or(Err(run.stderr))?;
        let is_right = listed.iter().map(|it| &it[field]).eq(expected);
        is_right.ok_or(run.stdout)
    });
}

#[test]
fn services_members_and_targets_leave_out_a_member_in_maintenance_or_failed() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |n, launch| match n {
        1 => quick(launch).args(&["--tag", "http_port=81", "--tag", "v=1"]),
        2 => quick(launch).args(&["--tag", "http_port=82", "--tag", "db_port=5432"]),
        _ => quick(launch),
    });
    Node::wait_until_voters(&nodes);
    let [one, two, three] = [1, 2, 3].map(|n| fleet.name(n));
    let asked = &nodes[0];
    wait_for_output(
        asked,
        &["services"],
        "SERVICE  INSTANCES\ndb       1\nhttp     2\n",
    );
    let tags = json!({"http_port": "81", "v": "1"});
    assert_eq!(
        json(asked, &["services", "HTTP", "--tag", "v=1", "--json"]),
        json!([{"service": "http", "node": one, "address": fleet.address(1), "port": 81, "tags": tags}])
    );
    assert_eq!(
        json(asked, &["services", "--tag", "v=1", "--json"]),
        json!([{"service": "http", "instances": 1}])
    );
    assert_eq!(output(asked, &["services", "none", "--json"]), "[]\n");
    let table = output(asked, &["services", "db"]);
    assert!(
        table.contains(&format!("{two}  {}", fleet.address(2))),
        "{table}"
    );
    let targets = |query| asked.api().json(&format!("/v1/targets{query}")).unwrap();
    let db = targets("?service=db");
    assert_eq!(
        db[0]["targets"],
        json!([format!("{}:5432", fleet.address(2))])
    );
    assert_eq!(db[0]["labels"]["__meta_convoke_service"], "db");
    let wait_for_targets = |query, count| {
        eventually("the targets are known", || {
            let found = targets(query);
            let is_right = found.as_array().is_some_and(|it| it.len() == count);
            is_right.ok_or(found.to_string())
        });
    };
    wait_for_targets("?tag=db_port=5432", 1);

    let events = asked.api().follow("/v1/events");
    output(&nodes[1], &["maintenance", "enable"]);
    eventually("an event has the reason", || {
        let all = events.events();
        let found = all
            .iter()
            .any(|it| it["event"] == "tags_changed" && it["not_serving"] == "maintenance");
        found.ok_or(format!("{all:?}"))
    });
    wait_for_fields(asked, "services http", "node", &[&one]);
    wait_for_fields(asked, "members --tag db_port=5432", "name", &[]);
    wait_for_fields(
        asked,
        "members --tag db_port=5432 --state alive",
        "name",
        &[&two],
    );
    wait_for_fields(asked, "members", "name", &[&one, &two, &three]);
    for (query, count) in [("?service=db", 0), ("?tag=db_port=5432", 0), ("", 3)] {
        wait_for_targets(query, count);
    }
    output(&nodes[1], &["maintenance", "disable"]);
    wait_for_fields(asked, "services http", "node", &[&one, &two]);
    wait_for_fields(asked, "members --tag db_port=5432", "name", &[&two]);
    wait_for_fields(asked, "members --tag db_port=5432 --tag v=1", "name", &[]);

    nodes[1].kill();
    for (line, expected) in [
        ("members --state failed,left", &[&*two][..]),
        ("members --state alive,suspect", &[&one, &three]),
        ("members --tag db_port=5432", &[]),
        ("members --tag db_port=5432 --state failed", &[&two]),
    ] {
        wait_for_fields(&nodes[0], line, "name", expected);
    }
    wait_for_fields(&nodes[0], "services", "service", &["http"]);
}

#[test]
fn a_node_that_cannot_tell_answers_by_tag_only_if_asked_for_a_stale_view() {
    let fleet = Fleet::new();
    let launch = fleet
        .launch(1)
        .args(&["--tag", "http_port=80", "--seed", &fleet.name(2)]);
    let node = launch.start();
    for line in ["services", "services http", "members --tag http_port=80"] {
        let mut args: Vec<_> = line.split(' ').collect();
        let refused = node.convoke(&args);
        refused
            .expect_code(1)
            .expect_complaint(&["cannot tell", "--stale"]);
        assert_eq!(refused.stdout, "");
        args.extend(["--stale", "--json"]);
        assert!(output(&node, &args).contains("http"), "{line}");
    }
    for query in ["service=http", "tag=http_port=80"] {
        let path = format!("/v1/targets?{query}");
        let refusal = node.api().send(&format!("GET {path}"), "").unwrap();
        assert!(refusal.is_unavailable("members-unknown"), "{refusal:?}");
        let stale = node.api().get(&format!("{path}&stale=true")).unwrap();
        assert!(stale.contains(&node.name), "{stale}");
    }
    assert!(output(&node, &["members"]).contains(&node.name));
    assert!(node.api().get("/v1/targets").unwrap().contains(&node.name));
}
