//! The answers to one claim or renewal, and when they decide it.

use std::collections::BTreeSet;

use super::{Circumstances, Consents, Demands, recipients};
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// One request to all voters.
#[derive(Debug)]
pub(super) struct Poll {
    pub(super) began: Instant,
    pub(super) send_at: Instant,
    pub(super) consents: Consents,
    pub(super) demands: Demands,
    pub(super) refusers: BTreeSet<NodeId>,
}

impl Poll {
    pub(super) fn is_won(&self, cx: &Circumstances<'_>) -> bool {
        let tie = cx.fleet.config.quorum_tie;
        (cx.set).is_some_and(|set| self.consents.are_quorum(set, cx.successors, tie))
    }

    /// Whether the claim has failed: either too many voters have refused, or all have answered and
    /// it could win only with a higher token floor.
    pub(super) fn is_lost(&self, cx: &Circumstances<'_>) -> bool {
        let Some(set) = cx.set else {
            return true;
        };
        let is_open = |id| cx.fleet.may_answer(id) && !self.refusers.contains(&id);
        // A voter that demands a floor would consent to a higher token.
        let may_consent = |id| is_open(id) || self.demands.contains(id);
        // Without a refusal, the missing voters may still return.
        if !self.refusers.is_empty() && !self.suffices_with(cx, &may_consent) {
            return true;
        }
        let is_settled =
            |id| self.consents.is_final(id) || self.demands.contains(id) || !is_open(id);
        let has_all_answers = set.voters.iter().all(|voter| is_settled(voter.id()));
        has_all_answers && !self.is_won(cx) && self.floor(cx).is_some()
    }

    /// The lowest floor under which the claim would have won.
    pub(super) fn floor(&self, cx: &Circumstances<'_>) -> Option<u64> {
        self.demands.lowest(|met| self.suffices_with(cx, met))
    }

    /// The floor to which the range of tokens is raised after this claim has failed. `since` is when the
    /// campaign's claims began to fail because their tokens were too low.
    ///
    /// A voter derives its floor from its clock, which may be far ahead, and raising the range cannot be
    /// undone. A floor that no second clock confirms is therefore ignored while a healthy voter has yet
    /// to consent or to name its floor, for at most `suspicion_min` after `since`.
    pub(super) fn floor_to_demand(&self, cx: &Circumstances<'_>, since: Instant) -> u64 {
        let fleet = cx.fleet;
        let corroborated = self
            .demands
            .corroborated(fleet.me(), fleet.now, cx.peer_clock);
        let is_awaited =
            |id| fleet.is_healthy(id) && !self.consents.is_final(id) && !self.demands.contains(id);
        // Rule: floors-wait-briefly
        let waits = fleet.now.since(since) < fleet.config.suspicion_min
            && recipients(fleet, cx.set).into_iter().any(is_awaited);
        // Rule: floors-wait-for-late-voters
        let needed = self.floor(cx).filter(|_| !waits);
        corroborated.max(needed.unwrap_or(0))
    }

    /// Whether the consents would be a quorum together with those of `others`.
    fn suffices_with(&self, cx: &Circumstances<'_>, others: &dyn Fn(NodeId) -> bool) -> bool {
        cx.set.is_some_and(|set| {
            let side = set.seats(|it| self.consents.is_final(it.id()) || others(it.id()));
            set.is_quorum(side, set.all(), cx.fleet.config.quorum_tie)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::Consent;
    use super::*;
    use crate::context::fixture::{Fixture, id, profile};
    use crate::voting::voters::{Version, Voter, VoterSet};

    #[test]
    fn three_voters_decide_a_claim_as_soon_as_the_silent_cannot_change_the_result() {
        let node = Fixture::new(3);
        let voters = (0..3).map(|n| Voter::of(&profile(n))).collect();
        let set = VoterSet::new(Version::default(), false, voters);
        let cx = Circumstances {
            fleet: node.fleet(),
            set: Some(&set),
            successors: &[],
            obstacle: None,
            leases: &[],
            peer_clock: None,
            consented: 0,
            released: 0,
        };
        let kinds = ["consent", "refusal", "demand", "silence"];
        for answers in (0..64).map(|n| [n % 4, n / 4 % 4, n / 16].map(|kind| kinds[kind])) {
            let mut poll = Poll {
                began: node.now,
                send_at: node.now,
                consents: Consents::default(),
                demands: Demands::default(),
                refusers: BTreeSet::new(),
            };
            for (voter, answer) in (0..).map(id).zip(answers) {
                match answer {
                    "consent" => poll.consents.insert(
                        voter,
                        Consent {
                            intact: true,
                            ..Consent::default()
                        },
                    ),
                    "refusal" => poll.refusers.extend([voter]),
                    "demand" => poll.demands.insert(voter, 7),
                    _ => {}
                }
            }
            let count = |kind| answers.iter().filter(|&&answer| answer == kind).count();
            let is_won = count("consent") >= 2;
            let is_lost = count("refusal") >= 2 || (!is_won && count("silence") == 0);
            assert_eq!(
                (poll.is_won(&cx), poll.is_lost(&cx)),
                (is_won, is_lost),
                "{answers:?}"
            );
        }
    }
}
