//! Anti-entropy: finds and repairs differences between two member lists that gossip left behind.
//!
//! [`AntiEntropy`] watches the fingerprints of peers and decides when to sync. [`exchange`] runs the
//! sync with the algorithm in [`reconcile`](crate::reconcile), and the engine merges the records that it brings.
//!
//! Invariants:
//!
//! 1. Only a difference from a peer causes a sync. There is no periodic full sync.
//! 2. At most one sync is scheduled, no sooner than `reconcile_interval` after the last.
//! 3. A sync keeps no state, so either node may change or restart in the middle of one.

pub(crate) mod exchange;
mod trigger;

use std::time::Duration;

use crate::context::{Context, Timer};
use crate::model::member::Fingerprint;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use trigger::Trigger;

/// Minimum time by which a sync is postponed while local rumors are still unsent.
const FRESH_WAIT: Duration = Duration::from_millis(50);

/// Decides when to sync. In its methods, `lag` is how much longer than usual gossip takes because
/// rumors are being batched. The sync is delayed by that much.
#[derive(Debug, Default)]
pub(crate) struct AntiEntropy {
    trigger: Trigger,
}

impl AntiEntropy {
    pub(crate) fn reset(&mut self) {
        self.trigger.clear();
    }

    /// Whether the peer last showed this fingerprint.
    pub(crate) fn agrees(&self, peer: NodeId, ours: Fingerprint) -> bool {
        self.trigger.agrees(peer, ours)
    }

    /// Whether most of the peers that were heard from recently have the same member list as this node.
    pub(crate) fn do_most_agree(&self, cx: &Context<'_>) -> bool {
        self.trigger.do_most_agree(cx.roster.fingerprint(), cx.now)
    }

    pub(crate) fn on_fingerprint(
        &mut self,
        cx: &mut Context<'_>,
        peer: NodeId,
        theirs: Fingerprint,
        lag: Duration,
    ) {
        let ours = cx.roster.fingerprint();
        let due = self
            .trigger
            .on_fingerprint(peer, theirs, ours, cx.config, cx.now, cx.rng);
        schedule(cx, due, lag);
    }

    /// Handles an ack's digest of absent (failed, left and removed) nodes. The peer that sent it
    /// has the same live members as this node.
    pub(crate) fn on_absent_digest(
        &mut self,
        cx: &mut Context<'_>,
        peer: NodeId,
        theirs: u32,
        lag: Duration,
    ) {
        if theirs != cx.roster.absent_digest() {
            let age = cx.roster.absent_digest_age(cx.now);
            let due = self.trigger.on_absent(peer, age, cx.config, cx.now, cx.rng);
            schedule(cx, due, lag);
        }
    }

    /// Postpones a scheduled sync.
    pub(crate) fn on_view_changed(&mut self, cx: &mut Context<'_>, lag: Duration) {
        let due = self.trigger.on_changed(cx.config, cx.now, cx.rng);
        schedule(cx, due, lag);
    }

    pub(crate) fn on_member_gone(&mut self, id: NodeId) {
        self.trigger.forget(id);
    }

    /// Returns the peer to sync with now. With `has_fresh`, local rumors are still unsent, so the
    /// sync is postponed until they have been gossiped.
    pub(crate) fn on_timer(&mut self, cx: &mut Context<'_>, has_fresh: bool) -> Option<NodeId> {
        if has_fresh {
            let flush = cx.timers.at(Timer::Flush).unwrap_or(cx.now);
            cx.timers.set(Timer::Sync, flush.max(cx.now + FRESH_WAIT));
            return None;
        }
        self.trigger.begin(cx.now)
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limit(&self) -> crate::model::limit::Limit {
        self.trigger.limit()
    }
}

fn schedule(cx: &mut Context<'_>, due: Option<Instant>, lag: Duration) {
    if let Some(due) = due {
        cx.timers.set(Timer::Sync, (due + lag).max(cx.now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{Fixture, contact, id, profile};
    use crate::wire::message::{Message, Rumor};

    #[test]
    fn a_different_fingerprint_leads_to_a_sync_once_gossip_is_flushed() {
        let (mut node, mut sync) = (Fixture::new(3), AntiEntropy::default());
        sync.on_fingerprint(&mut node.cx(), id(1), Fingerprint(1), Duration::ZERO);
        for (has_fresh, peer) in [(true, None), (false, Some(id(1)))] {
            node.expire(Timer::Sync);
            assert_eq!(sync.on_timer(&mut node.cx(), has_fresh), peer);
        }
    }

    #[test]
    fn a_sync_sends_only_the_missing_record() {
        let (mut full, mut behind) = (Fixture::new(20), Fixture::new(19));
        exchange::open(&mut full.cx(), id(1));
        let [(_, Message::Compare(compare))] = &full.take().sent[..] else {
            panic!("a sync opens with a comparison");
        };
        exchange::on_compare(&mut behind.cx(), &contact(0), compare);
        let [(_, Message::Summaries(summaries))] = &behind.take().sent[..] else {
            panic!("the members of a small range are listed");
        };
        exchange::on_summaries(&mut full.cx(), &contact(1), summaries, false);
        let record = Message::Records(vec![Rumor::Alive(profile(19))]);
        assert!(
            full.take()
                .sent
                .into_iter()
                .map(|(_, sent)| sent)
                .eq([record])
        );
    }
}
