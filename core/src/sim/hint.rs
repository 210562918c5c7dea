//! Crash hints: the kernel of a killed process closes the TCP connections of its primary observers.
//!
//! ```text
//!   kill ──▶ FIN ──▶ the observer connects again ──▶ RST, if no process is back ──▶ hint
//! ```
//!
//! The connections count as open from the moment that an observer wants them. A hint is lost if one
//! of its packets is lost or the observer is paused, although real TCP would deliver it late.

use std::time::Duration;

use super::node::Life;
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::model::name::NodeId;
use crate::wire::message::Contact;

/// A hint on its way to an observer.
#[derive(Clone, Debug)]
pub(super) struct Hint {
    observer: usize,
    life: Life,
    at: Contact,
    /// Whether the process ended. Otherwise a middlebox closed the connection and refused the
    /// reconnection.
    is_genuine: bool,
}

impl<P: Protocol> World<P> {
    /// Sends a false crash hint to the primary observers of a running node, as when a proxy in
    /// front of it stops.
    pub fn forge_hints(&mut self, number: usize) {
        self.send_hints(number, false);
    }

    /// Sends hints to a node's primary observers. Call it while the process still exists.
    pub(super) fn send_hints(&mut self, number: usize, is_genuine: bool) {
        if self.network.tcp_blocked {
            return;
        }
        let at = self.nodes[number].contact();
        let nearest = self.watched_by(number);
        let observers = nearest.iter().flat_map(|&id| self.numbers_of(id));
        for observer in observers.copied().collect::<Vec<_>>() {
            if !self.watched_by(observer).contains(&at.id()) {
                continue;
            }
            let (down, up) = ((number, observer), (observer, number));
            let travel = |(from, to)| {
                let lost = self.network.drops(from, to, &mut self.hints);
                (!lost).then(|| self.network.delay(from, to, &mut self.hints))
            };
            let delay: Option<Duration> = [down, up, down].into_iter().map(travel).sum();
            if let Some(delay) = delay {
                let hint = Hint {
                    observer,
                    life: self.nodes[observer].process_mut().life(),
                    at: at.clone(),
                    is_genuine,
                };
                self.queue.schedule(self.now + delay, Scheduled::Hint(hint));
            }
        }
    }

    fn watched_by(&mut self, number: usize) -> Vec<NodeId> {
        let Some(process) = &mut self.nodes[number].process else {
            return Vec::new();
        };
        let time = process.clock(self.now);
        let watched = process.engine.as_engine().map(|it| it.watched(time));
        watched.iter().flatten().map(|it| it.name.id()).collect()
    }

    pub(super) fn end_hint(&mut self, hint: &Hint) {
        let host = self.host_at(hint.at.address);
        if hint.is_genuine && host.is_some_and(|host| self.nodes[host].is_up()) {
            return;
        }
        let now = self.now;
        let process = self.nodes[hint.observer].running(hint.life);
        if let Some(process) = process.filter(|process| process.reads()) {
            let time = process.clock(now);
            if let Some(engine) = process.engine.as_engine() {
                engine.handle_crash_hint(time, &hint.at);
            }
            self.settle(hint.observer);
        }
    }
}
