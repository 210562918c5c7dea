//! Round-robin probes, one per interval: a direct ping, then indirect probes and a stream ping.
//!
//! A probe ends with the first datagram ack, or at the end of its interval. Poor local health
//! lengthens the interval and delays the next probe, so an unhealthy node probes less often.
//! Sources: SWIM §3.1 and §4.3, Lifeguard §IV.A, and memberlist's TCP ping.

use std::time::Duration;

use crate::context::output::{Class, Event, MemberEvent, Target};
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::wire::message::Contact;

use super::Baseline;
use super::members::{Slot, State, life};
use super::message::Message;
use super::timers::Timer;

/// Maximum number of concurrent relayed probes. Further requests are ignored. Even 10,000 nodes
/// that each send 3 requests per second reach this limit only if they all pick the same relay.
pub(super) const RELAYS_MAX: usize = 16_384;

/// The stage of the current probe.
#[derive(Debug)]
pub(super) enum Probe {
    Idle,
    /// The direct ping is out.
    Direct(Round),
    /// The direct ping timed out. The indirect probes and the stream ping are out.
    Indirect {
        round: Round,
        /// Number of relays that send a nack if the target does not answer.
        nacks_expected: u32,
        /// Number of nacks received.
        nacks: u32,
        /// Whether the target answered the stream ping.
        contacted: bool,
    },
}

/// The state of a probe that is common to its stages.
#[derive(Clone, Copy, Debug)]
pub(super) struct Round {
    /// The sequence number, which an ack repeats.
    seq: u32,
    target: NodeId,
    /// The incarnation to suspect if the probe fails.
    incarnation: u32,
    /// The probe's deadline.
    pub(super) end: Instant,
}

/// A probe on behalf of another member.
#[derive(Debug)]
pub(super) struct Relay {
    requester: Contact,
    /// The sequence number of the request.
    seq: u32,
    /// Whether to send a nack on timeout.
    nack: bool,
}

impl Baseline {
    /// Starts the next probe, or defers it until the current one ends.
    pub(super) fn on_probe_due(&mut self, now: Instant, due: Instant) {
        let next = next_tick(due, self.config.probe_interval, now);
        self.timers.set(Timer::Probe, next);
        match self.probe {
            Probe::Idle => self.probe_next(now),
            _ => self.probe_waits = true,
        }
    }

    fn probe_next(&mut self, now: Instant) {
        for _ in 0..=self.members.len() {
            let Some(slot) = self.members.next_turn() else {
                self.begin_pass(now);
                continue;
            };
            if !self.is_me(slot) && self.members.entry(slot).state.is_present() {
                return self.begin_probe(now, slot);
            }
        }
    }

    fn begin_pass(&mut self, now: Instant) {
        let gone_before = now.before(self.config.gossip_to_dead);
        for (profile, incarnation) in self.members.begin_pass(gone_before, &mut self.rng) {
            self.changed.insert(profile.id());
            let name = profile.name.clone();
            let life = life(incarnation);
            self.tell(Event::MemberForgotten(MemberEvent { name, life }));
        }
    }

    pub(super) fn begin_probe(&mut self, now: Instant, slot: Slot) {
        let entry = self.members.entry(slot);
        let contact = self.contact(slot);
        let round = Round {
            seq: self.next_seq(),
            target: contact.id(),
            incarnation: entry.incarnation,
            end: now + self.awareness.stretch(self.config.probe_interval),
        };
        let ping = self.ping(round.seq, &contact.name);
        if self.config.buddy && entry.state == State::Suspect {
            let suspect = Message::Suspect(self.claim(slot, entry.incarnation));
            self.send(Target::Node(contact), Class::Datagram, vec![ping, suspect]);
        } else {
            self.send_with_broadcasts(contact, ping);
        }
        self.probe = Probe::Direct(round);
        let ack_timeout = self.direct_timeout();
        if !self.block_probe_loop(ack_timeout) {
            let timeout = now + ack_timeout;
            self.timers.set(Timer::ProbeStage, timeout.min(round.end));
        }
    }

    fn direct_timeout(&self) -> Duration {
        if self.config.probe_timeout_scales {
            self.awareness.stretch(self.config.probe_timeout)
        } else {
            self.config.probe_timeout
        }
    }

    /// Advances the probe when its current stage times out.
    pub(super) fn on_probe_stage(&mut self, now: Instant) {
        match std::mem::replace(&mut self.probe, Probe::Idle) {
            Probe::Idle => {}
            Probe::Direct(round) if self.block_probe_loop(Duration::ZERO) => {
                self.probe = Probe::Direct(round);
            }
            Probe::Direct(round) => self.start_indirect(round),
            Probe::Indirect {
                contacted: true, ..
            } => self.end_acked_probe(now),
            Probe::Indirect {
                round,
                nacks_expected,
                nacks,
                contacted: false,
            } => {
                // Each missing nack suggests a local fault. If no nacks were expected, the failed probe
                // itself worsens local health by one.
                self.awareness.worsen(if nacks_expected > 0 {
                    nacks_expected.saturating_sub(nacks)
                } else {
                    1
                });
                self.suspect_target(now, &round);
                self.start_deferred_probe(now);
            }
        }
    }

    fn suspect_target(&mut self, now: Instant, round: &Round) {
        if let Some(slot) = self.members.find(round.target) {
            let claim = self.claim(slot, round.incarnation);
            self.on_suspect(now, &claim);
        }
    }

    fn start_indirect(&mut self, round: Round) {
        self.timers.set(Timer::ProbeStage, round.end);
        self.probe = Probe::Indirect {
            round,
            nacks_expected: 0,
            nacks: 0,
            contacted: false,
        };
        let Some(slot) = self.members.find(round.target) else {
            return;
        };
        let me = self.own_slot();
        let helpers = self.members.pick(
            self.config.indirect_probes,
            &mut self.rng,
            |helper, entry| helper != me && helper != slot && entry.state == State::Alive,
        );
        let target = self.contact(slot);
        for &helper in &helpers {
            let request = Message::IndirectPing {
                seq: round.seq,
                target: target.clone().into(),
                nack: self.config.nacks,
                source: self.contact.clone().into(),
            };
            self.send_with_broadcasts(self.contact(helper), request);
        }
        if self.config.stream_probes {
            let ping = self.ping(round.seq, &target.name);
            self.send(Target::Node(target), Class::Reliable, vec![ping]);
        }
        if let Probe::Indirect { nacks_expected, .. } = &mut self.probe
            && self.config.nacks
        {
            *nacks_expected = u32::try_from(helpers.len()).unwrap_or(u32::MAX);
        }
    }

    fn end_acked_probe(&mut self, now: Instant) {
        self.timers.stop(Timer::ProbeStage);
        self.probe = Probe::Idle;
        self.awareness.improve();
        self.start_deferred_probe(now);
    }

    fn start_deferred_probe(&mut self, now: Instant) {
        if std::mem::take(&mut self.probe_waits) {
            self.probe_next(now);
        }
    }

    pub(super) fn on_ping(&mut self, from: &Contact, class: Class, seq: u32, node: &NodeName) {
        if *node != self.contact.name {
            return;
        }
        let ack = Message::Ack(seq);
        match class {
            Class::Datagram => self.send_with_broadcasts(from.clone(), ack),
            Class::Reliable => self.send(Target::Node(from.clone()), class, vec![ack]),
        }
    }

    pub(super) fn on_indirect_ping(
        &mut self,
        now: Instant,
        from: &Contact,
        seq: u32,
        target: Contact,
        nack: bool,
    ) {
        if self.relays.len() >= RELAYS_MAX {
            return;
        }
        let own = self.next_seq();
        let relay = Relay {
            requester: from.clone(),
            seq,
            nack,
        };
        self.relays.insert(own, relay);
        self.timers
            .set(Timer::Relay(own), now + self.config.nack_after);
        let ping = self.ping(own, &target.name);
        self.send_with_broadcasts(target, ping);
    }

    /// Ends a relayed probe that timed out, with a nack if one was requested.
    pub(super) fn on_relay_silent(&mut self, seq: u32) {
        if let Some(relay) = self.relays.remove(&seq)
            && relay.nack
        {
            self.send_with_broadcasts(relay.requester, Message::Nack(relay.seq));
        }
    }

    /// Handles an ack for the local node's probe or for a relayed one.
    pub(super) fn on_ack(&mut self, now: Instant, class: Class, seq: u32) {
        match &mut self.probe {
            // The process was paused past the deadline, so the probe will count as failed.
            Probe::Direct(round) | Probe::Indirect { round, .. }
                if round.seq == seq && now > round.end => {}
            Probe::Direct(round) if round.seq == seq => self.end_acked_probe(now),
            Probe::Indirect {
                round, contacted, ..
            } if round.seq == seq => match class {
                Class::Datagram => self.end_acked_probe(now),
                // A stream ack counts only at the deadline, because a datagram ack is better
                // evidence.
                Class::Reliable => *contacted = true,
            },
            _ => {
                if let Some(relay) = self.relays.remove(&seq) {
                    self.timers.stop(Timer::Relay(seq));
                    self.send_with_broadcasts(relay.requester, Message::Ack(relay.seq));
                }
            }
        }
    }

    pub(super) fn on_nack(&mut self, seq: u32) {
        if let Probe::Indirect { round, nacks, .. } = &mut self.probe
            && round.seq == seq
        {
            *nacks += 1;
        }
    }

    fn ping(&self, seq: u32, node: &NodeName) -> Message {
        Message::Ping {
            seq,
            node: node.clone(),
            source: self.contact.clone().into(),
        }
    }

    fn next_seq(&mut self) -> u32 {
        self.seq = self.seq.wrapping_add(1);
        self.seq
    }
}

/// The first time after `now` that is a whole number of intervals after `tick`.
pub(super) fn next_tick(tick: Instant, interval: Duration, now: Instant) -> Instant {
    let step = u64::try_from(interval.as_micros())
        .unwrap_or(u64::MAX)
        .max(1);
    let behind = now.as_micros().saturating_sub(tick.as_micros());
    let ticks = if now < tick { 0 } else { behind / step + 1 };
    Instant::from_micros(tick.as_micros().saturating_add(ticks.saturating_mul(step)))
}
