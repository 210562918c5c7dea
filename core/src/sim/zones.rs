//! Failure zones: the delay between them, and the bytes that cross their borders.

use std::time::Duration;

use super::protocol::Protocol;
use super::world::World;

/// Hosts are assigned to the zones in turn, so the first nodes are spread evenly.
#[derive(Clone, Debug)]
pub(super) struct Zones {
    count: usize,
    one_way: Duration,
    /// The bytes that hosts have sent to other zones, whether or not they arrived.
    pub(super) bytes_between: u64,
}

impl Default for Zones {
    fn default() -> Self {
        Self::new(1, Duration::ZERO)
    }
}

impl Zones {
    pub(super) fn new(count: usize, round_trip: Duration) -> Self {
        Self {
            count,
            one_way: round_trip / 2,
            bytes_between: 0,
        }
    }

    /// What a packet's delay gains if it leaves its zone.
    pub(super) fn delay(&self, from: usize, to: usize) -> Duration {
        if self.are_apart(from, to) {
            self.one_way
        } else {
            Duration::ZERO
        }
    }

    /// Divides hosts into those of the first zone and the others. No zone has more hosts or more
    /// permanent voters than the first, so its loss is the worst.
    pub(super) fn first_and_others(&self, hosts: &[usize]) -> (Vec<usize>, Vec<usize>) {
        hosts.iter().partition(|&&host| !self.are_apart(host, 0))
    }

    fn are_apart(&self, a: usize, b: usize) -> bool {
        self.count > 1 && a % self.count != b % self.count
    }
}

impl<P: Protocol> World<P> {
    /// Counts bytes that a host has sent. `to` is `None` if no host has the destination address.
    pub(super) fn count_sent(&mut self, from: usize, to: Option<usize>, bytes: u64) {
        self.nodes[from].sent.bytes += bytes;
        let zones = &mut self.network.zones;
        if to.is_some_and(|to| zones.are_apart(from, to)) {
            zones.bytes_between += bytes;
        }
    }
}
