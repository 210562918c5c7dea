//! A query reaches every live member, and runs at most once on each.

use std::fs;

use convoke_tests::{Cut, Network, Node, eventually};

use super::{block_rpc, form, send, unblock_rpc};

/// Appends a line to a file in the data directory's parent, which a restart keeps.
const HANDLER: &str = "query:task=sh -c 'echo ran | tee -a state/convoke/runs'";

fn runs(node: &Node) -> usize {
    let text = fs::read_to_string(node.data_dir().with_file_name("runs"));
    text.unwrap_or_default().lines().count()
}

#[test]
fn a_query_crosses_one_broken_link() {
    let network = Network::new(4);
    let nodes = form(&network, 4, |_, launch| {
        launch.args(&["--handler", HANDLER])
    });
    network.cut(&Cut::between(&(1..=1), &(4..=4)));
    for (sent, sender) in (1..).zip([0, 3, 0]) {
        let query = nodes[sender].convoke(&["query", "task", "--timeout", "40s"]);
        let summary = "4 of 4 members acknowledged, 4 answered.\n";
        assert!(query.expect_code(0).stdout.ends_with(summary), "{query:?}");
        assert_eq!(Vec::from_iter(nodes.iter().map(runs)), [sent; 4]);
    }
}

#[test]
fn a_member_that_restarts_before_its_acknowledgement_arrives_runs_a_query_once() {
    let network = Network::new(2);
    let mut nodes = form(&network, 2, |_, launch| {
        launch.args(&["--handler", HANDLER])
    });
    // Opens the connection, which needs both directions.
    send(&nodes[0].api(), "POST /v1/queries/ping?timeout=15s", "");
    block_rpc(&network, 1);
    let query = nodes[0].convoke_in_background(&["query", "task", "--timeout", "15s"]);
    eventually("the handler has run", || {
        (runs(&nodes[1]) > 0).ok_or("no run".into())
    });
    nodes[1].kill();
    unblock_rpc(&network, 1);
    nodes[1].restart();
    let output = query.wait_with_output().unwrap();
    assert_eq!(runs(&nodes[1]), 1, "{output:?}");
    assert_eq!(
        output.status.code(),
        Some(1),
        "the outcome is unknown: {output:?}"
    );
}
