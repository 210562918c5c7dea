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
use prometheus_client::encoding::{DescriptorEncoder, text};
use prometheus_client::registry::Registry;

use crate::node::{Node, WeakNode};
use writer::Writer;

/// The media type of [`render`] and [`encode`].
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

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
    let mut open_metrics = String::new();
    text::encode_registry(&mut open_metrics, registry)?;
    let mut page = String::with_capacity(open_metrics.len());
    let mut lines = open_metrics.lines().peekable();
    while let Some(line) = lines.next() {
        // Unlike OpenMetrics, the Prometheus format includes `_total` in the name of a counter's
        // family.
        let counter = |line: &&str| line.starts_with("# TYPE ") && line.ends_with(" counter");
        let help = line.strip_prefix("# HELP ");
        match help.and_then(|help| help.split_once(' ')) {
            Some((name, help)) if lines.next_if(counter).is_some() => {
                page += &format!("# HELP {name}_total {help}\n# TYPE {name}_total counter\n");
            }
            _ if line.starts_with("# UNIT ") => {}
            _ => page.extend([line, "\n"]),
        }
    }
    Ok(page)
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
