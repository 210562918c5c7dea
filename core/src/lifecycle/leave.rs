//! A graceful leave: sending the leave message until enough members have acknowledged it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::context::{Context, Purpose, Timer};
use crate::message::{Message, Ping};
use crate::name::NodeId;
use crate::output::Class;
use crate::time::Instant;

/// Time between repetitions of an unacknowledged leave message.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What a node does after a graceful leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// It continues alone under a new cluster id, with discovery off.
    Leave,
    /// The process ends. It remembers its cluster and rejoins at the next start.
    Shutdown,
}

#[derive(Debug)]
pub(super) struct Leaving {
    departure: Departure,
    /// The recipients of the first leave message.
    told: Vec<NodeId>,
    acked: BTreeSet<NodeId>,
    acks_needed: usize,
    began: Instant,
}

impl Leaving {
    /// Sends the leave message to all `neighbors`, which saves gossip a hop.
    pub(super) fn begin(cx: &mut Context<'_>, departure: Departure, neighbors: &[NodeId]) -> Self {
        send(cx, neighbors, Class::Datagram);
        Self {
            departure,
            told: neighbors.to_vec(),
            acked: BTreeSet::new(),
            acks_needed: neighbors.len().min(cx.config.fanout),
            began: cx.now,
        }
    }

    pub(super) fn on_ack(&mut self, cx: &mut Context<'_>, from: NodeId) {
        self.acked.insert(from);
        if self.acked.len() >= self.acks_needed {
            cx.timers.set(Timer::Leave, cx.now);
        }
    }

    /// Sends the leave message to one random member per missing ack.
    pub(super) fn retry(&self, cx: &mut Context<'_>) {
        let others = cx
            .roster
            .healthy_ids()
            .filter(|id| !self.acked.contains(id));
        let mut others: Vec<_> = others.collect();
        cx.rng.shuffle(&mut others);
        others.truncate(self.acks_needed.saturating_sub(self.acked.len()));
        send(cx, &others, Class::Reliable);
    }

    /// Repeats the leave message to those of `members` that have not acknowledged it.
    pub(super) fn tell(&self, cx: &mut Context<'_>, members: &[NodeId]) {
        let mut members = members.to_vec();
        let is_fresh = cx.now.since(self.began) < RETRY_INTERVAL;
        members.retain(|id| !(self.acked.contains(id) || (is_fresh && self.told.contains(id))));
        send(cx, &members, Class::Datagram);
    }

    /// The departure, once there is nothing left to wait for. `hand_over` is how long the voters
    /// need this node to stay. It applies only if a member has acked, or no acks are needed.
    pub(super) fn outcome(&self, cx: &Context<'_>, hand_over: Duration) -> Option<Departure> {
        let limit = match self.acked.len() {
            acks if acks >= self.acks_needed => hand_over,
            0 => cx.config.leave_linger,
            _ => cx.config.leave_linger.max(hand_over),
        };
        (cx.now.since(self.began) >= limit).then_some(self.departure)
    }
}

fn send(cx: &mut Context<'_>, to: &[NodeId], class: Class) {
    for &id in to {
        let ping = Message::Ping(Ping::new(cx.request(id, Purpose::Leave), None));
        cx.send(
            id,
            class,
            vec![Message::Rumor(cx.local.leave_rumor()), ping],
        );
    }
    cx.timers.set_by(Timer::Leave, cx.now + RETRY_INTERVAL);
}

/// Sends the leave message to the first successors over streams, without waiting for acks.
pub(crate) fn notify_successors(cx: &mut Context<'_>) {
    let successors = cx.rings().successors().to_vec();
    notify(cx, successors);
}

/// Sends the leave message to some members behind a partition, which may have healed. Without
/// autoheal nobody else would tell them.
pub(crate) fn notify_lost(cx: &mut Context<'_>, lost: &BTreeSet<NodeId>) {
    if !cx.config.autoheal {
        let mut lost: Vec<_> = lost.iter().copied().collect();
        cx.rng.shuffle(&mut lost);
        notify(cx, lost);
    }
}

fn notify(cx: &mut Context<'_>, members: Vec<NodeId>) {
    for id in members.into_iter().take(cx.config.fanout) {
        cx.send(
            id,
            Class::Reliable,
            [Message::Rumor(cx.local.leave_rumor())],
        );
    }
}
