//! Local health: how far the node can trust its own observations.
//!
//! An unhealthy node tends to suspect healthy members. Two measures prevent that. A score stretches
//! the node's timeouts while its probes fail (Lifeguard §IV.A, LHA-Probe), and a gate blocks
//! suspicions and declarations while the node receives nothing from anyone.
//!
//! The gate applies among five or more live members, because among fewer all others may really be dead.
//! It opens after `silence_max`, three minutes by default. The node then marks all members failed, and
//! later returns as a side of one. A node that may serve alone does not wait: nothing else would stop it
//! from naming dead members as owners.
//!
//! Time in which the node could not hear a refutation must not count against a suspect. After a silence,
//! a pause or the loss of all that it sent, the node therefore extends its suspicions by that time. It does
//! not query its peers when it resumes, because any member that suspects it notifies it. Nodes that were
//! paused together thus cause no burst.
//!
//! Dead relays would worsen the score of a healthy node. With an indirect probe, the node therefore
//! also pings another member, unless one has just replied. A reply preserves the score.

use std::time::Duration;

use crate::model::config::{Config, SplitBrain};
use crate::model::sizes::GATE_PRESENT_MIN;
use crate::model::time::Instant;

/// Age, in multiples of `silence_min`, at which a reply no longer proves connectivity.
const REPLY_AGE_SILENCES: u32 = 3;

#[derive(Debug)]
pub(super) struct Awareness {
    score: u32,
    score_max: u32,
    /// When the last packet arrived.
    heard: Instant,
    /// The send time of the latest request that was answered.
    answered: Instant,
}

impl Awareness {
    pub(super) fn new(config: &Config, now: Instant) -> Self {
        Self {
            score: 0,
            score_max: config.awareness_max,
            heard: now,
            answered: now,
        }
    }

    /// 0 is healthy.
    pub(super) fn score(&self) -> u32 {
        self.score
    }

    pub(super) fn improve(&mut self) {
        self.score = self.score.saturating_sub(1);
    }

    pub(super) fn worsen(&mut self, by: u32) {
        self.score = self.score.saturating_add(by).min(self.score_max);
    }

    /// Adds `silent`, the number of relays that sent no nack, to the score. Does nothing if a request
    /// sent since `since` was answered, because the fault then probably lies with the relays.
    pub(super) fn worsen_unless_replied(&mut self, since: Instant, silent: usize) {
        // Rule: dead-relays
        if !self.has_reply_since(since) {
            self.worsen(u32::try_from(silent).unwrap_or(u32::MAX));
        }
    }

    /// Scales a timeout by the score.
    pub(super) fn stretch(&self, timeout: Duration) -> Duration {
        timeout * (1 + self.score)
    }

    pub(super) fn on_packet(&mut self, now: Instant) {
        self.heard = self.heard.max(now);
    }

    /// Whether a request sent at or after `since` was answered.
    pub(super) fn has_reply_since(&self, since: Instant) -> bool {
        self.answered >= since
    }

    /// Records a reply to a request that was sent at `sent`.
    pub(super) fn on_reply(&mut self, sent: Instant) {
        self.answered = self.answered.max(sent);
    }

    /// Subtracts a local pause from the time since the last packet.
    pub(super) fn on_stall(&mut self, stall: Duration, now: Instant) {
        self.heard = (self.heard + stall).min(now);
    }

    /// Time since the last packet.
    pub(super) fn silence(&self, now: Instant) -> Duration {
        now.since(self.heard)
    }

    pub(super) fn is_gated(&self, present: usize) -> bool {
        present >= GATE_PRESENT_MIN
    }

    /// Whether a probe that started at `since` and got no ack says anything about its target.
    pub(super) fn may_suspect(
        &self,
        since: Instant,
        present: usize,
        gate_timeout: Duration,
        now: Instant,
    ) -> bool {
        // Rule: silence-blocks-suspicions
        !self.is_gated(present) || self.heard > since || self.silence(now) >= gate_timeout
    }

    /// Whether the node is connected well enough to declare a failure. It needs a recent packet,
    /// and a reply to a recent request sent after the suspicion began, because packets buffered
    /// during a pause prove nothing. A closed port (`refused`) leaves no time for a later request,
    /// so one sent at the moment the suspicion began counts too.
    pub(super) fn may_declare(
        &self,
        suspected: Instant,
        refused: bool,
        present: usize,
        config: &Config,
        now: Instant,
    ) -> bool {
        let silence = self.silence(now);
        let answered = self.has_reply_since(suspected)
            && (refused || self.answered > suspected)
            && now.since(self.answered) <= config.silence_min * REPLY_AGE_SILENCES;
        let hears = silence <= config.silence_min && answered;
        let waited = silence.max(now.since(suspected));
        // Rule: silence-blocks-declarations
        !self.is_gated(present) || hears || waited >= gate_timeout(config)
    }
}

/// The silence after which the gate opens.
pub(super) fn gate_timeout(config: &Config) -> Duration {
    // A split-brain policy takes an isolated node down, whatever its member list says.
    if config.quorum.is_met_alone() && config.split_brain == SplitBrain::Off {
        Duration::ZERO
    } else {
        config.silence_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::ORIGIN + Duration::from_millis(millis)
    }

    const LONG: Duration = Duration::from_secs(60);

    #[test]
    fn the_score_stretches_timeouts_up_to_its_limit() {
        let mut awareness = Awareness::new(&Config::lan(), at(0));
        awareness.worsen(10);
        assert_eq!(awareness.score(), 3);
        assert_eq!(
            awareness.stretch(Duration::from_millis(200)),
            Duration::from_millis(800)
        );
        awareness.improve();
        assert_eq!(
            awareness.stretch(Duration::from_millis(200)),
            Duration::from_millis(600)
        );
    }

    #[test]
    fn a_node_that_received_nothing_during_a_probe_does_not_suspect() {
        let mut awareness = Awareness::new(&Config::lan(), at(0));
        awareness.on_packet(at(100));
        assert!(!awareness.may_suspect(at(200), 8, LONG, at(900)));
        awareness.on_packet(at(300));
        assert!(awareness.may_suspect(at(200), 8, LONG, at(900)));
    }

    #[test]
    fn the_gate_opens_after_long_silence_and_in_small_clusters() {
        let awareness = Awareness::new(&Config::lan(), at(100));
        assert!(awareness.may_suspect(at(101), 8, LONG, at(60_100)));
        assert!(awareness.may_suspect(at(101), 4, LONG, at(900)));
        assert!(!awareness.may_declare(at(0), false, 8, &Config::lan(), at(1700)));
        assert!(awareness.may_declare(at(0), false, 8, &Config::lan(), at(1500)));
        assert!(awareness.may_declare(at(0), false, 8, &Config::lan(), at(181_000)));
    }

    #[test]
    fn buffered_packets_do_not_prove_connectivity() {
        let mut awareness = Awareness::new(&Config::lan(), at(0));
        awareness.on_packet(at(9000));
        assert!(!awareness.may_declare(at(500), false, 8, &Config::lan(), at(9100)));
        awareness.on_reply(at(400));
        assert!(!awareness.may_declare(at(500), false, 8, &Config::lan(), at(9100)));
        awareness.on_reply(at(600));
        assert!(!awareness.may_declare(at(500), false, 8, &Config::lan(), at(9100)));
        awareness.on_reply(at(8000));
        assert!(awareness.may_declare(at(500), false, 8, &Config::lan(), at(9100)));
    }

    #[test]
    fn a_local_pause_does_not_count_as_silence() {
        let mut awareness = Awareness::new(&Config::lan(), at(0));
        awareness.on_packet(at(1000));
        awareness.on_stall(Duration::from_secs(20), at(21_100));
        assert_eq!(awareness.silence(at(21_100)), Duration::from_millis(100));
    }
}
