//! What to do about a suspect whose time to refute is over.
//!
//! Silence proves a failure only if the local node would have heard an answer. The node therefore
//! waits while the fault may be its own, or the suspect may only be slow. It then declares the
//! failure on a probe that failed recently, and probes again if it has none.
//!
//! A suspicion with too few reporters may mean that the node is on a small side. It therefore waits 24
//! s, twice `suspicion_max`. If the network returns meanwhile, the node probes the suspect once more,
//! so that it can refute.
//!
//! A node on a lossy link misses acks, and so suspects healthy members. The sign of this is that a
//! suspect answers that it is alive. For 24 s after such a refutation, the node declares a failure only
//! if enough others confirm it.
//!
//! If nobody else reports the suspect, that period is 96 s, because the same link also loses most
//! refutations. It stays at 24 s when three quarters of the probed members are silent, since the node
//! is then probably cut off.
//!
//! Clusters of up to 20 members skip these waits, because they cannot supply many reporters. With
//! `verdict_quorum = 1`, one reporter is enough.

use std::time::Duration;

use super::observations::unconfirmed_wait;
use crate::model::config::Config;
use crate::model::sizes::{ALL_TO_ALL_MAX, FEW_REPORTERS_MAX};

/// Maximum age of the failed probe behind a well-confirmed declaration, in multiples of
/// `suspicion_min`. A poorly confirmed declaration needs a failed probe within one `suspicion_min`.
const EVIDENCE_AGE_MAX: u32 = 2;
/// How long a refutation keeps a connected node from declaring a failure that only it reports, in
/// multiples of the wait of an unconfirmed suspicion.
const SOLE_REPORTER_WAITS: u32 = 4;

/// What the node knows about one suspect, and about itself. A `since_` field is `None` if its event
/// has not happened.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Facts {
    /// Time since the suspicion began.
    pub(super) age: Duration,
    pub(super) reporters: u8,
    pub(super) reporters_needed: u8,
    /// Enough reporters found the suspect's port closed, which also proves that the network works.
    pub(super) is_refused: bool,
    /// Time since a local probe of the suspect failed.
    pub(super) since_failed_probe: Option<Duration>,
    /// The suspect's host accepts connections, and its process may still be waiting for the CPU.
    pub(super) is_host_busy: bool,
    /// The deadline has moved, because a slowdown began after the timer was set.
    pub(super) is_deadline_ahead: bool,

    /// Number of live members.
    pub(super) members: usize,
    /// A recent request to any member was answered.
    pub(super) is_connected: bool,
    /// Most of the members that the node probes are silent.
    pub(super) may_be_cut_off: bool,
    /// Too few members answer to confirm a failure.
    pub(super) lacks_confirmers: bool,
    /// Time since more members began to answer again.
    pub(super) since_regained_confirmers: Option<Duration>,
    /// Time since any member refuted a local report.
    pub(super) since_refutation: Option<Duration>,
    pub(super) is_slowed: bool,
    pub(super) is_saturated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait(Reason),
    /// The local evidence is missing or too old: probe once more.
    Recheck,
    Declare,
}

/// Why a declaration is postponed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// The local node gets no replies from anyone.
    Disconnected,
    /// Too few members confirm the suspicion, so the fault may be local.
    Unconfirmed,
    /// The local node is overloaded, and may not have read the refutation yet.
    Overloaded,
    /// The suspect may be waiting for the CPU.
    HostBusy,
}

pub(super) fn decide(facts: &Facts, config: &Config) -> Step {
    // Rule: closed-ports-need-no-grace
    // Rule: starvation-grace
    // Rule: small-sides-wait
    if !facts.is_connected {
        Step::Wait(Reason::Disconnected)
    } else if facts.awaits_confirmation(config) {
        // Nobody else suspects the members that a small side could not reach, so only this node can
        // ask them to refute.
        // Rule: unconfirmed-suspects-are-probed-again
        let may_answer = facts.has_reconnected_since_probe(Duration::ZERO) || facts.lingers(config);
        if may_answer && !facts.is_saturated {
            Step::Recheck
        } else {
            Step::Wait(Reason::Unconfirmed)
        }
    } else if facts.is_saturated || facts.is_deadline_ahead {
        Step::Wait(Reason::Overloaded)
    } else if facts.is_host_busy && !facts.is_refused {
        Step::Wait(Reason::HostBusy)
    } else if facts.lacks_recent_probe(config) {
        Step::Recheck
    } else {
        Step::Declare
    }
}

impl Facts {
    fn is_unconfirmed(&self) -> bool {
        self.reporters < self.reporters_needed || (self.lacks_confirmers && !self.is_refused)
    }

    /// After a retraction, no wave of refutations ends the suspicions that are left from the partition.
    fn lingers(&self, config: &Config) -> bool {
        let is_old = self.since_failed_probe > Some(config.suspicion_max);
        is_old && !self.may_be_cut_off && self.members > ALL_TO_ALL_MAX
    }

    fn was_refuted_within(&self, window: Duration) -> bool {
        self.since_refutation.is_some_and(|time| time < window)
    }

    /// A small cluster does not wait, because it cannot supply many reporters. A suspect that this
    /// node has not probed is probed first, so that a healthy one can refute.
    fn awaits_confirmation(&self, config: &Config) -> bool {
        let wait = unconfirmed_wait(config);
        // If others answer and none confirms, the local link is probably lossy, and then it also
        // loses most refutations.
        let doubt = if self.reporters <= 1 && !self.may_be_cut_off {
            // Rule: refuted-reporters-wait-longer
            wait * SOLE_REPORTER_WAITS
        } else {
            wait
        };
        self.is_unconfirmed()
            && self.since_failed_probe.is_some()
            && self.members > FEW_REPORTERS_MAX
            && (self.age < wait || self.was_refuted_within(doubt))
    }

    /// Whether the suspect, or the local node's connectivity, may have recovered since the last probe.
    fn lacks_recent_probe(&self, config: &Config) -> bool {
        let recent = config.suspicion_min * EVIDENCE_AGE_MAX;
        // Under overload, a probe takes so long that it may have begun before the last refutation.
        // A poorly confirmed suspicion then needs a probe that has only just failed.
        let may_predate = self.is_slowed && self.was_refuted_within(unconfirmed_wait(config));
        let age_max = if !self.is_unconfirmed() {
            recent
        } else if may_predate && !self.is_refused {
            Duration::ZERO
        } else {
            config.suspicion_min
        };
        let is_stale = |age| age > age_max || self.has_reconnected_since_probe(recent);
        // Rule: recent-probe
        self.since_failed_probe.is_none_or(is_stale)
    }

    /// Whether confirmers returned after the last failed probe, or at most `slack` before it.
    fn has_reconnected_since_probe(&self, slack: Duration) -> bool {
        if self.is_refused || self.lacks_confirmers {
            return false;
        }
        let reconnected = self.since_regained_confirmers.zip(self.since_failed_probe);
        // Rule: small-sides-probe-again
        reconnected.is_some_and(|(ago, age)| ago <= age + slack)
    }
}

#[cfg(test)]
mod tests {
    use super::Reason::*;
    use super::Step::*;
    use super::*;

    fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    /// Each row changes the facts of an ordinary crash in a large cluster.
    #[test]
    fn each_situation_has_its_step() {
        type Row = (&'static str, fn(&mut Facts), Step);
        #[rustfmt::skip]
        let table: [Row; 22] = [
            ("an ordinary crash", |_| (), Declare),
            ("nobody answers", |it| it.is_connected = false, Wait(Disconnected)),
            ("too few reporters", |it| it.reporters = 2, Wait(Unconfirmed)),
            ("the same in a small cluster", |it| (it.reporters, it.members) = (2, 12), Declare),
            ("the same after the wait", |it| (it.reporters, it.age) = (2, secs(24)), Declare),
            ("the same without a probe", |it| (it.reporters, it.since_failed_probe) = (2, None), Recheck),
            ("the same after a reconnection", |it| (it.reporters, it.since_regained_confirmers) = (2, Some(secs(1))), Recheck),
            ("the same once that probe has failed", |it| (it.reporters, it.since_regained_confirmers) = (2, Some(secs(3))), Wait(Unconfirmed)),
            ("a lingering suspicion", |it| (it.reporters, it.since_failed_probe) = (2, Some(secs(13))), Recheck),
            ("the same among 64", |it| (it.reporters, it.since_failed_probe, it.members) = (2, Some(secs(13)), 64), Wait(Unconfirmed)),
            ("the same at a saturated node", |it| (it.reporters, it.since_failed_probe, it.is_saturated) = (2, Some(secs(13)), true), Wait(Unconfirmed)),
            ("a lossy link", |it| (it.reporters, it.age, it.since_refutation) = (1, secs(24), Some(secs(90))), Wait(Unconfirmed)),
            ("a small side", |it| it.lacks_confirmers = true, Wait(Unconfirmed)),
            ("a small side and a closed port", |it| (it.lacks_confirmers, it.is_refused) = (true, true), Declare),
            ("a saturated node", |it| it.is_saturated = true, Wait(Overloaded)),
            ("a new slowdown", |it| it.is_deadline_ahead = true, Wait(Overloaded)),
            ("a busy host", |it| it.is_host_busy = true, Wait(HostBusy)),
            ("a busy host and a closed port", |it| (it.is_host_busy, it.is_refused) = (true, true), Declare),
            ("no probe", |it| it.since_failed_probe = None, Recheck),
            ("an old probe", |it| it.since_failed_probe = Some(secs(7)), Recheck),
            ("a probe just after a reconnection", |it| it.since_regained_confirmers = Some(secs(8)), Recheck),
            ("a probe long after one", |it| it.since_regained_confirmers = Some(secs(9)), Declare),
        ];
        for (situation, change, expected) in table {
            let mut facts = Facts {
                age: secs(3),
                reporters: 4,
                reporters_needed: 3,
                since_failed_probe: Some(secs(2)),
                members: 100,
                is_connected: true,
                ..Facts::default()
            };
            change(&mut facts);
            assert_eq!(decide(&facts, &Config::lan()), expected, "{situation}");
        }
    }
}
