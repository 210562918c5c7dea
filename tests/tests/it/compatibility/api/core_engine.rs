//! `convoke_core`: the engine, its configuration and its output.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::IdHasher;
use convoke_core::case::Finding;
use convoke_core::config::{
    Config, ProbeTargets, QuorumRule, QuorumTie, SplitBrain, Tuning, TuningError,
};
use convoke_core::engine::{Acquaintance, Departure, Engine, Start};
use convoke_core::member::{
    Admission, Fingerprint, Incarnation, Instance, Life, Member, Profile, Standing,
};
use convoke_core::message::{ClusterId, Contact, Packet, Refusal};
use convoke_core::name::{NodeId, NodeName};
use convoke_core::output::{
    Change, Class, Downed, Event, ForceLeaveError, JoinError, LeaveError, MemberEvent, Membership,
    Output, Partition, PartitionKind, Signal, TagsError, Target, Transmit,
};
use convoke_core::sim::protocol::Protocol;
use convoke_core::stats::Stats;
use convoke_core::time::Instant;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{has, is};

fn uses_tuning(value: Tuning)
where
    Tuning: Send + Sync + Copy + Debug + Default + Eq,
{
    let _ = Tuning {
        detect_within: is::<Option<Duration>>(value.detect_within),
        tolerate_pause: is::<Option<Duration>>(value.tolerate_pause),
    };
}

fn uses_tuning_error(value: TuningError)
where
    TuningError: Send + Sync + Copy + Eq + Error,
{
    match value {
        TuningError::TooSoon {
            detect_within,
            least,
            probe_timeout_min,
        } => has::<(Duration, Duration, Duration)>((detect_within, least, probe_timeout_min)),
        TuningError::Contradiction {
            detect_within,
            tolerate_pause,
            detect_within_min,
            tolerate_pause_max,
        } => has::<(Duration, Duration, Duration, Duration)>((
            detect_within,
            tolerate_pause,
            detect_within_min,
            tolerate_pause_max,
        )),
    }
}

fn uses_config(value: Config)
where
    Config: Send + Sync + Clone + Debug + PartialEq + Default,
{
    let _ = Config {
        probe_interval: is::<Duration>(value.probe_interval),
        probe_timeout_min: is::<Duration>(value.probe_timeout_min),
        probe_timeout_max: is::<Duration>(value.probe_timeout_max),
        indirect_probes: is::<usize>(value.indirect_probes),
        probe_targets: is::<ProbeTargets>(value.probe_targets),
        random_probe_every: is::<u32>(value.random_probe_every),
        awareness_max: is::<u32>(value.awareness_max),
        suspicion_min: is::<Duration>(value.suspicion_min),
        suspicion_max: is::<Duration>(value.suspicion_max),
        verdict_quorum: is::<u8>(value.verdict_quorum),
        flap_half_life: is::<Duration>(value.flap_half_life),
        silence_min: is::<Duration>(value.silence_min),
        silence_max: is::<Duration>(value.silence_max),
        stall_min: is::<Duration>(value.stall_min),
        fanout: is::<usize>(value.fanout),
        goodbye_fanout: is::<usize>(value.goodbye_fanout),
        coalesce_min: is::<Duration>(value.coalesce_min),
        gossip_interval: is::<Duration>(value.gossip_interval),
        retransmits_max: is::<u8>(value.retransmits_max),
        datagram_bytes_max: is::<usize>(value.datagram_bytes_max),
        reconcile_delay: is::<(Duration, Duration)>(value.reconcile_delay),
        reconcile_delay_max: is::<Duration>(value.reconcile_delay_max),
        reconcile_interval: is::<Duration>(value.reconcile_interval),
        challenges_max: is::<usize>(value.challenges_max),
        autoheal: is::<bool>(value.autoheal),
        heal_interval: is::<Duration>(value.heal_interval),
        bridge: is::<Duration>(value.bridge),
        autoclean: is::<Option<Duration>>(value.autoclean),
        quorum: is::<QuorumRule>(value.quorum),
        quorum_tie: is::<QuorumTie>(value.quorum_tie),
        split_brain: is::<SplitBrain>(value.split_brain),
        stable_after: is::<Duration>(value.stable_after),
        cut_window: is::<Duration>(value.cut_window),
        join_timeout: is::<Duration>(value.join_timeout),
        join_members_max: is::<usize>(value.join_members_max),
        leave_linger: is::<Duration>(value.leave_linger),
        members_max: is::<usize>(value.members_max),
        tombstones_max: is::<usize>(value.tombstones_max),
        address_book_max: is::<usize>(value.address_book_max),
        rumors_max: is::<usize>(value.rumors_max),
        relays_max: is::<usize>(value.relays_max),
        ..value
    };
    let _: fn(Config, Tuning) -> Result<Config, TuningError> = Config::tuned;
    let _: fn(&Config) -> Duration = Config::detect_within;
    let _: fn(&Config) -> Duration = Config::tolerate_pause;
    const fn lan() -> Config {
        Config::lan()
    }
    const fn wan() -> Config {
        Config::wan()
    }
    const fn local() -> Config {
        Config::local()
    }
    const fn cold_patience(this: &Config) -> Duration {
        Config::cold_patience(this)
    }
}

fn uses_probe_targets(value: ProbeTargets)
where
    ProbeTargets: Send + Sync + Copy + Debug + Eq,
{
    match value {
        ProbeTargets::Observed => {}
        ProbeTargets::All => {}
    }
}

fn uses_quorum_rule(value: QuorumRule)
where
    QuorumRule: Send + Sync + Copy + Debug + Eq,
{
    match value {
        QuorumRule::Majority => {}
        QuorumRule::Static(a) => has::<u32>(a),
        QuorumRule::None => {}
    }
}

fn uses_quorum_tie(value: QuorumTie)
where
    QuorumTie: Send + Sync + Copy + Debug + Eq,
{
    match value {
        QuorumTie::None => {}
        QuorumTie::Oldest => {}
    }
}

fn uses_split_brain(value: SplitBrain)
where
    SplitBrain: Send + Sync + Copy + Debug + Eq,
{
    match value {
        SplitBrain::Off => {}
        SplitBrain::KeepMajority => {}
        SplitBrain::StaticQuorum(a) => has::<u32>(a),
        SplitBrain::KeepOldest => {}
        SplitBrain::DownAll => {}
    }
}

fn uses_start(value: Start)
where
    Start: Send + Sync + Clone + Debug,
{
    let _ = Start {
        name: is::<NodeName>(value.name),
        address: is::<SocketAddr>(value.address),
        rpc_port: is::<u16>(value.rpc_port),
        instance: is::<Instance>(value.instance),
        version: is::<Arc<str>>(value.version),
        tags: is::<BTreeMap<String, String>>(value.tags),
        cluster_name: is::<Arc<str>>(value.cluster_name),
        membership: is::<Membership>(value.membership),
        contacts: is::<Vec<Acquaintance>>(value.contacts),
        tombstones: is::<Vec<(NodeId, Admission)>>(value.tombstones),
    };
}

fn uses_acquaintance(value: Acquaintance)
where
    Acquaintance: Send + Sync + Clone + Debug + Eq + Serialize + DeserializeOwned,
{
    let _ = Acquaintance {
        name: is::<NodeName>(value.name),
        address: is::<SocketAddr>(value.address),
        standing: is::<Standing>(value.standing),
        forgotten: is::<bool>(value.forgotten),
        crashed: is::<bool>(value.crashed),
    };
}

fn uses_departure(value: Departure)
where
    Departure: Send + Sync + Copy + Debug + Eq,
{
    match value {
        Departure::Leave => {}
        Departure::Shutdown => {}
    }
}

fn uses_engine(_: Engine)
where
    Engine: Send + Sync + Debug + Protocol,
{
    let _: fn(&mut Engine, Instant, Target) -> Result<(), JoinError> = Engine::join;
    let _: fn(&mut Engine, Instant, Target) = Engine::propose;
    let _: fn(&mut Engine, Instant, &Target, &str) = Engine::handle_unreachable;
    let _: fn(&mut Engine, Instant) = Engine::prepared;
    let _: fn(&mut Engine, Instant, &Contact) = Engine::handle_refused;
    let _: fn(&mut Engine, Instant, Departure) -> Result<(), LeaveError> = Engine::leave;
    let _: fn(&mut Engine, Instant, &NodeName) -> Result<(), ForceLeaveError> = Engine::force_leave;
    let _: fn(&mut Engine, Instant, &Contact, Class, Packet) = Engine::handle_packet;
    let _: fn(&mut Engine, Instant, &Contact) = Engine::handle_hung_up;
    let _: fn(&mut Engine, Instant) = Engine::handle_timeout;
    let _: fn(Config, Start, u64, Instant) -> Engine = Engine::new;
    let _: fn(&Engine) -> &Config = Engine::config;
    let _: fn(&mut Engine, Instant, BTreeMap<String, String>) -> Result<(), TagsError> =
        Engine::set_tags;
    let _: fn(&mut Engine, bool) = Engine::set_discovery;
    let _: fn(&mut Engine, Instant, Option<Duration>) = Engine::set_autoclean;
    let _: fn(&mut Engine) -> Output = Engine::poll_output;
    let _: fn(&Engine) -> &Arc<Profile> = Engine::profile;
    let _: fn(&Engine) -> Membership = Engine::membership;
    fn members(this: &Engine) -> impl Iterator<Item = (NodeId, &Member)> {
        Engine::members(this)
    }
    let _: fn(&Engine, NodeId) -> Option<&Member> = Engine::member;
    let _: fn(&Engine) -> usize = Engine::size;
    let _: fn(&Engine) -> Fingerprint = Engine::fingerprint;
    let _: fn(&Engine) -> bool = Engine::has_quorum;
    let _: fn(&Engine) -> Option<&Partition> = Engine::partition;
    let _: fn(&Engine) -> Option<&Downed> = Engine::downed;
    let _: fn(&Engine) -> Vec<Acquaintance> = Engine::acquaintances;
    let _: fn(&Engine) -> Vec<(NodeId, Admission)> = Engine::tombstones;
    let _: fn(&Engine) -> &Stats = Engine::stats;
    fn findings(this: &Engine) -> impl Iterator<Item = &Arc<Finding>> {
        Engine::findings(this)
    }
    let _: fn(&Engine) -> u64 = Engine::findings_made;
    let _: fn(&Engine) -> u32 = Engine::awareness;
    let _: fn(&Engine) -> (usize, usize) = Engine::load;
}

fn uses_output(value: Output)
where
    Output: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Output::Transmit(a) => has::<Transmit>(a),
        Output::Knock(a) => has::<Contact>(a),
        Output::Event(a) => has::<Event>(a),
        Output::Signal(a) => has::<Signal>(a),
        Output::Changed(a) => has::<NodeId>(a),
        Output::Timeout(a) => has::<Option<Instant>>(a),
    }
}

fn uses_transmit(value: Transmit)
where
    Transmit: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Transmit {
        to: is::<Target>(value.to),
        class: is::<Class>(value.class),
        packet: is::<Packet>(value.packet),
    };
}

fn uses_target(value: Target)
where
    Target: Send + Sync + Clone + Debug + Eq,
{
    match value {
        Target::Node(a) => has::<Contact>(a),
        Target::Address(a) => has::<SocketAddr>(a),
    }
}

fn uses_class(value: Class)
where
    Class: Send + Sync + Copy + Debug + Eq + Hash,
{
    match value {
        Class::Datagram => {}
        Class::Reliable => {}
    }
}

fn uses_event(value: Event)
where
    Event: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Event::MemberJoined(a) => has::<Arc<Profile>>(a),
        Event::MemberSuspected(a) => has::<MemberEvent>(a),
        Event::MemberRefuted(a) => has::<MemberEvent>(a),
        Event::MemberFailed { member, refused } => has::<(MemberEvent, bool)>((member, refused)),
        Event::MemberLeft(a) => has::<MemberEvent>(a),
        Event::MemberRemoved(a) => has::<MemberEvent>(a),
        Event::MemberForgotten(a) => has::<MemberEvent>(a),
        Event::TagsChanged(a) => has::<Arc<Profile>>(a),
        Event::PartitionDetected(a) => has::<Partition>(a),
        Event::PartitionHealed { lasted, sides } => has::<(Duration, usize)>((lasted, sides)),
        Event::Downed(a) => has::<Downed>(a),
        Event::Restored => {}
        Event::QuorumLost => {}
        Event::QuorumGained => {}
    }
}

fn uses_member_event(value: MemberEvent)
where
    MemberEvent: Send + Sync + Clone + Debug + Eq,
{
    let _ = MemberEvent {
        name: is::<NodeName>(value.name),
        life: is::<Life>(value.life),
    };
}

fn uses_downed(value: Downed)
where
    Downed: Send + Sync + Clone + Debug + Eq,
{
    let _ = Downed {
        policy: is::<SplitBrain>(value.policy),
        present: is::<usize>(value.present),
        all: is::<usize>(value.all),
        since: is::<Instant>(value.since),
        resumed: is::<bool>(value.resumed),
    };
}

fn uses_partition(value: Partition)
where
    Partition: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Partition {
        kind: is::<PartitionKind>(value.kind),
        unreachable: is::<Vec<NodeName>>(value.unreachable),
        share: is::<f64>(value.share),
        quorum: is::<bool>(value.quorum),
        since: is::<Instant>(value.since),
    };
}

fn uses_partition_kind(value: PartitionKind)
where
    PartitionKind: Send + Sync + Copy + Debug + Eq,
{
    match value {
        PartitionKind::Cut => {}
        PartitionKind::OneWay => {}
        PartitionKind::Isolated => {}
    }
}

fn uses_signal(value: Signal)
where
    Signal: Send + Sync + Clone + Debug + PartialEq,
{
    match value {
        Signal::Prepare(a) => has::<Change>(a),
        Signal::Resume(a, b) => has::<(Change, bool)>((a, b)),
        Signal::JoinEnded(a) => has::<Result<(), JoinError>>(a),
        Signal::LeaveEnded => {}
        Signal::Membership(a) => has::<Membership>(a),
        Signal::Down(a) => has::<bool>(a),
        Signal::Removed => {}
        Signal::NameConflict { winner } => has::<SocketAddr>(winner),
        Signal::Refused {
            peer,
            by_us,
            refusal,
        } => has::<(Contact, bool, Refusal)>((peer, by_us, refusal)),
    }
}

fn uses_change(value: Change)
where
    Change: Send + Sync + Copy + Debug + Eq,
{
    match value {
        Change::Join => {}
        Change::Leave => {}
        Change::Removed => {}
    }
}

fn uses_membership(value: Membership)
where
    Membership: Send + Sync + Clone + Debug + Eq,
{
    let _ = Membership {
        cluster: is::<ClusterId>(value.cluster),
        admission: is::<Admission>(value.admission),
        admitted: is::<bool>(value.admitted),
        incarnation: is::<Incarnation>(value.incarnation),
        discovery: is::<bool>(value.discovery),
        withdrawn: is::<bool>(value.withdrawn),
        down: is::<bool>(value.down),
    };
    let _: fn(ClusterId, Incarnation, bool) -> Membership = Membership::founding;
}

fn uses_join_error(value: JoinError)
where
    JoinError: Send + Sync + Clone + Eq + Error,
{
    match value {
        JoinError::Myself => {}
        JoinError::AlreadyInCluster => {}
        JoinError::Busy => {}
        JoinError::Refused { by, refusal } => has::<(NodeName, Refusal)>((by, refusal)),
        JoinError::Unreachable(a) => has::<String>(a),
        JoinError::Timeout(a) => has::<Duration>(a),
        JoinError::Incomplete(a) => has::<Duration>(a),
    }
}

fn uses_leave_error(value: LeaveError)
where
    LeaveError: Send + Sync + Clone + Eq + Error,
{
    match value {
        LeaveError::NotInCluster => {}
        LeaveError::Busy => {}
    }
}

fn uses_force_leave_error(value: ForceLeaveError)
where
    ForceLeaveError: Send + Sync + Clone + Eq + Error,
{
    match value {
        ForceLeaveError::Myself => {}
        ForceLeaveError::NotInCluster => {}
    }
}

fn uses_tags_error(_: TagsError)
where
    TagsError: Send + Sync + Clone + Eq + Error,
{
    let _ = TagsError;
}

fn uses_stats(value: Stats)
where
    Stats: Send + Sync + Clone + Debug + Default + Eq,
{
    let _: &u64 = &value.probes;
    let _: &u64 = &value.probes_failed;
    let _: &u64 = &value.probes_gated;
    let _: &u64 = &value.suspicions;
    let _: &u64 = &value.refutations;
    let _: &u64 = &value.verdicts;
    let _: &u64 = &value.trials;
    let _: &u64 = &value.knocks;
    let _: &u64 = &value.refusals;
    let _: &u64 = &value.foreign_packets;
    let _: &u64 = &value.unbelieved;
    let _: &u64 = &value.stale_rumors;
    let _: &u64 = &value.rumors_dropped;
    let _: &u64 = &value.reconciliations;
    let _: &u64 = &value.over_limit;
    let _: &u64 = &value.stalls;
}

fn call_observers(subject: NodeId, members: impl Iterator<Item = NodeId>) -> Vec<NodeId> {
    convoke_core::observers(subject, members)
}

fn uses_id_hasher(_: IdHasher)
where
    IdHasher: Send + Sync + Copy + Debug + Default + Hasher,
{
}
