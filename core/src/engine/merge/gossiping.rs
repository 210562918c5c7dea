//! Queues rumors for dissemination.

use super::InFingerprint;
use crate::engine::Engine;
use crate::gossip::dissemination::Traits;
use crate::model::member::Profile;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Rumor;

impl Engine {
    /// Replaces the local profile and gossips it.
    pub(in crate::engine) fn announce(&mut self, now: Instant, profile: Profile) {
        let restated = profile.restates(self.profile());
        let side = self.partitions.take_side(&self.shared.at(now), restated);
        self.shared.local.set_profile(Profile { side, ..profile });
        self.dissemination.on_profile_changed();
        let rumor = self.shared.local.alive_rumor();
        self.shared.roster.apply(now, &rumor);
        self.on_view_changed(now, rumor.id());
        let traits = Traits {
            in_fingerprint: true,
            restated,
            ..Traits::default()
        };
        self.queue(now, rumor, None, traits);
        self.signal_membership();
    }

    /// Queues a rumor.
    pub(in crate::engine) fn gossip(
        &mut self,
        now: Instant,
        rumor: Rumor,
        from: Option<NodeId>,
        in_fingerprint: InFingerprint,
    ) {
        let traits = Traits {
            in_fingerprint: in_fingerprint == InFingerprint::Yes,
            ..Traits::default()
        };
        self.queue(now, rumor, from, traits);
    }

    pub(super) fn queue(
        &mut self,
        now: Instant,
        rumor: Rumor,
        from: Option<NodeId>,
        traits: Traits,
    ) {
        let cx = &mut self.shared.at(now);
        if self.dissemination.push(cx, rumor, from, traits) {
            self.flush(now);
        }
    }

    pub(in crate::engine) fn flush(&mut self, now: Instant) {
        self.dissemination
            .flush(&mut self.shared.at(now), self.detector.is_lossy());
        self.detector
            .set_mass_failure(self.dissemination.mass_failure_until());
    }
}
