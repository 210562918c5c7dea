//! A packet in transit, with its retransmissions and its failure.
//!
//! A lost datagram is gone. A stream sends its lost segments again, ever less often, until they arrive or
//! the stream times out. The sender then gets a [`Notice::Unreachable`].

use std::net::SocketAddr;
use std::time::Duration;

use super::connection::{Connections, SEGMENT_BYTES, datagram_bytes, stream_bytes};
use super::{Notice, Step};
use crate::context::output::{Class, Target};
use crate::model::name::NodeName;
use crate::model::time::Instant;
use crate::sim::context::Context;
use crate::sim::node::Life;
use crate::sim::protocol::{Carrier, Protocol, STREAM_TIMEOUT};
use crate::sim::voting::Payload;
use crate::wire::message::Contact;

/// The first retransmission waits this long plus a round trip. The delay then doubles, up to
/// [`RETRY_MAX`] (RFC 9002 §6.2).
pub(super) const RETRY_MIN: Duration = Duration::from_millis(50);
const RETRY_MAX: Duration = Duration::from_secs(1);
/// The initial congestion window, in packets. It doubles with each round trip (RFC 9002 §7.2 and
/// §7.3.1; for TCP, RFC 6928).
const WINDOW_PACKETS: u64 = 10;

#[derive(Debug)]
pub(in crate::sim) struct Flight<P: Protocol> {
    pub(super) from: usize,
    /// The sending process. If the node has restarted since, a delivery failure is not reported to it.
    pub(super) from_life: Life,
    pub(super) sender: Contact,
    pub(super) to: Target,
    /// The process at the other end of a stream, once it has been reached.
    pub(super) to_life: Option<Life>,
    pub(super) class: Class,
    pub(super) packet: Payload<P::Packet>,
    pub(super) bytes: u64,
    /// Number of stream segments that have not arrived yet.
    pub(super) segments_left: u64,
    /// Whether it has passed the receiver's link queue.
    pub(super) is_past_downlink: bool,
    sent: Instant,
    tries: u32,
}

impl<P: Protocol> Flight<P> {
    /// A packet of `bytes` that the process of `from` sends now.
    pub(in crate::sim) fn new(
        cx: &mut Context<'_, P>,
        from: usize,
        to: Target,
        class: Class,
        packet: Payload<P::Packet>,
        bytes: u64,
    ) -> Self {
        Self {
            from,
            from_life: cx.process(from).life,
            sender: cx.nodes[from].contact(),
            to,
            to_life: None,
            class,
            packet,
            bytes,
            segments_left: bytes.div_ceil(SEGMENT_BYTES).max(1),
            is_past_downlink: false,
            sent: cx.now,
            tries: 0,
        }
    }

    pub(super) fn duplicate(&self) -> Self {
        Self {
            sender: self.sender.clone(),
            to: self.to.clone(),
            packet: self.packet.clone(),
            ..*self
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        match &self.to {
            Target::Node(contact) => contact.address,
            Target::Address(address) => *address,
        }
    }

    /// The host that currently has the destination address.
    pub(super) fn host(&self, cx: &Context<'_, P>) -> Option<usize> {
        cx.host_at(self.address())
    }

    /// Whether the node `name` is an intended recipient.
    pub(super) fn is_for(&self, name: &NodeName) -> bool {
        match &self.to {
            Target::Node(contact) => contact.name == *name,
            Target::Address(_) => true,
        }
    }

    /// Number of round trips that slow start adds before a stream's last segment leaves.
    pub(super) fn slow_start_round_trips(&self) -> u32 {
        (self.segments_left.div_ceil(WINDOW_PACKETS) + 1)
            .next_power_of_two()
            .ilog2()
            .saturating_sub(1)
    }

    /// Sends the packet at `done`, when its connection's handshake completes.
    pub(super) fn depart_after_handshake(self, cx: &mut Context<'_, P>, done: Instant) {
        let Some(to) = self.host(cx) else {
            return;
        };
        let delay = cx.delay(self.from, to);
        let bytes = match self.class {
            Class::Datagram => datagram_bytes(true, self.bytes),
            Class::Reliable => stream_bytes(true, false, self.bytes),
        };
        let departure = cx.through_uplink(self.from, Some(to), done, bytes);
        match self.class {
            Class::Datagram => {
                if let Some(at) = departure
                    && !cx.drops(self.from, to)
                {
                    cx.schedule(at + delay, Step::Datagram(self).into());
                }
            }
            Class::Reliable => {
                // What a full queue has dropped leaves with the first retransmission.
                let at = departure.unwrap_or(done + RETRY_MIN);
                let arrival = at + delay * (1 + 2 * self.slow_start_round_trips());
                cx.schedule(arrival, Step::Stream(self).into());
            }
        }
    }

    /// Retransmits some segments of a stream after a backoff, unless the stream has failed.
    pub(super) fn retry(
        mut self,
        cx: &mut Context<'_, P>,
        connections: &Connections,
        segments: u64,
    ) {
        if cx.now.since(self.sent) >= STREAM_TIMEOUT {
            return self.fail(cx, "timed out");
        }
        let host = self.host(cx);
        let is_closed = |to| connections.is_closed(self.from, self.from_life, to);
        if P::carrier() == Carrier::Quic && host.is_some_and(is_closed) {
            return self.fail(cx, "connection closed");
        }
        let round_trip = host.map_or(Duration::ZERO, |to| cx.round_trip(self.from, to));
        let wait = retransmit_delay(round_trip, self.tries);
        self.tries += 1;
        let bytes = segments * datagram_bytes(true, self.bytes.min(SEGMENT_BYTES));
        // A full queue is ignored here, because the next attempt is scheduled in any case.
        cx.through_uplink(self.from, host, cx.now, bytes);
        cx.schedule(cx.now + wait, Step::Stream(self).into());
    }

    /// Reports a delivery failure to the sender, after the return delay.
    pub(super) fn fail(self, cx: &mut Context<'_, P>, cause: &'static str) {
        let host = self.host(cx);
        let back = host.map_or(Duration::ZERO, |to| cx.delay(to, self.from));
        self.fail_after(cx, back, cause);
    }

    pub(super) fn fail_after(self, cx: &mut Context<'_, P>, wait: Duration, cause: &'static str) {
        let notice = Notice::Unreachable { to: self.to, cause };
        cx.notify(wait, self.from, self.from_life, notice);
    }
}

/// The retransmission delay after `tries` earlier retransmissions.
pub(super) fn retransmit_delay(round_trip: Duration, tries: u32) -> Duration {
    ((RETRY_MIN + round_trip) * (1 << tries.min(10))).min(RETRY_MAX.max(round_trip * 2))
}
