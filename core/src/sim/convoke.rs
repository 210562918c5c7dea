//! The engine's [`Protocol`] implementation, and the world's engine-specific operations.

use std::sync::Arc;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64;

use super::protocol::{Action, Carrier, EPOCH_MS, Health, Identity, Protocol};
use super::trace::hash_debug;
use super::voting::Payload;
use super::world::World;
use crate::context::output::{
    Class, ForceLeaveError, JoinError, Membership, Output, Signal, Target, Transmit,
};
use crate::engine::{Departure, Engine, KnownPeer, Start};
use crate::members::Roster;
use crate::members::absentees::Absentees;
use crate::model::config::Config;
use crate::model::member::{Admission, Incarnation, Life, Profile, Standing, State};
use crate::model::name::{NodeId, NodeName};
use crate::model::release::{AnnouncedState, Version};
use crate::model::time::Instant;
use crate::voting::Removal;
use crate::wire::codec::{self, HEADER_BYTES, PACKET_BYTES_MAX, message_bytes};
use crate::wire::message::{ClusterId, Contact, Message, Packet, Rumor};

/// A simulated engine's stored state: the contents of its data directory.
#[derive(Clone, Debug)]
pub struct Memory {
    /// The stored membership.
    pub membership: Membership,
    /// The address book.
    pub contacts: Vec<KnownPeer>,
    /// The tombstones of removed members.
    pub tombstones: Vec<(NodeId, Admission)>,
}

/// The member list that all engines of a settled cluster share.
#[derive(Debug)]
pub struct Fleet(Roster);

/// The cluster id of a settled cluster.
const SETTLED: ClusterId = ClusterId(7);

impl Memory {
    /// The state of a new node that founds `cluster`.
    pub fn blank(cluster: ClusterId) -> Self {
        Self {
            membership: Membership::founding(cluster, Incarnation(EPOCH_MS), false),
            contacts: Vec::new(),
            tombstones: Vec::new(),
        }
    }
}

/// The initial profile of a process.
pub(super) fn profile(identity: &Identity) -> Arc<Profile> {
    Arc::new(Profile {
        name: identity.contact.name.clone(),
        life: Life {
            admission: Admission(1),
            incarnation: Incarnation(identity.wall_ms),
        },
        instance: identity.instance,
        address: identity.contact.address,
        rpc_port: identity.contact.address.port() + 1000,
        version: env!("CARGO_PKG_VERSION").into(),
        side: None,
        tags: (&identity.tags).into(),
    })
}

pub(super) fn worker_version() -> Version {
    Version::local(AnnouncedState {
        is_worker: true,
        ..AnnouncedState::default()
    })
}

fn start(profile: &Profile, cluster_name: Arc<str>, memory: &Memory) -> Start {
    Start {
        name: profile.name.clone(),
        address: profile.address,
        rpc_port: profile.rpc_port,
        instance: profile.instance,
        version: profile.version.clone(),
        tags: profile.tags.to_map(),
        cluster_name,
        membership: memory.membership.clone(),
        contacts: memory.contacts.clone(),
        tombstones: memory.tombstones.clone(),
    }
}

impl Protocol for Engine {
    type Packet = Packet;
    type Config = Config;
    type Memory = Memory;
    type Fleet = Fleet;

    fn blank(seed: u128) -> Memory {
        Memory::blank(ClusterId(seed))
    }

    fn start(
        config: &Config,
        identity: &Identity,
        memory: &mut Memory,
        seed: u64,
        now: Instant,
    ) -> Self {
        let persisted = memory.membership.incarnation.0;
        memory.membership.incarnation = Incarnation(identity.wall_ms.max(persisted + 1));
        let start = start(&profile(identity), identity.cluster_name.clone(), memory);
        Self::new(config.clone(), start, seed, now)
    }

    fn fleet(config: &Config, profiles: &[Arc<Profile>], now: Instant) -> Fleet {
        let mut roster = Roster::new(config);
        for profile in profiles {
            roster.apply(now, &Rumor::Alive(profile.clone()));
        }
        Fleet(roster)
    }

    fn settled(
        config: &Config,
        fleet: &Fleet,
        profile: &Arc<Profile>,
        memory: &mut Memory,
        seed: u64,
        now: Instant,
    ) -> Self {
        memory.membership = Membership {
            admitted: true,
            ..Membership::founding(SETTLED, profile.life.incarnation, false)
        };
        let start = start(profile, "convoke".into(), memory);
        Self::new(config.clone(), start, seed, now).among(fleet.0.clone(), now)
    }

    fn persist(&self, memory: &mut Memory) {
        memory.contacts = self.known_peers();
        memory.tombstones = self.tombstones();
    }

    fn handle_packet(&mut self, now: Instant, from: &Contact, class: Class, packet: Packet) {
        Self::handle_packet(self, now, from, class, packet);
    }

    fn handle_timeout(&mut self, now: Instant) {
        Self::handle_timeout(self, now);
    }

    fn handle_unreachable(&mut self, now: Instant, to: &Target, cause: &'static str) {
        Self::handle_unreachable(self, now, to, cause);
    }

    fn handle_refused(&mut self, now: Instant, at: &Contact) {
        Self::handle_refused(self, now, at);
    }

    fn handle_hung_up(&mut self, now: Instant, by: &Contact) {
        Self::handle_hung_up(self, now, by);
    }

    fn join(&mut self, now: Instant, seed: &Target) {
        // The error is ignored: if the join cannot start, the node simply does not become a member.
        let _ = Self::join(self, now, seed.clone());
    }

    fn leave(&mut self, now: Instant) {
        // An error means that the node is alone, so there is no cluster to leave.
        let _ = Self::leave(self, now, Departure::Leave);
    }

    fn shut_down(&mut self, now: Instant) {
        let _ = Self::leave(self, now, Departure::Shutdown);
    }

    fn as_engine(&mut self) -> Option<&mut Self> {
        Some(self)
    }

    fn remembers() -> bool {
        true
    }

    fn poll(&mut self, _now: Instant) -> Action<Packet> {
        match self.poll_output() {
            Output::Transmit(Transmit {
                to, class, packet, ..
            }) => Action::Transmit { to, class, packet },
            Output::PortCheck(contact) => Action::PortCheck(contact),
            Output::Event(event) => Action::Event(event),
            // The other protocols remove nobody.
            ended @ Output::Signal(Signal::RemovalEnded(..)) => Action::Engine(ended),
            Output::Signal(signal) => Action::Signal(signal),
            Output::Changed(id) => Action::Changed(id),
            Output::Timeout(at) => Action::Wake(at),
            other => Action::Engine(other),
        }
    }

    fn prepared(&mut self, now: Instant) {
        Self::prepared(self, now);
    }

    fn remember(memory: &mut Memory, signal: &Signal) {
        if let Signal::Membership(membership) = signal {
            memory.membership = membership.clone();
        }
    }

    fn through_codec(config: &Config, class: Class, packet: Packet) -> Packet {
        let bytes_max = match class {
            Class::Datagram => config.datagram_bytes_max,
            Class::Reliable => PACKET_BYTES_MAX,
        };
        let bytes = codec::encode(&packet);
        assert!(
            bytes.len() <= bytes_max,
            "{} bytes at once: {packet:?}",
            bytes.len()
        );
        codec::decode(&bytes).expect("what an engine says can be encoded and decoded")
    }

    fn standing_of(&self, id: NodeId) -> Option<Standing> {
        let member = self.member(id).map(|member| member.standing);
        member.or_else(|| self.floor(id))
    }

    fn cluster(&self) -> u128 {
        self.membership().cluster.0
    }

    fn packet_bytes(packet: &Packet) -> usize {
        let identity = codec::identity_bytes(packet.identity);
        HEADER_BYTES + packet.messages.iter().map(message_bytes).sum::<usize>() + identity
    }

    fn packet_hash(packet: &Packet) -> u64 {
        xxh3_64(&codec::encode(packet))
    }

    fn diagnostics_hash(&self) -> u64 {
        let findings: Vec<_> = self.findings().collect();
        hash_debug(&(self.stats(), findings, self.partition(), self.awareness()))
    }

    fn cold_timeout(config: &Config) -> Duration {
        config.cold_timeout()
    }

    fn carrier() -> Carrier {
        Carrier::Quic
    }

    fn size(&self) -> usize {
        Self::size(self)
    }

    fn digest(&self) -> u64 {
        self.fingerprint().0
    }

    fn health(&self, id: NodeId) -> Health {
        match self.member(id) {
            None => Health::Unknown,
            Some(member) => match member.standing.state {
                State::Alive if member.suspected => Health::Suspect,
                State::Alive => Health::Alive,
                State::Failed => Health::Failed,
                State::Left => Health::Left,
                State::Removed => Health::Removed,
            },
        }
    }

    fn check(&self) -> Result<(), String> {
        self.check_limits()
    }

    fn check_sums(&self) -> Result<(), String> {
        self.check_roster()
    }
}

/// Operations that are specific to Convoke's engine.
impl World<Engine> {
    /// Creates an empty world with [`Config::lan`].
    pub fn new(seed: u64) -> Self {
        Self::empty(seed, Config::lan())
    }

    /// Creates a converged cluster of `size` nodes with [`Config::lan`], as by [`World::grow`].
    ///
    /// # Panics
    /// If the cluster does not converge.
    pub fn cluster(seed: u64, size: usize) -> Self {
        let mut world = Self::new(seed);
        world.grow(size);
        world
    }

    /// Adds `size` nodes, joins them to node 0, and runs until the cluster has converged and for
    /// 5 s more.
    ///
    /// # Panics
    /// If the cluster does not converge within 20 s, or diverges again.
    pub fn grow(&mut self, size: usize) {
        let first = self.nodes.len();
        self.add_many(size);
        for number in first.max(1)..first + size {
            self.begin_join(number, 0);
            if number % 8 == 0 {
                self.run_for(Duration::from_millis(20));
            }
        }
        let converged = self.run_until(Duration::from_secs(20), Self::is_converged);
        assert!(
            converged.is_some(),
            "a cluster of {size} forms:\n{}",
            self.describe()
        );
        self.run_for(Duration::from_secs(5));
        assert!(
            self.is_converged(),
            "a cluster at rest stays so:\n{}",
            self.describe()
        );
    }

    /// Starts a join without waiting for its result.
    ///
    /// # Panics
    /// If the joiner is stopped, or [`Engine::join`] returns an error.
    pub fn begin_join(&mut self, joiner: usize, target: usize) {
        self.checked.note_join(joiner, target);
        let target = Target::Node(self.nodes[target].contact());
        self.tell(joiner, |engine, now| engine.join(now, target))
            .expect("the join is begun");
    }

    /// Starts a join and runs until it ends.
    ///
    /// # Errors
    /// If the join cannot start, or fails.
    ///
    /// # Panics
    /// If the joiner is stopped, or the join does not end within 15 s.
    pub fn join(&mut self, joiner: usize, target: usize) -> Result<(), JoinError> {
        self.checked.note_join(joiner, target);
        let target = Target::Node(self.nodes[target].contact());
        self.tell(joiner, |engine, now| engine.join(now, target))?;
        self.join_ended(joiner)
    }

    /// Runs until the node's join in progress ends.
    ///
    /// # Errors
    /// If the join fails.
    ///
    /// # Panics
    /// If it does not end within 15 s.
    pub fn join_ended(&mut self, joiner: usize) -> Result<(), JoinError> {
        let ends = |world: &Self| {
            let ended = |(_, signal): &&_| matches!(signal, Signal::JoinEnded(_));
            world.nodes[joiner].signals.iter().filter(ended).count()
        };
        let before = ends(self);
        self.run_until(Duration::from_secs(15), |world| ends(world) > before)
            .expect("a join ends within its limit");
        let ended = |(_, signal): &(Instant, Signal)| match signal {
            Signal::JoinEnded(result) => Some(result.clone().map(drop)),
            _ => None,
        };
        let last = self.nodes[joiner].signals.iter().rev().find_map(ended);
        last.expect("counted above")
    }

    /// Starts a graceful leave and runs until it ends.
    ///
    /// # Panics
    /// If the leave cannot start, or does not end within [`Config::suspicion_max`] plus 5 s.
    pub fn leave(&mut self, leaver: usize, departure: Departure) {
        let begun = self.now;
        self.tell(leaver, |engine, now| engine.leave(now, departure))
            .expect("the leave is begun");
        let ended = |world: &Self| {
            let mut signals = world.nodes[leaver].signals.iter().rev();
            signals.any(|(at, signal)| *at >= begun && *signal == Signal::LeaveEnded)
        };
        self.run_until(Duration::from_secs(5) + self.config.suspicion_max, ended)
            .expect("a leave ends within its limit");
    }

    /// Starts the removal of a member on node `by`. A simulated operator does not use the record of reaped
    /// members, so such a name is unknown.
    ///
    /// # Errors
    /// If the node refuses.
    pub fn remove(&mut self, by: usize, name: &NodeName) -> Result<Removal, ForceLeaveError> {
        self.begin_removal(by, name, false)
    }

    /// Like [`World::remove`], with the operator's assertion that no other side has quorum.
    ///
    /// # Errors
    /// If the name is the node's own, or is unknown.
    pub fn remove_without_quorum(
        &mut self,
        by: usize,
        name: &NodeName,
    ) -> Result<Removal, ForceLeaveError> {
        self.begin_removal(by, name, true)
    }

    fn begin_removal(
        &mut self,
        by: usize,
        name: &NodeName,
        without_quorum: bool,
    ) -> Result<Removal, ForceLeaveError> {
        let names = std::slice::from_ref(name);
        let mut results = self.tell(by, |engine, now| {
            engine.remove_known(now, names, without_quorum, &Absentees::default())
        });
        results.pop().expect("each name has a result")
    }

    /// How the pending removals of a member on node `by` have ended, oldest first.
    pub fn ended_removals(&self, by: usize, name: &NodeName) -> Vec<Removal> {
        let ended = |(_, signal): &(Instant, Signal)| match *signal {
            Signal::RemovalEnded(id, removal) if id == name.id() => Some(removal),
            _ => None,
        };
        self.nodes[by].signals.iter().filter_map(ended).collect()
    }

    /// Shuts a node down gracefully and stops its process.
    ///
    /// # Panics
    /// In the same cases as [`World::leave`].
    pub fn shut_down(&mut self, number: usize) {
        self.leave(number, Departure::Shutdown);
        self.crash(number);
    }

    /// Erases a node's stored state. At its next start it founds `cluster`.
    pub fn forget(&mut self, number: usize, cluster: ClusterId) {
        self.nodes[number].memory = Memory::blank(cluster);
        self.nodes[number].votes = None;
        self.checked.note_forgotten(number);
    }

    /// Sends arbitrary messages over a stream, as if node `from` had sent them.
    ///
    /// # Panics
    /// If `from` is stopped.
    pub fn forge(&mut self, from: usize, to: usize, messages: Vec<Message>) {
        let packet = self.nodes[from].engine().packet(messages);
        let to = Target::Node(self.nodes[to].contact());
        self.transmit(from, to, Class::Reliable, Payload::Gossip(packet));
    }
}
