//! The split-brain policies under [`crate::voting`]: they act on reachability alone.

use super::Engine;
use crate::config::SplitBrain;
use crate::output::Downed;
use crate::quorum::Sides;
use crate::time::Instant;
use crate::timers::Timer;

impl Engine {
    /// Whether the policy keeps this side up. `None` while the engine counts members.
    pub(super) fn policy_keeps(&self) -> Option<bool> {
        let election = self.election.as_ref()?;
        let outcome = election.outcome()?;
        Some(match self.config.split_brain {
            SplitBrain::Off => true,
            // A node that is down refuses joins, so a cluster that is still forming stays up.
            _ if election.is_bootstrapping() => true,
            _ if !election.has_voters() => !self.watch.is_alone() && self.roster.failed() == 0,
            SplitBrain::KeepMajority => outcome.majority,
            SplitBrain::KeepOldest => election.wins_by_age(),
            SplitBrain::DownAll => outcome.majority && outcome.missing() <= 1,
            SplitBrain::StaticQuorum(least) => {
                let sides = self.sides_for_static(least);
                !sides.alone
                    && (sides.present >= least as usize || (sides.lost == 0 && outcome.confirmed))
            }
        })
    }

    /// The member count for a static quorum of `least`. Where that is a majority, a stale member
    /// list must not supply it: suspects do not count without the voters' confirmation.
    pub(super) fn sides_for_static(&self, least: u32) -> Sides {
        let mut sides = self.sides();
        let is_majority = self.everybody() < 2 * least as usize;
        if let Some(outcome) = self
            .vote_outcome()
            .filter(|outcome| is_majority && !outcome.confirmed)
        {
            sides.alone |= outcome.doubtful;
            sides.present = sides.present.saturating_sub(self.suspicions.len());
        }
        sides
    }

    /// Takes the node down once its side has been losing for `stable_after`, and up when it wins.
    pub(super) fn apply_policy(&mut self, now: Instant) {
        if self.is_departing() || self.is_down_since_before(now) {
            return;
        }
        match self.policy_keeps() {
            Some(true) if self.down.is_some() && self.may_oldest_be_up(now) => {}
            Some(true) => self.come_up_for_good(),
            Some(false) if self.down.is_none() => {
                let due = *self.losing.get_or_insert(now) + self.config.stable_after;
                match now < due {
                    true => self.timers.set_by(Timer::Policy, due),
                    false => self.go_down_now(now, false),
                }
            }
            _ => {}
        }
    }

    /// Under `keep-oldest`, whether the one member that is still missing may have been on the
    /// winning side until recently, and not have gone down yet.
    fn may_oldest_be_up(&self, now: Instant) -> bool {
        let wait = self.config.suspicion_max + self.config.stable_after;
        let recent = |since| self.watch.is_dirty() || now < since + wait;
        self.config.split_brain == SplitBrain::KeepOldest
            && self.watch.leaves_one().is_some_and(recent)
    }

    pub(super) fn go_down_now(&mut self, now: Instant, resumed: bool) {
        let present = if self.watch.is_alone() {
            1
        } else {
            self.roster.present()
        };
        let missing = self.vote_outcome().map_or(0, |outcome| outcome.missing());
        self.go_down(Downed {
            policy: self.config.split_brain,
            present,
            all: self.everybody().max(present + missing),
            since: now,
            resumed,
        });
    }
}
