//! Port checks: a UDP packet that makes a running host report a closed port.
//!
//! ```text
//! port check ──▶ a process listens:  no answer (it ignores the invalid packet)
//!            ──▶ only the host runs: ICMP port unreachable
//!            ──▶ the host is down:   no answer
//! ```

use super::connection::UDP_BYTES;
use super::node::Life;
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::model::dial_policy::port_check::PACKET_BYTES;
use crate::wire::message::Contact;

/// The payload, plus the IP and UDP headers.
const PORT_CHECK_WIRE_BYTES: u64 = UDP_BYTES + PACKET_BYTES as u64;
/// An ICMP message that quotes the whole packet, plus the IP and ICMP headers.
const REFUSAL_BYTES: u64 = PORT_CHECK_WIRE_BYTES + 28;

/// A port check or its refusal in transit.
#[derive(Clone, Debug)]
pub(super) struct PortCheck {
    from: usize,
    /// The process that sent the port check.
    life: Life,
    at: Contact,
}

impl<P: Protocol> World<P> {
    /// Sends a port check. It follows an unanswered ping, so other peers may be down too. The timeout
    /// is recorded, which makes the next dials start with reset probes.
    pub(super) fn send_port_check(&mut self, from: usize, at: Contact) {
        self.note_unanswered(from);
        self.spend(from, self.machine.packet);
        let life = self.nodes[from].process_mut().life();
        let check = PortCheck { from, life, at };
        let to = self.host_at(check.at.address);
        self.count_sent(from, to, PORT_CHECK_WIRE_BYTES);
        let is_filtered = |to| self.network.is_cut(from, to) && self.network.is_wired(from, to);
        let rejected = self.network.cuts_reject && to.is_some_and(is_filtered);
        if self.network.refusals_forged || rejected {
            self.queue.schedule(self.now, Scheduled::Refused(check));
        } else if let Some(to) = to.filter(|&to| self.passes(from, to)) {
            let delay = self.network.delay(from, to, &mut self.port_checks);
            self.queue
                .schedule(self.now + delay, Scheduled::PortCheck(check));
        }
    }

    /// Answers a port check that has reached its host, if the port is closed.
    pub(super) fn answer_port_check(&mut self, check: PortCheck) {
        let host = self.host_at(check.at.address);
        let refuses = |&host: &usize| {
            let node = &self.nodes[host];
            node.refuses && node.process.is_none()
        };
        let Some(host) = host.filter(refuses) else {
            return;
        };
        self.count_sent(host, Some(check.from), REFUSAL_BYTES);
        if !self.network.icmp_blocked && self.passes(host, check.from) {
            let delay = self.network.delay(host, check.from, &mut self.port_checks);
            self.queue
                .schedule(self.now + delay, Scheduled::Refused(check));
        }
    }

    /// Delivers a refusal to the process that sent the port check.
    pub(super) fn end_port_check(&mut self, check: &PortCheck) {
        let now = self.now;
        let process = self.nodes[check.from].running(check.life);
        if let Some(process) = process.filter(|process| process.reads()) {
            let time = process.clock(now);
            process.engine.handle_refused(time, &check.at);
            self.settle(check.from);
        }
    }

    /// Whether a packet from one host to another escapes loss and partitions.
    fn passes(&mut self, from: usize, to: usize) -> bool {
        !self.network.drops(from, to, &mut self.port_checks)
    }
}
