//! Host checks: a TCP connection that a running host accepts even for a frozen process.

use std::time::Duration;

use super::Notice;
use crate::sim::context::Context;
use crate::sim::node::Stopped;
use crate::sim::protocol::Protocol;
use crate::wire::message::Contact;

/// When the first packet is sent, and sent again if it gets no reply.
const ATTEMPTS: [Duration; 2] = [Duration::ZERO, Duration::from_secs(1)];
const TIMEOUT: Duration = Duration::from_secs(2);
/// A TCP segment without data, with the IP header.
const SEGMENT_BYTES: u64 = 60;

#[derive(Debug)]
pub(in crate::sim) struct HostChecks {
    rng: fastrand::Rng,
}

impl HostChecks {
    pub(super) fn new(seed: u64) -> Self {
        let rng = fastrand::Rng::with_seed(seed);
        Self { rng }
    }

    /// Runs a host check that a process asks for, and schedules its result.
    pub(in crate::sim) fn run<P: Protocol>(
        &mut self,
        cx: &mut Context<'_, P>,
        from: usize,
        at: Contact,
    ) {
        let life = cx.process(from).life;
        cx.spend_packet(from);
        let took = ATTEMPTS
            .into_iter()
            .find_map(|after| Some(after + self.connect(cx, from, &at)?));
        let answered = took.is_some();
        let notice = Notice::HostCheck { at, answered };
        cx.notify(took.unwrap_or(TIMEOUT), from, life, notice);
    }

    /// Sends one connection request. Returns its round-trip time if it is accepted.
    fn connect<P: Protocol>(
        &mut self,
        cx: &mut Context<'_, P>,
        from: usize,
        at: &Contact,
    ) -> Option<Duration> {
        let to = cx.host_at(at.address);
        cx.count_sent(from, to, SEGMENT_BYTES);
        let to = to?;
        let network = &*cx.network;
        let rng = &mut self.rng;
        let kernel_runs = matches!(
            cx.nodes[to].process.as_ref()?.stopped,
            Stopped::No | Stopped::Frozen { shown: None }
        );
        let passes_cuts = network.cuts_pass_tcp && network.is_wired(from, to);
        let passes = !network.tcp_blocked && (passes_cuts || network.is_open(from, to));
        if !kernel_runs || !passes || network.loses(from, to, rng) || network.loses(to, from, rng) {
            return None;
        }
        let round_trip = network.delay(from, to, rng) + network.delay(to, from, rng);
        // The reply, its acknowledgement, and the reset that ends the connection.
        cx.count_sent(to, Some(from), SEGMENT_BYTES);
        cx.count_sent(from, Some(to), 2 * SEGMENT_BYTES);
        Some(round_trip)
    }
}
