//! Why a node that is leaving, or about to join another cluster, stays a little longer.
//!
//! Most voters can go at once, because the others keep quorum and vote them out later. A voter stays
//! if a vote may need it, and until it has heard enough to know that none does.
//!
//! | The node waits | For at most |
//! |---|---|
//! | For the answers of its [neighbors](super::leaving) | `leave_linger` |
//! | To be voted out, or while more than three voters are leaving | Twice that |
//! | While quorum depends on it, or on a restarted neighbor that has yet to answer | `suspicion_max` |
//!
//! It goes at once when all others have left. Gossip skips members that have left, so once half of the
//! members are leaving, they pass each other's leave messages on.

use std::time::Duration;

use crate::model::config::Config;

/// If more voters than this are leaving at once, each that notices stays for a possible vote. It
/// hears of concurrent leaves mainly from its neighbors, so the limit must be less than half the
/// number of neighbors.
const CONCURRENT_LEAVES_MAX: usize = 3;

/// What a departing node knows. The facts about voters are false or zero unless it is a voter on a
/// side that may have quorum.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::voting) struct Facts {
    /// No other member is live.
    pub(in crate::voting) is_alone: bool,
    /// A node that this one has admitted may still appear in the member list.
    pub(in crate::voting) expects_joiner: bool,
    /// A vote is due or under way, here or on a neighbor.
    pub(in crate::voting) is_vote_pending: bool,
    /// The other healthy voters cannot serve without this node.
    pub(in crate::voting) is_needed: bool,
    /// They cannot serve without a restarted voter that has not answered yet.
    pub(in crate::voting) needs_restarted_voter: bool,
    /// Whether the next voter set has a seat for this node. `None` if it would propose no set.
    pub(in crate::voting) is_in_next_set: Option<bool>,
    /// Number of voters that have left.
    pub(in crate::voting) voters_left: usize,
    /// The node is the only voter, and is changing clusters together with other members.
    pub(in crate::voting) is_last_of_movers: bool,
    /// A neighbor has yet to say whether it is voting.
    pub(in crate::voting) awaits_neighbors: bool,
    /// The node is changing clusters, and no other member is known to have its voter set.
    pub(in crate::voting) holds_only_copy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum HandOver {
    Done,
    Wait(Reason),
}

/// What a departing node waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum Reason {
    /// The member that is about to appear, which would otherwise be left without quorum.
    Joiner,
    /// The end of a vote that has begun.
    PendingVote,
    /// The answer of a restarted voter. It may have lost its record, and then counts only if all other
    /// voters answer too.
    RestartedVoter,
    /// The vote without which the others would lose quorum.
    Successor,
    /// The vote that many concurrent leaves may need.
    ConcurrentLeaves,
    /// The vote that takes its seat away.
    Unseating,
    /// The departure of the others, which may have admitted a node that needs the seat.
    OtherMovers,
    /// The answers of its neighbors.
    Neighbors,
    /// Another member's confirmation that it has the voter set.
    SetSpreading,
}

pub(in crate::voting) fn decide(facts: &Facts) -> HandOver {
    HandOver::Wait(match () {
        _ if facts.is_alone && facts.expects_joiner => Reason::Joiner,
        _ if facts.is_alone => return HandOver::Done,
        _ if facts.is_vote_pending => Reason::PendingVote,
        _ if facts.needs_restarted_voter && !facts.is_needed => Reason::RestartedVoter,
        _ if facts.is_needed && facts.is_in_next_set.is_some() => Reason::Successor,
        _ if facts.voters_left > CONCURRENT_LEAVES_MAX => Reason::ConcurrentLeaves,
        _ if facts.is_in_next_set == Some(false) => Reason::Unseating,
        _ if facts.is_last_of_movers => Reason::OtherMovers,
        _ if facts.awaits_neighbors => Reason::Neighbors,
        _ if facts.holds_only_copy => Reason::SetSpreading,
        _ => return HandOver::Done,
    })
}

impl HandOver {
    /// How long the node stays at most, counted from when its departure began.
    pub(in crate::voting) fn limit(self, config: &Config) -> Duration {
        match self {
            Self::Done => Duration::ZERO,
            Self::Wait(Reason::Joiner | Reason::Neighbors) => config.leave_linger,
            Self::Wait(
                Reason::ConcurrentLeaves
                | Reason::Unseating
                | Reason::OtherMovers
                | Reason::SetSpreading,
            ) => config.leave_linger.saturating_mul(2),
            Self::Wait(Reason::PendingVote | Reason::RestartedVoter | Reason::Successor) => {
                config.leave_max()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::HandOver::*;
    use super::Reason::*;
    use super::*;

    /// Each row changes the facts of a voter that nobody needs.
    #[test]
    fn each_situation_has_its_wait() {
        type Row = (&'static str, fn(&mut Facts), HandOver);
        #[rustfmt::skip]
        let table: [Row; 14] = [
            ("an ordinary leave", |_| (), Done),
            ("the last voter of a cluster that moves", |it| it.is_last_of_movers = true, Wait(OtherMovers)),
            ("the last member", |it| (it.is_alone, it.is_vote_pending) = (true, true), Done),
            ("the last member has admitted a node", |it| (it.is_alone, it.expects_joiner) = (true, true), Wait(Joiner)),
            ("a vote is under way", |it| (it.is_vote_pending, it.awaits_neighbors) = (true, true), Wait(PendingVote)),
            ("a restarted voter is silent", |it| it.needs_restarted_voter = true, Wait(RestartedVoter)),
            ("one of a pair", |it| (it.is_needed, it.is_in_next_set) = (true, Some(false)), Wait(Successor)),
            ("no set would help the others", |it| it.is_needed = true, Done),
            ("three voters leave", |it| it.voters_left = 3, Done),
            ("four voters leave", |it| it.voters_left = 4, Wait(ConcurrentLeaves)),
            ("a small set votes it out", |it| it.is_in_next_set = Some(false), Wait(Unseating)),
            ("a large set keeps its seat", |it| it.is_in_next_set = Some(true), Done),
            ("a neighbor is silent", |it| it.awaits_neighbors = true, Wait(Neighbors)),
            ("only this node has the set", |it| it.holds_only_copy = true, Wait(SetSpreading)),
        ];
        for (situation, change, expected) in table {
            let mut facts = Facts::default();
            change(&mut facts);
            assert_eq!(decide(&facts), expected, "{situation}");
        }
    }
}
