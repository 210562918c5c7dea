//! Everything on which the decision on a grant depends, read once from the node's state.

use std::net::SocketAddr;

use super::Grant;
use crate::context::Context;
use crate::formation::{Cause, Formation, missing};
use crate::local::History;
use crate::member::Instance;
use crate::message::{JoinGranted, SeqNo};
use crate::name::NodeId;
use crate::output::Target;
use crate::voting::{Background, SideStanding, Ties};

/// What voting and the lifecycle say about the local side when it meets one particular node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Situation {
    /// It has quorum, or the other node is the only voter that it lacks.
    pub(crate) has_quorum: bool,
    /// A quorum of its voters is on this side.
    pub(crate) is_confirmed: bool,
    /// Identifies the history of its voter set, if it has one.
    pub(crate) history: Option<Instance>,
    /// No join or leave is in progress. Otherwise the node has to ask again.
    pub(crate) is_idle: bool,
    /// The request whose grant an explicit join can still use.
    pub(crate) awaited: Option<SeqNo>,
    /// An explicit join waits for the other node to come.
    pub(crate) is_expected: bool,
    /// That join has invited its target, which has not come.
    pub(crate) is_declined: bool,
    /// When that join began, all keys of the local cluster were node-owned. Announcements do not show this.
    pub(crate) has_only_owned_keys: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Local {
    pub(super) standing: SideStanding,
    /// Towards a side of which it knows no member.
    pub(super) ties: Ties,
    pub(super) origin: History,
    pub(super) history: Option<Instance>,
    pub(super) has_keys: bool,
    /// Its secret was replaced, so it may be a host that was taken from another cluster.
    pub(super) has_new_secret: bool,
    /// It was a cluster of one before it started as a new node.
    pub(super) has_run_alone: bool,
    pub(super) has_left_before: bool,
    pub(super) autoheal: bool,
}

/// The seed's side, as its grant and its reply show it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seed {
    pub(super) has_quorum: bool,
    pub(super) has_peers: bool,
    pub(super) has_keys: bool,
    pub(super) knows_local: bool,
    pub(super) reply: Reply,
}

/// What has come of asking a seed for its background.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Reply {
    NotAsked,
    /// It cannot be asked, because the local engine does not vote.
    Missing,
    Given(Background),
}

/// What connects the two sides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) is_same_id: bool,
    /// The seed is a live member here.
    pub(super) is_member: bool,
    pub(super) asker: Asker,
}

/// Who has asked for the grant.
#[derive(Clone, Copy, Debug)]
pub(super) enum Asker {
    Operator(Command),
    /// A rejoin, or a request that discovery no longer waits for.
    Rejoin,
    Discovery(Discovered),
}

/// An explicit join.
#[derive(Clone, Copy, Debug)]
pub(super) struct Command {
    /// See [`Formation::is_held`].
    pub(super) is_held: bool,
    /// Some member may have cluster-wide keys, even if the local node has yet to receive them.
    pub(super) cluster_has_keys: bool,
    /// See [`Situation::is_declined`].
    pub(super) is_declined: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Discovered {
    pub(super) cause: Cause,
    /// The cause allows a move to another cluster id.
    pub(super) may_move: bool,
    pub(super) invitation: Invitation,
    /// The local discovery has named the seed.
    pub(super) lists_seed: bool,
    /// The local side has voted, and knows a member of the seed's side.
    pub(super) knows_member: bool,
    /// A seed that new nodes prefer may still answer.
    pub(super) prefers_another: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Invitation {
    None,
    /// The seed was invited by another request, and may be about to accept.
    Open,
    /// This request was an invitation, which the seed has granted instead of yielding.
    Declined,
}

impl Local {
    pub(super) fn read(cx: &Context<'_>, formation: &Formation, situation: Situation) -> Self {
        let origin = cx.local.history();
        let standing =
            |has_voted| SideStanding::of(has_voted, situation.has_quorum, situation.is_confirmed);
        Self {
            standing: match origin {
                History::None => SideStanding::New,
                // It is about to vote, or counts members instead.
                History::Unvoted => standing(cx.roster.cluster_size() > 1),
                History::Founded | History::Joined => standing(true),
            },
            ties: formation.ties(cx),
            origin,
            history: situation.history,
            has_keys: cx.local.profile().announcement().words.holds_keys,
            has_new_secret: formation.secret.is_in_doubt(),
            has_run_alone: formation.has_run_alone(),
            has_left_before: cx.local.has_left_before(),
            autoheal: cx.config.autoheal,
        }
    }

    pub(super) fn has_voted_with_keys(&self) -> bool {
        self.has_keys && matches!(self.origin, History::Founded | History::Joined)
    }
}

impl Seed {
    pub(super) fn read(granted: &JoinGranted, reply: Reply) -> Self {
        let mut members = granted.members.iter();
        Self {
            has_quorum: granted.quorum,
            has_peers: granted.size > 1,
            has_keys: members.any(|member| member.announcement().words.holds_keys),
            knows_local: granted.knows_joiner(),
            reply,
        }
    }

    pub(super) fn background(&self) -> Option<Background> {
        match self.reply {
            Reply::Given(background) => Some(background),
            Reply::NotAsked | Reply::Missing => None,
        }
    }
}

impl Link {
    pub(super) fn read(
        cx: &Context<'_>,
        formation: &Formation,
        situation: Situation,
        local: &Local,
        grant: &Grant,
        is_invited: bool,
    ) -> Self {
        let mut members = grant.message.members.iter();
        let asker = match formation.proposal(grant.message.seq) {
            None if grant.is_explicit() => Asker::Operator(Command {
                is_held: formation.is_held(cx),
                cluster_has_keys: !situation.has_only_owned_keys
                    && (cx.roster.announcements())
                        .any(|(member, said)| member.is_present() && said.words.holds_keys),
                is_declined: situation.is_declined,
            }),
            None => Asker::Rejoin,
            Some(asked) => Asker::Discovery(Discovered {
                cause: asked.cause,
                may_move: match asked.cause {
                    Cause::Stranded => !formation.outstays_sponsor(cx, grant.message.size),
                    Cause::Listed | Cause::Yielded => asked.cause.may_move(cx),
                },
                invitation: if asked.is_invitation {
                    Invitation::Declined
                } else if is_invited {
                    Invitation::Open
                } else {
                    Invitation::None
                },
                lists_seed: asked.cause != Cause::Yielded || formation.is_foreign(&grant.seed),
                knows_member: asked.cause != Cause::Stranded
                    && local.standing.has_voted()
                    && members.any(|member| is_known(cx, member.id(), member.address)),
                prefers_another: formation.prefers_another(cx, asked),
            }),
        };
        Self {
            is_same_id: grant.message.cluster == cx.local.cluster(),
            is_member: cx.roster.is_present(grant.seed.id()),
            asker,
        }
    }
}

/// Whether another node is or was a member, or has taken the address of a missing member.
pub(super) fn is_known(cx: &Context<'_>, id: NodeId, address: SocketAddr) -> bool {
    id != cx.me
        && (cx.roster.member(id).is_some()
            || cx.roster.acquaintance(id).is_some()
            || missing(cx, &Target::Address(address)).is_some())
}
