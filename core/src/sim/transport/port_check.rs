//! Port checks: a UDP packet that makes a running host report a closed port.
//!
//! ```text
//! port check ──▶ a process listens:  no answer (it ignores the invalid packet)
//!            ──▶ only the host runs: ICMP port unreachable
//!            ──▶ the host is down:   no answer
//! ```

use std::time::Duration;

use super::connection::UDP_BYTES;
use super::{Notice, Step};
use crate::model::dial_policy::port_check::PACKET_BYTES;
use crate::sim::context::Context;
use crate::sim::node::Life;
use crate::sim::protocol::Protocol;
use crate::wire::message::Contact;

/// The payload, plus the IP and UDP headers.
const PORT_CHECK_WIRE_BYTES: u64 = UDP_BYTES + PACKET_BYTES as u64;
/// An ICMP message that quotes the whole packet, plus the IP and ICMP headers.
const REFUSAL_BYTES: u64 = PORT_CHECK_WIRE_BYTES + 28;

#[derive(Debug)]
pub(in crate::sim) struct PortChecks {
    rng: fastrand::Rng,
}

/// A port check in transit.
#[derive(Debug)]
pub(in crate::sim) struct PortCheck {
    from: usize,
    /// The process that sent the port check.
    life: Life,
    at: Contact,
}

impl PortChecks {
    pub(super) fn new(seed: u64) -> Self {
        let rng = fastrand::Rng::with_seed(seed);
        Self { rng }
    }

    /// Sends a port check. It follows an unanswered ping, so other peers may be down too. The timeout
    /// is recorded, which makes the next dials start with reset probes.
    pub(in crate::sim) fn send<P: Protocol>(
        &mut self,
        cx: &mut Context<'_, P>,
        from: usize,
        at: Contact,
    ) {
        let now = cx.now;
        cx.process(from).timeouts.on_timeout(now);
        cx.spend_packet(from);
        let life = cx.process(from).life;
        let to = cx.host_at(at.address);
        cx.count_sent(from, to, PORT_CHECK_WIRE_BYTES);
        let is_filtered = |to| cx.network.is_cut(from, to) && cx.network.is_wired(from, to);
        let is_rejected = cx.network.cuts_reject && to.is_some_and(is_filtered);
        if cx.network.refusals_forged || is_rejected {
            cx.notify(Duration::ZERO, from, life, Notice::Refused(at));
        } else if let Some(to) = to
            && let Some(delay) = cx.network.carry(from, to, &mut self.rng)
        {
            let check = PortCheck { from, life, at };
            cx.schedule(now + delay, Step::PortCheck(check).into());
        }
    }

    /// Answers a port check that has reached its host, if the port is closed.
    pub(super) fn answer<P: Protocol>(&mut self, cx: &mut Context<'_, P>, check: PortCheck) {
        let PortCheck { from, life, at } = check;
        let refuses = |&host: &usize| cx.nodes[host].refuses && !cx.nodes[host].is_up();
        let Some(host) = cx.host_at(at.address).filter(refuses) else {
            return;
        };
        cx.count_sent(host, Some(from), REFUSAL_BYTES);
        if !cx.network.icmp_blocked
            && let Some(delay) = cx.network.carry(host, from, &mut self.rng)
        {
            cx.notify(delay, from, life, Notice::Refused(at));
        }
    }
}
