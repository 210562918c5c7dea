//! Whether this node's side holds a quorum of the voter set.
//!
//! Any two quorums of one set share a voter, so two sides cannot both have one. But the node counts
//! voters in its member list, and both that list and the set can be outdated. The list must therefore
//! show a quorum, nothing may contradict it, and an inquiry must have confirmed it since it was last lost.
//!
//! [`crate::quorum`] turns this decision into [`Engine::has_quorum`](crate::Engine::has_quorum).

use crate::model::config::QuorumTie;
use crate::voting::voters::{Seats, VoterSet};

#[derive(Clone, Copy, Debug)]
pub(in crate::voting) struct Facts<'a> {
    pub(in crate::voting) set: &'a VoterSet,
    pub(in crate::voting) tie: QuorumTie,
    /// The seats that count: all, unless an operator has forced voters out on this node.
    pub(in crate::voting) base: Seats,
    /// The voters that are on this side according to the [tally](super::tally).
    pub(in crate::voting) listed: Seats,
    /// Those of them that have answered, if a [roll call](crate::partition::roll_call) has found the node
    /// outnumbered. Otherwise the same as `listed`.
    pub(in crate::voting) side: Seats,
    /// A vote to [renew](crate::voting::reconfiguration::renewal) the set has missed its deadline.
    pub(in crate::voting) is_expired: bool,
    /// The node held a quorum at the last count, and has not been paused since.
    pub(in crate::voting) was_held: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::voting) enum Decision {
    TooFewVoters,
    /// The list shows a quorum, but other evidence speaks against it.
    Contradicted,
    /// The list shows a quorum, which an [inquiry](super::confirm) has yet to confirm.
    Unconfirmed,
    Held,
}

pub(in crate::voting) fn decide(facts: &Facts<'_>) -> Decision {
    let is_quorum = |seats| facts.set.is_quorum(seats, facts.base, facts.tie);
    if !is_quorum(facts.listed) {
        // The missing voters may be a quorum on another side.
        Decision::TooFewVoters
    } else if facts.is_expired || !is_quorum(facts.side) {
        // A side that cannot complete a vote may be counting a set that was replaced. One whose voters
        // do not answer has a list that lags behind a partition.
        Decision::Contradicted
    } else if !facts.was_held {
        // While the node was away, the others may have voted without it.
        Decision::Unconfirmed
    } else {
        // Keeping quorum takes no message, because the failure detector watches the voters.
        Decision::Held
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::profile;
    use crate::voting::voters::{Version, Voter};

    fn subsets(set: &VoterSet) -> impl Iterator<Item = Seats> {
        let has = |bits: u8, voter: &Voter| bits >> set.seat(voter.id()).unwrap() & 1 == 1;
        (0..1 << set.voters.len()).map(move |bits| set.seats(|voter| has(bits, voter)))
    }

    /// The sides that hold a quorum under any facts.
    fn holders(set: &VoterSet) -> Vec<Seats> {
        let mut holders = Vec::new();
        for (listed, answered) in subsets(set).flat_map(|a| subsets(set).map(move |b| (a, b))) {
            for bits in 0..8 {
                let facts = Facts {
                    set,
                    tie: [QuorumTie::None, QuorumTie::Oldest][bits & 1],
                    base: set.all(),
                    listed,
                    side: listed.and(answered),
                    is_expired: bits & 2 != 0,
                    was_held: bits & 4 != 0,
                };
                let decision = decide(&facts);
                if facts.side == set.all() && !facts.is_expired {
                    let expected = if facts.was_held {
                        Decision::Held
                    } else {
                        Decision::Unconfirmed
                    };
                    assert_eq!(decision, expected, "{facts:?}");
                }
                if decision == Decision::Held {
                    assert!(facts.was_held && !facts.is_expired, "{facts:?}");
                    holders.push(facts.side);
                }
            }
        }
        holders
    }

    #[test]
    fn any_two_sides_that_hold_a_quorum_share_a_voter() {
        for (size, keep_oldest) in (1..=5).flat_map(|size| [(size, false), (size, true)]) {
            let voters = (0..size).map(|n| Voter::of(&profile(n))).collect();
            let holders = holders(&VoterSet::new(Version::default(), keep_oldest, voters));
            for side in &holders {
                assert!(
                    holders.iter().all(|other| other.and(*side).len() > 0),
                    "{side:?} of {size}"
                );
            }
        }
    }
}
