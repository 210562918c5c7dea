//! Which failed members can still be heard.
//!
//! A failed member whose packet arrives is told to refute. If it does not, it receives nothing from this
//! side, although this side receives from it. Enough such members make a partition one-way.
//!
//! Only some nodes of a side may hear the lost members, so they gossip which ones they hear. They
//! repeat that after 3, 12, 48 s and so on, which is why a cut may later become one-way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// A failed member that has not refuted this long after a packet from it is assumed to receive nothing.
pub(super) const REFUTE_WAIT: Duration = Duration::from_secs(2);
/// The partition is one-way if one in this many lost members is heard. Not all of them are heard,
/// because they stop sending once they declare this side failed.
const HEARD_ONE_IN: usize = 4;
/// Maximum number of heard members gossiped per sweep.
pub(crate) const HEARD_REPORTS_MAX: usize = 64;
/// The factor by which the wait before repeating those reports grows.
const HEARD_REPEAT_BACKOFF: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Hearing {
    /// Empty in a clean cut, however many members are lost.
    evidence: BTreeMap<NodeId, Evidence>,
    /// When the heard members were last gossiped again.
    repeated: Instant,
}

/// What shows that a member's packets arrive. A member passes through these in order, and may skip some.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Evidence {
    /// It is still live, and closed its connection at this time because it considers the local node failed.
    Closed(Instant),
    /// It has failed, and its first packet since then arrived at this time.
    Packet(Instant),
    /// Some node has reported that it does not refute.
    Heard,
}

impl Hearing {
    /// Records that a live member closed its connection. That counts if the member fails within
    /// `suspicion_max`.
    pub(super) fn on_closed(&mut self, id: NodeId, config: &Config, now: Instant) {
        self.evidence
            .retain(|_, evidence| !evidence.is_expired(config, now));
        self.evidence.insert(id, Evidence::Closed(now));
    }

    /// Records a direct ack, which shows that the member receives the local node's packets after all.
    pub(super) fn on_ack(&mut self, id: NodeId) {
        if let Some(Evidence::Closed(_)) = self.evidence.get(&id) {
            self.evidence.remove(&id);
        }
    }

    /// Records that a live member has failed silently.
    pub(super) fn on_silent(&mut self, id: NodeId, config: &Config, now: Instant) {
        let closed = self.evidence.remove(&id);
        if closed.is_some_and(|closed| !closed.is_expired(config, now)) {
            // It was suspected meanwhile, so it has already had time to refute.
            self.on_packet(id, now.before(REFUTE_WAIT));
        }
    }

    /// Records a packet from a silent member.
    pub(super) fn on_packet(&mut self, id: NodeId, at: Instant) {
        self.evidence.entry(id).or_insert(Evidence::Packet(at));
    }

    /// Records that some node hears a silent member. Returns whether that is new.
    pub(super) fn on_heard(&mut self, id: NodeId) -> bool {
        self.evidence.insert(id, Evidence::Heard) != Some(Evidence::Heard)
    }

    pub(super) fn remove(&mut self, id: NodeId) {
        self.evidence.remove(&id);
    }

    /// Whether enough of the `lost` members are heard for a one-way partition.
    pub(super) fn is_one_way(&self, lost: &BTreeSet<NodeId>) -> bool {
        self.heard_among(lost).count() * HEARD_ONE_IN >= lost.len()
    }

    /// Takes the members to report as heard. Returns none once half of the lost members are known to be
    /// heard. That is twice what classification needs, because not every node gets every rumor.
    pub(super) fn take_reports(&mut self, lost: &BTreeSet<NodeId>, now: Instant) -> Vec<NodeId> {
        if self.heard_among(lost).count() * 2 >= lost.len() {
            return Vec::new();
        }
        self.evidence
            .extract_if(.., |_, evidence| {
                matches!(*evidence, Evidence::Packet(at) if now.since(at) >= REFUTE_WAIT)
            })
            .take(HEARD_REPORTS_MAX)
            .map(|(id, _)| id)
            .collect()
    }

    /// The heard members to gossip again, shortly after a one-way partition last `changed` and then ever
    /// less often. They are repeated because anti-entropy does not compare the `heard` flag, and a
    /// node drops a report that arrives before it has marked the member failed itself.
    pub(super) fn repeat_reports(
        &mut self,
        lost: &BTreeSet<NodeId>,
        changed: Instant,
        config: &Config,
        now: Instant,
    ) -> Vec<NodeId> {
        let backoff = self.repeated.since(changed) * HEARD_REPEAT_BACKOFF;
        if now.since(changed) < backoff.max(config.suspicion_min) {
            return Vec::new();
        }
        self.repeated = now;
        self.heard_among(lost).collect()
    }

    fn heard_among(&self, lost: &BTreeSet<NodeId>) -> impl Iterator<Item = NodeId> {
        self.evidence
            .iter()
            .filter(|&(id, evidence)| *evidence == Evidence::Heard && lost.contains(id))
            .map(|(&id, _)| id)
    }
}

impl Evidence {
    fn is_expired(self, config: &Config, now: Instant) -> bool {
        matches!(self, Self::Closed(at) if now.since(at) > config.suspicion_max)
    }
}
