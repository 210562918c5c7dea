//! The interface between the simulator and a membership protocol.
//!
//! [`Engine`](crate::Engine) and [`Baseline`](super::baseline::Baseline) both implement
//! [`Protocol`], so they run with the same network, faults and measurements. They share the types
//! for names, addresses and events, and differ in their packets.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crate::context::output::{Class, Event, Output, Signal, Target};
use crate::model::member::{Instance, Profile, Standing};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Contact;

/// A membership protocol as a state machine without I/O. After each input, the simulator calls
/// [`Protocol::poll`] until it returns [`Action::Wake`].
pub trait Protocol: Sized {
    /// The unit of transmission.
    type Packet: Clone + fmt::Debug;
    /// The protocol's settings.
    type Config: Clone + fmt::Debug;
    /// The stored state that survives a restart.
    type Memory: Clone + fmt::Debug;
    /// State that all nodes of a settled cluster share, so that a large member list is built only
    /// once.
    type Fleet;

    /// The stored state of a new node. `seed` supplies any random values in it.
    fn blank(seed: u128) -> Self::Memory;

    /// Starts a process from its node's stored state.
    fn start(
        config: &Self::Config,
        identity: &Identity,
        memory: &mut Self::Memory,
        seed: u64,
        now: Instant,
    ) -> Self;

    /// Builds the shared state of a settled cluster with these members.
    fn fleet(config: &Self::Config, profiles: &[Arc<Profile>], now: Instant) -> Self::Fleet;

    /// Creates a process that is an established member of `fleet` and knows all other members.
    fn settled(
        config: &Self::Config,
        fleet: &Self::Fleet,
        profile: &Arc<Profile>,
        memory: &mut Self::Memory,
        seed: u64,
        now: Instant,
    ) -> Self;

    /// Saves the state that remains on disk when the process stops.
    fn persist(&self, memory: &mut Self::Memory);

    /// Handles a received packet.
    fn handle_packet(&mut self, now: Instant, from: &Contact, class: Class, packet: Self::Packet);

    /// Runs the expired timers. An early call does nothing.
    fn handle_timeout(&mut self, now: Instant);

    /// Reports that a packet could not be delivered. That does not prove that the target failed.
    fn handle_unreachable(&mut self, now: Instant, to: &Target, cause: &'static str);

    /// Reports that a port check ([`Action::PortCheck`]) found the port closed.
    fn handle_refused(&mut self, _now: Instant, _at: &Contact) {}

    /// Reports that a peer closed its connection because it considers this node failed.
    fn handle_hung_up(&mut self, _now: Instant, _by: &Contact) {}

    /// Reports that sending is now blocked or unblocked, for protocols that model blocking sends.
    fn handle_blocked(&mut self, _now: Instant, _blocked: bool) {}

    /// Starts to join the cluster of `seed`.
    fn join(&mut self, now: Instant, seed: &Target);

    /// Starts a permanent graceful leave.
    fn leave(&mut self, now: Instant);

    /// Starts a graceful shutdown, after which the node may restart and rejoin. Defaults to
    /// [`Protocol::leave`].
    fn shut_down(&mut self, now: Instant) {
        self.leave(now);
    }

    /// Whether a restarted process rejoins from its stored state. Defaults to `false`.
    fn remembers() -> bool {
        false
    }

    /// The process as a Convoke engine, if it is one. The world then drives its voting.
    fn as_engine(&mut self) -> Option<&mut crate::Engine> {
        None
    }

    /// Returns the next action, or [`Action::Wake`] if none is queued.
    fn poll(&mut self, now: Instant) -> Action<Self::Packet>;

    /// Reports that the application has handled a [`Signal::Prepare`].
    fn prepared(&mut self, _now: Instant) {}

    /// Updates the stored state from a signal.
    fn remember(_memory: &mut Self::Memory, _signal: &Signal) {}

    /// Encodes and decodes a packet, to exercise the codec. By default it returns the packet
    /// unchanged.
    fn through_codec(_config: &Self::Config, _class: Class, packet: Self::Packet) -> Self::Packet {
        packet
    }

    /// The recorded state and version of a member, for the check that they never regress. Defaults
    /// to `None`, for protocols without such an order.
    fn standing_of(&self, _id: NodeId) -> Option<Standing> {
        None
    }

    /// The id of the process's cluster. Member versions are compared only within one cluster.
    /// Defaults to 0, for protocols without cluster ids.
    fn cluster(&self) -> u128 {
        0
    }

    /// The encoded size of a packet in bytes, without transport headers.
    fn packet_bytes(packet: &Self::Packet) -> usize;

    /// A hash of a packet's contents, for [`World::trace`](super::World::trace).
    fn packet_hash(_packet: &Self::Packet) -> u64 {
        0
    }

    /// A hash of the state that no [`Action`] shows, such as counters, for the same trace.
    fn diagnostics_hash(&self) -> u64 {
        0
    }

    /// How long a datagram waits for a connection. A handshake is also abandoned after this time if
    /// only datagrams are waiting for it. Defaults to zero.
    #[doc(alias = "dial timeout")]
    fn cold_timeout(_config: &Self::Config) -> Duration {
        Duration::ZERO
    }

    /// The transport that the protocol uses.
    fn carrier() -> Carrier;

    /// Number of live members in the process's list, including itself.
    fn size(&self) -> usize;

    /// A hash of the live members and their incarnations.
    fn digest(&self) -> u64;

    /// The state of a member, as this process sees it.
    fn health(&self, id: NodeId) -> Health;

    /// Checks the process's local invariants, such as queue limits. It must be cheap, because it
    /// runs after every step while checks are on.
    ///
    /// # Errors
    /// A description of the violated invariant.
    fn check(&self) -> Result<(), String>;

    /// Checks cached counts and hashes against the member list. It may visit every member.
    ///
    /// # Errors
    /// A description of the mismatch.
    fn check_sums(&self) -> Result<(), String> {
        Ok(())
    }
}

/// The identity of a starting process.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The node's name and gossip address.
    pub contact: Contact,
    /// Distinguishes this process from the node's other processes.
    pub instance: Instance,
    /// The start time in Unix milliseconds, by the host's clock.
    pub wall_ms: u64,
    /// The configured cluster name.
    pub cluster_name: Arc<str>,
    /// The node's tags.
    pub tags: std::collections::BTreeMap<String, String>,
}

/// An action that a process requests from the simulator.
#[derive(Clone, Debug)]
pub enum Action<P> {
    /// Send a packet.
    Transmit {
        /// The recipient.
        to: Target,
        /// Whether to use a datagram or a stream.
        class: Class,
        /// The packet.
        packet: P,
    },
    /// An output that only the Convoke engine has, such as a vote.
    Engine(Output),
    /// Run a port check of this member.
    PortCheck(Contact),
    /// Record an event.
    Event(Event),
    /// Handle a signal for the application.
    Signal(Signal),
    /// The process's record of this member has changed.
    Changed(NodeId),
    /// Call [`Protocol::handle_timeout`] at this time, if there is one. Always the last action.
    Wake(Option<Instant>),
}

/// The transport model, which determines delays, bytes and CPU time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Carrier {
    /// QUIC for datagrams and streams, with a handshake before the first packet, acknowledgements
    /// and encryption overhead.
    Quic,
    /// Plain UDP for datagrams, and a new TCP connection for each reliable exchange.
    UdpTcp,
}

/// A member's state, as one node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Health {
    /// Live and not suspected.
    Alive,
    /// Live and suspected.
    Suspect,
    /// Declared failed.
    Failed,
    /// Left gracefully.
    Left,
    /// Removed by an operator.
    Removed,
    /// Not in the member list: never known, or no longer listed.
    Unknown,
}

/// The simulated wall clock at [`Instant::ORIGIN`], in Unix milliseconds.
pub const EPOCH_MS: u64 = 1_782_120_000_000;

/// Converts a simulated instant to Unix milliseconds.
pub fn wall_ms(now: Instant) -> u64 {
    EPOCH_MS + u64::try_from(now.since(Instant::ORIGIN).as_millis()).unwrap_or(u64::MAX - EPOCH_MS)
}

/// How long a simulated stream tries to deliver a packet.
pub const STREAM_TIMEOUT: Duration = Duration::from_secs(10);
