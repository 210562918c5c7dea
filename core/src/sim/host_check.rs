//! Host checks: a TCP connection that a running host accepts even for a frozen process.

use std::time::Duration;

use super::node::{Life, Stopped};
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::wire::message::Contact;

/// When the first packet is sent, and sent again if it gets no reply.
const ATTEMPTS: [Duration; 2] = [Duration::ZERO, Duration::from_secs(1)];
const TIMEOUT: Duration = Duration::from_secs(2);
/// A TCP segment without data, with the IP header.
const SEGMENT_BYTES: u64 = 60;

/// The result of a host check, on its way to the process that asked.
#[derive(Clone, Debug)]
pub(super) struct HostCheck {
    from: usize,
    life: Life,
    at: Contact,
    answered: bool,
}

impl<P: Protocol> World<P> {
    /// Starts a host check that a process asks for.
    pub(super) fn check_host(&mut self, from: usize, at: Contact) {
        let life = self.nodes[from].process_mut().life();
        self.spend(from, self.machine.packet);
        let took = ATTEMPTS
            .into_iter()
            .find_map(|after| Some(after + self.connect(from, &at)?));
        let check = HostCheck {
            from,
            life,
            at,
            answered: took.is_some(),
        };
        let end = self.now + took.unwrap_or(TIMEOUT);
        self.queue.schedule(end, Scheduled::HostCheck(check));
    }

    /// Sends one connection request. Returns its round-trip time if it is accepted.
    fn connect(&mut self, from: usize, at: &Contact) -> Option<Duration> {
        let to = self.host_at(at.address);
        self.count_sent(from, to, SEGMENT_BYTES);
        let to = to?;
        let (network, rng) = (&self.network, &mut self.host_checks);
        let kernel_runs = matches!(
            self.nodes[to].process.as_ref()?.stopped,
            Stopped::No | Stopped::Frozen { shown: None }
        );
        let passes_cuts = network.cuts_pass_tcp && network.is_wired(from, to);
        let passes = !network.tcp_blocked && (passes_cuts || network.is_open(from, to));
        if !kernel_runs || !passes || network.loses(from, to, rng) || network.loses(to, from, rng) {
            return None;
        }
        let round_trip = network.delay(from, to, rng) + network.delay(to, from, rng);
        // The reply, its acknowledgement, and the reset that ends the connection.
        self.count_sent(to, Some(from), SEGMENT_BYTES);
        self.count_sent(from, Some(to), 2 * SEGMENT_BYTES);
        Some(round_trip)
    }

    pub(super) fn end_host_check(&mut self, check: &HostCheck) {
        let Some(process) = self.nodes[check.from].running(check.life) else {
            return;
        };
        let time = process.clock(self.now);
        if let Some(engine) = process.engine.as_engine() {
            engine.handle_host_check(time, &check.at, check.answered);
        }
        self.settle(check.from);
    }
}
