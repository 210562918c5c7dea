//! What a new node waits for before it helps to form a cluster.
//!
//! New nodes are usually nearer to each other than to a running cluster, so they meet first. A node
//! therefore waits until every seed is accounted for: it is a member, is not part of the cluster, or
//! has had its time to answer. The founding vote then asks each member.
//!
//! A silent seed may be a running cluster behind a firewall. A node that needs evidence therefore waits
//! for it for as long as discovery lists it, unless a port check finds its port closed. The same holds for
//! a name that does not resolve.
//!
//! A seed is listed until two successful passes in a row have omitted it. A source that names a seed again
//! after omitting it gives partial answers, and then it takes twelve.
//!
//! Other seeds that cannot say whether they have a cluster are awaited for a time: those that are closed
//! or have other credentials, and silent ones where the node needs no evidence. A few such seeds are
//! usually hosts that are missing from a first start, and get little time or none. If they are enough to
//! be a cluster, they get much more.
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

use super::SeedFault;
use super::requests::{PROPOSALS_MAX, is_joinable};
use crate::context::Context;
use crate::context::output::Target;
use crate::model::seed::{OMISSIONS, OMISSIONS_MAX};
use crate::model::time::Instant;
use crate::wire::message::{Contact, Refusal};

/// Maximum number of seeds that are tracked. Further ones are asked but not awaited.
const SEEDS_MAX: usize = 4096;
/// How long a refusal, or a contact from an unlisted node, counts unless it is repeated.
const REMEMBERED_FOR: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Seeds {
    seeds: BTreeMap<SocketAddr, Seed>,
    /// How many more seeds do not resolve, and since when they count as silent.
    unresolved: Option<(usize, Instant)>,
    /// Whether one of the unresolved seeds may be running.
    has_silent_lookup: bool,
    /// Discovery has named a seed again that it had omitted.
    is_partial: bool,
    /// The operator has changed the seeds since the last pass.
    is_replaced: bool,
}

#[derive(Debug)]
struct Seed {
    target: Target,
    origin: Origin,
    /// A port check has found its port closed.
    is_closed: bool,
    state: State,
}

/// Why a node counts as a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// Discovery has named it. This many passes have ended since, including that one.
    Listed(u8),
    /// Discovery has not, but it last contacted the local node at this time.
    Called(Instant),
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
    /// The seeds to name as the reason for the wait: those that are awaited without a limit, if there are any.
    pub(super) fn unmet(&self) -> Vec<SocketAddr> {
        let unmet = self.current().filter(|(_, it)| it.state != State::Met);
        if self.has_unheard() {
            self.unheard().collect()
        } else {
            unmet.map(|(&address, _)| address).collect()
        }
    }

    /// Whether a listed seed may be running unheard, even one whose address is not known.
    pub(super) fn has_unheard(&self) -> bool {
        self.has_silent_lookup || self.unheard().next().is_some()
    }

    /// The listed seeds that may be running, but have not answered.
    fn unheard(&self) -> impl Iterator<Item = SocketAddr> {
        let is_unheard =
            |it: &Seed| matches!(it.state, State::Silent(_)) && !it.is_closed && !it.is_caller();
        let unheard = self.current().filter(move |(_, it)| is_unheard(it));
        unheard.map(|(&address, _)| address)
    }

    /// All seeds but those that are only kept to notice partial answers.
    fn current(&self) -> impl Iterator<Item = (&SocketAddr, &Seed)> {
        (self.seeds.iter()).filter(|(_, it)| !it.is_unlisted(self.is_partial))
    }

    /// Whether the seed counts only because it contacted the local node.
    pub(super) fn is_caller(&self, address: SocketAddr) -> bool {
        self.seeds.get(&address).is_some_and(Seed::is_caller)
    }

    /// Whether a listed seed has yet to have its time to answer.
    pub(super) fn may_answer_soon(&self, cx: &Context<'_>) -> bool {
        let seeds = self.current().map(|(_, seed)| seed);
        let mut listed = seeds.filter(|it| !it.is_caller() && !it.is_closed);
        listed.any(|it| matches!(it.state, State::Silent(since) if cx.now < since + short_wait(cx)))
    }

    /// Whether the node still waits. `rivals_min` is the number of seeds that may be a cluster.
    pub(super) fn are_awaited(&self, cx: &Context<'_>, rivals_min: usize) -> bool {
        let open = || self.states().filter(|state| state.is_open(cx));
        let is_awaited = |state| match state {
            State::Silent(since) => cx.now < since + short_wait(cx),
            // One seed with other credentials is probably a mistake in the list. It counts only as a rival below.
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
        self.current().map(|(_, seed)| seed.state).chain(unresolved)
    }

    /// A pass has succeeded, and `count` of its seeds have no address.
    pub(super) fn on_pass(&mut self, now: Instant, count: usize, is_silent: bool) {
        let is_replaced = std::mem::take(&mut self.is_replaced);
        self.is_partial &= !is_replaced;
        let omissions = if is_replaced { 1 } else { OMISSIONS_MAX };
        self.seeds.retain(|_, seed| match &mut seed.origin {
            Origin::Listed(passes) => {
                *passes += 1;
                *passes <= omissions
            }
            Origin::Called(_) => true,
        });
        self.has_silent_lookup = is_silent;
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

    pub(super) fn add(&mut self, target: &Target, origin: Origin) {
        let address = target.address();
        if self.seeds.len() < SEEDS_MAX || self.seeds.contains_key(&address) {
            let seed = self.seeds.entry(address).or_insert_with(|| Seed {
                target: target.clone(),
                origin,
                is_closed: false,
                state: State::Unasked,
            });
            let is_named = matches!(origin, Origin::Listed(_));
            // The seed was missing from a pass and is back, so this source's omissions prove little.
            self.is_partial |= is_named && matches!(seed.origin, Origin::Listed(2..));
            if is_named || seed.is_caller() || seed.is_unlisted(self.is_partial) {
                seed.origin = origin;
            }
            seed.forget_meeting();
        }
    }

    pub(super) fn is_partial(&self) -> bool {
        self.is_partial
    }

    /// Makes the next pass the whole list.
    pub(super) fn on_replaced(&mut self) {
        self.is_replaced = true;
    }

    pub(super) fn on_port_closed(&mut self, address: SocketAddr) {
        if let Some(seed) = self.seeds.get_mut(&address) {
            seed.is_closed = true;
        }
    }

    /// Checks the ports of the silent seeds. A check needs only an address.
    pub(super) fn check_ports(&self, cx: &mut Context<'_>) {
        for address in cx.rng.choose_multiple(self.unheard(), PROPOSALS_MAX) {
            let name = cx.local.profile().name.clone();
            cx.check_port(Contact { name, address });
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
            // Such a seed has no cluster for this node, and need not be awaited.
            Refusal::ClusterName { .. } | Refusal::Withdrawn => self.remove(address),
            Refusal::Busy | Refusal::WrongDirection => self.reopen(address),
            // A cluster runs there, so this node must not form a second one.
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
        let is_recent = |at| cx.now.since(at) < REMEMBERED_FOR;
        self.seeds.retain(|_, seed| {
            if matches!(seed.state, State::Refused(at) | State::Untrusted(at) if !is_recent(at)) {
                seed.state = State::Unasked;
            }
            let is_forgotten = matches!(seed.origin, Origin::Called(at) if !is_recent(at));
            let is_useful = seed.state == State::Met || is_joinable(cx, &seed.target);
            cx.local.is_forming() && !is_forgotten && is_useful
        });
        let seeds = self.current().map(|(_, seed)| seed);
        let silent = seeds.filter(|it| !it.state.is_answer());
        let mut open: Vec<_> = silent.filter(|seed| seed.state.is_open(cx)).collect();
        if self.has_backlog() {
            cx.rng.shuffle(&mut open);
            open.sort_by_key(|seed| seed.state != State::Unasked);
        }
        open.into_iter().map(|seed| seed.target.clone()).collect()
    }

    /// Whether there are more seeds than can be asked at once, and some are still waiting for their turn.
    pub(super) fn has_backlog(&self) -> bool {
        self.seeds.len() > PROPOSALS_MAX && self.current().any(|(_, it)| it.state == State::Unasked)
    }

    pub(super) fn is_silent(&self, address: SocketAddr) -> bool {
        (self.seeds.get(&address)).is_some_and(|it| matches!(it.state, State::Silent(_)))
    }

    fn set(&mut self, address: SocketAddr, state: State) {
        if let Some(seed) = self.seeds.get_mut(&address) {
            (seed.state, seed.is_closed) = (state, false);
        }
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::model::limit::Limit {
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
            Self::Unasked | Self::Refused(_) | Self::Untrusted(_) => true,
            Self::Met => false,
            Self::Silent(since) => cx.now.since(since) < cx.config.suspicion_max,
        }
    }
}

impl Seed {
    fn is_caller(&self) -> bool {
        matches!(self.origin, Origin::Called(_))
    }

    fn is_unlisted(&self, is_partial: bool) -> bool {
        matches!(self.origin, Origin::Listed(passes) if passes > OMISSIONS && !is_partial)
    }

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
