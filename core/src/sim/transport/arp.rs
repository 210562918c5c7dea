//! Address resolution on an [unplugged](crate::sim::Network::unplug) host, with Linux's defaults.
//!
//! A kernel forgets its peers' hardware addresses when its link goes down. It then holds the datagrams
//! for each peer while it asks by ARP. If the link returns in time, they arrive late and together.
//! Streams and handshakes are not held here, because their retransmissions have the same effect.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Step;
use super::flight::Flight;
use crate::context::output::Class;
use crate::model::time::Instant;
use crate::sim::context::Context;
use crate::sim::network::Network;
use crate::sim::protocol::Protocol;

/// Time between two requests (`retrans_time_ms`).
const REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Number of unanswered requests after which the held datagrams are dropped (`mcast_solicit`).
const REQUESTS_MAX: u32 = 3;
/// Number of datagrams that are held for one peer (`unres_qlen`). A further one displaces the oldest.
const HELD_MAX: usize = 101;

/// The searches in progress, by the host that asks and its peer.
#[derive(Debug)]
pub(super) struct Arp<P: Protocol>(BTreeMap<(usize, usize), Resolution<P>>);

/// One host's search for the hardware address of a peer.
#[derive(Debug)]
struct Resolution<P: Protocol> {
    began: Instant,
    held: VecDeque<Flight<P>>,
}

/// The end of the wait for an ARP reply.
#[derive(Clone, Copy, Debug)]
pub(in crate::sim) struct ArpTimeout {
    from: usize,
    to: usize,
    /// Tells its [`Resolution`] from a later one between the same hosts.
    began: Instant,
}

impl<P: Protocol> Arp<P> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Whether the sender's kernel lacks the address of the host `to`, and holds this packet.
    pub(super) fn is_needed(&self, network: &Network, flight: &Flight<P>, to: usize) -> bool {
        let from = flight.from;
        flight.class == Class::Datagram
            && (network.is_unplugged(from) || self.0.contains_key(&(from, to)))
    }

    pub(super) fn hold(&mut self, cx: &mut Context<'_, P>, flight: Flight<P>, to: usize) {
        let from = flight.from;
        let began = cx.now;
        let resolution = self.0.entry((from, to)).or_insert_with(|| {
            let timeout = ArpTimeout { from, to, began };
            cx.schedule(began + REQUEST_INTERVAL, Step::Arp(timeout).into());
            let held = VecDeque::new();
            Resolution { began, held }
        });
        if resolution.held.len() == HELD_MAX {
            resolution.held.pop_front();
        }
        resolution.held.push_back(flight);
    }

    /// Repeats the request, or gives up. Returns the two hosts if the request is answered.
    pub(super) fn on_timeout(
        &mut self,
        cx: &mut Context<'_, P>,
        timeout: ArpTimeout,
    ) -> Option<(usize, usize)> {
        let ArpTimeout { from, to, began } = timeout;
        if self.0.get(&(from, to))?.began != began {
            return None;
        }
        if cx.now.since(began) >= REQUEST_INTERVAL * REQUESTS_MAX {
            self.0.remove(&(from, to));
            None
        } else if cx.network.is_open(from, to) {
            Some((from, to))
        } else {
            cx.schedule(cx.now + REQUEST_INTERVAL, Step::Arp(timeout).into());
            None
        }
    }

    /// Ends a search, and returns the datagrams that it held.
    pub(super) fn release(&mut self, from: usize, to: usize) -> VecDeque<Flight<P>> {
        let resolution = self.0.remove(&(from, to));
        resolution.map_or_default(|resolution| resolution.held)
    }

    /// Drops the searches of a host.
    pub(super) fn abandon(&mut self, host: usize) {
        self.0.retain(|&(from, _), _| from != host);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::World;

    #[test]
    fn held_datagrams_leave_with_the_next_request_or_are_dropped_after_the_third() {
        for (down_millis, held_seconds, leave) in
            [(500, 1, true), (1500, 2, true), (2500, 3, false)]
        {
            let mut world = World::cluster(1, 2);
            world.network.unplug(0);
            let holds =
                world.run_until(Duration::from_secs(5), |it| !it.transport.arp.0.is_empty());
            holds.expect("the node sends a ping");
            let began = world.now;
            // From now on, only the kernel sends.
            world.pause(0);
            world.pause(1);
            world.run_for(Duration::from_millis(down_millis));
            world.network.mend();
            world.run_until(Duration::from_secs(5), |it| it.transport.arp.0.is_empty());
            assert_eq!(world.now.since(began), Duration::from_secs(held_seconds));
            world.run_for(Duration::from_millis(10));
            assert_eq!(!world.nodes[1].process_mut().inbox.is_empty(), leave);
        }
    }
}
