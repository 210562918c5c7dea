//! Nodes of 0.1.11, which state neither their identity nor their side.
//!
//! One that is known here is taken to be in the local cluster. Any other is asked for the identity of its
//! voter set, and until it has answered, its side is estimated from its message.

use crate::context::{Context, side};
use crate::identity::{Rank, Side};
use crate::message::{JoinGranted, JoinRequest};
use crate::name::NodeId;

pub(crate) fn side_of_request(cx: &Context<'_>, request: &JoinRequest) -> Side {
    match request.size {
        size if !request.admitted && size > 0 => of_rank(Rank::Standalone),
        _ if request.admitted && side::is_known(cx, request.profile.id()) => side::own(cx),
        0 => of_rank(Rank::New),
        _ => of_rank(Rank::Bound),
    }
}

pub(crate) fn side_of_grant(cx: &Context<'_>, seed: NodeId, granted: &JoinGranted) -> Side {
    let mut members = granted.members.iter();
    // A host that has lost its data has the name of a member, but does not know this node.
    let is_known = granted.knows_joiner() && members.any(|it| side::is_known(cx, it.id()));
    let is_own =
        granted.cluster == cx.local.cluster() && (is_known || cx.local.has_shown_identity(seed));
    match (granted.quorum, granted.size) {
        _ if is_own => side::own(cx),
        (false, _) => of_rank(Rank::New),
        (true, ..=1) => of_rank(Rank::Standalone),
        (true, _) => of_rank(Rank::Bound),
    }
}

/// Whether to refuse the discovery of another cluster, which would merge with this one on a grant.
pub(crate) fn would_merge(request: &JoinRequest, side: Side, is_foreign: bool) -> bool {
    request.side.is_none() && side.rank == Rank::Bound && is_foreign
}

fn of_rank(rank: Rank) -> Side {
    Side {
        rank,
        ..Side::default()
    }
}
