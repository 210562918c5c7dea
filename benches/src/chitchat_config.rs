//! The chitchat settings of every comparison: an exchange a second, and the detector's defaults.

use std::net::SocketAddr;
use std::time::Duration;

use chitchat::{ChitchatConfig, ChitchatId, FailureDetectorConfig, ProtocolVersion};

/// The settings of node `number`.
pub(crate) fn new(number: usize, address: SocketAddr, seed_nodes: Vec<String>) -> ChitchatConfig {
    ChitchatConfig {
        chitchat_id: ChitchatId::new(format!("n{number}"), 0, address),
        cluster_id: "convergence".to_owned(),
        gossip_interval: Duration::from_secs(1),
        listen_addr: address,
        seed_nodes,
        failure_detector_config: FailureDetectorConfig::default(),
        marked_for_deletion_grace_period: Duration::from_secs(3600),
        catchup_callback: None,
        extra_liveness_predicate: None,
        // The latest version, which compresses digests.
        protocol_version: ProtocolVersion::V1,
    }
}
