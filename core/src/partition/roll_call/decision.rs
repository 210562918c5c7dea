//! Whether the answers end a roll call, and which round comes next if not.
//!
//! An end gives no quorum: it only leaves the count to the member list. The early rounds are therefore
//! lenient, to spare a large side the handshakes.

use crate::voting::VOTERS_MAX;

/// A side of up to this share of the members, or this number, must stop quickly. A node that has
/// heard more members than that saves the handshakes with the voters.
const RACK_PERCENT: usize = 3;
const RACK_MIN: usize = 4;
/// The number of voters in each round, and how many eighths of them end the roll call by answering.
pub(super) const ROUNDS: [(usize, usize); 3] = [(16, 3), (40, 2), (VOTERS_MAX, 2)];
/// A node that some neighbors answer is probably among many crashes, not on a small side. With this many
/// answers it first asks a few voters, which saves most of the handshakes.
const PROMISING: usize = 2;
/// The number of answers, with those of the neighbors, that end the roll call in that round.
pub(super) const CONVINCING: usize = 6;
/// The number of voters that an outnumbered node asks at a time.
pub(super) const RETRIED: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Neighbors,
    /// See [`PROMISING`].
    FewVoters,
    /// An index into [`ROUNDS`].
    Voters(usize),
    /// The node is outnumbered, and keeps asking.
    Waiting,
    /// The node hears nobody, so it asks nobody.
    Isolated,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Facts {
    pub(super) stage: Stage,
    /// The number of live members.
    pub(super) members: usize,
    /// How many were asked in this round, and how many of those have answered.
    pub(super) asked: usize,
    pub(super) answers: usize,
    /// How many have answered any ping during the call, with the node itself, and whether they are a quorum.
    pub(super) heard: usize,
    pub(super) has_heard_quorum: bool,
    /// There are so many voters that a share of a random sample stands in for a quorum.
    pub(super) is_sample: bool,
    pub(super) is_isolated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The node is on no small side.
    End,
    /// Unless more answers arrive in this round.
    Next(Stage),
}

pub(super) fn decide(facts: &Facts) -> Step {
    if has_enough(facts) {
        return Step::End;
    }
    Step::Next(match facts.stage {
        _ if facts.is_isolated => Stage::Isolated,
        // Hearing somebody again says nothing about the size of the side.
        Stage::Isolated => Stage::Neighbors,
        Stage::Neighbors if facts.answers >= PROMISING && facts.is_sample => Stage::FewVoters,
        Stage::Neighbors | Stage::FewVoters => Stage::Voters(0),
        // A small sample can be unlucky, and pings can be lost.
        Stage::Voters(round) if round + 1 < ROUNDS.len() => Stage::Voters(round + 1),
        Stage::Voters(_) | Stage::Waiting => Stage::Waiting,
    })
}

fn has_enough(facts: &Facts) -> bool {
    let Facts { asked, answers, .. } = *facts;
    let rack = RACK_MIN.max(facts.members * RACK_PERCENT / 100);
    match facts.stage {
        // The call has to start over first.
        Stage::Isolated => false,
        // A voter that is a quorum by itself still has to hear from somebody.
        _ if facts.has_heard_quorum && facts.heard > 1 => true,
        // On a side larger than a rack, the detector is quick enough.
        Stage::Neighbors | Stage::FewVoters if facts.heard > rack => true,
        // The neighbors and the sampled voters are random, so a rack has few of them.
        Stage::Neighbors => answers * 2 >= asked,
        Stage::FewVoters => answers >= CONVINCING,
        Stage::Voters(round) => facts.is_sample && answers * 8 >= asked * ROUNDS[round].1,
        // These voters were silent before, so the partition has ended.
        Stage::Waiting => facts.is_sample && answers * 2 > RETRIED,
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::*;
    use super::*;

    fn all_facts() -> Vec<Facts> {
        let mut all = Vec::new();
        for stage in [
            Neighbors,
            FewVoters,
            Voters(0),
            Voters(1),
            Voters(2),
            Waiting,
            Isolated,
        ] {
            for (asked, answers) in (1..=40).flat_map(|asked| (0..=asked).map(move |n| (asked, n)))
            {
                all.extend((0..16).map(|bits| Facts {
                    stage,
                    members: [65, 1000][bits & 1],
                    asked,
                    answers,
                    heard: answers + 1,
                    has_heard_quorum: bits & 2 != 0,
                    is_sample: bits & 4 != 0,
                    is_isolated: bits & 8 != 0,
                }));
            }
        }
        all
    }

    #[test]
    fn only_answers_end_a_call_and_every_round_without_them_leads_on() {
        for facts in all_facts() {
            let holds = match decide(&facts) {
                Step::End => {
                    let more = Facts {
                        answers: facts.answers + 1,
                        heard: facts.heard + 1,
                        ..facts
                    };
                    let needs_quorum = !facts.is_sample && facts.stage >= Voters(0);
                    facts.answers > 0
                        && decide(&more) == Step::End
                        && (facts.has_heard_quorum || !needs_quorum)
                }
                Step::Next(next) if facts.is_isolated => next == Isolated,
                Step::Next(next) if facts.stage == Isolated => next == Neighbors,
                Step::Next(_) if facts.has_heard_quorum && facts.answers > 0 => false,
                // No node is outnumbered before it has asked all voters.
                Step::Next(Waiting) => facts.stage >= Voters(ROUNDS.len() - 1),
                Step::Next(next) => facts.stage < next && next < Waiting,
            };
            assert!(holds, "{facts:?}");
        }
    }
}
