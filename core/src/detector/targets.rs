//! Whom to probe and when: neighbors by [`Schedule`], or all members in SWIM's round robin (§4.3).

use std::time::Duration;

use super::schedule::{Schedule, SlotMask};
use crate::context::{Context, Timer};
use crate::model::config::ProbeTargets;
use crate::model::name::NodeId;
use crate::model::sizes::OBSERVERS_MAX;
use crate::model::time::Instant;

/// The silence after which a node pings random members, in multiples of the longer of `silence_min`
/// and `probe_interval`. At three multiples, the node considers itself isolated.
const RANDOM_PING_SILENCES: u32 = 2;

#[derive(Debug, Default)]
pub(super) struct Targets {
    schedule: Schedule,
    /// The rest of the current round robin.
    round: Vec<NodeId>,
    /// Counts probes, to make every nth one random.
    count: u32,
}

impl Targets {
    /// Starts at a random count, so that nodes do not send their random probes together.
    pub(super) fn new(rng: &mut fastrand::Rng) -> Self {
        Self {
            count: rng.u32(..),
            ..Self::default()
        }
    }

    pub(super) fn reset(&mut self) {
        *self = Self {
            count: self.count,
            ..Self::default()
        };
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.round.retain(|&other| other != id);
    }

    pub(super) fn is_scheduled(&self, id: NodeId) -> bool {
        self.schedule.contains(id)
    }

    /// Takes the members to probe now.
    pub(super) fn take_due(&mut self, cx: &mut Context<'_>) -> Vec<NodeId> {
        let mut targets = match cx.config.probe_targets {
            ProbeTargets::Observed => self.take_due_neighbors(cx),
            ProbeTargets::All => self.next_of_round(cx).into_iter().collect(),
        };
        let me = cx.me;
        let every = cx.config.random_probe_every;
        for target in &mut targets {
            self.count = self.count.wrapping_add(1);
            // Rule: fewer-probes
            if every > 0 && self.count.is_multiple_of(every) && !cx.overload.is_slowed() {
                let random = cx.roster.random_present(cx.rng, |id, _| id != me);
                *target = random.unwrap_or(*target);
            }
        }
        targets
    }

    fn take_due_neighbors(&mut self, cx: &mut Context<'_>) -> Vec<NodeId> {
        let now = cx.now;
        let first = cx.config.probe_interval;
        let (rings, rng) = cx.rings_and_rng();
        self.schedule
            .set_subjects(rings.subjects(), first, now, rng);
        self.schedule.take_due(interval(cx), now)
    }

    fn next_of_round(&mut self, cx: &mut Context<'_>) -> Option<NodeId> {
        (0..=cx.roster.len()).find_map(|_| {
            if self.round.is_empty() {
                self.round = cx.roster.present_ids().filter(|&id| id != cx.me).collect();
                cx.rng.shuffle(&mut self.round);
            }
            self.round.pop().filter(|&id| cx.roster.is_present(id))
        })
    }

    /// When the probe timer is next due, usually at the next neighbor's slot. If most neighbors
    /// have just gone, or have longer timers, that slot can be so far off that the node would take
    /// the `silence` for isolation. The result is then the earlier time at which random pings start.
    pub(super) fn next(&self, cx: &Context<'_>, silence: Duration) -> Option<Instant> {
        let next = self.schedule.next(interval(cx))?;
        let heard = cx.now.before(silence);
        let ping_at = heard + random_ping_silence(cx);
        let is_too_late = next > ping_at + cx.config.silence_min.max(cx.config.probe_interval);
        Some(if !is_too_late {
            next
        } else if ping_at > cx.now {
            ping_at
        } else {
            // Random pings are out. Their acks name no slot, so the next silence needs a timer too.
            // Rule: random-pings-repeat
            next.min(cx.now + random_ping_silence(cx))
        })
    }

    /// The occupied slots to list in a ping to `target`.
    pub(super) fn taken(&self, cx: &Context<'_>, target: NodeId) -> SlotMask {
        self.schedule.taken(target, interval(cx), cx.now)
    }

    /// See [`Schedule::agree`].
    pub(super) fn agree(
        &mut self,
        cx: &mut Context<'_>,
        peer: NodeId,
        taken: SlotMask,
        trusted: bool,
    ) -> u16 {
        let delay = self
            .schedule
            .agree(peer, taken, trusted, interval(cx), cx.now);
        self.reschedule(cx);
        delay
    }

    /// See [`Schedule::accept`].
    pub(super) fn accept(&mut self, cx: &mut Context<'_>, peer: NodeId, delay: u16) {
        if delay > 0 {
            self.schedule.accept(peer, delay, interval(cx), cx.now);
            self.reschedule(cx);
        }
    }

    fn reschedule(&self, cx: &mut Context<'_>) {
        if let Some(next) = self.next(cx, Duration::ZERO) {
            cx.timers.set(Timer::Probe, next.max(cx.now));
        }
    }
}

/// The silence after which a node pings random members on every probe timer.
pub(super) fn random_ping_silence(cx: &Context<'_>) -> Duration {
    cx.config.silence_min.max(cx.config.probe_interval) * RANDOM_PING_SILENCES
}

/// How often each member is to be checked. Few neighbors leave longer gaps, so small clusters probe
/// a little more often.
fn interval(cx: &Context<'_>) -> Duration {
    // Rule: small-clusters-probe-more
    if cx.roster.present() > OBSERVERS_MAX {
        cx.config.probe_interval
    } else {
        cx.config.probe_interval * 4 / 5
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::context::fixture::{Fixture, id};

    #[test]
    fn a_round_robin_probes_every_other_member_once() {
        let (mut node, mut targets) = (Fixture::new(4), Targets::default());
        node.shared.config.probe_targets = ProbeTargets::All;
        let mut probed: Vec<_> = (0..3)
            .flat_map(|_| targets.take_due(&mut node.cx()))
            .collect();
        let mut others = [1, 2, 3].map(id);
        probed.sort_unstable();
        others.sort_unstable();
        assert_eq!(probed, others);
    }
}
