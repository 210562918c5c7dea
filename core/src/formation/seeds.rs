//! What a new node waits for before it helps to form a cluster.
//!
//! New nodes are usually nearer to each other than to a running cluster, so they meet first. A node
//! therefore waits until every seed is accounted for: it is a member, is not part of the cluster, or
//! has had its time to answer. The founding vote then asks each member.
//!
//! A seed that is silent, does not resolve or has other credentials cannot say whether it has a
//! cluster. A few such seeds are usually hosts that are missing from a first start, and get little time
//! or none. If they are enough to be a cluster, they get much more.
//!
//! The two waits are `suspicion_min` (3 s) and `suspicion_max` (12 s). How many silent seeds are enough
//! to be a cluster depends on the node:
//!
//! - For a node that needs a majority, it is that majority.
//! - For a node that needs no other, it is one while the node is alone, and two once it has met
//!   another.
//! - A node that may not be the founder does not know the majority. It takes the number of new nodes
//!   that have met so far.
//!
//! A member with a new name may be the first sign that a partition has ended. Each one therefore
//! restarts the wait, at most once a second.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::requests::{PROPOSALS_MAX, is_joinable};
use super::{LISTED_FOR, SeedFault};
use crate::context::Context;
use crate::message::Refusal;
use crate::output::Target;
use crate::time::Instant;

/// How long new nodes that have met each other wait for an answer from the seed with the lowest address.
const PREFERENCE_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of seeds that are tracked. Further ones are asked but not awaited.
const SEEDS_MAX: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct Seeds {
    seeds: BTreeMap<SocketAddr, Seed>,
    /// How many more seeds do not resolve, and since when they count as silent.
    unresolved: Option<(usize, Instant)>,
    /// When a seed with quorum first offered to admit the node.
    first_offer: Option<Instant>,
}

#[derive(Debug)]
struct Seed {
    target: Target,
    /// When discovery last named it.
    listed: Instant,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Unasked,
    /// It is a member. It has to be asked again if the local node moves to another cluster.
    Met,
    /// It has not answered any request since this time.
    Silent(Instant),
    /// When it last refused to admit the local node.
    Refused(Instant),
    /// When a handshake with it last failed on the credentials or the name.
    Untrusted(Instant),
}

impl Seeds {
    pub(super) fn unmet(&self) -> Vec<SocketAddr> {
        let unmet = self.seeds.iter().filter(|(_, it)| it.state != State::Met);
        unmet.map(|(&address, _)| address).collect()
    }

    /// Whether the node still waits. `rivals_min` is the number of seeds that may be a cluster.
    pub(super) fn are_awaited(&self, cx: &Context<'_>, rivals_min: usize) -> bool {
        let open = || self.states().filter(|state| state.is_open(cx));
        let is_awaited = |state| match state {
            State::Silent(since) => cx.now < since + short_wait(cx),
            State::Untrusted(_) => false,
            _ => true,
        };
        open().any(is_awaited) || open().count() >= rivals_min.max(1)
    }

    /// When the time of a silent seed next ends.
    pub(super) fn deadline(&self, cx: &Context<'_>) -> Option<Instant> {
        let ends = self.states().filter_map(|state| match state {
            State::Silent(since) => Some([since + short_wait(cx), since + cx.config.suspicion_max]),
            _ => None,
        });
        ends.flatten().filter(|&end| end > cx.now).min()
    }

    fn states(&self) -> impl Iterator<Item = State> {
        let (count, since) = self.unresolved.unwrap_or_default();
        let unresolved = std::iter::repeat_n(State::Silent(since), count.min(SEEDS_MAX));
        self.seeds.values().map(|seed| seed.state).chain(unresolved)
    }

    pub(super) fn set_unresolved(&mut self, now: Instant, count: usize) {
        let since = self.unresolved.map_or(now, |(_, since)| since);
        self.unresolved = (count > 0).then_some((count, since));
    }

    /// Keeps a local pause from counting as the silence of the seeds.
    pub(super) fn on_stall(&mut self, now: Instant, stall: Duration) {
        for seed in self.seeds.values_mut() {
            if let State::Silent(since) = &mut seed.state {
                *since = now.min(*since + stall);
            }
        }
    }

    pub(super) fn on_listed(&mut self, now: Instant, target: &Target) {
        let (address, state) = (target.address(), State::Unasked);
        if self.seeds.len() < SEEDS_MAX || self.seeds.contains_key(&address) {
            let (target, listed) = (target.clone(), now);
            let new = Seed {
                target,
                listed,
                state,
            };
            let seed = self.seeds.entry(address).or_insert(new);
            seed.listed = now;
            seed.forget_meeting();
        }
    }

    pub(super) fn on_met(&mut self, address: SocketAddr) {
        self.set(address, State::Met);
    }

    /// The local node has moved to another cluster.
    pub(super) fn reset(&mut self, now: Instant) {
        self.seeds.values_mut().for_each(Seed::forget_meeting);
        self.restart(now, |_| false);
    }

    pub(super) fn on_asked(&mut self, now: Instant, address: SocketAddr) {
        if let Some(seed) = self.seeds.get_mut(&address)
            && seed.state == State::Unasked
        {
            seed.state = State::Silent(now);
        }
    }

    pub(super) fn on_refused(&mut self, now: Instant, address: SocketAddr, refusal: &Refusal) {
        match refusal {
            Refusal::ClusterName { .. } | Refusal::Withdrawn => self.remove(address),
            Refusal::Busy | Refusal::SmallerCluster => self.reopen(address),
            _ => self.set(address, State::Refused(now)),
        }
    }

    pub(super) fn on_fault(&mut self, now: Instant, address: SocketAddr, fault: SeedFault) {
        match fault {
            SeedFault::NoPeer => self.remove(address),
            SeedFault::SameName => self.set(address, State::Refused(now)),
            SeedFault::Mismatch => self.set(address, State::Untrusted(now)),
            SeedFault::Busy => self.reopen(address),
        }
    }

    pub(super) fn on_offer(&mut self, now: Instant) {
        self.first_offer.get_or_insert(now);
    }

    /// Whether to pass over this seed's offer, because one with a lower address may still answer.
    ///
    /// New nodes that have met must enter the same cluster. Otherwise each would bring the other
    /// into its own cluster, and two clusters with one id would merge through them.
    pub(super) fn prefers_another(&self, cx: &Context<'_>, address: SocketAddr) -> bool {
        let since = self.first_offer.unwrap_or(cx.now);
        let mut lower = self.seeds.range(..address).map(|(_, seed)| seed);
        cx.roster.present() > 1
            && cx.now.since(since) < PREFERENCE_WAIT
            && lower.any(|seed| !seed.state.is_answer() && seed.state.is_open(cx))
    }

    /// The seed has answered, and has to be asked again.
    pub(super) fn reopen(&mut self, address: SocketAddr) {
        self.set(address, State::Unasked);
    }

    fn remove(&mut self, address: SocketAddr) {
        self.seeds.remove(&address);
    }

    /// Restarts the wait for the seeds that have not answered. A new peer may be the first sign
    /// that the network has returned, so their earlier silence proves nothing. `is_pending` tells
    /// whether a request to an address is in flight.
    pub(super) fn restart(&mut self, now: Instant, is_pending: impl Fn(SocketAddr) -> bool) {
        self.unresolved = self.unresolved.map(|(count, _)| (count, now));
        for (&address, seed) in &mut self.seeds {
            seed.state = match seed.state {
                state if state.is_answer() => state,
                _ if is_pending(address) => State::Silent(now),
                _ => State::Unasked,
            };
        }
    }

    /// Drops the seeds that need no answer any more, and returns those to ask again.
    pub(super) fn sweep(&mut self, cx: &mut Context<'_>) -> Vec<Target> {
        self.seeds.retain(|_, seed| {
            let is_listed = seed.state.is_open(cx) || cx.now.since(seed.listed) < LISTED_FOR;
            let is_useful = seed.state == State::Met || is_joinable(cx, &seed.target);
            cx.local.is_forming() && is_listed && is_useful
        });
        let silent = self.seeds.values().filter(|it| !it.state.is_answer());
        let open = silent.filter(|seed| seed.state.is_open(cx));
        let mut open = Vec::from_iter(open);
        if self.has_backlog() {
            cx.rng.shuffle(&mut open);
            open.sort_by_key(|seed| seed.state != State::Unasked);
        }
        open.into_iter().map(|seed| seed.target.clone()).collect()
    }

    /// Whether there are more seeds than can be asked at once, and some are still waiting for their turn.
    pub(super) fn has_backlog(&self) -> bool {
        self.seeds.len() > PROPOSALS_MAX && self.seeds.values().any(|it| it.state == State::Unasked)
    }

    pub(super) fn is_silent(&self, address: SocketAddr) -> bool {
        (self.seeds.get(&address)).is_some_and(|it| matches!(it.state, State::Silent(_)))
    }

    fn set(&mut self, address: SocketAddr, state: State) {
        if let Some(seed) = self.seeds.get_mut(&address) {
            seed.state = state;
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::limit::Limit {
        ("awaited seeds", self.seeds.len(), SEEDS_MAX)
    }
}

impl State {
    fn is_answer(self) -> bool {
        matches!(self, Self::Met | Self::Refused(_) | Self::Untrusted(_))
    }

    /// Whether the seed may still turn out to have a cluster.
    fn is_open(self, cx: &Context<'_>) -> bool {
        match self {
            Self::Unasked => true,
            Self::Met => false,
            // Discovery asks again for as long as it lists the seed, and each failure renews `at`.
            Self::Refused(at) | Self::Untrusted(at) => cx.now.since(at) < LISTED_FOR,
            Self::Silent(since) => cx.now.since(since) < cx.config.suspicion_max,
        }
    }
}

impl Seed {
    fn forget_meeting(&mut self) {
        if self.state == State::Met {
            self.state = State::Unasked;
        }
    }
}

/// How long a silent seed is awaited if it cannot be a cluster by itself.
fn short_wait(cx: &Context<'_>) -> Duration {
    (cx.config.suspicion_min).saturating_mul(cx.overload.factor())
}
