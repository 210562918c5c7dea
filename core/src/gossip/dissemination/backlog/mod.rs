//! The rumors that still have to be sent, and when to stop sending them.
//!
//! The retransmit count does not grow with log N. Every packet carries a fingerprint, so a node sees
//! which peers have its member list, and stops once a few do. Anti-entropy repairs what is missed.

#[cfg(test)]
mod tests;

use super::Traits;
use super::pacing::Pacing;
use super::queue::Queue;
use crate::model::config::Config;
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Rumor;

/// Number of distinct peers with the local fingerprint that ends retransmission.
const AGREEING_MIN: usize = 3;
/// Maximum rumors per flush: about twenty datagrams per recipient. The rest wait for the next flush.
const FLUSH_RUMORS_MAX: usize = 256;
/// The fanout of routine updates. With one successor on each of two rings, every member gets two
/// copies over independent paths.
pub(super) const FANOUT_MIN: usize = 2;
/// Number of retransmissions skipped for a routine update. Each duplicate received
/// saves a retransmission, and such a rumor gets fewer duplicates.
pub(super) const RETRANSMITS_SKIPPED: usize = 2;

// The urgencies of rumors. Lower is more urgent.
/// The local node's own profile.
const OWN: u8 = 0;
/// A leave or a removal.
const DEPARTURE: u8 = 1;
/// An [urgent](Traits::urgent) profile. Behind other declarations, it could arrive after the grace period of the
/// one that it refutes.
const REFUTATION: u8 = 2;
const DECLARATION: u8 = 3;
/// Any other profile.
const JOIN: u8 = 4;

#[derive(Debug)]
pub(super) struct Backlog {
    me: NodeId,
    queue: Queue,
    pacing: Pacing,
    /// The peers that showed the current local fingerprint.
    agreeing: Vec<NodeId>,
}

/// A rumor to send for the first time.
#[derive(Debug)]
pub(super) struct Fresh {
    pub(super) rumor: Rumor,
    /// The peer from which it was received.
    pub(super) from: Option<NodeId>,
    /// Number of ring successors that it goes to.
    pub(super) fanout: usize,
}

impl Backlog {
    pub(super) fn new(config: &Config, me: NodeId, now: Instant) -> Self {
        Self {
            me,
            queue: Queue::new(config.retransmits_max),
            pacing: Pacing::new(config, now),
            agreeing: Vec::new(),
        }
    }

    pub(super) fn pacing(&self) -> &Pacing {
        &self.pacing
    }

    pub(super) fn queue(&self) -> &Queue {
        &self.queue
    }

    pub(super) fn queue_mut(&mut self) -> &mut Queue {
        &mut self.queue
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.len() == 0
    }

    /// Queues a rumor. Returns whether one was dropped to stay within `rumors_max`.
    pub(super) fn push(
        &mut self,
        rumor: Rumor,
        from: Option<NodeId>,
        traits: Traits,
        rumors_max: usize,
    ) -> bool {
        let urgency = urgency(&rumor, traits, self.me);
        self.queue.push(rumor, from, urgency, traits.in_fingerprint);
        let full = self.queue.len() > rumors_max;
        if full {
            self.queue.drop_least();
        }
        full
    }

    /// Whether no rumor other than the local node's own profile is fresh.
    pub(super) fn has_only_own(&self) -> bool {
        !self.queue.has_fresh_of(DEPARTURE..=JOIN)
    }

    /// Whether all fresh rumors are profiles of live members.
    pub(super) fn has_only_joins(&self) -> bool {
        let has = |urgency| self.queue.has_fresh_of(urgency..=urgency);
        !has(DEPARTURE) && !has(DECLARATION)
    }

    /// Takes fresh rumors, most urgent first. Under load the batching delay grows to the gossip
    /// interval.
    pub(super) fn flush(
        &mut self,
        config: &Config,
        fanout: usize,
        members: usize,
        now: Instant,
    ) -> Vec<Fresh> {
        self.pacing.on_flush(config.gossip_interval, now);
        let fresh = self.queue.take_fresh(FLUSH_RUMORS_MAX);
        let is_failure = |rumor: &Rumor| matches!(rumor, Rumor::Failed(failed) if !failed.heard);
        let failures = fresh.iter().filter(|(rumor, _)| is_failure(rumor)).count();
        if failures > 0 {
            self.pacing.on_failures_flushed(failures, members, now);
        }
        let fresh = fresh.into_iter().map(|(rumor, from)| {
            let mut fanout = fanout;
            if self.queue.is_routine(&rumor) {
                fanout = fanout.min(FANOUT_MIN);
                (0..RETRANSMITS_SKIPPED).for_each(|_| self.queue.count_duplicate(&rumor));
            }
            Fresh {
                rumor,
                from,
                fanout,
            }
        });
        fresh.collect()
    }

    pub(super) fn on_view_changed(&mut self) {
        self.agreeing.clear();
    }

    /// Records a peer with the local fingerprint. Once enough peers have it, drops the rumors that
    /// the fingerprint reflects.
    pub(super) fn on_agreement(&mut self, peer: NodeId) {
        if self.is_empty() || self.agreeing.contains(&peer) {
            return;
        }
        self.agreeing.push(peer);
        if self.agreeing.len() >= AGREEING_MIN {
            self.queue.drop_in_fingerprint();
        }
    }

    /// Drops all rumors. The batching delays remain.
    pub(super) fn clear(&mut self) {
        self.queue.clear();
        self.agreeing.clear();
    }
}

fn urgency(rumor: &Rumor, traits: Traits, me: NodeId) -> u8 {
    match rumor.standing().state {
        State::Alive if rumor.id() == me => OWN,
        State::Removed | State::Left => DEPARTURE,
        State::Alive if traits.urgent => REFUTATION,
        State::Failed => DECLARATION,
        State::Alive => JOIN,
    }
}
