//! Compares fingerprints, and prepares the roster for anti-entropy.

use super::Engine;
use crate::gossip::anti_entropy::exchange;
use crate::model::member::Fingerprint;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::ClusterId;

impl Engine {
    pub(super) fn on_fingerprint(&mut self, now: Instant, peer: NodeId, theirs: Fingerprint) {
        let cx = &mut self.shared.at(now);
        self.anti_entropy
            .on_fingerprint(cx, peer, theirs, self.dissemination.lag(now));
        if theirs == cx.roster.fingerprint() {
            self.dissemination.on_agreement(peer);
            self.lifecycle.on_agreement(cx, peer);
            if !self.formation.has_reached() {
                self.formation.on_agreement();
                self.update_formation(now);
            }
        }
    }

    pub(super) fn sync_with(&mut self, now: Instant, peer: NodeId) {
        self.shared.roster.age(now);
        exchange::open(&mut self.shared.at(now), peer);
    }

    /// Readies the roster to answer a sync message. Returns false if it is for another cluster.
    pub(super) fn prepare_sync(&mut self, now: Instant, cluster: ClusterId) -> bool {
        let is_ours = cluster == self.shared.local.cluster();
        if is_ours {
            self.shared.roster.age(now);
        } else {
            self.shared.stats.foreign_packets += 1;
        }
        is_ours
    }
}
