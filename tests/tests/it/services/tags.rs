//! `convoke tags` and `convoke owner`.

use convoke_tests::{Fleet, Node};
use serde_json::json;

use super::{cluster, json, output, quick, wait_for_output};

#[test]
fn tags_spread_survive_a_crash_and_steer_ownership() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |_, launch| {
        quick(launch).args(&["--tag", "zone=a"])
    });
    let name = nodes[2].name.clone();
    let set = output(&nodes[2], &["tags", "set", "role=db", "old=1", "zone=b"]);
    assert_eq!(set, "old=1\nrole=db\nzone=b\n");
    output(&nodes[2], &["tags", "delete", "old", "absent"]);
    let too_large = nodes[2].convoke(&["tags", "set", &format!("big={}", "x".repeat(500))]);
    too_large
        .expect_code(1)
        .expect_complaint(&["too large", "512"]);
    nodes[2].kill();
    nodes[2].restart();
    assert_eq!(
        json(&nodes[2], &["tags", "list", "--json"]),
        json!({"role": "db", "zone": "b"})
    );

    wait_for_output(
        &nodes[0],
        &["owner", "any", "--tag", "role=db"],
        &format!("{name}\n"),
    );
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    for key in ["a", "b/c", "d"] {
        let owners = output(&nodes[0], &["owner", key, "-n", "2"]);
        assert!(
            owners.lines().count() == 2 && owners.contains(&name),
            "{owners}"
        );
        wait_for_output(&nodes[1], &["owner", key, "--count", "2"], &owners);
    }
    let nobody = nodes[0].convoke(&["owner", "a", "--tag", "role=none"]);
    nobody
        .expect_code(1)
        .expect_complaint(&["no running member"]);
}

#[test]
fn owners_prefer_the_local_zone_on_request_and_fall_back() {
    let fleet = Fleet::new();
    let mut nodes = cluster(&fleet, 3, |_, launch| quick(launch));
    output(&nodes[1], &["tags", "set", "role=db", "zone=a"]);
    output(&nodes[2], &["tags", "set", "role=db", "zone=b"]);
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());
    let usual = ["owner", "k", "-n", "2", "--tag", "role=db"];
    let preferring = [&usual[..], &["--prefer-local-zone"]].concat();
    let assigned = output(&nodes[0], &usual);
    let unzoned = nodes[0].convoke(&preferring);
    unzoned.expect_code(0).expect_complaint(&["no zone"]);
    assert_eq!(unzoned.stdout, assigned);

    let [a, b] = [1, 2].map(|n| format!("{}\n", nodes[n].name));
    for (zone, expected) in [
        ("zone=c", assigned.clone()),
        ("zone=a", format!("{a}{b}")),
        ("zone=b", format!("{b}{a}")),
    ] {
        output(&nodes[0], &["tags", "set", zone]);
        wait_for_output(&nodes[0], &preferring, &expected);
        assert_eq!(output(&nodes[0], &usual), assigned);
    }
    nodes[2].kill();
    wait_for_output(&nodes[0], &preferring, &a);
}
