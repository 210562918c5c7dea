//! A node is ready when it holds the cluster's keys, or when there are none to wait for.

use std::thread;

use convoke_tests::{Network, Node, eventually};

use super::{
    Keys, Stop, block_rpc, fill, form, holds, launch, lifecycle, unblock_rpc, wait_for_keys,
    wait_until_ready, wait_until_settled, wipe,
};
use crate::monitoring::advice::operator::run_printed;

#[test]
fn a_rolling_replacement_that_waits_for_readiness_keeps_every_key() {
    let network = Network::new(3);
    let mut nodes = form(&network, 3, |_, launch| launch);
    let keys = fill(&nodes[0], 300, 2000);
    wait_for_keys(&nodes, &keys);
    // The keys take over two seconds to transfer.
    (1..=3).for_each(|n| network.narrow(n, Some(2000)));
    for node in &mut nodes {
        Stop::Sigterm.apply(node);
        wipe(node);
        node.restart();
        let api = node.api();
        let early = thread::spawn(move || api.send("GET /v1/kv/fill/299", ""));
        wait_until_ready(node);
        let page = node.api().send("GET /metrics", "").unwrap().body;
        let held = page.lines().find(|it| it.starts_with("convoke_kv_keys "));
        assert_eq!(held, Some("convoke_kv_keys 300"), "{} is ready", node.name);
        let early = early.join().unwrap().unwrap();
        assert!(
            early.body == keys["fill/299"] || early.is_unavailable("synchronizing"),
            "{early:?}"
        );
    }
    for node in &nodes {
        assert_eq!(holds(node, "", &keys), Ok(()));
    }
}

#[test]
fn keys_arrive_over_a_narrow_link_and_the_status_shows_progress() {
    let network = Network::new(2);
    let holder = form(&network, 1, |_, launch| launch);
    // These keys take six seconds to transfer at 400 kbit/s.
    let keys = fill(&holder[0], 300, 1000);
    network.narrow(2, Some(400));
    let node = launch(&network, 2, 1).start();
    let mut progress = Vec::new();
    eventually("the node is ready", || {
        progress.push(lifecycle(&node));
        node.ready()
    });
    assert_eq!(holds(&node, "", &keys), Ok(()));
    assert_eq!(lifecycle(&node)["phase"], "ready");
    progress.retain(|status| status["phase"] == "synchronizing");
    for field in ["keys_received", "bytes_received"] {
        let has_progress = progress.iter().any(|it| it[field].as_u64() > Some(0));
        assert!(has_progress, "{field} in {progress:?}");
    }
}

#[test]
fn a_node_that_cannot_fetch_the_keys_says_so_and_denies_none() {
    let network = Network::new(2);
    let (nodes, keys) = beside_an_unreachable_holder(&network, 2);
    thread::scope(|scope| {
        scope.spawn(|| {
            nodes[1]
                .convoke(&["kv", "get", "fill/0"])
                .expect_code(75)
                .clone()
        });
        for request in ["GET /v1/kv/fill/0", "GET /v1/kv"] {
            let api = nodes[1].api();
            scope.spawn(move || {
                let reply = api.send(request, "").unwrap();
                assert!(reply.is_unavailable("synchronizing"), "{reply:?}");
            });
        }
    });
    assert!(nodes[1].ready().is_err());
    let status = lifecycle(&nodes[1]);
    assert_eq!(status["phase"], "synchronizing");
    assert!(status["reason"].is_string(), "{status}");
    for read in [&["kv", "list", "--stale"][..], &["cluster", "status"]] {
        nodes[1].convoke(read).expect_code(0);
    }
    let stale = nodes[1].convoke(&["kv", "get", "fill/0", "--stale"]);
    stale.expect_code(1).expect_complaint(&["has no value"]);
    eventually("the keys are reported as out of sync", || {
        let status = nodes[1].convoke(&["cluster", "status"]).stdout;
        let is_reported = status.contains("keys_out_of_sync: this node's keys have not matched");
        is_reported.ok_or(status)
    });
    let page = nodes[1].api().send("GET /metrics", "").unwrap().body;
    for sample in ["kv_out_of_sync 1", "lifecycle{phase=\"synchronizing\"} 1"] {
        assert!(page.contains(&format!("convoke_{sample}\n")), "{page}");
    }

    unblock_rpc(&network, 1);
    wait_until_ready(&nodes[1]);
    assert_eq!(holds(&nodes[1], "", &keys), Ok(()));
}

#[test]
fn a_cluster_without_keys_becomes_ready() {
    let network = Network::new(3);
    expect_ready_and_empty(&form(&network, 3, |_, launch| launch));
}

#[test]
fn a_cluster_without_keys_becomes_ready_with_its_rpc_ports_blocked() {
    let network = Network::new(3);
    (1..=3).for_each(|n| block_rpc(&network, n));
    let mut nodes = form(&network, 3, |_, launch| launch);
    Stop::Sigterm.apply(&mut nodes[2]);
    wipe(&nodes[2]);
    nodes[2].restart();
    wait_until_settled(&nodes);
    expect_ready_and_empty(&nodes);
}

#[test]
fn a_cluster_becomes_ready_when_its_last_holder_has_crashed_and_is_removed() {
    let network = Network::new(3);
    let (mut nodes, _) = beside_an_unreachable_holder(&network, 3);
    nodes[0].kill();
    nodes[1].wait_for_state(&nodes[0].name, "failed");
    let removed = nodes[1].convoke(&["cluster", "force-leave", &nodes[0].name]);
    removed.expect_code(0);
    expect_ready_and_empty(&nodes[1..]);
}

#[test]
fn a_cluster_waits_for_its_stopped_last_holder_until_the_printed_removal() {
    let network = Network::new(3);
    let (mut nodes, _) = beside_an_unreachable_holder(&network, 3);
    Stop::Sigterm.apply(&mut nodes[0]);
    let remedy = eventually("the node cannot tell", || {
        let health = nodes[1].convoke(&["health"]);
        let is_stranded = health.code == Some(1) && health.stderr.contains("cannot tell");
        (is_stranded.then(|| health.stderr.clone())).ok_or(health.stderr)
    });
    run_printed(&nodes[1], &remedy, "convoke cluster force-leave");
    expect_ready_and_empty(&nodes[1..]);
}

/// A cluster in which only the first node has keys, and its RPC port is blocked.
fn beside_an_unreachable_holder(network: &Network, size: u8) -> (Vec<Node>, Keys) {
    let mut nodes = form(network, 1, |_, launch| {
        launch.env("CONVOKE_NODE_DRAIN_TIMEOUT", "1s")
    });
    let keys = fill(&nodes[0], 3, 10);
    block_rpc(network, 1);
    nodes.extend(Node::start_all((2..=size).map(|n| launch(network, n, 1))));
    Node::wait_until_one(&Vec::from_iter(&nodes));
    Node::wait_until_voters(&nodes);
    (nodes, keys)
}

fn expect_ready_and_empty(nodes: &[Node]) {
    for node in nodes {
        wait_until_ready(node);
        assert_eq!(lifecycle(node)["phase"], "ready");
        assert_eq!(holds(node, "", &Keys::new()), Ok(()));
        let absent = node.api().send("GET /v1/kv/fill/0", "");
        assert_eq!(absent.map(|reply| reply.status), Ok(404));
    }
}
