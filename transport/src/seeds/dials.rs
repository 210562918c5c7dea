//! Keeps a node from dialing all of a long list of seeds when the first ones admit it.
//!
//! The first join requests are sent at once. Further ones wait here, and leave at the pace at which their
//! dials would start anyway, so silent seeds delay nothing. The queue pauses while a seed that has answered
//! is admitting the node. By then most of the waiting seeds are known as members, and are not dialed.
//!
//! Four dials start every 10 ms. After the first eight, the queue pauses for up to 0.5 s if a seed has
//! accepted a connection, and for 2 s if a seed with quorum has admitted the node.

use std::collections::VecDeque;
use std::time::Duration;

use convoke_core::dial_policy::{STARTING_MAX, STARTING_TIME};
use convoke_core::message::Message;
use convoke_core::{Instant, Packet, Target};

/// This many requests in a row never wait. It covers the usual lists of static seeds.
const AT_ONCE: usize = 2 * STARTING_MAX;
/// How long the queue pauses for the answer of a seed that has accepted a connection.
const ANSWER_WAIT: Duration = Duration::from_millis(500);
/// How long it pauses for the member list, after a seed with quorum has granted the join.
const LIST_WAIT: Duration = Duration::from_secs(2);

/// The engine limits the number of pending requests, and so the length of the queue.
#[derive(Default)]
pub(crate) struct SeedDials {
    waiting: VecDeque<(Target, Packet)>,
    /// The number of requests that were sent at once, and when the first of them was.
    burst: (usize, Instant),
    /// When the next requests leave, unless the queue pauses.
    next: Instant,
    stage: Stage,
}

/// The best answer since the burst began. A pause has the time at which it ends.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Silent,
    Connected(Instant),
    /// A seed has no cluster to offer, so new nodes may be forming one. They need every seed's answer.
    Unpaused,
    Granted(Instant),
}

impl SeedDials {
    /// Returns a packet for a peer without a connection, unless it has to wait.
    pub(crate) fn admit(
        &mut self,
        now: Instant,
        to: Target,
        packet: Packet,
    ) -> Option<(Target, Packet)> {
        if self.waiting.is_empty() && (self.burst.0 == 0 || now - self.burst.1 >= ANSWER_WAIT) {
            (self.burst, self.next, self.stage) =
                ((0, now), now + 2 * STARTING_TIME, Stage::Silent);
        }
        if self.burst.0 < AT_ONCE {
            self.burst.0 += 1;
            return Some((to, packet));
        }
        self.waiting.push_back((to, packet));
        None
    }

    pub(crate) fn on_connected(&mut self, now: Instant) {
        if self.stage == Stage::Silent {
            self.stage = Stage::Connected(now + ANSWER_WAIT);
        }
    }

    pub(crate) fn on_packet(&mut self, now: Instant, packet: &Packet) {
        self.stage = match (self.stage, packet.messages.first()) {
            (Stage::Granted(_), _) => return,
            (_, Some(Message::JoinGranted(granted))) if granted.quorum => {
                Stage::Granted(now + LIST_WAIT)
            }
            (_, Some(Message::JoinGranted(_) | Message::JoinRefused(_))) => Stage::Unpaused,
            _ => return,
        };
    }

    /// When [`Self::take_due`] has something to do.
    pub(crate) fn due(&self) -> Option<Instant> {
        let due = match self.stage {
            Stage::Silent | Stage::Unpaused => self.next,
            Stage::Connected(until) | Stage::Granted(until) => self.next.max(until),
        };
        (!self.waiting.is_empty()).then_some(due)
    }

    /// The requests to send now. Those to members are dropped.
    pub(crate) fn take_due(
        &mut self,
        now: Instant,
        is_member: impl Fn(&Target) -> bool,
    ) -> Vec<(Target, Packet)> {
        if self.due().is_none_or(|due| now < due) {
            return Vec::new();
        }
        self.next = now + STARTING_TIME;
        let requests = std::iter::from_fn(|| self.waiting.pop_front());
        requests
            .filter(|(to, _)| !is_member(to))
            .take(STARTING_MAX)
            .collect()
    }
}
