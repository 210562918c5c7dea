//! Metrics follow what happens to a node.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::collections::BTreeMap;
use std::ops::RangeBounds;
use std::time::Duration;

use convoke::metrics::prometheus_client::encoding::text;
use convoke::metrics::prometheus_client::registry::Registry;
use convoke::metrics::{NodeCollector, render};
use convoke::{Node, Secret};

use crate::common::*;

/// Values by series, without the prefix and the quotes.
fn scrape(node: &Node) -> BTreeMap<String, f64> {
    render(node)
        .lines()
        .filter_map(|line| line.strip_prefix("convoke_")?.rsplit_once(' '))
        .map(|(series, value)| (series.replace('"', ""), value.parse().unwrap()))
        .collect()
}

async fn reaches(limit: Duration, node: &Node, series: &str, expected: impl RangeBounds<f64>) {
    until(limit, series, || {
        let value = scrape(node)[series];
        (!expected.contains(&value)).then(|| value.to_string())
    })
    .await;
}

async fn equals(limit: Duration, node: &Node, series: &str, expected: f64) {
    reaches(limit, node, series, expected..=expected).await;
}

#[tokio::test(start_paused = true)]
async fn metrics_follow_a_leave_a_crash_and_a_removal() {
    let (_cluster, nodes) = fleet(3, |_| {}).await;
    voted(ms(100), &nodes).await;
    let (node, series_count) = (&nodes[0], scrape(&nodes[0]).len());
    equals(ms(100), node, "members{state=alive}", 3.0).await;
    equals(ms(100), node, "voters", 3.0).await;
    equals(ms(100), node, "quorum", 1.0).await;
    reaches(ms(100), node, "handshakes_total{direction=inbound}", 1.0..).await;
    reaches(ms(100), node, "sent_bytes_total", 1200.0..).await;
    // Of two neighbors, either may be the one that sends the probes.
    let has_rtt = |node: &&Node| scrape(node)["probe_rtt_seconds_sum"] > 0.0;
    until(secs(5), "an RTT is measured", || {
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
    equals(ms(100), node, "members{state=left}", 1.0).await;
    equals(secs(3), node, "events_total{kind=member_left}", 1.0).await;

    nodes[1].abort();
    assert_eq!(scrape(&nodes[1])["engine_up"], 0.0);
    equals(secs(5), node, "members{state=failed}", 1.0).await;
    equals(ms(100), node, "quorum", 0.0).await;
    equals(ms(100), node, "quorum_margin", 0.0).await;
    for series in [
        "probe_failures_total",
        "suspicions_total",
        "voters_unreachable",
        "events_total{kind=member_failed}",
    ] {
        reaches(secs(2), node, series, 1.0..).await;
    }

    let removal = node.remove_member_without_quorum(nodes[1].name());
    removal.await.unwrap();
    let sample = scrape(node);
    let members = ["alive", "suspect", "failed", "left"]
        .map(|state| sample[&format!("members{{state={state}}}")]);
    assert_eq!(members, [1.0, 0.0, 0.0, 1.0]);
    assert_eq!(sample.len(), series_count);
}

#[tokio::test(start_paused = true)]
async fn stray_bytes_a_wrong_secret_and_a_lost_disk_are_reported() {
    let cluster = hosts(2);
    let data = data_dir(&cluster[0]);
    let moved = data.with_file_name("moved");
    let node = &cluster[0].start().await.unwrap();

    let socket = socket(&cluster[1]);
    send(&*socket, node.gossip_address(), &[0; 100]);
    send(&*socket, node.rpc_address(), &[0; 23]);
    reaches(ms(100), node, "received_bytes_total", 123.0..).await;

    cluster[1].configure(|options| options.secret = Secret::generate());
    let stranger = &cluster[1].start().await.unwrap();
    stranger.join(&address(node)).await.unwrap_err();
    reaches(
        ms(100),
        node,
        "handshake_failures_total{direction=inbound}",
        1.0..,
    )
    .await;
    reaches(
        ms(100),
        stranger,
        "handshake_failures_total{direction=outbound}",
        1.0..,
    )
    .await;

    std::fs::rename(&data, &moved).unwrap();
    node.flush().await.unwrap_err();
    equals(ms(100), node, "storage_failing", 1.0).await;
    std::fs::rename(&moved, &data).unwrap();
    equals(secs(10), node, "storage_failing", 0.0).await;
}

#[tokio::test(start_paused = true)]
async fn an_application_registry_gets_escaped_labels_beside_its_own() {
    let (_cluster, nodes) = fleet(1, |options| options.cluster_name = "a\"}\\\nb\x1b".into()).await;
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
