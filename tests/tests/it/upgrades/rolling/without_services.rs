//! Clusters with members of release 0.1.0, which has no services and no secret rotation.

use convoke_tests::{Fleet, Node, eventually};
use serde_json::Value;

use super::{assert_no_failure, json, released_binary, start_cluster, wait_until_healthy};

#[test]
#[ignore = "needs TESTS_RELEASED_BINARY=$(tests/released-binary 0.1.0)"]
fn a_secret_rotation_names_a_member_that_is_too_old() {
    let nodes = start_cluster(&Fleet::new(), &[None, Some(&released_binary())]);
    let refused = nodes[0].convoke(&["secret", "rotate"]);
    let words = [nodes[1].name.as_str(), "too old", "nothing was changed"];
    refused.expect_code(1).expect_complaint(&words);
}

#[test]
#[ignore = "needs TESTS_RELEASED_BINARY=$(tests/released-binary 0.1.0)"]
fn released_nodes_stay_healthy_and_are_reported_as_without_services() {
    let released = released_binary();
    let (old, new) = (Some(&*released), None);
    let mut nodes = start_cluster(&Fleet::new(), &[new, old, new, old]);
    let old_names = [nodes[1].name.clone(), nodes[3].name.clone()];
    for args in [&["kv", "put", "key", "value"][..], &["event", "deploy"]] {
        let run = nodes[0].convoke(args);
        run.expect_code(0)
            .expect_complaint(&["do not support", &old_names.join(", ")]);
    }
    let wait_for_key = |node: &Node| {
        eventually("the key has arrived", || {
            let run = node.convoke(&["kv", "get", "key"]);
            (run.stdout == "value").then_some(()).ok_or(run.stderr)
        });
    };
    wait_for_key(&nodes[2]);
    let query = nodes[0].convoke(&["query", "ping", "--json", "--timeout", "40s"]);
    let summary = query.expect_code(0).stdout.lines().last().unwrap();
    assert_eq!(
        summary.parse::<Value>().unwrap()["unsupported"],
        serde_json::json!(old_names)
    );
    let call = nodes[0].convoke(&["call", &old_names[0], "ping"]);
    call.expect_code(1)
        .expect_complaint(&["does not support calls"]);
    nodes[0].convoke(&["tags", "set", "role=db"]).expect_code(0);
    wait_until_healthy(&nodes);
    assert_eq!(
        nodes[1].view().member(&nodes[0].name).unwrap().tags["role"],
        "db"
    );
    nodes.iter().for_each(assert_no_failure);

    // An upgraded node fetches the keys, and a rollback leaves the new files intact.
    for (n, binary) in [(1, new), (0, old), (0, new)] {
        assert_eq!(nodes[n].terminate().0, Some(0));
        nodes[n].restart_as(|launch| launch.binary(binary));
        wait_until_healthy(&nodes);
    }
    nodes[..2].iter().for_each(wait_for_key);
    assert_eq!(
        json(&nodes[0].convoke(&["tags", "list", "--json"]))["role"],
        "db"
    );
}
