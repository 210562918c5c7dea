//! Port checks: a UDP packet that makes a running host report a closed port.
//!
//! ```text
//! port check ──▶ a process listens:  no answer (it ignores the invalid packet)
//!            ──▶ only the host runs: ICMP port unreachable
//!            ──▶ the host is down:   no answer
//! ```

use super::node::Life;
use super::protocol::Protocol;
use super::world::{Happening, World};
use crate::message::Contact;

/// A payload of 17 bytes, plus the IP and UDP headers.
const KNOCK_BYTES: u64 = 45;
/// An ICMP message that quotes the whole packet, plus the IP and ICMP headers.
const REFUSAL_BYTES: u64 = KNOCK_BYTES + 28;

/// A port check or its refusal in transit.
#[derive(Clone, Debug)]
pub(super) struct Knock {
    from: usize,
    /// The process that sent the port check.
    life: Life,
    at: Contact,
}

impl<P: Protocol> World<P> {
    /// Sends a port check. It follows an unanswered ping, so other peers may be down too.
    pub(super) fn knock(&mut self, from: usize, at: Contact) {
        self.note_unanswered(from);
        self.spend(from, self.machine.packet);
        self.nodes[from].sent.bytes += KNOCK_BYTES;
        let life = self.nodes[from].process_mut().life();
        let knock = Knock { from, life, at };
        let to = self.host_at(knock.at.address);
        let rejected =
            self.network.cuts_reject && to.is_some_and(|to| self.network.is_cut(from, to));
        if self.network.refusals_forged || rejected {
            self.queue.schedule(self.now, Happening::Refused(knock));
        } else if let Some(to) = to.filter(|&to| self.passes(from, to)) {
            let delay = self.network.delay(from, to, &mut self.knocks);
            self.queue
                .schedule(self.now + delay, Happening::Knock(knock));
        }
    }

    /// Answers a port check that has reached its host, if the port is closed.
    pub(super) fn answer_knock(&mut self, knock: Knock) {
        let host = self.host_at(knock.at.address);
        let refuses = |&host: &usize| {
            let node = &self.nodes[host];
            node.refuses && node.process.is_none()
        };
        let Some(host) = host.filter(refuses) else {
            return;
        };
        self.nodes[host].sent.bytes += REFUSAL_BYTES;
        if !self.network.icmp_blocked && self.passes(host, knock.from) {
            let delay = self.network.delay(host, knock.from, &mut self.knocks);
            self.queue
                .schedule(self.now + delay, Happening::Refused(knock));
        }
    }

    /// Delivers a refusal to the process that sent the port check.
    pub(super) fn end_knock(&mut self, knock: &Knock) {
        let now = self.now;
        let process = self.nodes[knock.from].running(knock.life);
        if let Some(process) = process.filter(|process| process.reads()) {
            let time = process.clock(now);
            process.engine.handle_refused(time, &knock.at);
            self.settle(knock.from);
        }
    }

    /// Whether a packet from one host to another escapes loss and partitions.
    fn passes(&mut self, from: usize, to: usize) -> bool {
        !self.network.drops(from, to, &mut self.knocks)
    }
}
