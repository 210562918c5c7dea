//! Metrics follow what happens to a node.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::ops::RangeBounds;

use convoke::Node;
use convoke::metrics::prometheus_client::encoding::text;
use convoke::metrics::prometheus_client::registry::Registry;
use convoke::metrics::{NodeCollector, render};

use crate::common::{address, fleet, until, voted};

/// Values by series, without the prefix and the quotes.
fn scrape(node: &Node) -> BTreeMap<String, f64> {
    render(node)
        .lines()
        .filter_map(|line| line.strip_prefix("convoke_")?.rsplit_once(' '))
        .map(|(series, value)| (series.replace('"', ""), value.parse().unwrap()))
        .collect()
}

async fn reaches(node: &Node, series: &str, expected: impl RangeBounds<f64>) {
    until(series, || {
        let value = scrape(node)[series];
        (!expected.contains(&value)).then(|| value.to_string())
    })
    .await;
}

async fn equals(node: &Node, series: &str, expected: f64) {
    reaches(node, series, expected..=expected).await;
}

#[tokio::test]
async fn metrics_follow_a_leave_a_crash_and_a_removal() {
    let nodes = fleet(3, |_| {}).await;
    voted(&nodes).await;
    let (node, series_count) = (&nodes[0], scrape(&nodes[0]).len());
    equals(node, "members{state=alive}", 3.0).await;
    equals(node, "voters", 3.0).await;
    equals(node, "quorum", 1.0).await;
    reaches(node, "handshakes_total{direction=inbound}", 1.0..).await;
    reaches(node, "sent_bytes_total", 1200.0..).await;
    // Of two neighbors, either may be the one that sends the probes.
    let has_rtt = |node: &&Node| scrape(node)["probe_rtt_seconds_sum"] > 0.0;
    until("an RTT is measured", || {
        nodes.iter().find(has_rtt).is_none().then(String::new)
    })
    .await;
    let sample = scrape(nodes.iter().find(has_rtt).unwrap());
    let count = sample["probe_rtt_seconds_count"];
    assert_eq!(sample["probe_rtt_seconds_bucket{le=+Inf}"], count);
    assert!(
        (1.0..=sample["probes_total"]).contains(&count),
        "{sample:?}"
    );

    nodes[2].shutdown().await;
    equals(node, "members{state=left}", 1.0).await;
    equals(node, "events_total{kind=member_left}", 1.0).await;

    nodes[1].abort();
    assert_eq!(scrape(&nodes[1])["engine_up"], 0.0);
    equals(node, "members{state=failed}", 1.0).await;
    equals(node, "quorum", 0.0).await;
    equals(node, "quorum_margin", 0.0).await;
    for series in [
        "probe_failures_total",
        "suspicions_total",
        "voters_unreachable",
        "events_total{kind=member_failed}",
    ] {
        reaches(node, series, 1.0..).await;
    }

    node.force_leave(nodes[1].name()).await.unwrap();
    let sample = scrape(node);
    let members = ["alive", "suspect", "failed", "left"]
        .map(|state| sample[&format!("members{{state={state}}}")]);
    assert_eq!(members, [1.0, 0.0, 0.0, 1.0]);
    assert_eq!(sample.len(), series_count);
}

#[tokio::test]
async fn stray_bytes_a_wrong_secret_and_a_lost_disk_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let (data, moved) = (dir.path().join("data"), dir.path().join("moved"));
    let node = &fleet(1, |options| options.data_dir = Some(data.clone())).await[0];

    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(&[0; 100], node.gossip_address()).unwrap();
    socket.send_to(&[0; 23], node.rpc_address()).unwrap();
    reaches(node, "received_bytes_total", 123.0..).await;

    // Each fleet has its own secret.
    let stranger = &fleet(1, |_| {}).await[0];
    stranger.join(&address(node)).await.unwrap_err();
    reaches(node, "handshake_failures_total{direction=inbound}", 1.0..).await;
    reaches(
        stranger,
        "handshake_failures_total{direction=outbound}",
        1.0..,
    )
    .await;

    std::fs::rename(&data, &moved).unwrap();
    node.flush().await.unwrap_err();
    equals(node, "storage_failing", 1.0).await;
    std::fs::rename(&moved, &data).unwrap();
    equals(node, "storage_failing", 0.0).await;
}

#[tokio::test]
async fn an_application_registry_gets_escaped_labels_beside_its_own() {
    let nodes = fleet(1, |options| options.cluster_name = "a\"}\\\nb\x1b".into()).await;
    let mut registry = Registry::with_labels([("app".into(), "shop".into())].into_iter());
    registry.register_collector(Box::new(NodeCollector::new(&nodes[0])));
    let mut page = String::new();
    text::encode(&mut page, &registry).unwrap();
    for expected in [
        r#"convoke_members{app="shop",state="alive"} 1"#,
        r#",cluster_name="a\"}\\\nb�","#,
    ] {
        assert!(page.contains(expected), "{page}");
    }
}
