//! A graceful leave: sending the leave message until enough members have acknowledged it.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::context::output::Class;
use crate::context::{Context, Purpose, Timer};
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Message, Ping, Rumor};

/// Time between repetitions of an unacknowledged leave message.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How many other leaving members are told in a mass stop, and of how many leaves.
const LEAVERS_TOLD_MAX: usize = 16;
const LEAVES_TOLD_MAX: usize = 128;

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
    /// The number of recent leaves when the other leaving members were last told.
    leaves_told: usize,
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
            leaves_told: 0,
        }
    }

    pub(super) fn on_ack(&mut self, cx: &mut Context<'_>, from: NodeId) -> bool {
        let is_first = self.acked.insert(from);
        if self.acked.len() >= self.acks_needed {
            cx.timers.set(Timer::Leave, cx.now);
        }
        is_first
    }

    pub(super) fn is_acked(&self) -> bool {
        !self.acked.is_empty()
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

    /// Once half of the members are leaving, passes their leave messages on among them. Gossip skips
    /// members that have left, so they would wait for the votes of members that have exited since.
    pub(super) fn tell_other_leavers(&mut self, cx: &mut Context<'_>) {
        let recent = cx.roster.members().filter(|(_, it)| {
            it.standing.state == State::Left && cx.now.since(it.since) <= cx.config.leave_max()
        });
        let mut leaves: Vec<_> = recent.map(|(id, it)| (id, it.standing.life)).collect();
        if leaves.len() < cx.roster.present() || leaves.len() == self.leaves_told {
            return;
        }
        self.leaves_told = leaves.len();
        // The local node comes first, and then the nearest ids on both sides of it.
        let me = cx.me.0;
        leaves.sort_by_key(|(id, _)| id.0.wrapping_sub(me).min(me.wrapping_sub(id.0)));
        leaves.truncate(LEAVES_TOLD_MAX);
        for &(to, _) in leaves.iter().skip(1).take(LEAVERS_TOLD_MAX) {
            let others = leaves.iter().filter(|(id, _)| *id != to);
            let rumors = others.map(|&(id, life)| Message::Rumor(Rumor::Left { id, life }));
            cx.send(to, Class::Reliable, rumors.collect::<Vec<_>>());
        }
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
