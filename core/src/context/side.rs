//! The rank of the local node, and whether another node is in its cluster.
//!
//! A node's *side* is the members that it is in contact with: a whole cluster, one part of a partitioned
//! cluster, or a group of new nodes. Its [`Rank`] says how much the node would lose by moving to another cluster.

use std::time::Duration;

use crate::context::Context;
use crate::members::local::QuorumBasis;
use crate::model::config::QuorumRule;
use crate::model::identity::{Identity, Rank, Side};
use crate::model::name::NodeId;
use crate::wire::message::{Claim, ClusterId};

/// The rank and identity that the node states in its join requests and grants.
pub(crate) fn own(cx: &Context<'_>) -> Side {
    let local = cx.local;
    if let Some(side) = local.provisional_side() {
        return side;
    }
    let singleton = if local.has_discovery() {
        Rank::Singleton
    } else {
        Rank::Standalone
    };
    let (rank, founded) = match local.quorum_basis() {
        QuorumBasis::New => (Rank::New, None),
        QuorumBasis::Voted(identity) => (rank_of_member(cx, Some(identity)), Some(identity.0)),
        QuorumBasis::MemberList if local.is_admitted() => (rank_of_member(cx, None), None),
        QuorumBasis::MemberList | QuorumBasis::AwaitingVoters => (singleton, None),
        // A node that has left returns when its discovery is enabled, whatever it has done since.
        QuorumBasis::Alone(since) if local.has_lease() && !local.has_left_before() => {
            (Rank::Bound, Some(since))
        }
        QuorumBasis::Alone(since) => (singleton, Some(since)),
    };
    Side {
        rank,
        identity: local.identity_tag(),
        founded,
        weight: claim(cx).weight(),
    }
}

/// The size that the node states for its side. It orders sides of equal rank and age.
pub(crate) fn claim(cx: &Context<'_>) -> Claim {
    if !cx.local.is_forming() {
        Claim::Members(cx.size_on_wire())
    } else if cx.local.is_admitted() && cx.local.has_unique_cluster_id() {
        Claim::Entered
    } else {
        Claim::New
    }
}

/// A cluster without keys or leases stays young until discovery has had the time to find an older one.
fn rank_of_member(cx: &Context<'_>, identity: Option<Identity>) -> Rank {
    let now_ms = cx.now.as_micros() / 1000;
    let age = identity.map(|it| Duration::from_millis(it.0.started_ms().abs_diff(now_ms)));
    let is_old = age >= Some(cx.local.discovery_period());
    let is_settled = if cx.local.has_discovery() {
        // Programs that need no quorum have no operator to join two groups that have started apart.
        is_old && cx.config.quorum != QuorumRule::None
    } else {
        // An operator who joined these nodes by command meant them to stay together.
        is_old || identity.is_none() || cx.local.has_joined_by_command()
    };
    if is_settled || cx.local.has_lease() || cx.roster.has_holder() {
        Rank::Bound
    } else {
        Rank::Young
    }
}

/// Whether the node may still move to another cluster without a command.
pub(crate) fn is_unbound(cx: &Context<'_>) -> bool {
    own(cx).rank < Rank::Bound
}

pub(crate) fn has_keys(cx: &Context<'_>) -> bool {
    cx.local.profile().version.state().holds_keys
}

/// Whether a node is or was a member.
pub(crate) fn is_known(cx: &Context<'_>, id: NodeId) -> bool {
    let roster = cx.roster;
    id != cx.me
        && (roster.member(id).is_some()
            || roster.known_peer(id).is_some()
            || roster.tombstone(id).is_some())
}

/// Whether a side is the local cluster. `None` if one of the two has no identity that would settle it.
pub(crate) fn is_local(cx: &Context<'_>, cluster: ClusterId, side: Side) -> Option<bool> {
    match (cx.local.identity_tag(), side.identity) {
        _ if cluster != cx.local.cluster() => Some(false),
        (Some(ours), Some(theirs)) => Some(ours == theirs),
        _ => cx.local.trusts_cluster_id().then_some(true),
    }
}
