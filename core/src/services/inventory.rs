//! Asks a peer which writes and events it has seen.
//!
//! A starting node compares the answer with its own state to learn whether it is ready, and a
//! stopping node does so to learn whether it may exit.
//!
//! Release 0.1.1 has no such request. A peer of that release is sent a digest that matches no
//! state, and responds with one pull for writes and one for events. Each pull states what the peer
//! has seen.

use serde::{Deserialize, Serialize};

use super::context::{Context, Seen};
use super::kv::KvDigest;
use super::wire::{Body, Digest};
use crate::name::NodeId;

/// What a peer has seen. A field is `None` if the peer's message does not include that information.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Inventory {
    pub(super) writes: Option<Seen>,
    /// The writes on the sender's disk. Set only if they differ from `writes`, which includes those
    /// that are only in memory.
    pub(super) stored: Option<Seen>,
    pub(super) events: Option<Seen>,
    pub(super) key_count: Option<usize>,
    pub(super) is_synchronized: bool,
    pub(super) is_draining: bool,
}

impl Inventory {
    /// Derives the inventory of a peer of release 0.1.1 from its pull. `None` for any other message.
    pub(super) fn of_pull(body: &Body) -> Option<Self> {
        let (writes, events) = match body {
            Body::Sync(message) => (Some(message.seen()?.clone()), None),
            Body::Repair(message) => (None, Some(message.seen()?.clone())),
            _ => return None,
        };
        Some(Self {
            writes,
            events,
            ..Self::default()
        })
    }
}

pub(super) fn request(cx: &mut Context, peer: NodeId) {
    let digest = Digest {
        kv: KvDigest::UNMATCHED,
        events: u64::MAX,
    };
    let is_reply = false;
    match cx.peers.is_extended(peer) {
        true => cx.send(peer, Body::InventoryRequest),
        false => cx.send(peer, Body::Digest { digest, is_reply }),
    }
}
