//! Markers: gossip messages without any effect, which measure how fast updates spread.
//!
//! A node forwards a new marker as it would a change of tags: to the same members, after the same
//! batching delay. It also notes when the marker arrived. No fingerprint reflects markers, so
//! anti-entropy does not repair the loss of all copies.

use serde::{Deserialize, Serialize};

use crate::wire::message::ClusterTag;

/// Identifies one marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marker {
    /// A random number that all markers of one measurement share.
    #[serde(with = "postcard::fixint::le")]
    pub run: u64,
    /// The marker's position in the measurement.
    pub index: u16,
}

/// A marker in transit. [`codec::encode_marker`](crate::codec::encode_marker) and
/// [`codec::decode_marker`](crate::codec::decode_marker) convert it to bytes and back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MarkerPacket {
    /// The sender's cluster.
    pub cluster: ClusterTag,
    /// The marker.
    pub marker: Marker,
}
