//! Limits the inbound handshakes and connections of one port.
//!
//! A client's address may be forged until QUIC has validated it, so an unvalidated client counts
//! against no per-source limit. Under load, such a client gets a QUIC Retry, for which the server keeps
//! no state. A failed handshake keeps counting against the limits for a moment, which bounds the rate
//! of failures as well as their number.

use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use dashmap::DashMap;
use quinn::{Connection, ConnectionError, Endpoint, Incoming};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::host::runtime::timeout::within;
use crate::links::quic::canonical;
use crate::security::Limits;
use crate::view::stats::{Counter, LimitStats};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
const FAILURE_PENALTY: Duration = Duration::from_millis(250);
/// Handshakes from one IP address and port. A node needs one or two.
const HANDSHAKES_PER_SOCKET_MAX: u32 = 8;

/// What is counted. Entries exist only while their count is above zero.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Key {
    Handshakes,
    SourceHandshakes(IpAddr),
    SocketHandshakes(SocketAddr),
    SourceConnections(IpAddr),
}

#[derive(Debug)]
pub(crate) struct Gate {
    pub(super) limits: Limits,
    handshakes: Arc<Semaphore>,
    counts: Arc<DashMap<Key, u32>>,
    retries: Counter,
    handshakes_ignored: Counter,
    handshakes_delayed: Counter,
    connections_refused: Counter,
    pub(super) messages_limited: Counter,
}

/// Adds one to a count for as long as it exists.
#[derive(Debug)]
pub(crate) struct Place {
    counts: Arc<DashMap<Key, u32>>,
    key: Key,
}

/// A handshake that may begin.
pub(crate) struct Arrival {
    pub(crate) address: SocketAddr,
    incoming: Incoming,
    permit: OwnedSemaphorePermit,
    places: Vec<Place>,
}

impl Gate {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            limits,
            handshakes: Arc::new(Semaphore::new(limits.handshakes.clamp(1, 1 << 20) as usize)),
            counts: Arc::default(),
            retries: Counter::default(),
            handshakes_ignored: Counter::default(),
            handshakes_delayed: Counter::default(),
            connections_refused: Counter::default(),
            messages_limited: Counter::default(),
        }
    }

    /// The next client that is within the limits; `None` when the endpoint has closed.
    pub(crate) async fn next(&self, endpoint: &Endpoint) -> Option<Arrival> {
        loop {
            // `accept` does not yield while clients are waiting, so yield here to keep a flood from
            // starving the driver.
            tokio::task::coop::consume_budget().await;
            let incoming = endpoint.accept().await?;
            let address = canonical(incoming.remote_address());
            let is_validated = incoming.remote_address_validated();
            let Some(places) = self.places(address, is_validated) else {
                if is_validated {
                    self.handshakes_ignored.add();
                    incoming.ignore();
                } else {
                    self.retries.add();
                    // Fails only for a validated address.
                    let _ = incoming.retry();
                }
                continue;
            };
            if self.handshakes.available_permits() == 0 {
                self.handshakes_delayed.add();
            }
            let permit = self.handshakes.clone().acquire_owned().await.ok()?;
            return Some(Arrival {
                address,
                incoming,
                permit,
                places,
            });
        }
    }

    /// Counts an authenticated connection, unless its IP address has too many. The members of a fleet
    /// often share one IPv6 /64, so that is no source here.
    pub(super) fn connection(&self, address: SocketAddr) -> Option<Place> {
        let key = Key::SourceConnections(address.ip());
        let place = self.take(key, self.limits.connections_per_source);
        if place.is_none() {
            self.connections_refused.add();
        }
        place
    }

    pub(crate) fn stats(&self) -> LimitStats {
        let permits = self.limits.handshakes.clamp(1, 1 << 20) as usize;
        LimitStats {
            handshakes_open: (permits - self.handshakes.available_permits()) as u64,
            retries: self.retries.value(),
            handshakes_ignored: self.handshakes_ignored.value(),
            handshakes_delayed: self.handshakes_delayed.value(),
            connections_refused: self.connections_refused.value(),
            messages_limited: self.messages_limited.value(),
        }
    }

    fn places(&self, address: SocketAddr, is_validated: bool) -> Option<Vec<Place>> {
        let per_source = self.limits.handshakes_per_source;
        if !is_validated {
            let limit = (self.limits.handshakes / 4).min(per_source);
            return Some(vec![self.take(Key::Handshakes, limit)?]);
        }
        Some(vec![
            self.take(Key::SocketHandshakes(address), HANDSHAKES_PER_SOCKET_MAX)?,
            self.take(Key::SourceHandshakes(source(address)), per_source)?,
            self.take(Key::Handshakes, u32::MAX)?,
        ])
    }

    fn take(&self, key: Key, limit: u32) -> Option<Place> {
        let mut count = self.counts.entry(key).or_default();
        (*count < limit.max(1)).then(|| {
            *count += 1;
            let counts = self.counts.clone();
            Place { counts, key }
        })
    }
}

impl Arrival {
    /// Runs the handshake, with the usual timeout multiplied by `slowdown`. `on_failure` gets the
    /// error, or `None` after a timeout.
    pub(crate) async fn handshake(
        self,
        slowdown: u32,
        on_failure: impl FnOnce(Option<ConnectionError>),
    ) -> Option<Connection> {
        let outcome = within(HANDSHAKE_TIMEOUT * slowdown, self.incoming.into_future()).await;
        drop(self.permit);
        match outcome.transpose() {
            Ok(Some(connection)) => return Some(connection),
            failed => on_failure(failed.err()),
        }
        tokio::time::sleep(FAILURE_PENALTY).await;
        drop(self.places);
        None
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        self.counts.remove_if_mut(&self.key, |_, count| {
            *count -= 1;
            *count == 0
        });
    }
}

/// The source that a handshake counts against. For IPv6 that is the /64, because one host commonly
/// controls all of it.
fn source(address: SocketAddr) -> IpAddr {
    match address.ip() {
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() >> 64 << 64).into(),
        ip => ip,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_limited_and_its_entry_is_removed_afterwards() {
        let gate = Gate::new(Limits::default());
        let fill = |address: &dyn Fn(u16) -> String, is_validated| -> Vec<_> {
            let take = |n| gate.places(address(n).parse().unwrap(), is_validated);
            (1..1000).filter_map(take).collect()
        };
        let forged = fill(&|_| "10.0.0.1:1".into(), false);
        let one_socket = fill(&|_| "10.0.0.1:1".into(), true);
        let one_host = fill(&|n| format!("10.0.0.2:{n}"), true);
        let one_network = fill(&|n| format!("[fd00::{n}]:1"), true);
        let held = [forged, one_socket, one_host, one_network];
        assert_eq!(held.each_ref().map(Vec::len), [64, 8, 64, 64]);
        drop(held);
        assert!(gate.counts.is_empty());
    }

    #[test]
    fn connections_are_limited_by_host_and_not_by_subnet() {
        let gate = Gate::new(Limits::default());
        let held = ["10.0.0.1:N", "[fd00::1]:N", "[fd01::N]:1"].map(|pattern| {
            let addresses = (1..=300).map(|n| pattern.replace('N', &n.to_string()));
            let places = addresses.filter_map(|address| gate.connection(address.parse().unwrap()));
            places.collect::<Vec<_>>()
        });
        assert_eq!(held.each_ref().map(Vec::len), [256, 256, 300]);
    }
}
