//! The evidence against one suspect, and its time to refute.
//!
//! A single reporter may be wrong, so the timeout starts long and each further reporter shortens it
//! (Lifeguard §IV.B, LHA-Suspicion). If a quorum of reporters found the port closed, the timeout is
//! little more than a round trip. A member that refuted recently gets more time, so that a slow
//! node does not flap.

use std::time::Duration;

use crate::model::config::Config;
#[cfg(feature = "sim")]
use crate::model::limit::Limit;
use crate::model::member::Life;
use crate::model::name::NodeId;
#[cfg(feature = "sim")]
use crate::model::sizes::OBSERVERS_MAX;
use crate::model::time::Instant;

/// Maximum number of reporters recorded. More would change nothing.
pub(super) const REPORTERS_MAX: usize = 16;
/// Maximum number of notifications: reporters and observers, each for silence and for a closed
/// port.
const NOTIFIED_MAX: usize = 4 * REPORTERS_MAX;
/// Number of reporters after the first that brings the timeout to its minimum.
const CONFIRMATIONS_MAX: usize = 3;
/// Maximum number of times that flaps double the minimum timeout.
const FLAP_STRETCH_MAX: u32 = 3;
/// A packet this long after the suspicion began cannot have been in flight before it.
const SPOKE_AFTER: Duration = Duration::from_secs(1);
/// A member that can be reached refutes a suspicion sooner than this.
const LONG_AFTER: Duration = Duration::from_secs(1);
/// With a closed port the timeout is `probe_timeout_min` divided by this. It is not zero because a
/// refusal can be forged.
const REFUSED_TIMEOUT_DIVISOR: u32 = 2;

#[derive(Debug)]
pub(super) struct Suspicion {
    /// The suspected version.
    pub(super) life: Life,
    /// When the first report arrived, plus any local pauses since.
    started: Instant,
    /// Whether the local node has started a confirmation probe.
    pub(super) checked: bool,
    /// When a local probe last failed.
    pub(super) probe_failed: Option<Instant>,
    /// Whether members other than the suspect's observers were asked to probe it.
    pub(super) detoured: bool,
    /// Whether the local node had a crash hint, a refused port check and no ack.
    pub(super) conclusive: bool,
    host: Host,
    /// When the suspect's last packet arrived.
    spoke: Option<Instant>,
    reporters: Vec<NodeId>,
    /// The reporters that found the suspect's port closed.
    refused: Vec<NodeId>,
    /// The members that got the local report, and whether it said that the port is closed.
    notified: Vec<(NodeId, bool)>,
    /// The suspect's observers that can still be expected to report.
    observers: Vec<NodeId>,
}

/// The state of the check whether the suspect's host accepts a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Host {
    Unasked,
    Asked,
    Answered,
}

impl Suspicion {
    pub(super) fn new(life: Life, observers: Vec<NodeId>, now: Instant) -> Self {
        Self {
            life,
            started: now,
            checked: false,
            probe_failed: None,
            detoured: false,
            conclusive: false,
            host: Host::Unasked,
            spoke: None,
            reporters: Vec::new(),
            refused: Vec::new(),
            notified: Vec::new(),
            observers,
        }
    }

    /// Counts a report. Returns whether it added anything.
    pub(super) fn add_reporter(&mut self, by: NodeId, refused: bool) -> bool {
        let known = self.reporters.contains(&by);
        if !known && self.reporters.len() >= REPORTERS_MAX {
            return false;
        }
        if !known {
            self.reporters.push(by);
        }
        let refused = refused && !self.refused.contains(&by);
        if refused {
            self.refused.push(by);
        }
        !known || refused
    }

    /// Records that the local report is sent to `to`. Returns false if it was already sent there,
    /// or the list is full.
    pub(super) fn mark_notified(&mut self, to: NodeId, refused: bool) -> bool {
        let new = !self.notified.contains(&(to, refused)) && self.notified.len() < NOTIFIED_MAX;
        if new {
            self.notified.push((to, refused));
        }
        new
    }

    /// Whether this member got the local report, whatever that said of the port.
    pub(super) fn was_asked(&self, member: NodeId) -> bool {
        self.notified.iter().any(|&(to, _)| to == member)
    }

    pub(super) fn was_notified(&self, to: NodeId, refused: bool) -> bool {
        self.notified.contains(&(to, refused))
    }

    /// Whether a quorum, or all observers if they are fewer, found the port closed.
    pub(super) fn is_refused(&self, config: &Config) -> bool {
        let enough = usize::from(config.verdict_quorum).min(self.observers.len());
        self.refused.len() >= enough.max(1)
    }

    /// Whether a host check is due, which it is once, unless a closed port explains the silence.
    pub(super) fn take_host_check(&mut self) -> bool {
        let is_due = self.host == Host::Unasked && self.refused.is_empty();
        if is_due {
            self.host = Host::Asked;
        }
        is_due
    }

    pub(super) fn on_host_answered(&mut self) {
        self.host = Host::Answered;
    }

    pub(super) fn host_answered(&self) -> bool {
        // Rule: grace-needs-an-answering-host
        self.host == Host::Answered
    }

    pub(super) fn was_refused(&self, by: NodeId) -> bool {
        self.refused.contains(&by)
    }

    pub(super) fn observers(&self) -> &[NodeId] {
        &self.observers
    }

    /// Stops expecting a report from an unresponsive observer. Returns whether one was expected.
    pub(super) fn lose_observer(&mut self, id: NodeId) -> bool {
        let before = self.observers.len();
        if !self.reporters.contains(&id) {
            self.observers.retain(|&observer| observer != id);
        }
        self.observers.len() < before
    }

    /// Gives the suspect back the time of a local pause.
    pub(super) fn extend(&mut self, stall: Duration) {
        self.started += stall;
    }

    pub(super) fn since(&self) -> Instant {
        self.started
    }

    /// Whether the suspicion has lasted longer than a lost packet or a short stall would explain.
    pub(super) fn is_long(&self, now: Instant) -> bool {
        now.since(self.started) >= LONG_AFTER
    }

    /// Records a packet from the suspect, which does not clear the suspicion.
    pub(super) fn on_packet(&mut self, now: Instant) {
        self.spoke = Some(now);
    }

    /// Whether the suspect kept sending but never refuted, which suggests that it receives nothing.
    pub(super) fn spoke_without_refuting(&self) -> bool {
        let spoke = self.spoke.map(|at| at.since(self.started));
        spoke.is_some_and(|after| after >= SPOKE_AFTER)
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self) -> [Limit; 4] {
        [
            ("reporters", self.reporters.len(), REPORTERS_MAX),
            ("refused reporters", self.refused.len(), REPORTERS_MAX),
            ("notified members", self.notified.len(), NOTIFIED_MAX),
            ("observers", self.observers.len(), OBSERVERS_MAX),
        ]
    }

    pub(super) fn reporters(&self) -> &[NodeId] {
        &self.reporters
    }

    /// When the time to refute ends.
    pub(super) fn deadline(&self, config: &Config, present: usize, flaps: u32) -> Instant {
        if self.is_refused(config) {
            return if self.conclusive {
                self.started
            } else {
                self.started + config.probe_timeout_min / REFUSED_TIMEOUT_DIVISOR
            };
        }
        let observers = self.observers.len();
        self.started + timeout(config, self.reporters.len(), observers, present, flaps)
    }
}

/// The time to refute. It is at its maximum with one reporter and falls to its minimum with four,
/// or with all expected reporters if there are fewer than four.
pub(super) fn timeout(
    config: &Config,
    reporters: usize,
    observers: usize,
    present: usize,
    flaps: u32,
) -> Duration {
    let max = config.suspicion_max;
    let min = (config.suspicion_min * (1 << flaps.min(FLAP_STRETCH_MAX))).min(max);
    let others = present.saturating_sub(3).min(observers.saturating_sub(1));
    let expected = CONFIRMATIONS_MAX.min(others);
    if expected == 0 {
        return min;
    }
    let confirmations = reporters.saturating_sub(1) as f64;
    let weight = (confirmations + 1.0).ln() / (expected as f64 + 1.0).ln();
    max.saturating_sub((max - min).mul_f64(weight.min(1.0)))
        .max(min)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secs(reporters: usize, present: usize, flaps: u32) -> f64 {
        timeout(&Config::lan(), reporters, 8, present, flaps).as_secs_f64()
    }

    #[test]
    fn more_reporters_shorten_the_timeout() {
        assert_eq!(secs(1, 100, 0), 12.0);
        assert!(secs(2, 100, 0) < 12.0 && secs(2, 100, 0) > secs(3, 100, 0));
        assert_eq!(secs(4, 100, 0), 3.0);
        assert_eq!(secs(16, 100, 0), 3.0);
    }

    #[test]
    fn the_minimum_applies_at_once_if_nobody_can_confirm() {
        for present in 0..=3 {
            assert_eq!(secs(1, present, 0), 3.0, "{present}");
        }
        assert_eq!(secs(1, 4, 0), 12.0);
        assert_eq!(secs(2, 4, 0), 3.0);
    }

    #[test]
    fn all_observers_together_reach_the_minimum_however_few_they_are() {
        let secs = |reporters| timeout(&Config::lan(), reporters, 3, 8, 0).as_secs_f64();
        assert_eq!([1, 3].map(secs), [12.0, 3.0]);
        assert!(secs(2) > 3.0);
    }

    #[test]
    fn flaps_stretch_the_minimum_up_to_the_maximum() {
        assert_eq!(
            [0, 1, 2, 3, 9].map(|flaps| secs(6, 100, flaps)),
            [3.0, 6.0, 12.0, 12.0, 12.0]
        );
    }

    #[test]
    fn a_reporter_counts_once() {
        let mut suspicion =
            Suspicion::new(Life::ZERO, (1..=8).map(NodeId).collect(), Instant::ORIGIN);
        assert!(suspicion.add_reporter(NodeId(1), false));
        assert!(!suspicion.add_reporter(NodeId(1), false));
        assert!(suspicion.add_reporter(NodeId(2), false));
        assert_eq!(suspicion.reporters().len(), 2);
        for id in 3..100 {
            suspicion.add_reporter(NodeId(id), false);
        }
        assert_eq!(suspicion.reporters().len(), REPORTERS_MAX);
    }

    #[test]
    fn a_closed_port_seen_by_a_quorum_or_all_observers_skips_the_timeout() {
        for observers in [1, 2, 3, 8] {
            let ids = (1..=observers).map(NodeId).collect();
            let mut suspicion = Suspicion::new(Life::ZERO, ids, Instant::ORIGIN);
            let moment = Instant::ORIGIN + Duration::from_millis(100);
            let at_once = |s: &Suspicion| s.deadline(&Config::lan(), 100, 0) == moment;
            let enough = observers.min(3);
            for id in 1..enough {
                assert!(suspicion.add_reporter(NodeId(id), true) && !at_once(&suspicion));
            }
            assert!(suspicion.add_reporter(NodeId(enough), false) && !at_once(&suspicion));
            assert!(
                suspicion.add_reporter(NodeId(enough), true),
                "the refusal is new"
            );
            assert!(!suspicion.add_reporter(NodeId(enough), true));
            assert!(at_once(&suspicion), "{observers}");
        }
    }
}
