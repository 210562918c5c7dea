//! Failure zones: the delay between them, and the bytes that cross their borders.

use std::time::Duration;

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

    /// Counts bytes that one host has sent to another.
    pub(super) fn count(&mut self, from: usize, to: usize, bytes: u64) {
        if self.are_apart(from, to) {
            self.bytes_between += bytes;
        }
    }

    fn are_apart(&self, a: usize, b: usize) -> bool {
        self.count > 1 && a % self.count != b % self.count
    }
}
