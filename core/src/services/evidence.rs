//! Evidence that the cluster has keys which this node has never received.
//!
//! If no running member announces keys, a node normally concludes that there are none. That is wrong while
//! the members that have them are down: the node would report existing keys as absent, and accept writes that
//! replace them. So until a node has had a copy of the keys, it collects evidence of them, and while there is
//! any, [readiness](super::readiness) waits for a holder.

use std::collections::BTreeSet;

use super::cluster_view::ClusterView;
use crate::model::name::NodeName;

/// The most holders that are remembered. When one is removed, another listed one takes its place.
const HOLDERS_MAX: usize = 8;

/// Why a node without a copy of the keys believes that keys exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Some of the members that have announced keys. The driver stores them, because a node that
    /// restarts while they are down would not hear of their keys again.
    pub holders: BTreeSet<NodeName>,
    /// Whether the driver has found a file with keys that the node has not loaded, such as a damaged log.
    pub has_files: bool,
    /// A running member that waits for a holder which this node does not know.
    pub waiting_member: Option<NodeName>,
}

impl Evidence {
    pub(super) fn is_empty(&self) -> bool {
        self.holders.is_empty() && !self.has_files && self.waiting_member.is_none()
    }

    /// Updates the evidence from the member list. Only for a node that has never had the cluster's keys.
    pub(super) fn collect(&mut self, view: &impl ClusterView) {
        // A holder that has returned without keys has lost or deleted them, so waiting is of no use. One
        // that is down or reaped still counts.
        self.holders.retain(|name| !view.runs_without_keys(name));
        // `holders` scans all members. Without this check, a cluster without keys would scan at every change.
        if view.lists_holder() {
            let mut listed = view.holders();
            while self.holders.len() < HOLDERS_MAX
                && let Some(holder) = listed.next()
            {
                self.holders.insert(holder.clone());
            }
        }
        // A node that joined after the last holder went down has never seen it run, and relies on the
        // members that have.
        self.waiting_member = if self.holders.is_empty() {
            view.waiting_members().min().cloned()
        } else {
            None
        };
    }

    /// Whether this node's profile should announce that it waits for a holder. `is_announced` is the
    /// previous result.
    pub(super) fn is_to_announce(&self, is_announced: bool, view: &impl ClusterView) -> bool {
        // Only first-hand evidence is announced, or two nodes could keep each other waiting.
        let knows_holder = !self.holders.is_empty();
        // The announcement outlasts a holder's return. A member that saw it end before it listed that
        // holder would conclude that there are no keys.
        knows_holder && (is_announced || !view.has_running_holder())
    }
}
