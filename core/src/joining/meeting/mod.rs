//! Meetings: which of two nodes moves to the other's cluster, and what becomes of its keys.
//!
//! Each states its [`Side`](crate::identity::Side) in its join request or grant. `core/docs/meetings.md`
//! has the table of results.
//!
//! Invariants:
//!
//! 1. Only join messages pass between identities. The engine's screen sees to that.
//! 2. A bound node changes its identity only by a command.
//! 3. No key from outside replaces a cluster's value.
//! 4. Each node moves by itself, and only on a grant that it has asked for.

mod choice;
mod grant;

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::context::output::{Keys, Target};
use crate::context::{Context, side};
use crate::joining::formation::{Cause, Formation, Proposal, is_joinable};
use crate::members::local::QuorumBasis;
use crate::model::identity::{Rank, Side};
use crate::model::member::Instance;
use crate::model::name::NodeId;
use crate::wire::message::{ClusterId, Contact, JoinGranted, JoinRequest};
use choice::Choice;
pub(crate) use grant::Grant;

#[derive(Debug, Default)]
pub(crate) struct Meetings {
    choice: Choice,
    /// The members of the side that this node has left for one that had removed it. Both have one
    /// identity, and the removals of the first would evict the members of the second.
    pub(crate) left_behind: BTreeSet<NodeId>,
}

/// What to do about a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Add the seed's members to the local ones.
    Merge(Keys),
    /// Leave the local members for the seed's.
    Move(Keys),
    /// Complete an explicit join by adding its target.
    Add,
    Stay,
}

/// Of two sides, the lesser is the one to move.
type Precedence = (Rank, Option<Reverse<Instance>>, u32, Reverse<ClusterId>);

impl Side {
    fn precedence(self, cluster: ClusterId) -> Precedence {
        let founded = self.founded.map(Reverse);
        (self.rank, founded, self.weight, Reverse(cluster))
    }
}

impl Meetings {
    /// Decides on a grant to discovery or to a rejoin. `is_idle` is false during a join or a leave.
    pub(crate) fn on_grant(
        &mut self,
        cx: &Context<'_>,
        formation: &mut Formation,
        grant: &Grant,
        is_idle: bool,
        has_quorum: bool,
    ) -> Step {
        let own = side::own(cx);
        let is_local = side::is_local(cx, grant.message.cluster, grant.message.side);
        let Some(asked) = formation.take_proposal(grant.message.seq) else {
            // A node without an identity admits a returning one only if it knows it.
            let is_known = own.rank == Rank::New || side::is_known(cx, grant.seed.id());
            return if is_local.unwrap_or(is_known) {
                Step::Merge(Keys::Kept)
            } else {
                Step::Stay
            };
        };
        let is_member = cx.roster.is_present(grant.seed.id());
        if formation.prefers_own_seeds(cx, asked) {
            formation.reopen(asked);
            return Step::Stay;
        }
        if is_local != Some(true) && !is_member && must_choose(cx, own, grant, asked) {
            self.choice.offer(cx.now, grant);
            formation.reopen(asked);
            return Step::Stay;
        }
        if is_local.unwrap_or(own.rank == Rank::New || is_member) {
            formation.on_own_seed(asked, is_idle || is_member);
            return Step::Merge(Keys::Kept);
        }
        if asked.cause == Cause::NoVoterSet && cx.roster.present() <= 1 && lacks_voter_set(grant) {
            // Nodes that have joined each other in a ring would end in one cluster that none may form.
            formation.on_abandoned();
            return Step::Stay;
        }
        if !follows(cx, formation, own, grant, asked, has_quorum) {
            formation.on_apart(cx, &grant.seed, asked);
            return Step::Stay;
        }
        // The seed is asked again unless the node does move.
        formation.reopen(asked);
        let has_left = cx.local.has_left_before() && !cx.local.is_admitted();
        if !is_idle {
            Step::Stay
        } else if own.identity.is_some() || has_left {
            Step::Move(Keys::Replaced)
        } else {
            Step::Move(Keys::Demoted)
        }
    }

    /// Asks the chosen singleton for a new grant, once its time has come.
    pub(crate) fn choose(&mut self, cx: &mut Context<'_>, formation: &mut Formation) {
        if let Some(seed) = self.choice.take(cx, formation.expects_answers(cx)) {
            formation.on_chosen(cx, seed);
        }
    }
}

/// Whether the seed is alone, and waits for the voter set of a cluster that it has joined.
fn lacks_voter_set(grant: &Grant) -> bool {
    let Side { rank, founded, .. } = grant.message.side;
    grant.message.size <= 1 && !grant.message.quorum && rank > Rank::New && founded.is_none()
}

fn must_choose(cx: &Context<'_>, own: Side, grant: &Grant, asked: Proposal) -> bool {
    let is_offer = matches!(asked.cause, Cause::Listed | Cause::Yielded);
    is_offer
        && cx.local.has_discovery()
        && own.rank <= Rank::Singleton
        && grant.message.side.is_singleton()
}

/// Whether discovery moves the node to another cluster.
fn follows(
    cx: &Context<'_>,
    formation: &Formation,
    own: Side,
    grant: &Grant,
    asked: Proposal,
    has_quorum: bool,
) -> bool {
    let may_move = own.rank < Rank::Bound && asked.cause.may_move(cx);
    let offer = &grant.message;
    // A side without quorum may be the remains of an earlier cluster.
    let may_take_keys =
        offer.quorum && (asked.cause != Cause::Yielded || has_missed(cx, formation, offer));
    let is_held = (side::has_keys(cx) && !may_take_keys) || (has_quorum && offer.is_dead_end);
    match asked.cause {
        Cause::NoVoterSet => {
            cx.local.identity().is_none() && !formation.waits_for_admitter(cx, grant.message.size)
        }
        _ if own.rank == Rank::New => may_move,
        _ if !may_move || is_held => false,
        Cause::Chosen => cx.roster.present() == 1 && grant.message.side.rank > Rank::New,
        Cause::Listed | Cause::Yielded => is_higher(cx, own, grant),
    }
}

/// Whether a singleton runs alone only because it did not hear the cluster that now calls it: it looked for
/// a cluster at this start, and that one was running and knows its name. Any other caller may have a wrong
/// seed, or be an old host of a cluster that was given up.
fn has_missed(cx: &Context<'_>, formation: &Formation, offer: &JoinGranted) -> bool {
    let started = cx.local.profile().instance;
    let was_running = offer.members.iter().any(|it| it.instance < started);
    cx.local.has_discovery() && !formation.has_resumed() && was_running && offer.knows_joiner()
}

fn is_higher(cx: &Context<'_>, own: Side, grant: &Grant) -> bool {
    grant.message.side.precedence(grant.message.cluster) > own.precedence(cx.local.cluster())
}

/// Decides on the grant of an explicit join. It moves the node, unless it was evidently meant to add the
/// target: a member that moved to a single host would leave its keys and its seeds behind.
pub(crate) fn obey(cx: &Context<'_>, grant: &Grant, has_quorum: bool) -> Step {
    let local = cx.local;
    let is_among_new_nodes = local.quorum_basis() == QuorumBasis::New && local.is_admitted();
    let is_local = side::is_local(cx, grant.message.cluster, grant.message.side)
        .unwrap_or(is_among_new_nodes || cx.roster.is_present(grant.seed.id()));
    let is_rooted = local.identity().is_some()
        && has_quorum
        && local.has_discovery()
        && cx.roster.present() > 1;
    let is_single = grant.message.side.identity.is_none() && grant.message.size <= 1;
    let keys = if grant.may_have_keys() && !cx.roster.is_present(grant.seed.id()) {
        Keys::Merged
    } else {
        Keys::Kept
    };
    if !is_local {
        if is_rooted && is_single {
            Step::Add
        } else {
            Step::Move(Keys::Replaced)
        }
    } else if is_from_removed_side(cx, grant) {
        Step::Move(keys)
    } else if grant.message.admission > local.life().admission {
        // It was removed there, and may not have heard of it.
        Step::Move(Keys::Replaced)
    } else {
        Step::Merge(keys)
    }
}

/// Whether the seed's side and the local side have removed each other. A seed that joined its side after
/// the removals has no tombstone here, so the grant's admission and members are checked too.
fn is_from_removed_side(cx: &Context<'_>, grant: &Grant) -> bool {
    let (seed, granted) = (grant.seed.id(), &grant.message);
    let was_removed_there = granted.admission > cx.local.life().admission;
    let lists_removed_member = (granted.members.iter())
        .any(|member| cx.roster.tombstone(member.id()) >= Some(member.life.admission));
    !cx.roster.is_present(seed)
        && (cx.roster.tombstone(seed).is_some() || (was_removed_there && lists_removed_member))
}

/// Whether to answer a request of discovery by asking its sender for admission.
pub(crate) fn yields_to(cx: &Context<'_>, from: &Contact, request: &JoinRequest) -> bool {
    let theirs = request.side;
    if side::is_local(cx, request.cluster, theirs) == Some(true) {
        return false;
    }
    let own = side::own(cx);
    let is_higher = theirs.precedence(request.cluster) > own.precedence(cx.local.cluster());
    let must_choose = own.is_singleton() && theirs.is_singleton();
    is_higher
        && !must_choose
        && (cx.local.has_discovery() || theirs.rank > Rank::New)
        && Cause::Yielded.may_move(cx)
        && side::may_be_drawn(cx)
        && is_joinable(cx, &Target::Node(from.clone()))
}
