//! The bootstrap period: gossip with a few fixed peers until the member list is stable.
//!
//! A joiner may be one of a whole fleet that starts at once. While its member list grows, its ring
//! neighbors change with every entry, and each new neighbor would cost a handshake on hosts that
//! are already busy. The joiner therefore gossips joins with fixed peers: its two initial ring
//! successors, and the members that send it updates. In a settled cluster these stay its neighbors.
//! The joiner sends its profile to the seed, which gossips it.
//!
//! The time that the join request took measures how busy the hosts are, and scales the delays here.
//!
//! The joiner's own pauses do not count as time in which the list was stable. It announces itself
//! during the period only if its profile changes.

use std::time::Duration;

use crate::model::name::NodeId;
use crate::model::time::Instant;

/// Minimum time without a new member after which the list counts as complete.
const STABLE: Duration = Duration::from_secs(1);
/// Until a peer shows the same member list, the list must stay unchanged for this many times the
/// join latency to count as complete, because it also stops growing when updates are late.
const UNCONFIRMED_FACTOR: u32 = 8;
/// Maximum length of the bootstrap period.
const DURATION_MAX: Duration = Duration::from_secs(10);
/// Time without any update after which the joiner starts anti-entropy.
const UPDATE_WITHIN: Duration = Duration::from_millis(100);
/// The joiner also starts anti-entropy if no member was added for the join latency divided by this,
/// because two joiners may hear only from each other.
const STALE_DIVISOR: u32 = 4;
/// Maximum number of syncs that are started because no member was added.
const CHECKS_MAX: usize = 2;
/// Number of peers that the joiner picks.
const PICKED_MAX: usize = 2;
/// Number of peers at which senders of updates are no longer added.
const PEERS_MAX: usize = 8;

#[derive(Debug)]
pub(super) struct Bootstrap {
    /// The seed, the time of the join, and its latency.
    joined: Option<(NodeId, Instant, Duration)>,
    /// When a member was last added.
    learned: Instant,
    /// Whether a peer has shown the same list since a member was last added.
    confirmed: bool,
    peers: Vec<NodeId>,
    picked: usize,
    /// Whether any member but the seed has sent an update.
    received: bool,
    checks: usize,
    /// Whether the local profile is still the one that the seed announces.
    is_announced: bool,
}

impl Bootstrap {
    /// The state of a node that has not joined a cluster in this process.
    pub(super) fn none() -> Self {
        Self {
            joined: None,
            learned: Instant::ORIGIN,
            confirmed: false,
            peers: Vec::new(),
            picked: 0,
            received: false,
            checks: 0,
            is_announced: false,
        }
    }

    /// Starts the period, after a join request to `seed` that took `waited`.
    pub(super) fn begin(seed: NodeId, waited: Duration, now: Instant) -> Self {
        Self {
            joined: Some((seed, now, waited)),
            learned: now,
            is_announced: true,
            ..Self::none()
        }
    }

    pub(super) fn on_member_added(&mut self, now: Instant) {
        (self.learned, self.confirmed) = (now, false);
    }

    pub(super) fn member_added_at(&self) -> Instant {
        self.learned
    }

    pub(super) fn on_profile_changed(&mut self) {
        self.is_announced = false;
    }

    /// Until when the joiner need not gossip its own profile, because the seed does.
    pub(super) fn silent_until(&self, now: Instant) -> Option<Instant> {
        let until = self.until().filter(|&until| now < until);
        until.filter(|_| self.is_announced)
    }

    pub(super) fn on_agreement(&mut self) {
        self.confirmed = true;
    }

    /// Extends the period by a local pause.
    pub(super) fn on_stall(&mut self, stall: Duration, now: Instant) {
        self.learned = (self.learned + stall).min(now);
        if let Some((_, at, _)) = &mut self.joined {
            *at = (*at + stall).min(now);
        }
    }

    /// The end of the period.
    pub(super) fn until(&self) -> Option<Instant> {
        let (_, at, waited) = self.joined?;
        let factor = if self.confirmed {
            1
        } else {
            UNCONFIRMED_FACTOR
        };
        // Rule: slow-joins-wait-longer
        Some((self.learned + STABLE.max(waited * factor)).min(at + DURATION_MAX))
    }

    pub(super) fn is_active(&self, now: Instant) -> bool {
        self.until().is_some_and(|until| now < until)
    }

    pub(super) fn on_update(&mut self, from: NodeId, now: Instant) {
        if !self.is_active(now) || self.is_seed(from) {
            return;
        }
        self.received = true;
        if self.peers.len() < PEERS_MAX && self.fits(from) {
            self.peers.push(from);
        }
    }

    pub(super) fn age(&self, now: Instant) -> Duration {
        let joined = self.joined.map(|(_, at, _)| at);
        joined.map_or(Duration::MAX, |at| now.since(at))
    }

    /// The peer to sync with, if updates are overdue.
    pub(super) fn sync_peer(&mut self, now: Instant) -> Option<NodeId> {
        let (seed, ..) = self.joined?;
        if !self.received {
            let asked = self.peers.first().copied().unwrap_or(seed);
            // Rule: sync-without-updates
            return (self.age(now) >= UPDATE_WITHIN).then_some(asked);
        }
        let stale = self.stale_at().is_some_and(|at| now >= at);
        // Ask the last peer first, because the catch-up after the join already syncs with the first peer.
        let asked = self.peers.iter().rev().nth(self.checks);
        let asked = *asked.filter(|_| stale)?;
        self.checks += 1;
        Some(asked)
    }

    /// When the lack of new members calls for a sync.
    fn stale_at(&self) -> Option<Instant> {
        let (.., waited) = self.joined?;
        let reply_time = UPDATE_WITHIN.max(waited / STALE_DIVISOR);
        // Rule: sync-without-new-members
        (self.received && self.checks < CHECKS_MAX).then_some(self.learned + reply_time)
    }

    /// When to call [`Self::sync_peer`] again.
    pub(super) fn next_check(&self, now: Instant, rng: &mut fastrand::Rng) -> Instant {
        let later = now + self.age(now).max(UPDATE_WITHIN).mul_f64(0.5 + rng.f64());
        let stale_at = self.stale_at().filter(|&at| at > now);
        stale_at.map_or(later, |at| at.min(later))
    }

    /// The live bootstrap peers. `pick` returns a member that satisfies the predicate it is given.
    pub(super) fn peers(
        &mut self,
        is_present: impl Fn(NodeId) -> bool,
        mut pick: impl FnMut(&dyn Fn(NodeId) -> bool) -> Option<NodeId>,
    ) -> &[NodeId] {
        self.peers.retain(|&id| is_present(id));
        while self.picked < PICKED_MAX {
            let Some(id) = pick(&|id| self.fits(id)) else {
                break;
            };
            self.peers.push(id);
            self.picked += 1;
        }
        &self.peers
    }

    fn fits(&self, id: NodeId) -> bool {
        !self.is_seed(id) && !self.peers.contains(&id)
    }

    pub(super) fn is_seed(&self, id: NodeId) -> bool {
        self.joined.is_some_and(|(seed, ..)| seed == id)
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::model::limit::Limit {
        let max = PEERS_MAX + PICKED_MAX;
        ("bootstrap peers", self.peers.len(), max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEED: NodeId = NodeId(1);

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    fn bootstrap(waited: u64) -> Bootstrap {
        Bootstrap::begin(SEED, Duration::from_millis(waited), at(100))
    }

    #[test]
    fn the_period_ends_when_the_list_is_stable_or_at_its_limit() {
        let mut bootstrap = bootstrap(10);
        assert_eq!(bootstrap.until(), Some(at(1100)));
        bootstrap.on_member_added(at(600));
        assert!(bootstrap.is_active(at(1599)) && !bootstrap.is_active(at(1600)));
        bootstrap.on_member_added(at(9900));
        assert_eq!(bootstrap.until(), Some(at(10_100)));
        assert!(!Bootstrap::none().is_active(at(0)));
    }

    #[test]
    fn it_syncs_if_only_the_seed_sends_updates() {
        let mut bootstrap = bootstrap(10);
        bootstrap.on_update(SEED, at(150));
        assert_eq!(bootstrap.sync_peer(at(199)), None);
        assert_eq!(bootstrap.sync_peer(at(200)), Some(SEED));
        bootstrap.peers(|_| true, |fits| Some(NodeId(7)).filter(|&id| fits(id)));
        assert_eq!(bootstrap.sync_peer(at(400)), Some(NodeId(7)));
        let again = bootstrap.next_check(at(400), &mut fastrand::Rng::with_seed(1));
        assert!(again >= at(550) && again <= at(850));
    }

    #[test]
    fn it_syncs_twice_if_updates_bring_no_new_member() {
        let mut bootstrap = bootstrap(800);
        bootstrap.on_update(NodeId(7), at(150));
        bootstrap.on_update(NodeId(8), at(160));
        bootstrap.on_member_added(at(300));
        assert_eq!(bootstrap.sync_peer(at(499)), None);
        let mut rng = fastrand::Rng::with_seed(1);
        assert_eq!(
            bootstrap.next_check(at(400), &mut rng),
            at(500),
            "not later"
        );
        let asked = [500, 600, 700].map(|millis| bootstrap.sync_peer(at(millis)));
        assert_eq!(asked, [Some(NodeId(8)), Some(NodeId(7)), None]);
        assert!(bootstrap.next_check(at(700), &mut rng) >= at(1000));
    }

    #[test]
    fn a_local_pause_does_not_count_as_stability() {
        let mut bootstrap = bootstrap(10);
        bootstrap.on_member_added(at(600));
        bootstrap.on_stall(Duration::from_secs(2), at(2900));
        assert!(bootstrap.is_active(at(3599)) && !bootstrap.is_active(at(3600)));
        bootstrap.on_stall(Duration::from_secs(9), at(3000));
        assert_eq!(bootstrap.until(), Some(at(4000)));
    }

    #[test]
    fn a_slow_join_lengthens_the_period() {
        let mut bootstrap = bootstrap(1200);
        assert_eq!(
            bootstrap.until(),
            Some(at(9700)),
            "no peer has confirmed the list"
        );
        bootstrap.on_agreement();
        assert_eq!(bootstrap.until(), Some(at(1300)));
        bootstrap.on_member_added(at(200));
        assert_eq!(bootstrap.until(), Some(at(9800)), "the list is unconfirmed");
    }

    #[test]
    fn peers_are_two_picked_members_and_senders_other_than_the_seed() {
        let mut bootstrap = bootstrap(10);
        for from in [SEED, NodeId(5), NodeId(5)] {
            bootstrap.on_update(from, at(200));
        }
        let mut others = (1..).map(NodeId);
        let pick = |fits: &dyn Fn(NodeId) -> bool| others.find(|&id| fits(id));
        assert_eq!(bootstrap.peers(|_| true, pick), [5, 2, 3].map(NodeId));
        (10..30).for_each(|n| bootstrap.on_update(NodeId(n), at(300)));
        let all = bootstrap.peers(|_| true, |_| None);
        assert_eq!(all.len(), PEERS_MAX);
        let present = bootstrap.peers(|id| id != NodeId(5), |_| None);
        assert!(present.len() == PEERS_MAX - 1 && !present.contains(&NodeId(5)));
        bootstrap.on_update(NodeId(40), at(60_000));
    }
}
