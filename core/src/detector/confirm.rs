//! Confirmation probes: checking a member directly before relying on what others say about it.
//!
//! The node pings the member by datagram and then over a stream, each time with a control ping to
//! another member. A declaration thus rests on several paths, and one node's error stays local.

use std::collections::BTreeMap;

use super::merging::MergePace;
use super::observations::Observations;
use super::peers;
use super::suspects::Suspects;
use crate::context::decision_log::What;
use crate::context::output::Class;
use crate::context::{Context, Purpose, Timer};
use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Message, Ping, SeqNo};

#[derive(Debug, Default)]
pub(super) struct Confirmations {
    running: BTreeMap<NodeId, Confirmation>,
    queued: BTreeMap<NodeId, Queued>,
    pub(super) pace: MergePace,
}

/// A declaration to verify.
#[derive(Clone, Copy, Debug)]
struct Queued {
    life: Life,
    /// It says that the port is closed.
    refused: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Confirmation {
    pub(super) life: Life,
    pub(super) started: Instant,
    pub(super) reason: Reason,
    seq: SeqNo,
    /// How the latest ping was sent.
    class: Class,
}

/// Why a member is probed. It decides what happens if the member does not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// Another node reported the member. Without an ack, the local node reports it too.
    Report,
    /// The suspicion timed out, but its evidence is old. Without an ack, the declaration proceeds.
    Recheck,
    /// Another node declared the member failed. Without an ack, the local node declares that too.
    Declaration { refused: bool },
}

impl Confirmations {
    pub(super) fn started(&self, id: NodeId) -> Option<Instant> {
        self.running.get(&id).map(|running| running.started)
    }

    /// Starts a confirmation probe, unless one is running or the local node is leaving.
    pub(super) fn start(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        suspects: &mut Suspects,
        (id, life): (NodeId, Life),
        reason: Reason,
    ) {
        if let Some(suspicion) = suspects.get_mut(id) {
            suspicion.checked = true;
        }
        if self.running.contains_key(&id) || cx.local.is_leaving() {
            return;
        }
        cx.stats.confirmation_probes += 1;
        // Verify a declaration over a stream. The member is rarely a neighbor, and on a new
        // connection a datagram is no faster.
        let class = match reason {
            Reason::Declaration { .. } => Class::Reliable,
            Reason::Report | Reason::Recheck => Class::Datagram,
        };
        let confirmation = Confirmation {
            life,
            started: cx.now,
            reason,
            seq: cx.request(id, Purpose::Confirm),
            class,
        };
        self.running.insert(id, confirmation);
        seen.ports.start(cx, id);
        confirmation.send(cx, seen, id);
    }

    /// Queues the verification of another node's declaration.
    pub(super) fn enqueue(&mut self, cx: &mut Context<'_>, id: NodeId, life: Life, refused: bool) {
        let is_queued = self
            .queued
            .get(&id)
            .is_some_and(|queued| queued.life >= life);
        if is_queued || self.running.contains_key(&id) {
            return;
        }
        if self.queued.len() >= cx.config.members_max {
            cx.stats.over_limit += 1;
        } else {
            self.queued.insert(id, Queued { life, refused });
        }
    }

    /// Starts queued verifications while fewer than `challenges_max` probes are running, or fewer than
    /// the [`MergePace`] allows.
    pub(super) fn start_queued(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        suspects: &mut Suspects,
    ) {
        // In a merge, each node begins at its own id, so that the nodes share the work.
        let (limit, first) = match self.pace.limit(cx.now) {
            Some(limit) => (limit.min(cx.config.challenges_max), cx.me),
            None => (cx.config.challenges_max, NodeId(0)),
        };
        while self.running.len() < limit
            && let Some((id, Queued { life, refused })) = self.pop_queued(first)
        {
            if cx.roster.present_life(id).is_some_and(|held| held <= life) {
                self.start(
                    cx,
                    seen,
                    suspects,
                    (id, life),
                    Reason::Declaration { refused },
                );
            }
        }
    }

    fn pop_queued(&mut self, first: NodeId) -> Option<(NodeId, Queued)> {
        let (&id, _) = self.queued.range(first..).chain(&self.queued).next()?;
        self.queued.remove_entry(&id)
    }

    /// Extends the verification of a declaration to half of the shortest suspicion timeout, unless
    /// the port is already known to be closed. Returns whether the verification has time left.
    pub(super) fn prolong(&self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) -> bool {
        let Some(running) = self.running.get(&id) else {
            return false;
        };
        let end = running.started + cx.config.suspicion_min / 2;
        let has_time = matches!(running.reason, Reason::Declaration { .. })
            && !seen.ports.is_refused(id, running.started)
            && cx.now < end;
        if has_time {
            cx.timers.set(Timer::Confirm(id), end);
        }
        has_time
    }

    /// Advances a confirmation probe. Returns it once it has failed.
    pub(super) fn on_timer(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        suspects: &mut Suspects,
        id: NodeId,
    ) -> Option<Confirmation> {
        let running = self.running.get_mut(&id)?;
        if running.class == Class::Datagram {
            running.retry_over_stream(cx, seen, id);
            return None;
        }
        let failed = self.stop(cx, id)?;
        if seen.may_suspect(cx, failed.started) {
            return Some(failed);
        }
        self.start(cx, seen, suspects, (id, failed.life), failed.reason);
        None
    }

    /// Returns whether the ack ended a confirmation probe.
    pub(super) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        id: NodeId,
        seq: SeqNo,
    ) -> bool {
        let Some(running) = self.running.get(&id).filter(|running| running.seq == seq) else {
            return false;
        };
        cx.record(id, running.life, What::Answered);
        self.pace.on_verified(false);
        seen.ports.forget(id);
        self.stop(cx, id);
        true
    }

    /// Speeds up the probe of a member whose port is closed.
    pub(super) fn hasten(&mut self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) {
        let Some(running) = self.running.get_mut(&id) else {
            return;
        };
        if running.class == Class::Datagram {
            running.retry_over_stream(cx, seen, id);
        } else if running.is_shortened(seen, id) {
            cx.timers
                .set_by(Timer::Confirm(id), cx.now + seen.timeout(cx, id));
        }
    }

    pub(super) fn stop(&mut self, cx: &mut Context<'_>, id: NodeId) -> Option<Confirmation> {
        let stopped = self.running.remove(&id)?;
        cx.requests.close(stopped.seq);
        cx.timers.stop(Timer::Confirm(id));
        Some(stopped)
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self, members_max: usize) -> [crate::model::limit::Limit; 2] {
        [
            ("confirmation probes", self.running.len(), members_max),
            ("queued confirmation probes", self.queued.len(), members_max),
        ]
    }
}

impl Confirmation {
    fn retry_over_stream(&mut self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) {
        self.class = Class::Reliable;
        self.send(cx, seen, id);
    }

    fn send(&self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) {
        let ping = Ping::new(self.seq, Some(self.life));
        cx.send(id, self.class, [Message::Ping(ping)]);
        peers::send_control_ping(cx, id);
        let mut timeout = seen.timeout(cx, id);
        if self.class == Class::Reliable && !self.is_shortened(seen, id) {
            timeout *= 2;
        }
        cx.timers.end_slack(cx.now);
        cx.timers.set(Timer::Confirm(id), cx.now + timeout);
    }

    /// Whether a closed port halves the wait for the ack over the stream. The verification of a
    /// declaration is never shortened, because it has only one try, over a new connection.
    fn is_shortened(&self, seen: &Observations, id: NodeId) -> bool {
        // Rule: closed-port-shortens-probes
        !matches!(self.reason, Reason::Declaration { .. })
            && seen.ports.is_refused(id, self.started)
    }
}
