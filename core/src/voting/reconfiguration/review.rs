//! Whether a node should propose a voter set, and in which turn.
//!
//! A vote is worth starting if the set should change, the node may change it, and enough voters can
//! answer. Every voter usually sees the same need, so they take turns by rank. A node takes an
//! earlier turn if those before it may not see the need.

use crate::model::sizes::FOUNDERS_AT_ONCE_MAX;

/// What a node knows when it compares its voter set with the member list.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::voting) struct Facts {
    /// The node would propose another set.
    pub(in crate::voting) wants_change: bool,
    /// It has accepted a proposal that it has not seen chosen.
    pub(in crate::voting) is_vote_unfinished: bool,
    /// Enough nodes can answer to decide a vote.
    pub(in crate::voting) can_decide: bool,
    /// A vote is needed even if the voters stay the same.
    pub(in crate::voting) is_renewing: bool,
    /// Its set has one voter, and no other member is known to have that set.
    pub(in crate::voting) is_unshared_lone_voter: bool,
    /// Its set was chosen by a vote, and this side's quorum of it is not confirmed.
    pub(in crate::voting) is_unconfirmed: bool,

    /// An operator asked this node for a change.
    pub(in crate::voting) is_commanded: bool,
    /// The node will not return to its seat, or only it knows that elections need a new set.
    pub(in crate::voting) has_own_need: bool,
    /// The vote is on a first set.
    pub(in crate::voting) is_first_vote: bool,
    /// The node is new, or elections need a new range of tokens.
    pub(in crate::voting) is_need_hidden: bool,
    /// Number of live members.
    pub(in crate::voting) members: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum Review {
    Rest(Reason),
    Propose(Turn),
}

/// Why a node starts no vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum Reason {
    Unchanged,
    /// The members that a lone voter meets may belong to a cluster whose set is on its way.
    LoneVoter,
    Unconfirmed,
    TooFewVoters,
}

/// When a node proposes, relative to the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum Turn {
    /// No other node knows of the need.
    First,
    /// It may be the only one of a few new nodes that is allowed to found a cluster.
    Founder,
    /// The nodes ranked before this one may not know of the need, or may only be allowed to join.
    Early,
    ByRank,
}

pub(in crate::voting) fn decide(facts: &Facts) -> Review {
    match obstacle(facts) {
        Some(reason) => Review::Rest(reason),
        None => Review::Propose(turn(facts)),
    }
}

/// Why the node may not change its set, although it may finish a vote that has begun.
pub(in crate::voting) fn restraint(facts: &Facts) -> Option<Reason> {
    if facts.is_renewing {
        None
    } else if facts.is_unshared_lone_voter && !facts.is_commanded {
        Some(Reason::LoneVoter)
    } else {
        facts.is_unconfirmed.then_some(Reason::Unconfirmed)
    }
}

fn obstacle(facts: &Facts) -> Option<Reason> {
    let needless = restraint(facts).or((!facts.wants_change).then_some(Reason::Unchanged));
    if needless.is_some() && !facts.is_vote_unfinished {
        needless
    } else {
        (!facts.can_decide).then_some(Reason::TooFewVoters)
    }
}

fn turn(facts: &Facts) -> Turn {
    if facts.is_commanded || facts.has_own_need {
        Turn::First
    } else if facts.is_first_vote && facts.members <= FOUNDERS_AT_ONCE_MAX {
        Turn::Founder
    } else if facts.is_vote_unfinished || facts.is_need_hidden {
        Turn::Early
    } else {
        Turn::ByRank
    }
}

impl Turn {
    /// How many turns a node of this rank lets pass.
    pub(in crate::voting) fn place(self, rank: usize) -> usize {
        match self {
            Self::First => 0,
            Self::Founder => rank.min(1),
            Self::Early => (rank + 1).ilog2() as usize,
            Self::ByRank => rank,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Reason::*;
    use super::Review::*;
    use super::Turn::*;
    use super::*;

    /// Each row changes the facts of a voter that sees a new member among a hundred.
    #[test]
    fn each_situation_has_its_outcome() {
        type Row = (&'static str, fn(&mut Facts), Review);
        #[rustfmt::skip]
        let table: [Row; 12] = [
            ("a member has joined", |_| (), Propose(ByRank)),
            ("nothing has changed", |it| it.wants_change = false, Rest(Unchanged)),
            ("the proposer has died", |it| (it.wants_change, it.is_vote_unfinished) = (false, true), Propose(Early)),
            ("a lone voter meets members", |it| it.is_unshared_lone_voter = true, Rest(LoneVoter)),
            ("a lone voter removes a member", |it| (it.is_unshared_lone_voter, it.is_commanded) = (true, true), Propose(First)),
            ("quorum is not confirmed", |it| it.is_unconfirmed = true, Rest(Unconfirmed)),
            ("only a vote can confirm it", |it| (it.is_unconfirmed, it.is_renewing) = (true, true), Propose(ByRank)),
            ("most voters are silent", |it| it.can_decide = false, Rest(TooFewVoters)),
            ("the node changes clusters", |it| it.has_own_need = true, Propose(First)),
            ("a few new nodes", |it| (it.is_first_vote, it.members) = (true, 16), Propose(Founder)),
            ("many new nodes", |it| (it.is_first_vote, it.is_need_hidden) = (true, true), Propose(Early)),
            ("elections need tokens", |it| it.is_need_hidden = true, Propose(Early)),
        ];
        for (situation, change, expected) in table {
            let mut facts = Facts {
                wants_change: true,
                can_decide: true,
                members: 100,
                ..Facts::default()
            };
            change(&mut facts);
            assert_eq!(decide(&facts), expected, "{situation}");
        }
    }

    #[test]
    fn earlier_turns_shorten_the_wait_of_a_late_rank() {
        let places = [First, Founder, Early, ByRank].map(|turn| turn.place(100));
        assert_eq!(places, [0, 1, 6, 100]);
    }
}
