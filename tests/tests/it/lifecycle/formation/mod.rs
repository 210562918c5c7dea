//! A cluster forms only once, a node that has not reached its cluster says so, and identity
//! mistakes are reported.

mod answers;
mod arrivals;
mod founding;
mod identity;
mod seed_forms;
mod silent_lookups;

use std::time::Duration;

use convoke_tests::{Launch, Network, Node, eventually, throughout};

use crate::partitions::voting::support::{short_timers, wait_until_settled};

/// Much longer than it takes nodes to form a cluster once they have met.
const OBSERVATION: Duration = Duration::from_secs(3);

/// The node of host `n`, with the first `seeds` hosts as its seeds.
fn launch(network: &Network, n: u8, seeds: u8) -> Launch {
    let seeds = Vec::from_iter((1..=seeds).map(Network::name)).join(",");
    short_timers(network.launch(n)).args(&["--seed", &seeds])
}

/// Starts three nodes with `change` applied to each launch, and writes the key `k`.
fn form(network: &Network, change: impl Fn(Launch) -> Launch) -> Vec<Node> {
    let nodes = Node::start_all((1..=3).map(|n| change(launch(network, n, 3))));
    wait_until_settled(&nodes);
    nodes[0].convoke(&["kv", "put", "k", "v"]).expect_code(0);
    wait_for_value(&nodes, "v");
    nodes
}

fn wait_for_value(nodes: &[Node], value: &str) {
    for node in nodes {
        eventually(&format!("{} is ready with the key", node.name), || {
            node.ready()?;
            let found = node.api().get("/v1/kv/k")?;
            (found == value).ok_or(found)
        });
    }
}

/// Checks for a while that these nodes report `not_reached`, and answer 503 to requests about the
/// cluster.
fn expect_unreached(nodes: &[Node]) {
    throughout("the nodes do not answer", OBSERVATION, || {
        nodes.iter().try_for_each(|node| {
            let status = node.api().json("/v1/status")?;
            let refuses = |path| {
                let reply = node.api().send(&format!("GET {path}"), "");
                reply.is_ok_and(|reply| reply.status == 503)
            };
            let is_unreached = status["lifecycle"]["uncertainty"] == "not_reached"
                && status["lifecycle"]["phase"] == "starting"
                && ["/readyz", "/v1/owners/k", "/v1/elections/job"].map(refuses) == [true; 3];
            is_unreached.ok_or(status.to_string())
        })
    });
}

/// Waits until the log, the status and the metrics report a hazard, with these words.
fn wait_for_hazard(node: &Node, kind: &str, words: &str) {
    node.wait_for_log(&["WARN", kind, words]);
    let status = node.wait_for_status_line(&[&format!(" {kind}: ")]);
    assert!(status.contains(words), "{status}");
    let metric = format!("convoke_hazard{{kind=\"{kind}\"}}");
    node.wait_for_metric(&metric, 1..=1);
}

fn expect_no_hazard(nodes: &[Node]) {
    for node in nodes {
        assert!(!node.log().contains("hazard"), "{}", node.log());
    }
}
