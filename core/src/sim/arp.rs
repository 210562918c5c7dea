//! Address resolution on an [unplugged](super::Network::unplug) host, with Linux's defaults.
//!
//! A kernel forgets its peers' hardware addresses when its link goes down. It then holds the datagrams
//! for each peer while it asks by ARP. If the link returns in time, they arrive late and together.
//! Streams and handshakes are not held here, because their retransmissions have the same effect.

use std::collections::VecDeque;
use std::time::Duration;

use super::delivery::Flight;
use super::protocol::Protocol;
use super::world::{Scheduled, World};
use crate::context::output::Class;
use crate::model::time::Instant;

/// Time between two requests (`retrans_time_ms`).
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Number of unanswered requests after which the held datagrams are dropped (`mcast_solicit`).
const REQUESTS_MAX: u32 = 3;
/// Number of datagrams that are held for one peer (`unres_qlen`). A further one displaces the oldest.
const HELD_MAX: usize = 101;

/// One host's search for the hardware address of a peer.
#[derive(Debug)]
pub(super) struct Resolution<P: Protocol> {
    began: Instant,
    held: VecDeque<Flight<P>>,
}

/// The end of the wait for an ARP reply.
#[derive(Clone, Copy, Debug)]
pub(super) struct ArpTimeout {
    from: usize,
    to: usize,
    /// Tells its [`Resolution`] from a later one between the same hosts.
    began: Instant,
}

impl<P: Protocol> World<P> {
    /// Whether the sender's kernel lacks the address of the host `to`, and holds this packet.
    pub(super) fn needs_arp(&self, flight: &Flight<P>, to: usize) -> bool {
        let from = flight.from;
        flight.class == Class::Datagram
            && (self.network.is_unplugged(from) || self.resolutions.contains_key(&(from, to)))
    }

    pub(super) fn wait_for_arp(&mut self, flight: Flight<P>, to: usize) {
        let from = flight.from;
        let began = self.now;
        let resolution = self.resolutions.entry((from, to)).or_insert_with(|| {
            let timeout = Scheduled::Arp(ArpTimeout { from, to, began });
            self.queue.schedule(began + REQUEST_INTERVAL, timeout);
            let held = VecDeque::new();
            Resolution { began, held }
        });
        if resolution.held.len() == HELD_MAX {
            resolution.held.pop_front();
        }
        resolution.held.push_back(flight);
    }

    /// Repeats the request, or gives up.
    pub(super) fn on_arp_timeout(&mut self, timeout: ArpTimeout) {
        let ArpTimeout { from, to, began } = timeout;
        if self.resolutions.get(&(from, to)).map(|it| it.began) != Some(began) {
            return;
        }
        if self.now.since(began) >= REQUEST_INTERVAL * REQUESTS_MAX {
            self.resolutions.remove(&(from, to));
        } else if self.network.is_open(from, to) {
            self.release_held(from, to);
            // The request also tells the peer the sender's address.
            self.release_held(to, from);
        } else {
            self.queue
                .schedule(self.now + REQUEST_INTERVAL, Scheduled::Arp(timeout));
        }
    }

    fn release_held(&mut self, from: usize, to: usize) {
        let resolution = self.resolutions.remove(&(from, to));
        for flight in resolution.into_iter().flat_map(|it| it.held) {
            self.depart(flight);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn held_datagrams_leave_with_the_next_request_or_are_dropped_after_the_third() {
        for (down_millis, held_seconds, leave) in
            [(500, 1, true), (1500, 2, true), (2500, 3, false)]
        {
            let mut world = World::cluster(1, 2);
            world.network.unplug(0);
            let holds = world.run_until(Duration::from_secs(5), |it| !it.resolutions.is_empty());
            holds.expect("the node sends a ping");
            let began = world.now;
            // From now on, only the kernel sends.
            world.pause(0);
            world.pause(1);
            world.run_for(Duration::from_millis(down_millis));
            world.network.mend();
            world.run_until(Duration::from_secs(5), |it| it.resolutions.is_empty());
            assert_eq!(world.now.since(began), Duration::from_secs(held_seconds));
            world.run_for(Duration::from_millis(10));
            assert_eq!(!world.nodes[1].process_mut().inbox.is_empty(), leave);
        }
    }
}
