//! What a node does with a seed's grant: it gathers the facts of the [`Meeting`], and acts on the result.

use std::net::SocketAddr;

use super::Formation;
use super::meeting::{self, Follow, Meeting, Side};
use super::requests::{Cause, Proposal, missing};
use crate::context::Context;
use crate::local::History;
use crate::member::Instance;
use crate::message::{Contact, JoinGranted};
use crate::name::NodeId;
use crate::output::Target;
use crate::voting::{Background, Introduction, Standing, Ties};

/// What the engine knows about the local side when it meets one particular node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Situation {
    /// It has quorum, or the other node is the only voter that it lacks.
    pub(crate) has_quorum: bool,
    /// A quorum of its voters is on this side.
    pub(crate) is_confirmed: bool,
    /// Identifies the history of its voter set, if it has one.
    pub(crate) history: Option<Instance>,
    /// No join or leave is in progress. Otherwise the node has to ask again.
    pub(crate) is_idle: bool,
}

impl Situation {
    /// Whether the other side has voted, and in another history.
    pub(crate) fn is_foreign_to(self, other: Option<Background>) -> bool {
        let theirs = other
            .filter(|side| side.has_voted)
            .and_then(|side| side.history);
        self.history
            .zip(theirs)
            .is_some_and(|(own, theirs)| own != theirs)
    }
}

/// What to do with a grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// It does not answer a request of discovery.
    Unrelated,
    Decline,
    Accept {
        /// The sides were formed separately, so no partition has divided them.
        is_other_history: bool,
        /// Both have keys, and one of them has run alone. Voting reports the other meetings of histories.
        mixes_keys: bool,
    },
}

impl Formation {
    /// Whether the decision on a grant needs the seed's [`Background`].
    pub(crate) fn needs_background(
        &self,
        cx: &Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        situation: Situation,
    ) -> bool {
        let Some(asked) = self.requests.proposal(granted.seq) else {
            return false;
        };
        let is_open = if granted.cluster == cx.local.cluster() {
            !cx.roster.is_present(seed.id())
        } else {
            asked.cause.may_move(cx)
        };
        let has_keys = cx.local.profile().announcement().words.holds_keys;
        is_open
            && match standing(cx, situation) {
                _ if asked.cause == Cause::Stranded => false,
                _ if has_keys && (asked.cause != Cause::Listed || situation.history.is_some()) => {
                    true
                }
                // It must know that it has entered a stale side before it accepts the next grant.
                Standing::New => !granted.quorum && (has_holder(granted) || !cx.config.autoheal),
                Standing::Lone => !granted.quorum,
                Standing::Stale | Standing::Forming | Standing::Established => true,
            }
    }

    /// What the node says about its side to `other`.
    pub(crate) fn introduce(
        &self,
        cx: &Context<'_>,
        other: &Contact,
        situation: Situation,
    ) -> Introduction {
        let was_member =
            is_known(cx, other.id(), other.address) || cx.roster.tombstone(other.id()).is_some();
        Introduction {
            standing: standing(cx, situation),
            ties: if was_member {
                Ties::Free
            } else if self.secret.is_in_doubt() && has_voted_with_keys(cx) {
                Ties::Bound
            } else {
                self.ties(cx)
            },
        }
    }

    /// Decides on a grant. Without a `background`, it infers the seed's side from the grant.
    pub(crate) fn on_granted(
        &mut self,
        cx: &mut Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        (situation, background): (Situation, Option<Background>),
    ) -> Verdict {
        let Some(asked) = self.requests.take_proposal(granted.seq) else {
            return Verdict::Unrelated;
        };
        let has_other_id = granted.cluster != cx.local.cluster();
        if has_other_id && !asked.cause.may_move(cx) {
            return Verdict::Decline;
        }
        let meeting = self.meeting(cx, seed, granted, asked, (situation, background));
        // The seed may be about to accept that invitation, and the two would swap their clusters.
        let has_invited = !asked.is_invitation && self.requests.is_invited(cx, seed.id());
        let follow = match meeting::follow(&meeting) {
            Follow::Join if has_other_id && has_invited => Follow::Stay,
            // With one id, nobody has to move: gossip merges the sides.
            Follow::Invite if !has_other_id => Follow::Join,
            follow => follow,
        };
        if follow != Follow::Join {
            self.requests.on_apart(cx, seed, asked);
            if meeting.is_reused_host {
                self.requests.faults.on_foreign_keys(cx.now, &seed.name);
            }
            // Only discovery repeats an invitation, or two nodes could ask each other forever.
            let is_repeated = asked.is_invitation || (has_invited && asked.cause != Cause::Listed);
            if follow == Follow::Invite && !is_repeated {
                self.requests.invite(cx, seed, asked, granted.size);
            }
            return Verdict::Decline;
        }
        let has_cluster = granted.quorum || background.is_some_and(|it| it.has_voted);
        if !(self.requests).take_offer(cx, seed, asked, (has_other_id, has_cluster), situation) {
            return Verdict::Decline;
        }
        let histories = situation.history.zip(background.and_then(|it| it.history));
        let is_other_history = histories.is_some_and(|(own, its)| own != its);
        let Meeting { local, seed, .. } = meeting;
        // A node that has left a cluster has that cluster's keys, and may bring them back.
        let returns = cx.local.has_left_before() && !seed.is_bound;
        let has_run_alone = match cx.local.history() {
            History::None => self.has_run_alone,
            History::Unvoted => is_other_history && !returns,
            History::Founded | History::Joined => {
                is_other_history && !has_other_id && background.is_some_and(|it| !it.has_voted)
            }
        };
        Verdict::Accept {
            is_other_history,
            mixes_keys: local.has_keys && seed.has_keys && has_run_alone,
        }
    }

    fn meeting(
        &self,
        cx: &Context<'_>,
        seed: &Contact,
        granted: &JoinGranted,
        asked: Proposal,
        (situation, background): (Situation, Option<Background>),
    ) -> Meeting {
        let own_standing = match asked.cause {
            Cause::Stranded => Standing::New,
            Cause::Listed | Cause::Yielded => standing(cx, situation),
        };
        let is_same_id = granted.cluster == cx.local.cluster();
        let knows_member = own_standing.has_voted()
            && (granted.members.iter()).any(|it| is_known(cx, it.id(), it.address));
        let own_ties = if own_standing.has_voted() && !knows_member {
            self.ties(cx)
        } else {
            Ties::Free
        };
        let stated = background.and_then(|it| it.introduction);
        let mut its = stated.unwrap_or_else(|| infer(granted, background));
        // Reconnection would merge such sides anyway.
        if knows_member && is_same_id {
            its.ties = Ties::Free;
        }
        let side = |standing: Standing, ties, has_keys, lists_other, other: Standing| Side {
            standing,
            is_bound: match ties {
                Ties::Free => false,
                Ties::Founder if standing == Standing::Forming => false,
                // If the seeds of a founder lead to another cluster, its own was formed twice.
                Ties::Founder => !(lists_other && other.has_voted()),
                Ties::Bound => true,
            },
            has_keys,
            lists_other,
        };
        let lists_seed =
            asked.cause != Cause::Yielded || self.requests.faults.is_foreign(&seed.name);
        let (has_keys, is_listed) = (
            cx.local.profile().announcement().words.holds_keys,
            asked.cause == Cause::Yielded,
        );
        let local = side(own_standing, own_ties, has_keys, lists_seed, its.standing);
        let other = side(
            its.standing,
            its.ties,
            has_holder(granted),
            is_listed,
            own_standing,
        );
        let its_history = background.and_then(|it| it.history);
        // A side without a voter set takes that of any side with its id.
        let is_open = |side: Side, history: Option<Instance>| history.is_none() && !side.is_bound;
        let is_one = is_open(local, situation.history)
            || is_open(other, its_history)
            || (its_history.is_some() && its_history == situation.history)
            || cx.roster.is_present(seed.id());
        Meeting {
            local,
            seed: other,
            is_reunion: is_same_id && is_one,
            is_reused_host: self.secret.is_in_doubt()
                && !knows_member
                && may_mix_keys(cx, granted)
                && situation.is_foreign_to(background),
        }
    }

    /// The node's ties towards a side of which it knows no member.
    fn ties(&self, cx: &Context<'_>) -> Ties {
        let has_members = cx.roster.cluster_size() > 1;
        let may_list_own = (self.is_asking && has_members)
            || (cx.now < self.discovery_due && cx.roster.has_unseen());
        let lists_own = self.requests.faults.has_own_seed() || may_list_own;
        match cx.local.history() {
            History::None | History::Unvoted => Ties::Free,
            _ if has_members && !cx.local.has_discovery() => Ties::Bound,
            _ if !lists_own => Ties::Free,
            History::Founded => Ties::Founder,
            History::Joined => Ties::Bound,
        }
    }
}

fn standing(cx: &Context<'_>, situation: Situation) -> Standing {
    let has_voted = match cx.local.history() {
        History::None => return Standing::New,
        // It is about to vote, or counts members instead.
        History::Unvoted => cx.roster.cluster_size() > 1,
        History::Founded | History::Joined => true,
    };
    Standing::of(has_voted, situation.has_quorum, situation.is_confirmed)
}

/// The introduction of a seed that has given none.
fn infer(granted: &JoinGranted, background: Option<Background>) -> Introduction {
    let has_peers = granted.size > 1;
    let (has_voted, is_confirmed) = background.map_or((has_peers, true), |it| {
        (
            it.has_voted || (has_peers && granted.quorum),
            it.is_confirmed,
        )
    });
    let is_stranger = !granted.knows_joiner();
    Introduction {
        standing: Standing::of(has_voted, granted.quorum, is_confirmed),
        ties: if has_voted && has_peers && is_stranger {
            Ties::Bound
        } else {
            Ties::Free
        },
    }
}

/// Whether the local side has voted, and both it and the seed's side have keys.
pub(crate) fn may_mix_keys(cx: &Context<'_>, granted: &JoinGranted) -> bool {
    has_voted_with_keys(cx) && has_holder(granted)
}

fn has_voted_with_keys(cx: &Context<'_>) -> bool {
    matches!(cx.local.history(), History::Founded | History::Joined)
        && cx.local.profile().announcement().words.holds_keys
}

fn has_holder(granted: &JoinGranted) -> bool {
    granted
        .members
        .iter()
        .any(|it| it.announcement().words.holds_keys)
}

/// Whether another node is or was a member, or has taken the address of a missing member.
fn is_known(cx: &Context<'_>, id: NodeId, address: SocketAddr) -> bool {
    id != cx.me
        && (cx.roster.member(id).is_some()
            || cx.roster.acquaintance(id).is_some()
            || missing(cx, &Target::Address(address)).is_some())
}
