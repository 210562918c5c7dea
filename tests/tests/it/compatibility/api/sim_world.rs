//! `convoke_core::sim`: the simulated network and its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::hash::Hash;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::engine::{Acquaintance, Departure, Engine};
use convoke_core::member::{Admission, Instance, Profile, Standing};
use convoke_core::message::{ClusterId, Contact, Message};
use convoke_core::name::{NodeId, NodeName};
use convoke_core::output::{Class, Event, JoinError, Membership, Signal, Target};
use convoke_core::sim::protocol::{Action, Carrier, Health, Identity, Protocol};
use convoke_core::sim::report::{Net, Note, Progress, Run, Setup};
use convoke_core::sim::{
    Checks, Delay, Dropped, Fleet, Invariant, Ledger, Life, Machine, Memory, Network, Node,
    Process, Sent, Violation, Watch, World, WrongFailure,
};
use convoke_core::time::Instant;

use super::{has, is};

const _: u64 = convoke_core::sim::protocol::EPOCH_MS;
const _: fn(Instant) -> u64 = convoke_core::sim::protocol::wall_ms;
const _: Duration = convoke_core::sim::protocol::STREAM_TIMEOUT;
const _: usize = convoke_core::sim::SOCKET_PACKETS_MAX;
const _: fn(&Setup, u64, &mut dyn FnMut(Progress)) -> Run = convoke_core::sim::run;

fn uses_protocol() {
    struct Minimal;
    impl Protocol for Minimal {
        type Packet = ();
        type Config = ();
        type Memory = ();
        type Fleet = ();
        fn blank(_: u128) -> Self::Memory {
            unreachable!()
        }
        fn start(_: &Self::Config, _: &Identity, _: &mut Self::Memory, _: u64, _: Instant) -> Self {
            unreachable!()
        }
        fn fleet(_: &Self::Config, _: &[Arc<Profile>], _: Instant) -> Self::Fleet {
            unreachable!()
        }
        fn settled(
            _: &Self::Config,
            _: &Self::Fleet,
            _: &Arc<Profile>,
            _: &mut Self::Memory,
            _: u64,
            _: Instant,
        ) -> Self {
            unreachable!()
        }
        fn persist(&self, _: &mut Self::Memory) {
            unreachable!()
        }
        fn handle_packet(&mut self, _: Instant, _: &Contact, _: Class, _: Self::Packet) {
            unreachable!()
        }
        fn handle_timeout(&mut self, _: Instant) {
            unreachable!()
        }
        fn handle_unreachable(&mut self, _: Instant, _: &Target, _: &'static str) {
            unreachable!()
        }
        fn join(&mut self, _: Instant, _: &Target) {
            unreachable!()
        }
        fn leave(&mut self, _: Instant) {
            unreachable!()
        }
        fn poll(&mut self, _: Instant) -> Action<Self::Packet> {
            unreachable!()
        }
        fn packet_bytes(_: &Self::Packet) -> usize {
            unreachable!()
        }
        fn carrier() -> Carrier {
            unreachable!()
        }
        fn size(&self) -> usize {
            unreachable!()
        }
        fn digest(&self) -> u64 {
            unreachable!()
        }
        fn health(&self, _: NodeId) -> Health {
            unreachable!()
        }
        fn check(&self) -> Result<(), String> {
            unreachable!()
        }
    }
    struct Complete;
    impl Protocol for Complete {
        type Packet = ();
        type Config = ();
        type Memory = ();
        type Fleet = ();
        fn blank(_: u128) -> Self::Memory {
            unreachable!()
        }
        fn start(_: &Self::Config, _: &Identity, _: &mut Self::Memory, _: u64, _: Instant) -> Self {
            unreachable!()
        }
        fn fleet(_: &Self::Config, _: &[Arc<Profile>], _: Instant) -> Self::Fleet {
            unreachable!()
        }
        fn settled(
            _: &Self::Config,
            _: &Self::Fleet,
            _: &Arc<Profile>,
            _: &mut Self::Memory,
            _: u64,
            _: Instant,
        ) -> Self {
            unreachable!()
        }
        fn persist(&self, _: &mut Self::Memory) {
            unreachable!()
        }
        fn handle_packet(&mut self, _: Instant, _: &Contact, _: Class, _: Self::Packet) {
            unreachable!()
        }
        fn handle_timeout(&mut self, _: Instant) {
            unreachable!()
        }
        fn handle_unreachable(&mut self, _: Instant, _: &Target, _: &'static str) {
            unreachable!()
        }
        fn handle_refused(&mut self, _: Instant, _: &Contact) {
            unreachable!()
        }
        fn handle_hung_up(&mut self, _: Instant, _: &Contact) {
            unreachable!()
        }
        fn handle_blocked(&mut self, _: Instant, _: bool) {
            unreachable!()
        }
        fn join(&mut self, _: Instant, _: &Target) {
            unreachable!()
        }
        fn leave(&mut self, _: Instant) {
            unreachable!()
        }
        fn shut_down(&mut self, _: Instant) {
            unreachable!()
        }
        fn remembers() -> bool {
            unreachable!()
        }
        fn poll(&mut self, _: Instant) -> Action<Self::Packet> {
            unreachable!()
        }
        fn prepared(&mut self, _: Instant) {
            unreachable!()
        }
        fn remember(_: &mut Self::Memory, _: &Signal) {
            unreachable!()
        }
        fn through_codec(_: &Self::Config, _: Class, _: Self::Packet) -> Self::Packet {
            unreachable!()
        }
        fn standing_of(&self, _: NodeId) -> Option<Standing> {
            unreachable!()
        }
        fn cluster(&self) -> u128 {
            unreachable!()
        }
        fn packet_bytes(_: &Self::Packet) -> usize {
            unreachable!()
        }
        fn cold_patience(_: &Self::Config) -> Duration {
            unreachable!()
        }
        fn carrier() -> Carrier {
            unreachable!()
        }
        fn size(&self) -> usize {
            unreachable!()
        }
        fn digest(&self) -> u64 {
            unreachable!()
        }
        fn health(&self, _: NodeId) -> Health {
            unreachable!()
        }
        fn check(&self) -> Result<(), String> {
            unreachable!()
        }
        fn check_sums(&self) -> Result<(), String> {
            unreachable!()
        }
    }
}

fn uses_identity(value: Identity)
where
    Identity: Send + Sync + Clone + Debug,
{
    let _ = Identity {
        contact: is::<Contact>(value.contact),
        instance: is::<Instance>(value.instance),
        wall_ms: is::<u64>(value.wall_ms),
        cluster_name: is::<Arc<str>>(value.cluster_name),
        tags: is::<BTreeMap<String, String>>(value.tags),
    };
}

fn uses_action<P>(value: Action<P>) {
    match value {
        Action::Transmit { to, class, packet } => has::<(Target, Class, P)>((to, class, packet)),
        Action::Knock(a) => has::<Contact>(a),
        Action::Event(a) => has::<Event>(a),
        Action::Signal(a) => has::<Signal>(a),
        Action::Changed(a) => has::<NodeId>(a),
        Action::Wake(a) => has::<Option<Instant>>(a),
    }
}

fn uses_carrier(value: Carrier)
where
    Carrier: Send + Sync + Copy + Debug + Eq,
{
    match value {
        Carrier::Quic => {}
        Carrier::UdpTcp => {}
    }
}

fn uses_health(value: Health)
where
    Health: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Health::Alive => {}
        Health::Suspect => {}
        Health::Failed => {}
        Health::Left => {}
        Health::Removed => {}
        Health::Unknown => {}
    }
}

fn uses_checks(value: Checks)
where
    Checks: Send + Sync + Clone + Debug + Default,
{
    let _: &Vec<Violation> = &value.violations;
}

fn uses_invariant(value: Invariant)
where
    Invariant: Send + Sync + Copy + Debug + Ord + Hash,
{
    match value {
        Invariant::NothingStaleReturns => {}
        Invariant::LivesAreTheirOwners => {}
        Invariant::WordsAreTheirOwners => {}
        Invariant::SumsAndLimits => {}
        Invariant::TheGoneStayAway => {}
        Invariant::TheHealthyStayIn => {}
        Invariant::CommandsEnd => {}
        Invariant::TheyFindTogether => {}
        Invariant::TheyStayTogether => {}
        Invariant::TheyComeToRest => {}
        Invariant::NobodyIsEvicted => {}
        Invariant::NothingPanics => {}
    }
}

fn uses_violation(value: Violation)
where
    Violation: Send + Sync + Clone + Debug + Eq + Display,
{
    let _ = Violation {
        invariant: is::<Invariant>(value.invariant),
        at: is::<Instant>(value.at),
        what: is::<String>(value.what),
    };
}

fn uses_fleet(_: Fleet)
where
    Fleet: Send + Sync + Debug,
{
}

fn uses_memory(value: Memory)
where
    Memory: Send + Sync + Clone + Debug,
{
    let _ = Memory {
        membership: is::<Membership>(value.membership),
        contacts: is::<Vec<Acquaintance>>(value.contacts),
        tombstones: is::<Vec<(NodeId, Admission)>>(value.tombstones),
    };
    let _: fn(ClusterId) -> Memory = Memory::blank;
}

fn uses_ledger(value: Ledger)
where
    Ledger: Send + Sync + Clone + Debug + Default,
{
    let _: &u64 = &value.suspicions;
    let _: &u64 = &value.refutations;
    let _: &u64 = &value.false_failed_events;
    let _: &BTreeSet<usize> = &value.false_failed;
    let _: &u64 = &value.false_failed_at_well;
    let _: &Vec<WrongFailure> = &value.wrong_failures;
    let _: &BTreeSet<usize> = &value.unwell;
    let _: &bool = &value.deaf_too;
    let _: &Vec<Note> = &value.notes;
    let _: &usize = &value.notes_max;
    let _: fn(&mut Ledger, usize, Health, Instant) = Ledger::watch;
    let _: fn(&Ledger, usize) -> Option<&Watch> = Ledger::news_of;
    fn watches(this: &Ledger) -> impl Iterator<Item = (usize, &Watch)> {
        Ledger::watches(this)
    }
    let _: fn(&mut Ledger) = Ledger::reset;
}

fn uses_watch(value: Watch)
where
    Watch: Send + Sync + Clone + Debug,
{
    let _ = Watch {
        want: is::<Health>(value.want),
        since: is::<Instant>(value.since),
        first_suspected: is::<Option<Instant>>(value.first_suspected),
        known: is::<BTreeMap<usize, Instant>>(value.known),
    };
    fn known_by(this: &Watch, observers: impl IntoIterator<Item = usize>) -> Option<Duration> {
        Watch::known_by(this, observers)
    }
    let _: fn(&Watch) -> Option<Duration> = Watch::first_known;
    let _: fn(&Watch) -> Option<Duration> = Watch::suspected;
}

fn uses_wrong_failure(value: WrongFailure)
where
    WrongFailure: Send + Sync + Copy + Debug + Eq,
{
    let _ = WrongFailure {
        at: is::<Instant>(value.at),
        by: is::<usize>(value.by),
        about: is::<usize>(value.about),
    };
}

fn uses_delay(value: Delay)
where
    Delay: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Delay::Uniform(a, b) => has::<(Duration, Duration)>((a, b)),
        Delay::Drawn(a) => has::<&'static [(f64, Duration)]>(a),
        Delay::Regions(a, b) => {
            has::<(&'static [&'static [u64]], &'static [(f64, Duration)])>((a, b))
        }
    }
}

fn uses_network(value: Network)
where
    Network: Send + Sync + Clone + Debug,
{
    let _: &Delay = &value.delay;
    let _: &f64 = &value.loss;
    let _: &Vec<(usize, f64, f64)> = &value.host_loss;
    let _: &bool = &value.refusals_forged;
    let _: &f64 = &value.repeated;
    let _: &f64 = &value.held_up;
    let _: &Option<u64> = &value.bandwidth;
    let _: &Vec<(usize, u64)> = &value.host_bandwidth;
    let _: &u64 = &value.backlog_bytes_max;
    let _: fn(&mut Network, Net) = Network::travel;
    let _: fn(&mut Network, usize, usize) = Network::cut_one_way;
    let _: fn(&mut Network, usize, usize) = Network::cut_pair;
    let _: fn(&mut Network, usize, usize) = Network::mend_pair;
    let _: fn(&mut Network, &[Vec<usize>]) = Network::cut_into;
    let _: fn(&mut Network, &[Vec<usize>]) = Network::cut_into_one_way;
    let _: fn(&mut Network, usize, usize) = Network::cut_datagrams;
    let _: fn(&mut Network) = Network::mend;
    let _: fn(&Network, usize, usize) -> bool = Network::is_cut;
    let _: fn(&Network, usize, usize) -> bool = Network::is_whole;
}

fn uses_dropped(value: Dropped)
where
    Dropped: Send + Sync + Copy + Debug + Default + Eq,
{
    let _ = Dropped {
        uplink: is::<u64>(value.uplink),
        downlink: is::<u64>(value.downlink),
        socket: is::<u64>(value.socket),
    };
}

fn uses_life(_: Life)
where
    Life: Send + Sync + Copy + Debug + Eq,
{
}

fn uses_node<P: Protocol>(value: Node<P>) {
    let _: &NodeName = &value.name;
    let _: &SocketAddr = &value.address;
    let _: &Arc<str> = &value.cluster_name;
    let _: &BTreeMap<String, String> = &value.tags;
    let _: &i64 = &value.wall_offset_ms;
    let _: &i64 = &value.drift_ppm;
    let _: &P::Memory = &value.memory;
    let _: &Option<Process<P>> = &value.process;
    let _: &Vec<(Instant, Event)> = &value.events;
    let _: &Vec<(Instant, Signal)> = &value.signals;
    let _: &BTreeSet<NodeId> = &value.changed;
    let _: &Sent = &value.sent;
    let _: &Dropped = &value.dropped;
    fn id<P: Protocol>(this: &Node<P>) -> NodeId {
        Node::<P>::id(this)
    }
    fn contact<P: Protocol>(this: &Node<P>) -> Contact {
        Node::<P>::contact(this)
    }
    fn engine<P: Protocol>(this: &Node<P>) -> &P {
        Node::<P>::engine(this)
    }
    fn is_running<P: Protocol>(this: &Node<P>) -> bool {
        Node::<P>::is_running(this)
    }
    fn is_up<P: Protocol>(this: &Node<P>) -> bool {
        Node::<P>::is_up(this)
    }
}

fn uses_process<P: Protocol>(value: Process<P>) {
    let _: &P = &value.engine;
    fn life<P: Protocol>(this: &Process<P>) -> Life {
        Process::<P>::life(this)
    }
}

fn uses_sent(value: Sent)
where
    Sent: Send + Sync + Copy + Debug + Default + Eq,
{
    let _ = Sent {
        datagrams: is::<u64>(value.datagrams),
        reliable: is::<u64>(value.reliable),
        dials: is::<u64>(value.dials),
        hails: is::<u64>(value.hails),
        handshakes: is::<u64>(value.handshakes),
        bytes: is::<u64>(value.bytes),
        cpu: is::<Duration>(value.cpu),
        wakes: is::<u64>(value.wakes),
    };
    let _: fn(&Sent) -> u64 = Sent::messages;
}

fn uses_machine(value: Machine)
where
    Machine: Send + Sync + Copy + Debug + Default + Eq,
{
    let _ = Machine {
        packet: is::<Duration>(value.packet),
        handshake: is::<Duration>(value.handshake),
        slow: is::<Option<(usize, u32)>>(value.slow),
        cores: is::<Option<usize>>(value.cores),
    };
    let _: Machine = Machine::MEASURED;
    let _: Machine = Machine::CROWDED;
}

fn uses_world<P: Protocol>(value: World<P>) {
    let _: &P::Config = &value.config;
    let _: &Network = &value.network;
    let _: &Machine = &value.machine;
    let _: &usize = &value.socket_packets_max;
    let _: &bool = &value.through_codec;
    let _: &bool = &value.keeps_events;
    let _: &bool = &value.checks;
    let _: &Vec<Node<P>> = &value.nodes;
    let _: &Instant = &value.now;
    let _: &Ledger = &value.ledger;
    let _: &Checks = &value.checked;
    let _: fn(u64) -> World<Engine> = World::<Engine>::new;
    let _: fn(u64, usize) -> World<Engine> = World::<Engine>::cluster;
    let _: fn(&mut World<Engine>, usize) = World::<Engine>::grow;
    let _: fn(&mut World<Engine>, usize, usize) = World::<Engine>::begin_join;
    let _: fn(&mut World<Engine>, usize, usize) -> Result<(), JoinError> = World::<Engine>::join;
    let _: fn(&mut World<Engine>, usize) -> Result<(), JoinError> = World::<Engine>::join_ended;
    let _: fn(&mut World<Engine>, usize, Departure) = World::<Engine>::leave;
    let _: fn(&mut World<Engine>, usize) = World::<Engine>::shut_down;
    let _: fn(&mut World<Engine>, usize, ClusterId) = World::<Engine>::forget;
    let _: fn(&mut World<Engine>, usize, usize, Vec<Message>) = World::<Engine>::forge;
    fn differences<P: Protocol>(this: &World<P>, group: &[usize]) -> Vec<String> {
        World::<P>::differences(this, group)
    }
    fn is_converged<P: Protocol>(this: &World<P>) -> bool {
        World::<P>::is_converged(this)
    }
    fn agree<P: Protocol>(this: &World<P>, group: &[usize]) -> bool {
        World::<P>::agree(this, group)
    }
    fn health<P: Protocol>(this: &World<P>, observer: usize, subject: usize) -> Health {
        World::<P>::health(this, observer, subject)
    }
    fn all_hold<P: Protocol>(this: &World<P>, subject: usize, health: Health) -> bool {
        World::<P>::all_hold(this, subject, health)
    }
    fn all_rid_of<P: Protocol>(this: &World<P>, subject: usize) -> bool {
        World::<P>::all_rid_of(this, subject)
    }
    fn history<P: Protocol>(
        this: &World<P>,
        observer: usize,
        subject: usize,
        since: Instant,
    ) -> Vec<&str> {
        World::<P>::history(this, observer, subject, since)
    }
    fn count<P: Protocol>(this: &World<P>, kind: &str, since: Instant) -> usize {
        World::<P>::count(this, kind, since)
    }
    fn wrong_failures<P: Protocol>(this: &World<P>, since: Instant) -> Vec<&WrongFailure> {
        World::<P>::wrong_failures(this, since)
    }
    fn describe<P: Protocol>(this: &World<P>) -> String {
        World::<P>::describe(this)
    }
    fn empty<P: Protocol>(seed: u64, config: P::Config) -> World<P> {
        World::<P>::empty(seed, config)
    }
    fn add<P: Protocol>(this: &mut World<P>) -> usize {
        World::<P>::add(this)
    }
    fn add_named<P: Protocol>(this: &mut World<P>, name: NodeName, address: SocketAddr) -> usize {
        World::<P>::add_named(this, name, address)
    }
    fn add_many<P: Protocol>(this: &mut World<P>, count: usize) {
        World::<P>::add_many(this, count)
    }
    fn add_down<P: Protocol>(this: &mut World<P>) -> usize {
        World::<P>::add_down(this)
    }
    fn settle_cluster<P: Protocol>(this: &mut World<P>, count: usize) {
        World::<P>::settle_cluster(this, count)
    }
    fn start<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::start(this, number)
    }
    fn crash<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::crash(this, number)
    }
    fn kill<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::kill(this, number)
    }
    fn pause<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::pause(this, number)
    }
    fn suspend<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::suspend(this, number)
    }
    fn block<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::block(this, number)
    }
    fn set_clock_forward<P: Protocol>(this: &mut World<P>, number: usize, time: Duration) {
        World::<P>::set_clock_forward(this, number, time)
    }
    fn set_drift<P: Protocol>(this: &mut World<P>, number: usize, ppm: i64) {
        World::<P>::set_drift(this, number, ppm)
    }
    fn resume<P: Protocol>(this: &mut World<P>, number: usize) {
        World::<P>::resume(this, number)
    }
    fn set_slow<P: Protocol>(this: &mut World<P>, slow: Option<(usize, u32)>) {
        World::<P>::set_slow(this, slow)
    }
    fn tell<P: Protocol, T>(
        this: &mut World<P>,
        number: usize,
        input: impl FnOnce(&mut P, Instant) -> T,
    ) -> T {
        World::<P>::tell::<T>(this, number, input)
    }
    fn send_join<P: Protocol>(this: &mut World<P>, joiner: usize, target: usize) {
        World::<P>::send_join(this, joiner, target)
    }
    fn running<P: Protocol>(this: &World<P>) -> Vec<usize> {
        World::<P>::running(this)
    }
    fn trace<P: Protocol>(this: &World<P>) -> u64 {
        World::<P>::trace(this)
    }
    fn run_for<P: Protocol>(this: &mut World<P>, time: Duration) {
        World::<P>::run_for(this, time)
    }
    fn run_until<P: Protocol>(
        this: &mut World<P>,
        limit: Duration,
        holds: impl Fn(&World<P>) -> bool,
    ) -> Option<Duration> {
        World::<P>::run_until(this, limit, holds)
    }
}
