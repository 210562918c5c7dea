//! Meetings: which of two nodes moves to the other's cluster, and what becomes of its keys.
//!
//! A seed grants most requests, and the joiner then decides what to do: [`Meetings::on_grant`] for an automatic
//! join, and [`on_explicit_grant`] for a command. Requests and grants state their sender's [`Side`], so both nodes
//! compute the same [`Precedence`]. Without a command, only the lower one moves. If that is the seed, it
//! [yields](yields_to). `core/docs/meetings.md` has the table of results.
//!
//! Invariants:
//!
//! 1. Only join messages pass between clusters with different identities. `engine/screen.rs` enforces that.
//! 2. A node of rank [`Rank::Bound`] changes its identity only by a command.
//! 3. A key that a node brings along never replaces a value of the cluster that it enters.
//! 4. Each node moves by itself, and only on a grant that it has asked for. A node without an identity may also
//!    adopt that of a peer with its cluster ID, which is no move: see `engine/meetings.rs`.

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
    /// The former peers of a node that has moved between two sides of one cluster, which had removed each other.
    /// Both sides have the same identity, so the screen has to drop the former side's packets by name. Its
    /// tombstones would otherwise evict the members of the new side.
    pub(crate) left_behind: BTreeSet<NodeId>,
}

/// What to do about a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Add the seed's members to the local ones.
    Merge(Keys),
    /// Leave the local members for the seed's.
    Move(Keys),
    /// Stay, and complete an explicit join by having its target join the local cluster.
    Add,
    /// Leave the grant unused.
    Stay,
}

/// Orders two sides, of which the lesser moves: by rank, then age, then size. The cluster ID breaks a tie.
type Precedence = (Rank, Option<Reverse<Instance>>, u32, Reverse<ClusterId>);

impl Side {
    fn precedence(self, cluster: ClusterId) -> Precedence {
        let founded = self.founded.map(Reverse);
        (self.rank, founded, self.weight, Reverse(cluster))
    }
}

impl Meetings {
    /// Decides on the grant of an automatic join. `is_idle` is false during a join or a leave.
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
            // Formation did not ask, so the node was reconnecting to its own cluster, and must not move. If no
            // identity settles whether this is that cluster, the seed has to be a former peer. A new node has no
            // cluster to confuse it with.
            let is_known = own.rank == Rank::New || side::is_known(cx, grant.seed.id());
            return if is_local.unwrap_or(is_known) {
                Step::Merge(Keys::Kept)
            } else {
                Step::Stay
            };
        };
        let is_member = cx.roster.is_present(grant.seed.id());
        // The seed contacted this node first, and the node's own seeds may yet offer the right cluster.
        if formation.prefers_own_seeds(cx, asked) {
            formation.reopen(asked);
            return Step::Stay;
        }
        // A higher singleton may still answer, so the choice waits for the rest of the discovery pass.
        if is_local != Some(true) && !is_member && must_choose(cx, own, grant, asked) {
            self.choice.offer(cx.now, grant);
            formation.reopen(asked);
            return Step::Stay;
        }
        // Without identities to compare, a new node takes an equal cluster ID for its own cluster. This is how the
        // nodes of a first start find each other.
        if is_local.unwrap_or(own.rank == Rank::New || is_member) {
            formation.on_own_seed(asked, is_idle || is_member);
            return Step::Merge(Keys::Kept);
        }
        if asked.cause == Cause::NoVoterSet && cx.roster.present() <= 1 && lacks_voter_set(grant) {
            // The seed waits for a voter set too. If such nodes followed each other, all would end in one cluster
            // in which each waits for a set, and none may propose one.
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
            // The keys are those of another cluster, and must not leak into this one.
            Step::Move(Keys::Replaced)
        } else {
            // The node wrote its keys before it had a cluster, so they may fill gaps.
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

/// Whether the grant is one of possibly several from singletons, among which [`Choice`] has to pick.
fn must_choose(cx: &Context<'_>, own: Side, grant: &Grant, asked: Proposal) -> bool {
    let is_offer = matches!(asked.cause, Cause::Listed | Cause::Yielded);
    is_offer
        && cx.local.has_discovery()
        && own.rank <= Rank::Singleton
        && grant.message.side.is_singleton()
}

/// Whether an automatic join moves the node to the seed's cluster, which is not the local one.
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
    // A move can overwrite the node's keys. That is acceptable only for a cluster with quorum, because a side
    // without it may be the remains of an earlier cluster. The node must also have looked for that cluster.
    let may_take_keys =
        offer.quorum && (asked.cause != Cause::Yielded || has_missed(cx, formation, offer));
    // The node stays if the move would put its keys at risk, or if it has quorum and would need an operator to
    // regain it on the seed's side.
    let is_held = (side::has_keys(cx) && !may_take_keys) || (has_quorum && offer.is_dead_end);
    match asked.cause {
        // The node has no cluster to lose, and follows the member that admitted it, whatever their ranks.
        Cause::NoVoterSet => {
            cx.local.identity().is_none() && !formation.waits_for_admitter(cx, grant.message.size)
        }
        // A new node has nothing to lose.
        _ if own.rank == Rank::New => may_move,
        _ if !may_move || is_held => false,
        // The highest singleton may have chosen a lower one, so precedence does not count. It stays if another
        // node has joined it meanwhile.
        Cause::Chosen => cx.roster.present() == 1 && grant.message.side.rank > Rank::New,
        Cause::Listed | Cause::Yielded => is_higher(cx, own, grant),
    }
}

/// Whether a singleton runs alone only because it failed to find the cluster that now contacts it, like a seed
/// whose disk was erased and whose network came up late. That is so if the node looked for a cluster at this
/// start, and the contacting cluster was already running and knows the node's name. Otherwise the contact may
/// come from a cluster with a wrong seed address, or from a leftover host of an abandoned cluster.
fn has_missed(cx: &Context<'_>, formation: &Formation, offer: &JoinGranted) -> bool {
    let started = cx.local.profile().instance;
    let was_running = offer.members.iter().any(|it| it.instance < started);
    cx.local.has_discovery() && !formation.has_resumed() && was_running && offer.knows_joiner()
}

fn is_higher(cx: &Context<'_>, own: Side, grant: &Grant) -> bool {
    grant.message.side.precedence(grant.message.cluster) > own.precedence(cx.local.cluster())
}

/// Decides on the grant of an explicit join.
///
/// If the seed is in another cluster, the node moves there. The exception is a working member that joins a single
/// host: it adds that host instead, because a move would leave its keys and its seeds behind. Within one cluster,
/// the node merges, unless a removal has separated it from the seed.
pub(crate) fn on_explicit_grant(cx: &Context<'_>, grant: &Grant, has_quorum: bool) -> Step {
    let local = cx.local;
    let is_among_new_nodes = local.quorum_basis() == QuorumBasis::New && local.is_admitted();
    let is_local = side::is_local(cx, grant.message.cluster, grant.message.side)
        .unwrap_or(is_among_new_nodes || cx.roster.is_present(grant.seed.id()));
    let is_working_member = local.identity().is_some()
        && has_quorum
        && local.has_discovery()
        && cx.roster.present() > 1;
    let is_single = grant.message.side.identity.is_none() && grant.message.size <= 1;
    // Applies only within one cluster. If the seed is a running member, the two already exchange their keys.
    let keys = if grant.may_have_keys() && !cx.roster.is_present(grant.seed.id()) {
        Keys::Merged
    } else {
        Keys::Kept
    };
    if !is_local {
        if is_working_member && is_single {
            Step::Add
        } else {
            Step::Move(Keys::Replaced)
        }
    } else if is_from_removed_side(cx, grant) {
        // Merging the member lists would apply each side's tombstones to the other, so the node changes sides.
        Step::Move(keys)
    } else if grant.message.admission > local.life().admission {
        // The cluster has removed this node, which may not have heard of that. It enters as a new member.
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

/// Whether the local node answers a request of discovery by asking to join the sender's cluster.
pub(crate) fn yields_to(cx: &Context<'_>, from: &Contact, request: &JoinRequest) -> bool {
    let theirs = request.side;
    if side::is_local(cx, request.cluster, theirs) == Some(true) {
        return false;
    }
    let own = side::own(cx);
    let is_higher = theirs.precedence(request.cluster) > own.precedence(cx.local.cluster());
    // Singletons wait for a whole discovery pass instead: see `Choice`.
    let must_choose = own.is_singleton() && theirs.is_singleton();
    is_higher
        && !must_choose
        // A node that was started without discovery does not give up its cluster for one that has yet to form.
        && (cx.local.has_discovery() || theirs.rank > Rank::New)
        && Cause::Yielded.may_move(cx)
        && side::is_unbound(cx)
        && is_joinable(cx, &Target::Node(from.clone()))
}
