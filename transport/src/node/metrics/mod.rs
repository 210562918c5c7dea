//! Prometheus metrics of a node.
//!
//! Values come from published snapshots and counters, so a scrape never waits for the protocol
//! task. No label names a peer, so the cost of a scrape does not depend on the cluster's size.

mod collect;
mod security;
mod writer;

use std::fmt;

pub use prometheus_client;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, prometheus_text};
use prometheus_client::registry::Registry;

use crate::node::{Node, WeakNode};
use writer::Writer;

/// The media type of [`render`] and [`encode`].
pub const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// The node's metrics in the Prometheus text format.
pub fn render(node: &Node) -> String {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(NodeCollector::new(node)));
    encode(&registry).expect("a node's metrics always encode")
}

/// Encodes counters, gauges and histograms in the Prometheus text format. Unlike OpenMetrics, that
/// format can be concatenated with the output of other libraries.
///
/// # Errors
/// If a metric in the registry has no text form.
pub fn encode(registry: &Registry) -> Result<String, fmt::Error> {
    let mut page = String::new();
    prometheus_text::encode(&mut page, registry)?;
    // Prometheus 2 compares labels as text, and queries select this bucket by `le="1.0"`.
    let bucket = |bound| format!("convoke_probe_rtt_seconds_bucket{{le=\"{bound}\"}}");
    Ok(page.replacen(&bucket("1"), &bucket("1.0"), 1))
}

/// Adds a node's metrics to an application's [`Registry`]. It does not keep the node running.
#[derive(Debug)]
pub struct NodeCollector(WeakNode);

impl NodeCollector {
    /// A collector for this node.
    pub fn new(node: &Node) -> Self {
        Self(node.downgrade())
    }
}

impl Collector for NodeCollector {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        collect::all(self.0.upgrade().as_ref(), &mut Writer(encoder))
    }
}
