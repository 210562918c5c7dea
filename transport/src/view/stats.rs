//! A node's counters and gauges. [`metrics`](crate::metrics) has their Prometheus form.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use convoke_core::output::EventKind;
use convoke_core::{Event, Stats};

/// A snapshot from [`Node::stats`](crate::Node::stats). Fields are totals since the node started,
/// unless they are described as current values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeStats {
    /// The protocol engine's counters. They may lag by about a second.
    pub engine: Stats,
    /// The current local health score (Lifeguard), from 0 (healthy) to
    /// [`awareness_max`](crate::EngineConfig::awareness_max).
    #[doc(alias = "local health")]
    pub awareness: u32,
    /// The current factor by which overload control stretches timeouts and intervals, from 1 (no
    /// overload) to 32.
    pub slowdown: u32,
    /// How late the engine's timers currently are, on average. It is like
    /// [`Engine::timer_lateness`](convoke_core::Engine::timer_lateness), but a single pause does not count.
    pub timer_lateness: Duration,
    /// Gossip connections that are currently open.
    pub connections: u64,
    /// Members to which this node currently holds a TCP connection for crash hints, up to four.
    pub crash_hint_connections: u64,
    /// Attempts to open a gossip connection.
    pub dials: u64,
    /// Failed attempts to open a gossip connection.
    pub dials_failed: u64,
    /// Failed inbound handshakes on the gossip port.
    pub handshakes_refused: u64,
    /// Gossip packets sent as QUIC datagrams.
    pub datagrams_sent: u64,
    /// Gossip packets sent on QUIC streams.
    pub streams_sent: u64,
    /// Gossip packets received, as datagrams or on streams.
    pub packets_received: u64,
    /// Gossip packets dropped before sending, because a queue or buffer was full or a dial took too
    /// long.
    pub sends_dropped: u64,
    /// Sends to silent hosts that [`Udp`](crate::Udp) skipped, because a socket's buffer was half full.
    pub sends_withheld: u64,
    /// Port checks and host checks that were skipped because too many were in progress.
    pub port_checks_dropped: u64,
    /// Received gossip packets that could not be decoded.
    pub malformed: u64,
    /// How often the limits of the gossip port applied.
    pub gossip_limits: LimitStats,
    /// How often the limits of the RPC port applied.
    pub rpc_limits: LimitStats,
    /// Connections closed because the peer's certificate was revoked, expired or retired.
    pub connections_revoked: u64,
    /// Packets with a removal from a node that is not permitted to remove members.
    pub removals_unconfirmed: u64,
    /// Inbound handshakes on the gossip port, successful or not.
    pub handshakes_received: u64,
    /// UDP payload sent from both ports, in bytes.
    pub bytes_sent: u64,
    /// UDP payload received on both ports, in bytes.
    pub bytes_received: u64,
    /// Events by kind.
    pub events: EventCounts,
    /// The joins among those events whose member [may vote](crate::MemberView::may_vote).
    pub voter_joins: u64,
    /// Inputs that are currently waiting for the engine.
    pub inputs_queued: u64,
    /// Membership updates that are currently being gossiped.
    pub rumors_queued: u64,
    /// Dials that are currently running or waiting.
    pub dials_queued: u64,
    /// Gossip stream data that is currently unacknowledged, in bytes.
    pub stream_buffer_bytes: u64,
    /// Whether writes to the data directory fail or hang: see
    /// [`Node::storage_problem`](crate::Node::storage_problem).
    pub storage_failing: bool,
    /// The key-value state, user events, queries and calls.
    pub services: ServiceStats,
}

/// Counts of the [services](crate::services) since the node started, and some current values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceStats {
    /// Keys that this node stores now.
    pub kv_keys: u64,
    /// The current size of those keys and their values, in bytes, as counted towards the size
    /// limit.
    pub kv_bytes: u64,
    /// Values that a concurrent write overwrote.
    pub kv_conflicts: u64,
    /// Replicated updates that were refused at the hard size limit.
    pub kv_refused: u64,
    /// Whether the last write to the key-value log failed.
    pub storage_failing: bool,
    /// User events delivered.
    pub user_events: u64,
    /// User events that were missed and could not be repaired.
    pub user_events_missed: u64,
    /// Queries received, other than `ping`.
    pub queries: u64,
    /// Calls accepted from other members.
    pub calls: u64,
    /// Calls refused because the node was busy or draining, or the caller was not a member.
    pub calls_refused: u64,
    /// Connections that are open or being opened now.
    pub connections: u64,
    /// Failed attempts to connect to a member's RPC port.
    pub dials_failed: u64,
    /// Bytes of the messages queued for peers, not counting calls.
    pub bytes_sent: u64,
    /// Messages dropped because a queue was full or the peer was gone.
    pub messages_dropped: u64,
    /// Messages that could not be decoded.
    pub messages_malformed: u64,
    /// Writes, events, queries and calls that the [drain](crate::Node::drain) abandoned, and events
    /// abandoned by a halt or a change of cluster. A drain whose only unfinished work was the handoff
    /// of its data counts as 1.
    pub abandoned: u64,
}

/// The number of [`Event`]s of each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventCounts([u64; EventKind::ALL.len()]);

impl EventCounts {
    /// Every kind, such as `member_failed`, with its count.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, u64)> {
        EventKind::ALL
            .map(EventKind::as_str)
            .into_iter()
            .zip(self.0)
    }

    pub(crate) fn add(&mut self, event: &Event) {
        self.0[event.kind() as usize] += 1;
    }
}

/// How often the [`Limits`](crate::security::Limits) of one port applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LimitStats {
    /// Inbound handshakes in progress now.
    pub handshakes_open: u64,
    /// Clients that had to prove their address with a QUIC Retry.
    pub retries: u64,
    /// Handshakes that waited because the port had too many.
    pub handshakes_delayed: u64,
    /// Handshake attempts ignored because their source had too many.
    pub handshakes_ignored: u64,
    /// Connections closed because their source had too many.
    pub connections_refused: u64,
    /// Messages dropped or delayed because their sender exceeded its rate.
    pub messages_limited: u64,
}

/// The transport's counters, which any task may update.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) dials: Counter,
    pub(crate) dials_failed: Counter,
    pub(crate) handshakes_refused: Counter,
    pub(crate) datagrams_sent: Counter,
    pub(crate) streams_sent: Counter,
    pub(crate) packets_received: Counter,
    pub(crate) sends_dropped: Counter,
    pub(crate) port_checks_dropped: Counter,
    pub(crate) malformed: Counter,
    pub(crate) handshakes_received: Counter,
    pub(crate) removals_unconfirmed: Counter,
    pub(crate) dials_queued: Gauge,
    pub(crate) crash_hint_connections: AtomicU64,
}

/// A monotonic counter.
#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn value(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A current value.
#[derive(Debug, Default)]
pub(crate) struct Gauge(AtomicU64);

impl Gauge {
    pub(crate) fn set(&self, value: usize) {
        self.0.store(value as u64, Ordering::Relaxed);
    }
}

impl Counters {
    /// Adds these counters to what the driver published.
    pub(crate) fn complete(&self, published: NodeStats) -> NodeStats {
        NodeStats {
            dials: self.dials.value(),
            dials_failed: self.dials_failed.value(),
            handshakes_refused: self.handshakes_refused.value(),
            datagrams_sent: self.datagrams_sent.value(),
            streams_sent: self.streams_sent.value(),
            packets_received: self.packets_received.value(),
            sends_dropped: self.sends_dropped.value(),
            port_checks_dropped: self.port_checks_dropped.value(),
            malformed: self.malformed.value(),
            handshakes_received: self.handshakes_received.value(),
            dials_queued: self.dials_queued.0.load(Ordering::Relaxed),
            crash_hint_connections: self.crash_hint_connections.load(Ordering::Relaxed),
            removals_unconfirmed: self.removals_unconfirmed.value(),
            ..published
        }
    }
}
