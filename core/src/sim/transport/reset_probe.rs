//! Reset probes: a cheap test of whether a peer is running, before a handshake.
//!
//! ```text
//! probe ──▶ a running process: a stateless reset ─▶ handshake
//!       ──▶ no answer:         retries ─▶ timeout; a few peers still get one handshake attempt
//! ```

use std::net::SocketAddr;
use std::time::Duration;

use super::connection::UDP_BYTES;
use crate::model::dial_policy::reset_probe::{
    ACTIVE_FOR, PROBE_BYTES, TIMES, TRIED_EVERY, TRIED_EVERY_MAX,
};
use crate::model::time::Instant;
use crate::sim::context::Context;
use crate::sim::protocol::Protocol;

/// A reset probe looks like a packet of an unknown connection. The answer is a stateless reset.
const PROBE_WIRE_BYTES: u64 = UDP_BYTES + PROBE_BYTES as u64;
const RESET_WIRE_BYTES: u64 = PROBE_WIRE_BYTES - 1;

/// What a process has learned from peers that did not answer.
#[derive(Debug)]
pub(in crate::sim) struct Timeouts {
    /// When a peer last failed to answer.
    latest: Option<Instant>,
    /// Number of dials whose reset probes went unanswered since the previous last try.
    silent: u32,
    /// The process tries a handshake despite the silence when `silent` reaches this number.
    tried_every: u32,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            latest: None,
            silent: 0,
            tried_every: TRIED_EVERY,
        }
    }
}

impl Timeouts {
    pub(in crate::sim) fn on_timeout(&mut self, now: Instant) {
        self.latest = Some(now);
    }

    /// Whether a peer was silent recently, so that a handshake is likely to be wasted.
    pub(super) fn is_recent(&self, now: Instant) -> bool {
        self.latest.is_some_and(|at| now.since(at) < ACTIVE_FOR)
    }

    /// Records a peer that ignored all reset probes. Returns whether it gets a last try. A few do, because
    /// some networks drop a new flow unless it begins with a handshake.
    pub(super) fn on_silent_peer(&mut self, now: Instant) -> bool {
        self.on_timeout(now);
        self.silent += 1;
        let is_tried = self.silent >= self.tried_every;
        if is_tried {
            self.silent = 0;
        }
        is_tried
    }

    /// Records the result of a last try. Success means that reset probes do not work on this network,
    /// so every silent peer is dialed from then on.
    pub(super) fn on_last_try(&mut self, is_connected: bool) {
        self.tried_every = if is_connected {
            1
        } else {
            (self.tried_every * 2).min(TRIED_EVERY_MAX)
        };
    }
}

/// Sends one reset probe. Returns when its answer arrives, if it does.
pub(super) fn send<P: Protocol>(
    cx: &mut Context<'_, P>,
    from: usize,
    to: SocketAddr,
) -> Option<Instant> {
    cx.spend_packet(from);
    cx.nodes[from].sent.reset_probes += 1;
    let host = cx.host_at(to);
    cx.through_uplink(from, host, cx.now, PROBE_WIRE_BYTES)?;
    let host = host?;
    let is_carried =
        cx.network.is_open(from, host) && !cx.loses(from, host) && !cx.loses(host, from);
    if !is_carried || !cx.reads(host) {
        return None;
    }
    cx.spend_packet(host);
    cx.through_uplink(host, Some(from), cx.now, RESET_WIRE_BYTES)?;
    let arrival = cx.now + cx.delay(from, host);
    Some(arrival + cx.delay(host, from))
}

/// The wait after probe number `probes_sent`. The waits double, and add up to `time`.
pub(super) fn pause(time: Duration, probes_sent: u32) -> Duration {
    time / ((1 << TIMES) - 1) * (1 << probes_sent)
}
