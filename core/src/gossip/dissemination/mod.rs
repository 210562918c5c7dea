//! Dissemination: gossips accepted updates to the rest of the cluster.
//!
//! A fresh rumor waits a few milliseconds to be batched with others. It then goes to the first ring
//! successors, which forward it in the same way. On a healthy network, joins, leaves and tags go to
//! two successors only. Periodic gossip rounds retransmit to random neighbors until enough of them
//! show the local fingerprint.
//!
//! The network counts as healthy while the node suspects nobody, has lost no probe for about 90 s, and
//! sees round trips under 20 ms. The two successors are on different rings, so every member gets two
//! copies. A member that gets only one retransmits it to the predecessor that stayed silent, which may
//! lack it. A lost probe puts the node back on four copies. Further copies would only add to the load
//! of a busy host, so a node whose timers are 4 ms late sends two whatever the round trips, unless the
//! network is lossy.
//!
//! A single leave, or a single declaration with a closed port, is not delayed for batching. With round
//! trips under 20 ms, the node repeats such a leave after 40 ms to each of its two predecessors that
//! has not forwarded it.
//!
//! Invariants:
//!
//! 1. At most one rumor per member is queued, and at most `rumors_max` in all.
//! 2. A rumor is retransmitted at most `retransmits_max` times.
//! 3. Every packet fits `datagram_bytes_max`, unless a single rumor is larger.
//! 4. Delivery is best effort. Anti-entropy guarantees convergence.

mod backlog;
mod batch;
mod bootstrap;
mod churn;
mod markers;
mod pacing;
mod queue;
mod recipients;
mod temporary;

use std::time::Duration;

use crate::context::output::Class;
use crate::context::{Context, Timer};
use crate::members::distinct;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::codec::{HEADER_BYTES, IDENTITY_BYTES_MAX};
use crate::wire::message::{IdPrefix, Rumor};
use backlog::{Backlog, Fresh};
use batch::Batch;
use bootstrap::Bootstrap;
use churn::Churn;
use markers::Markers;
use recipients::Recipient;
pub(crate) use temporary::Cause;
use temporary::TemporaryPeers;

/// Number of random neighbors per gossip round.
const GOSSIP_PEERS: usize = 2;
/// Approximate number of hops that a rumor takes to reach everyone.
const HOPS: u32 = 5;
/// A predecessor that has not forwarded a single leave within the gossip interval divided by this
/// is assumed to lack it. The wait is short, because no hop delays such a leave for batching.
const REPAIR_DIVISOR: u32 = 5;

#[derive(Debug)]
pub(crate) struct Dissemination {
    backlog: Backlog,
    temporary: TemporaryPeers,
    bootstrap: Bootstrap,
    churn: Churn,
    markers: Markers,
    /// The latest change, if it is a single leave. It is kept until the predecessors should have
    /// forwarded it, and is then sent to those that have not.
    leave: Option<Rumor>,
}

/// What the engine knows about a rumor that it queues.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traits {
    /// The local fingerprint reflects it.
    pub(crate) in_fingerprint: bool,
    /// Only the version in its profile is new, so it can be sent compactly.
    pub(crate) restated: bool,
    /// It refutes a suspicion or declaration that nearby nodes may be about to act on.
    pub(crate) urgent: bool,
    /// It is a join, a leave or a change of tags, and the network is fast and healthy. Two copies
    /// per member are then enough.
    pub(crate) routine: bool,
    /// Round trips are short, so it reaches every member within milliseconds unless it is batched.
    pub(crate) near: bool,
}

impl Dissemination {
    pub(crate) fn new(cx: &Context<'_>) -> Self {
        Self {
            backlog: Backlog::new(cx.config, cx.me, cx.now),
            temporary: TemporaryPeers::default(),
            bootstrap: Bootstrap::none(),
            churn: Churn::default(),
            markers: Markers::default(),
            leave: None,
        }
    }

    /// Forgets the current cluster. The batching delays remain.
    pub(crate) fn reset(&mut self) {
        self.backlog.clear();
        self.leave = None;
        self.temporary = TemporaryPeers::default();
        self.bootstrap = Bootstrap::none();
        self.markers = Markers::default();
    }

    pub(crate) fn sweep(&mut self, now: Instant) {
        self.temporary.sweep(now);
    }

    pub(crate) fn on_stall(&mut self, stall: Duration, now: Instant) {
        self.bootstrap.on_stall(stall, now);
    }

    // ---- queries ----

    /// Number of queued rumors.
    pub(crate) fn len(&self) -> usize {
        self.backlog.queue().len()
    }

    /// Whether a rumor has yet to be sent for the first time.
    pub(crate) fn has_fresh(&self) -> bool {
        self.backlog.queue().has_fresh()
    }

    /// How much longer than usual member lists may differ because rumors are batched.
    pub(crate) fn lag(&self, now: Instant) -> Duration {
        // Rule: anti-entropy-waits-for-batches
        self.churn.delay(now) * HOPS
    }

    /// When the current mass failure ends. The value changes only in [`Self::flush`].
    pub(crate) fn mass_failure_until(&self) -> Option<Instant> {
        self.backlog.pacing().mass_failure_until()
    }

    // ---- rumors ----

    /// Queues a rumor. Returns whether to [`Self::flush`] at once.
    #[must_use]
    pub(crate) fn push(
        &mut self,
        cx: &mut Context<'_>,
        rumor: Rumor,
        from: Option<NodeId>,
        traits: Traits,
    ) -> bool {
        let hold = match &rumor {
            // Rule: urgent-refutations
            _ if traits.urgent || rumor.id() == cx.me => Duration::ZERO,
            Rumor::Alive(_) if traits.restated && !cx.overload.is_busy() => Duration::ZERO,
            Rumor::Alive(_) => self.batching_delay(cx),
            Rumor::Failed(_) => Duration::ZERO,
            _ => overload_delay(cx),
        };
        let pacing = self.backlog.pacing();
        let is_immediate = hold.is_zero() && pacing.is_immediate(&rumor, cx.now);
        // Rule: leaves-are-repeated
        if is_immediate && traits.near && rumor.is_leave() {
            self.leave = Some(rumor.clone());
            let due = cx.now + cx.config.gossip_interval / REPAIR_DIVISOR;
            cx.timers.set_by(Timer::Gossip, due);
        }
        // Draw the random delay once per batch. With a draw per rumor, the earliest would always be
        // near the minimum.
        let has_batch = cx.timers.is_set(Timer::Flush) && self.held_until(cx.now).is_none();
        if hold.is_zero() || !has_batch {
            cx.timers
                .set_by(Timer::Flush, pacing.flush_at(hold, cx.now, cx.rng));
        }
        let (id, compact) = (rumor.id(), traits.restated.then(|| rumor.clone()));
        let dropped = self.backlog.push(rumor, from, traits, cx.config.rumors_max);
        cx.stats.rumors_dropped += u64::from(dropped);
        // Rule: two-copies
        if traits.routine {
            self.backlog.queue_mut().mark_routine(id);
        }
        if let Some(rumor) = compact {
            self.backlog.queue_mut().restate(&rumor);
        }
        is_immediate
    }

    /// Until when the flush waits, if it would only repeat the seed's announcement of this node.
    fn held_until(&self, now: Instant) -> Option<Instant> {
        let until = self.bootstrap.silent_until(now);
        // Rule: joiners-announce-later
        until.filter(|_| self.backlog.has_only_own())
    }

    /// Whether churn or overload delays profiles.
    pub(crate) fn is_batching(&self, cx: &Context<'_>) -> bool {
        !self.batching_delay(cx).is_zero()
    }

    /// The minimum batching delay for profiles.
    fn batching_delay(&self, cx: &Context<'_>) -> Duration {
        self.churn.delay(cx.now).max(overload_delay(cx))
    }

    /// When the next gossip round is due. It waits for the duplicates that batching holds back,
    /// since each saves a retransmission.
    fn next_round(&self, cx: &Context<'_>) -> Instant {
        cx.now + cx.config.gossip_interval + self.batching_delay(cx) * 3
    }

    /// Stops gossiping about a member.
    pub(crate) fn withdraw(&mut self, id: NodeId) {
        self.backlog.queue_mut().remove(id);
    }

    pub(crate) fn on_duplicate(&mut self, rumor: &Rumor) {
        // Rule: duplicates-save-retransmissions
        self.backlog.queue_mut().count_duplicate(rumor);
    }

    /// Brings the queued rumors about these members into the processor's cache.
    pub(crate) fn preload(&self, prefixes: &[IdPrefix]) {
        self.backlog.queue().preload(prefixes);
    }

    /// Records that the local fingerprint now reflects a queued rumor.
    pub(crate) fn mark_in_fingerprint(&mut self, rumor: &Rumor) {
        self.backlog.queue_mut().cover(rumor);
    }

    pub(crate) fn on_view_changed(&mut self) {
        self.backlog.on_view_changed();
        self.leave = None;
    }

    /// Records that a peer showed the local fingerprint.
    pub(crate) fn on_agreement(&mut self, peer: NodeId) {
        self.backlog.on_agreement(peer);
        self.bootstrap.on_agreement();
    }

    pub(crate) fn add_temporary_peer(&mut self, cx: &mut Context<'_>, id: NodeId, cause: Cause) {
        self.temporary.add(cx, id, cause);
    }

    // ---- sending ----

    /// Sends the fresh rumors. A `lossy` network gets one more recipient.
    pub(crate) fn flush(&mut self, cx: &mut Context<'_>, lossy: bool) {
        cx.timers.stop(Timer::Flush);
        if let Some(until) = self.held_until(cx.now) {
            return cx.timers.set(Timer::Flush, until);
        }
        // Rule: loss-adds-a-recipient
        let fanout = cx.config.fanout.saturating_add(lossy.into());
        // Rule: bootstrap-peers
        let only_joins = self.backlog.has_only_joins();
        let bootstrap_peers = only_joins.then(|| self.bootstrap_peers(cx)).flatten();
        let fresh = self
            .backlog
            .flush(cx.config, fanout, cx.roster.len(), cx.now);
        if self.is_churn(cx, &fresh) {
            self.churn
                .on_flush(cx.config, cx.overload.lateness(), cx.now);
        }
        for recipient in self.recipients(cx, fanout, bootstrap_peers) {
            let needed = fresh.iter().filter(|fresh| recipient.needs(fresh));
            self.send_all(cx, recipient.id, needed.map(|fresh| &fresh.rumor));
        }
        if self.has_fresh() {
            let next = self.backlog.pacing().next_flush_at(cx.now, cx.rng);
            cx.timers.set(Timer::Flush, next);
        }
        if !self.backlog.is_empty() {
            cx.timers.set_by(Timer::Gossip, self.next_round(cx));
        }
    }

    /// Whether a flush counts as churn. One with declarations does not, because they do not
    /// wait. One with only refutations counts only on a busy host.
    fn is_churn(&self, cx: &Context<'_>, fresh: &[Fresh]) -> bool {
        let rumors = || fresh.iter().map(|fresh| &fresh.rumor);
        let is_update = |rumor| !self.backlog.queue().is_restated(rumor);
        !rumors().any(|rumor| matches!(rumor, Rumor::Failed(_)))
            && (cx.overload.is_busy() || rumors().any(is_update))
    }

    fn recipients(
        &self,
        cx: &mut Context<'_>,
        fanout: usize,
        bootstrap_peers: Option<Vec<NodeId>>,
    ) -> Vec<Recipient> {
        let mut successors = cx.rings().successors().to_vec();
        successors.truncate(fanout);
        if bootstrap_peers.is_some() {
            // The seed is nobody's bootstrap peer, so it relies on its ring predecessors.
            successors.retain(|&id| self.bootstrap.is_seed(id));
        }
        let mut direct = bootstrap_peers.unwrap_or_default();
        direct.extend(self.temporary.current(cx.now));
        Recipient::list(&successors, &direct)
    }

    /// Sends rumors in as few datagrams as possible.
    fn send_all<'a>(
        &self,
        cx: &mut Context<'_>,
        to: NodeId,
        rumors: impl Iterator<Item = &'a Rumor>,
    ) {
        let (room, mut batch) = (room(cx), Batch::default());
        for rumor in rumors {
            let restated = self.backlog.queue().is_restated(rumor);
            if !batch.push(rumor, restated, room) {
                send(cx, to, std::mem::take(&mut batch));
                batch.push(rumor, restated, room);
            }
        }
        send(cx, to, batch);
    }

    /// Runs a gossip round. `agrees` tells whether a peer last showed the local fingerprint.
    pub(crate) fn retransmit(&mut self, cx: &mut Context<'_>, agrees: impl Fn(NodeId) -> bool) {
        match self.leave.take() {
            Some(leave) => self.repair(cx, &leave, agrees),
            None => self.send_due(cx, agrees),
        }
        self.backlog.queue_mut().end_tick();
        if !self.backlog.is_empty() {
            cx.timers.set(Timer::Gossip, self.next_round(cx));
        }
    }

    /// Sends a leave to the predecessors that have not forwarded it, however many other copies arrived.
    fn repair(&self, cx: &mut Context<'_>, leave: &Rumor, agrees: impl Fn(NodeId) -> bool) {
        let predecessors = distinct(cx.rings().predecessors().iter().copied());
        for peer in predecessors.into_iter().filter(|&peer| !agrees(peer)) {
            self.send_all(cx, peer, std::iter::once(leave));
        }
    }

    fn send_due(&mut self, cx: &mut Context<'_>, agrees: impl Fn(NodeId) -> bool) {
        let mut peers = self.bootstrap_peers(cx).unwrap_or_else(|| cx.neighbors());
        cx.rng.shuffle(&mut peers);
        // Rule: silent-predecessor-first
        if self.backlog.queue_mut().has_routine_due() {
            // Predecessors go first: a routine rumor is due only if an expected copy did not
            // arrive, so a predecessor may lack the rumor.
            let predecessors = cx.rings().predecessors();
            peers.sort_by_key(|peer| !predecessors.contains(peer));
        }
        for peer in peers.into_iter().take(GOSSIP_PEERS) {
            let (room, mut batch) = (room(cx), Batch::default());
            let push = |rumor: &Rumor, restated| batch.push(rumor, restated, room);
            self.backlog.queue_mut().take_due(agrees(peer), push);
            send(cx, peer, batch);
        }
    }

    // ---- bootstrap ----

    /// Starts the bootstrap period, after a join request to `seed` that took `latency`.
    pub(crate) fn begin_bootstrap(
        &mut self,
        cx: &mut Context<'_>,
        seed: NodeId,
        latency: Duration,
    ) {
        self.bootstrap = Bootstrap::begin(seed, latency, cx.now);
        cx.timers
            .set(Timer::Bootstrap, self.bootstrap.next_check(cx.now, cx.rng));
    }

    /// The end of the bootstrap period, if the local node has joined a cluster.
    pub(crate) fn bootstrap_end(&self) -> Option<Instant> {
        self.bootstrap.until()
    }

    /// The bootstrap peers, during the bootstrap period.
    pub(crate) fn bootstrap_peers(&mut self, cx: &mut Context<'_>) -> Option<Vec<NodeId>> {
        if !self.bootstrap.is_active(cx.now) {
            return None;
        }
        let roster = cx.roster;
        let peers = self.bootstrap.peers(
            |id| roster.is_present(id),
            |fits| cx.rings().successors().iter().copied().find(|&id| fits(id)),
        );
        Some(peers.to_vec())
    }

    /// Returns a peer to sync with, if a joiner's updates are overdue.
    pub(crate) fn on_bootstrap_timer(&mut self, cx: &mut Context<'_>) -> Option<NodeId> {
        self.bootstrap_peers(cx)?;
        let peer = self.bootstrap.sync_peer(cx.now);
        cx.timers
            .set(Timer::Bootstrap, self.bootstrap.next_check(cx.now, cx.rng));
        peer
    }

    /// Records that a peer sent membership updates.
    pub(crate) fn on_update(&mut self, from: NodeId, now: Instant) {
        self.bootstrap.on_update(from, now);
    }

    pub(crate) fn on_profile_changed(&mut self) {
        self.bootstrap.on_profile_changed();
    }

    /// Whether a member was added to the list within `time`.
    pub(crate) fn has_grown_within(&self, time: Duration, now: Instant) -> bool {
        now.since(self.bootstrap.member_added_at()) < time
    }

    pub(crate) fn on_member_added(&mut self, now: Instant) {
        self.bootstrap.on_member_added(now);
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limits(&self, rumors_max: usize) -> [crate::model::limit::Limit; 3] {
        let rumors = ("rumors", self.len(), rumors_max);
        [rumors, self.temporary.limit(), self.bootstrap.limit()]
    }
}

/// The minimum batching delay under overload.
fn overload_delay(cx: &Context<'_>) -> Duration {
    // Rule: later-gossip
    cx.overload.extra(cx.config.gossip_interval)
}

/// Bytes available for messages in one datagram.
fn room(cx: &Context<'_>) -> usize {
    cx.config
        .datagram_bytes_max
        .saturating_sub(HEADER_BYTES + IDENTITY_BYTES_MAX)
}

fn send(cx: &mut Context<'_>, to: NodeId, batch: Batch) {
    if !batch.is_empty() {
        cx.send(to, Class::Datagram, batch.into_messages());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{Fixture, contact, profile};
    use crate::context::output::Target;

    /// A node in a cluster of 30. It has queued the profile of a non-member, received from its
    /// first successor.
    fn with_rumor() -> (Fixture, Dissemination) {
        let mut node = Fixture::new(30);
        let mut gossip = Dissemination::new(&node.cx());
        let from = node.cx().rings().successors()[0];
        let traits = Traits {
            in_fingerprint: true,
            ..Traits::default()
        };
        let rumor = Rumor::Alive(profile(99));
        assert!(!gossip.push(&mut node.cx(), rumor, Some(from), traits));
        node.expire(Timer::Flush);
        (node, gossip)
    }

    #[test]
    fn a_fresh_rumor_goes_to_the_successors_except_its_sender() {
        let (mut node, mut gossip) = with_rumor();
        gossip.flush(&mut node.cx(), false);
        let successors = node.cx().rings().successors()[1..4].to_vec();
        let expected = successors
            .iter()
            .filter_map(|&id| node.shared.roster.contact(id));
        let expected: Vec<_> = expected.map(Target::Node).collect();
        assert!(node.take().sent.into_iter().map(|(to, _)| to).eq(expected));
    }

    #[test]
    fn a_temporary_peer_gets_fresh_rumors() {
        let (mut node, mut gossip) = with_rumor();
        let neighbors = node.cx().neighbors();
        let far = (1..30)
            .map(contact)
            .find(|far| !neighbors.contains(&far.id()))
            .unwrap();
        gossip.add_temporary_peer(&mut node.cx(), far.id(), Cause::Contact);
        gossip.flush(&mut node.cx(), false);
        let far = Target::Node(far);
        assert!(node.take().sent.iter().any(|(to, _)| *to == far));
    }

    #[test]
    fn gossip_rounds_skip_peers_that_agree() {
        let (mut node, mut gossip) = with_rumor();
        gossip.flush(&mut node.cx(), false);
        node.take();
        for (agrees, sent) in [(true, 0), (false, GOSSIP_PEERS)] {
            gossip.retransmit(&mut node.cx(), |_| agrees);
            assert_eq!(node.take().sent.len(), sent);
        }
    }
}
