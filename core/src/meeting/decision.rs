//! The decision on a grant: a pure function of the [facts](super::facts).
//!
//! Two cases adjust what the [rule](super::rule) sees. A stale side may need just one of its voters to
//! regain quorum. When it meets that voter, it counts as established, so that the voter can return to
//! it.
//!
//! A cluster that formed through discovery may later find, among the same seeds, another cluster that
//! has voted. That shows that one cluster was formed twice, so it is not bound against the other. This
//! lasts until a restart or a reload of the seeds, because new seeds prove nothing of the kind.

use super::facts::{Asker, Command, Discovered, Invitation, Link, Local, Reply, Seed};
use super::rule::{self, Follow, Side};
use crate::formation::Cause;
use crate::local::History;
use crate::voting::{Introduction, SideStanding, Ties};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Hold the grant, and ask the seed for its background.
    Ask,
    Join(Terms),
    /// Ask this seed again later, because new nodes that have met must all enter the same cluster.
    Defer,
    /// Make the seed's side join the local one.
    Invite,
    Stay,
    /// Fail an explicit join, which would put the keys of the local cluster at risk.
    Refuse,
    /// Stay, because the node has a new secret and would bring its old cluster's keys to strangers.
    WithholdKeys,
    /// Discovery may no longer move the node.
    Ignore,
}

/// How the node joins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Terms {
    /// Discovery has found the seed.
    pub(crate) is_discovered: bool,
    /// The sides were formed separately, so no partition has divided them.
    pub(crate) is_other_history: bool,
    /// Both have keys, and one of them has run alone. Voting reports the other meetings of histories.
    pub(crate) mixes_keys: bool,
    /// Both clusters have keys and were formed separately, so an operator moves the node without its side.
    pub(crate) moves_alone: bool,
    /// A new node has chosen among its seeds.
    pub(super) is_choice: bool,
}

impl Decision {
    /// Whether a new node has found a cluster that it could enter.
    pub(super) fn is_choice(self) -> bool {
        self == Self::Defer || matches!(self, Self::Join(terms) if terms.is_choice)
    }
}

pub(super) fn decide(local: &Local, seed: &Seed, link: &Link) -> Decision {
    if matches!(seed.reply, Reply::NotAsked) && needs_background(local, seed, link) {
        return Decision::Ask;
    }
    let found = match &link.asker {
        Asker::Discovery(found) => found,
        Asker::Rejoin => return Decision::Join(Terms::default()),
        Asker::Operator(command) => return obey(local, seed, link, *command),
    };
    if !link.is_same_id && !found.may_move {
        return Decision::Ignore;
    }
    if local.has_new_secret && !found.knows_member && has_foreign_keys(local, seed) {
        return Decision::WithholdKeys;
    }
    let (own, other) = sides(local, seed, link, found);
    let join = || join(local, seed, link, found, other);
    let follow = rule::follow(own, other);
    if link.is_same_id {
        let history = seed.background().and_then(|side| side.history);
        // A side without a voter set takes that of any side with its id.
        let is_reunion = link.is_member
            || (local.history.is_none() && !own.is_bound)
            || history.map_or(!other.is_bound, |history| Some(history) == local.history);
        // Nobody has to move, or to be invited: gossip merges the sides.
        return if is_reunion || follow != Follow::Stay {
            join()
        } else {
            Decision::Stay
        };
    }
    match (follow, found.invitation) {
        (Follow::Join, Invitation::None | Invitation::Declined) => join(),
        // If the seed accepted, the two would swap their clusters.
        (Follow::Join, Invitation::Open) => Decision::Stay,
        (Follow::Invite, Invitation::None) => Decision::Invite,
        // Only discovery repeats an invitation, or two nodes could ask each other forever.
        (Follow::Invite, Invitation::Open) if found.cause == Cause::Listed => Decision::Invite,
        (Follow::Invite | Follow::Stay, _) => Decision::Stay,
    }
}

/// An explicit join moves the node, unless it was evidently meant to add the seed.
fn obey(local: &Local, seed: &Seed, link: &Link, command: Command) -> Decision {
    let moves_alone = has_foreign_keys(local, seed) && !link.is_member;
    let join = Decision::Join(Terms {
        moves_alone,
        ..Terms::default()
    });
    // With a single node, this one would form a second cluster with its own leaders, until discovery
    // merges the two. A node that moves alone turns discovery off, and one without quorum may be fleeing.
    let would_return =
        command.is_held && local.standing == SideStanding::Established && !moves_alone;
    let is_single = seed.has_quorum && !seed.has_peers && !link.is_same_id;
    if !(would_return && is_single) {
        join
    } else if link.is_member {
        // Another member has added the seed since it sent the grant.
        Decision::Invite
    } else if command.cluster_has_keys && (seed.has_keys || command.is_declined) {
        // An invited seed would bring its keys along, and members that move would drop theirs.
        Decision::Refuse
    } else if command.is_declined {
        // No other way leads to the seed, and no key is at stake.
        join
    } else {
        Decision::Invite
    }
}

/// Whether the seed's background is worth a round trip. It is whenever it could change who moves.
fn needs_background(local: &Local, seed: &Seed, link: &Link) -> bool {
    let found = match link.asker {
        Asker::Discovery(found) => found,
        Asker::Rejoin => return false,
        Asker::Operator(_) => return local.has_voted_with_keys() && seed.has_keys,
    };
    let is_open = if link.is_same_id {
        !link.is_member
    } else {
        found.may_move
    };
    let risks_keys = local.has_keys && (found.cause != Cause::Listed || local.history.is_some());
    let risks_standing = match local.standing {
        // It must know that it has entered a stale side before it accepts the next grant.
        SideStanding::New => !seed.has_quorum && (seed.has_keys || !local.autoheal),
        SideStanding::Lone => !seed.has_quorum,
        SideStanding::Stale | SideStanding::Forming | SideStanding::Established => true,
    };
    is_open && found.cause != Cause::Stranded && (risks_keys || risks_standing)
}

/// The local side and the seed's, as the rule sees them.
fn sides(local: &Local, seed: &Seed, link: &Link, found: &Discovered) -> (Side, Side) {
    let mut own = Introduction {
        standing: local.standing,
        ties: local.ties,
    };
    let mut other = introduction(seed);
    if found.cause == Cause::Stranded {
        own.standing = SideStanding::New;
    }
    if found.knows_member || !own.standing.has_voted() {
        own.ties = Ties::Free;
    }
    // Reconnection would merge such sides anyway.
    if found.knows_member && link.is_same_id {
        other.ties = Ties::Free;
    }
    let side = |this: Introduction, that: Introduction, has_keys, lists_other| Side {
        standing: this.standing,
        is_bound: match this.ties {
            Ties::Free => false,
            Ties::Founder if this.standing == SideStanding::Forming => false,
            // If the seeds of a founder lead to another cluster, its own was formed twice.
            Ties::Founder => !(lists_other && that.standing.has_voted()),
            Ties::Bound => true,
        },
        has_keys,
        lists_other,
    };
    (
        side(own, other, local.has_keys, found.lists_seed),
        side(other, own, seed.has_keys, found.cause == Cause::Yielded),
    )
}

/// What the seed has said about its side, or else what its grant suggests.
fn introduction(seed: &Seed) -> Introduction {
    if let Some(background) = seed.background() {
        return background.introduction;
    }
    let is_bound = seed.has_peers && !seed.knows_local;
    Introduction {
        standing: SideStanding::of(seed.has_peers, seed.has_quorum, true),
        ties: if is_bound { Ties::Bound } else { Ties::Free },
    }
}

fn join(local: &Local, seed: &Seed, link: &Link, found: &Discovered, other: Side) -> Decision {
    let is_choice = local.origin == History::None
        && (seed.has_quorum || is_known_to_have_voted(seed))
        && (found.cause == Cause::Listed || !link.is_same_id);
    if is_choice && found.prefers_another {
        return Decision::Defer;
    }
    let is_other_history = is_other_history(local, seed);
    // A node that has left a cluster has that cluster's keys, and may bring them back.
    let returns = local.has_left_before && !other.is_bound;
    let has_run_alone = match local.origin {
        History::None => local.has_run_alone,
        History::Unvoted => is_other_history && !returns,
        History::Founded | History::Joined => {
            is_other_history && link.is_same_id && !is_known_to_have_voted(seed)
        }
    };
    Decision::Join(Terms {
        is_discovered: true,
        is_other_history,
        mixes_keys: local.has_keys && seed.has_keys && has_run_alone,
        moves_alone: false,
        is_choice,
    })
}

/// Whether both sides have keys, and have voted in different histories.
fn has_foreign_keys(local: &Local, seed: &Seed) -> bool {
    local.has_voted_with_keys()
        && seed.has_keys
        && is_known_to_have_voted(seed)
        && is_other_history(local, seed)
}

fn is_known_to_have_voted(seed: &Seed) -> bool {
    seed.background().is_some_and(|side| side.has_voted)
}

fn is_other_history(local: &Local, seed: &Seed) -> bool {
    let histories = local
        .history
        .zip(seed.background().and_then(|side| side.history));
    histories.is_some_and(|(own, other)| own != other)
}
