//! Every authenticated connection of a node, on both ports and in both directions.
//!
//! TLS checks a certificate once. This table checks it again when the node's credentials change and
//! when the certificate expires. If the check fails, the connection is closed with the reason. When
//! the node's own certificate changes, the table drains the connections that carry the former
//! certificate. The table also holds each peer's message budget.

use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use convoke_core::{Instant, NodeId, NodeName};
use dashmap::DashMap;
use quinn::{Connection, VarInt};
use rustls::pki_types::UnixTime;

use crate::host::runtime::tasks::Tasks;
use crate::identity::credentials::Credentials;
use crate::identity::rejection::Rejection;
use crate::identity::{self, TlsIdentity};
use crate::links::quic::drain::{self, Drain, Work};
use crate::links::quic::gate::{Gate, Place};
use crate::links::quic::link::Close;
use crate::links::quic::{canonical, errors};
use crate::security::Limits;
use crate::view::stats::Counter;

const NANOS_PER_SECOND: u64 = 1_000_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Port {
    Gossip,
    Rpc,
}

#[derive(Debug)]
pub(crate) struct Peers {
    identity: TlsIdentity,
    gates: [Gate; 2],
    /// By serial number. A memory address as the key would change the order from run to run.
    open: DashMap<u64, Weak<Entry>>,
    serial_next: AtomicU64,
    budgets: DashMap<(Port, NodeId), Arc<AtomicU64>>,
    /// Connections closed because the peer's certificate was no longer accepted.
    pub(crate) rejected: Counter,
}

/// An authenticated connection. It stays in the table until the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Admitted(Arc<Entry>);

#[derive(Debug)]
struct Entry {
    peers: Arc<Peers>,
    serial: u64,
    connection: Connection,
    port: Port,
    name: NodeName,
    /// When the peer's chain expires, in seconds since 1970.
    expires: AtomicU64,
    /// When the peer's message budget is fully refilled, in nanoseconds of the node's clock.
    budget: Arc<AtomicU64>,
    drain: Drain,
    _place: Option<Place>,
}

impl Peers {
    pub(crate) fn new(identity: TlsIdentity, limits: Limits) -> Self {
        Self {
            identity,
            gates: [(); 2].map(|()| Gate::new(limits)),
            open: DashMap::new(),
            serial_next: AtomicU64::default(),
            budgets: DashMap::new(),
            rejected: Counter::default(),
        }
    }

    pub(crate) fn gate(&self, port: Port) -> &Gate {
        &self.gates[port as usize]
    }

    /// Adds a connection to the table after its handshake, or refuses and closes it. An error is worded
    /// to follow the peer's address in a message.
    pub(crate) fn admit(
        self: &Arc<Self>,
        connection: Connection,
        port: Port,
    ) -> Result<Admitted, String> {
        let refuse = |code: Close, reason: &str| {
            connection.close(VarInt::from_u32(code as u32), reason.as_bytes());
            format!("was refused: {reason}")
        };
        let name = identity::peer_name(&connection);
        let name = name.map_err(|unnamed| refuse(Close::Unnamed, &unnamed.to_string()))?;
        let is_inbound = connection.side().is_server();
        let place = is_inbound.then(|| {
            let place = self
                .gate(port)
                .connection(canonical(connection.remote_address()));
            let reason = "too many connections from one address (limits.connections_per_source)";
            place.ok_or_else(|| refuse(Close::SourceLimit, reason))
        });
        let place = place.transpose()?;
        let budget = self.budgets.entry((port, name.id())).or_default().clone();
        let entry = Arc::new(Entry {
            peers: self.clone(),
            serial: self.serial_next.fetch_add(1, Relaxed),
            connection,
            port,
            name,
            expires: u64::MAX.into(),
            budget,
            drain: Drain::default(),
            _place: place,
        });
        self.open.insert(entry.serial, Arc::downgrade(&entry));
        // Read the credentials after the insertion, so that a change during the handshake is seen
        // either here or by the next review.
        let credentials = self.identity.credentials();
        if credentials.generation > 0 || credentials.pki.is_some() {
            entry
                .verify(&credentials)
                .map_err(|why| errors::describe_rejection(why, true))?;
        }
        Ok(Admitted(entry))
    }

    /// Verifies the connections whose certificate has expired, or every connection if `all` is set.
    /// Blocks.
    pub(crate) fn review(&self, all: bool) {
        let (credentials, now) = (self.identity.credentials(), UnixTime::now().as_secs());
        for Admitted(entry) in self.snapshot() {
            let is_due = all || entry.expires.load(Relaxed) < now;
            if is_due
                && entry.connection.close_reason().is_none()
                && let Err(why) = entry.verify(&credentials)
            {
                self.rejected.add();
                let (node, address) = (self.identity.name(), entry.connection.remote_address());
                let words = errors::describe_rejection(why, true);
                tracing::warn!(%node, "{} ({}) {words}", canonical(address), entry.name);
            }
        }
    }

    /// Whether [`Self::review`] would find an expired certificate.
    pub(crate) fn has_expired(&self) -> bool {
        let now = UnixTime::now().as_secs();
        (self.snapshot().iter()).any(|it| it.0.expires.load(Relaxed) < now)
    }

    /// Begins to drain the open connections, one by one within `spread`, so that their replacements
    /// carry this node's new certificate instead of the `former` one.
    pub(crate) fn renew(&self, tasks: &Tasks, former: &Credentials, spread: Duration) {
        let open: Vec<_> = self.open.iter().map(|entry| entry.clone()).collect();
        let pause = spread / u32::try_from(open.len() + 1).unwrap_or(u32::MAX);
        let (spawner, expires) = (tasks.clone(), drain::expiry(former));
        tasks.spawn(async move {
            let mut due = tokio::time::Instant::now();
            for entry in open {
                due += pause;
                tokio::time::sleep_until(due).await;
                if let Some(entry) = entry.upgrade() {
                    spawner.spawn(Admitted(entry).drain(expires));
                }
            }
        });
    }

    /// Drains a new connection that [`Self::renew`] may have missed, because the certificate changed
    /// during its handshake. `before` are the credentials from before the handshake.
    pub(crate) fn renew_late(&self, tasks: &Tasks, before: &Credentials, connection: &Admitted) {
        if !self.identity.credentials().presents_same(before) {
            tasks.spawn(connection.clone().drain(drain::expiry(before)));
        }
    }

    /// The number of open connections that are draining.
    pub(crate) fn draining(&self) -> usize {
        let is_draining = |it: &&Admitted| it.is_draining() && it.close_reason().is_none();
        self.snapshot().iter().filter(is_draining).count()
    }

    fn snapshot(&self) -> Vec<Admitted> {
        self.open
            .iter()
            .filter_map(|entry| entry.upgrade().map(Admitted))
            .collect()
    }
}

impl Admitted {
    /// The name in the peer's certificate.
    pub(crate) fn peer(&self) -> &NodeName {
        &self.0.name
    }

    /// Marks an exchange that a drain waits for.
    pub(crate) fn work(&self) -> Work {
        self.0.drain.work()
    }

    /// Whether new work must use another connection.
    pub(crate) fn is_draining(&self) -> bool {
        self.0.drain.has_begun()
    }

    /// Completes once [`Self::is_draining`]. Cancel safe.
    pub(crate) async fn draining(&self) {
        self.0.drain.begun().await;
    }

    /// Waits for the exchanges in progress, for as long as a drain would.
    pub(crate) async fn finish_work(&self) {
        self.0.drain.run(self.0.port, None).await;
    }

    async fn drain(self, expires: Option<u64>) {
        tokio::select! {
            () = self.0.drain.run(self.0.port, expires) => self.close(
                VarInt::from_u32(Close::Renewed as u32),
                b"reconnect: the node has new credentials",
            ),
            _ = self.closed() => {}
        }
    }

    /// Whether one more message is within the peer's budget. A refusal is counted.
    pub(crate) fn allows_message(&self, now: Instant) -> bool {
        let gate = self.0.peers.gate(self.0.port);
        let is_allowed = spend(&self.0.budget, gate.limits.messages_per_peer, now);
        if !is_allowed {
            gate.messages_limited.add();
        }
        is_allowed
    }

    /// Waits until one more message is within the peer's budget.
    pub(crate) async fn pace(&self, now: impl Fn() -> Instant) {
        let rate = self.0.peers.gate(self.0.port).limits.messages_per_peer;
        let mut is_allowed = self.allows_message(now());
        while !is_allowed {
            tokio::time::sleep(Duration::from_secs(1) / rate.max(1)).await;
            is_allowed = spend(&self.0.budget, rate, now());
        }
    }
}

impl Deref for Admitted {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.0.connection
    }
}

impl Entry {
    /// Closes the connection if the peer's chain is not accepted.
    fn verify(&self, credentials: &Credentials) -> Result<(), Rejection> {
        let verified = credentials.verify(&identity::peer_chain(&self.connection));
        let expires = verified.inspect_err(|why| {
            self.connection.close(
                VarInt::from_u32(Close::Rejected as u32),
                why.to_string().as_bytes(),
            );
        })?;
        self.expires.store(expires.unwrap_or(u64::MAX), Relaxed);
        Ok(())
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.peers.open.remove(&self.serial);
        drop(std::mem::take(&mut self.budget));
        let key = (self.port, self.name.id());
        self.peers
            .budgets
            .remove_if(&key, |_, budget| Arc::strong_count(budget) == 1);
    }
}

/// The generic cell rate algorithm: `rate` messages per second, with a burst of one second.
fn spend(whole_at: &AtomicU64, rate: u32, now: Instant) -> bool {
    let now = now.as_micros().saturating_mul(1000);
    let cost = NANOS_PER_SECOND / u64::from(rate.max(1));
    let spent =
        |at: u64| Some(at.max(now).saturating_add(cost)).filter(|at| at - now <= NANOS_PER_SECOND);
    whole_at.try_update(Relaxed, Relaxed, spent).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_budget_allows_one_second_at_once_and_refills_at_its_rate() {
        let budget = AtomicU64::default();
        let allowed = |millis| {
            let now = Instant::ORIGIN + Duration::from_millis(millis);
            (0..1000).filter(|_| spend(&budget, 100, now)).count()
        };
        assert_eq!([0, 0, 100, 60_000].map(allowed), [100, 0, 10, 100]);
    }
}
