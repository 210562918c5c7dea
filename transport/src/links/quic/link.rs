//! An authenticated connection to one peer, carrying one packet per datagram or stream.
//!
//! Sending never blocks. A malformed packet is counted and dropped, and the connection stays open.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use convoke_core::message::ClusterTag;
use convoke_core::{Class, Contact, Instant, NodeId, Target, codec};
use futures_util::{Stream, stream};
use quinn::{ConnectionError, RecvStream, SendDatagramError, VarInt};
use tokio::time::timeout;

use crate::links::quic::liveness::Liveness;
use crate::links::quic::peers::Admitted;
use crate::links::quic::{address_of, errors};
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::net::failure::{Cause, Failure};

/// Time limit for writing or reading one packet on a stream.
const STREAM_TIMEOUT: Duration = Duration::from_secs(5);

/// The application error code with which this node closes a connection. A reason phrase accompanies
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Close {
    /// The node is stopping.
    Shutdown = 0,
    /// The peer is not the node that was dialed.
    OtherNode = 1,
    /// Another connection to the same peer is kept.
    Duplicate = 2,
    /// The peer left or was removed.
    Gone = 3,
    /// The pool, or this peer's share of it, is full.
    Crowded = 4,
    /// The peer's certificate has no valid node name.
    Unnamed = 5,
    /// The peer was declared failed.
    Failed = 6,
    /// The peer's certificate is no longer accepted.
    Rejected = 7,
    /// This node has a new certificate.
    Renewed = 8,
    /// The peer's address has too many connections.
    SourceLimit = 9,
}

impl Close {
    /// Whether the peer closed the connection with this code.
    pub(crate) fn ended(self, error: &ConnectionError) -> bool {
        let code = VarInt::from_u32(self as u32);
        matches!(error, ConnectionError::ApplicationClosed(close) if close.error_code == code)
    }
}

/// A gossip connection. It may have closed since it was taken from the pool.
#[derive(Debug)]
pub(crate) struct Link {
    connection: Admitted,
    contact: Contact,
    dialed: Option<Target>,
    /// The peer's advertised address, if a dial to it failed. This connection then carries the packets
    /// for that address.
    replaces: OnceLock<SocketAddr>,
    /// The cluster tag of the last gossip packet received, or `u64::MAX` before the first packet.
    cluster: AtomicU64,
    closed: AtomicBool,
    /// Why this node has closed the connection, if it has.
    closed_as: OnceLock<Close>,
    liveness: Liveness,
    /// The value of [`Self::arrivals`] when the first unanswered packet was sent.
    datagrams_seen: AtomicU64,
}

impl Link {
    /// Wraps a connection after its handshake. `dialed` is the target of an outgoing connection.
    pub(crate) fn new(
        connection: Admitted,
        contact: Contact,
        dialed: Option<Target>,
        local: NodeId,
        now: Instant,
    ) -> Self {
        let initiator = if dialed.is_some() {
            local
        } else {
            contact.id()
        };
        Self {
            connection,
            contact,
            dialed,
            replaces: OnceLock::new(),
            cluster: AtomicU64::new(u64::MAX),
            closed: AtomicBool::new(false),
            closed_as: OnceLock::new(),
            liveness: Liveness::new(initiator, now),
            datagrams_seen: AtomicU64::new(0),
        }
    }

    /// The peer's certified name and source address.
    pub(crate) fn contact(&self) -> &Contact {
        &self.contact
    }

    /// Whether this connection can carry packets for `address`.
    pub(crate) fn leads_to(&self, address: SocketAddr) -> bool {
        self.contact.address == address
            || self.dialed.as_ref().map(address_of) == Some(address)
            || self.replaces.get() == Some(&address)
    }

    /// Uses this connection for the peer's advertised address, unless it already stands in for
    /// another address.
    pub(crate) fn replace(&self, advertised: SocketAddr) {
        if !self.leads_to(advertised) {
            self.replaces.get_or_init(|| advertised);
        }
    }

    /// Whether the peer's last packet had this cluster tag. This tells a member from a joiner with
    /// the same name, whose packets have another tag.
    pub(crate) fn is_in_cluster(&self, tag: ClusterTag) -> bool {
        self.cluster.load(Ordering::Relaxed) == u64::from(tag.0)
    }

    /// Makes [`Self::is_in_cluster`] false until the next packet.
    pub(crate) fn forget_cluster(&self) {
        self.cluster.store(u64::MAX, Ordering::Relaxed);
    }

    pub(crate) fn is_open(&self) -> bool {
        !self.closed.load(Ordering::Relaxed)
    }

    pub(crate) fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    /// A secret that only the two ends of this connection can derive.
    pub(crate) fn export(&self, label: &[u8], context: &[u8]) -> Option<[u8; 32]> {
        let mut secret = [0; 32];
        let exported = self
            .connection
            .export_keying_material(&mut secret, label, context);
        exported.ok().map(|()| secret)
    }

    /// QUIC's estimate of the round-trip time.
    pub(crate) fn rtt(&self) -> Duration {
        self.connection.rtt()
    }

    /// Marks the connection as no longer stale if any UDP datagram, even a bare acknowledgement, has
    /// arrived since the first unanswered packet was sent.
    pub(crate) fn refresh_liveness(&self, now: Instant) {
        if self.liveness.is_stale(now)
            && self.datagrams_seen.load(Ordering::Relaxed) != self.arrivals()
        {
            self.liveness.on_traffic(now);
        }
    }

    /// The number of UDP datagrams received on this connection.
    fn arrivals(&self) -> u64 {
        self.connection.stats().udp_rx.datagrams
    }

    pub(crate) fn close(&self, why: Close, reason: &str) {
        self.closed.store(true, Ordering::Relaxed);
        self.closed_as.get_or_init(|| why);
        self.connection
            .close(VarInt::from_u32(why as u32), reason.as_bytes());
    }

    /// Whether either node has closed all its connections to the other, so that an answer in transit
    /// is lost.
    pub(crate) fn is_severed(&self, ended: &ConnectionError) -> bool {
        [Close::Gone, Close::Failed]
            .iter()
            .any(|why| why.ended(ended) || self.closed_as.get() == Some(why))
    }

    /// Waits until the streams of a closed connection have reported their packets and errors.
    pub(crate) async fn finish_streams(&self) {
        self.connection.finish_work().await;
    }

    /// Sends a packet without waiting. One that is too large for a datagram is sent on a stream.
    pub(crate) fn send(self: &Arc<Self>, shared: &Arc<Shared>, class: Class, bytes: Vec<u8>) {
        if self.liveness.on_sent(shared.clock.now()) {
            self.datagrams_seen
                .store(self.arrivals(), Ordering::Relaxed);
        }
        let fits = || {
            self.connection
                .max_datagram_size()
                .is_some_and(|max| bytes.len() <= max)
        };
        if class == Class::Reliable || !fits() {
            return self.send_stream(shared, bytes);
        }
        shared.counters.datagrams_sent.add();
        match self.connection.send_datagram(bytes.into()) {
            Ok(()) | Err(SendDatagramError::TooLarge) => {}
            Err(SendDatagramError::ConnectionLost(_)) => self.closed.store(true, Ordering::Relaxed),
            Err(SendDatagramError::UnsupportedByPeer | SendDatagramError::Disabled) => {
                shared.counters.sends_dropped.add();
            }
        }
    }

    fn send_stream(self: &Arc<Self>, shared: &Arc<Shared>, bytes: Vec<u8>) {
        let kilobytes = u32::try_from(bytes.len() / 1024 + 1).unwrap_or(u32::MAX);
        let Ok(permit) = shared.streams.clone().try_acquire_many_owned(kilobytes) else {
            shared.counters.sends_dropped.add();
            return;
        };
        shared.counters.streams_sent.add();
        let (link, task_shared) = (self.clone(), shared.clone());
        let work = self.connection.work();
        shared.tasks.spawn(async move {
            let _held = (permit, work);
            let failure = match timeout(STREAM_TIMEOUT * task_shared.slowdown(), link.write(&bytes))
                .await
            {
                Ok(Ok(())) => return,
                Ok(Err(failure)) => failure,
                Err(_) => Failure::new(link.contact.address, Cause::Unreachable, "did not respond"),
            };
            let target = link
                .dialed
                .clone()
                .unwrap_or(Target::Node(link.contact.clone()));
            task_shared
                .submit(Input::Unreachable { target, failure })
                .await;
        });
    }

    async fn write(&self, bytes: &[u8]) -> Result<(), Failure> {
        let lost = |error: &ConnectionError| self.failure(error);
        let mut stream = self
            .connection
            .open_uni()
            .await
            .map_err(|error| lost(&error))?;
        stream.write_all(bytes).await.map_err(|error| match error {
            quinn::WriteError::ConnectionLost(error) => lost(&error),
            other => Failure::new(
                self.contact.address,
                Cause::Unreachable,
                format!("ended a stream: {other}"),
            ),
        })?;
        // This fails only if the stream is already finished or reset, and it is neither.
        let _ = stream.finish();
        // Keep the stream until the peer has acknowledged all of it.
        let _ = stream.stopped().await;
        Ok(())
    }

    /// Reads streams until the connection ends, and returns the reason.
    pub(crate) async fn read(self: &Arc<Self>, shared: &Arc<Shared>) -> ConnectionError {
        let ended = loop {
            match self.connection.accept_uni().await {
                Ok(stream) => self.clone().receive_stream(shared, stream),
                Err(error) => break error,
            }
        };
        self.closed.store(true, Ordering::Relaxed);
        ended
    }

    /// The packets that arrive as datagrams, until the connection ends.
    pub(crate) fn datagrams(
        self: Arc<Self>,
        shared: Arc<Shared>,
    ) -> impl Stream<Item = Input> + Send {
        stream::unfold((self, shared), async |(link, shared)| {
            loop {
                let bytes = link.connection.read_datagram().await.ok()?;
                if let Some(input) = link.receive(&shared, Class::Datagram, &bytes) {
                    return Some((input, (link, shared)));
                }
            }
        })
    }

    /// The dialed target, if no packet has arrived from it. If the connection closes in that state, the
    /// dial counts as failed.
    pub(crate) fn refused_target(&self) -> Option<Target> {
        self.dialed.clone().filter(|_| !self.liveness.is_proven())
    }

    pub(crate) fn failure(&self, error: &ConnectionError) -> Failure {
        Failure {
            is_severed: self.is_severed(error),
            ..errors::failure(self.contact.address, error)
        }
    }

    fn receive_stream(self: Arc<Self>, shared: &Arc<Shared>, mut stream: RecvStream) {
        let task_shared = shared.clone();
        let work = self.connection.work();
        shared.tasks.spawn(async move {
            let (shared, _work) = (task_shared, work);
            let whole = stream.read_to_end(codec::PACKET_BYTES_MAX);
            let Ok(Ok(bytes)) = timeout(STREAM_TIMEOUT * shared.slowdown(), whole).await else {
                return;
            };
            if let Some(input) = self.receive(&shared, Class::Reliable, &bytes) {
                shared.submit(input).await;
            }
        });
    }

    fn decode(&self, class: Class, bytes: &[u8]) -> Result<Input, codec::DecodeError> {
        let from = self.contact.clone();
        if let Some(marker) = codec::decode_marker(bytes)? {
            return Ok(Input::Marker(from, marker));
        }
        Ok(match codec::decode_vote(bytes)? {
            Some(vote) => Input::Vote(from, Box::new(vote)),
            None => {
                let packet = codec::decode(bytes)?;
                self.cluster
                    .store(packet.cluster.0.into(), Ordering::Relaxed);
                Input::Packet {
                    from,
                    class,
                    packet,
                }
            }
        })
    }

    fn receive(&self, shared: &Shared, class: Class, bytes: &[u8]) -> Option<Input> {
        let now = shared.clock.now();
        self.liveness.on_received(now);
        shared.counters.packets_received.add();
        if !self.connection.allows_message(now) {
            shared.log_limited(self.contact.address, || {
                "exceeds limits.messages_per_peer, so packets are dropped".to_owned()
            });
            return None;
        }
        match self.decode(class, bytes) {
            Ok(input) => Some(input),
            Err(error) => {
                shared.counters.malformed.add();
                shared.log_limited(self.contact.address, || {
                    format!("sent an invalid packet, which was dropped: {error}")
                });
                None
            }
        }
    }
}
