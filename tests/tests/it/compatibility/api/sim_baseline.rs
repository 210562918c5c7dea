//! `convoke_core::sim`: the SWIM and Lifeguard baselines.

use std::fmt::Debug;
use std::time::Duration;

use convoke_core::sim::baseline::{Baseline, Config, Fleet, Memory, Packet};
use convoke_core::sim::protocol::Protocol;

use super::is;

fn uses_config(value: Config)
where
    Config: Send + Sync + Clone + Debug + PartialEq,
{
    let _ = Config {
        probe_interval: is::<Duration>(value.probe_interval),
        probe_timeout: is::<Duration>(value.probe_timeout),
        probe_timeout_scales: is::<bool>(value.probe_timeout_scales),
        indirect_probes: is::<usize>(value.indirect_probes),
        stream_probes: is::<bool>(value.stream_probes),
        nacks: is::<bool>(value.nacks),
        nack_after: is::<Duration>(value.nack_after),
        awareness_levels: is::<u32>(value.awareness_levels),
        suspicion_mult: is::<u32>(value.suspicion_mult),
        suspicion_max_mult: is::<u32>(value.suspicion_max_mult),
        confirmations: is::<bool>(value.confirmations),
        buddy: is::<bool>(value.buddy),
        retransmit_mult: is::<u32>(value.retransmit_mult),
        gossip_interval: is::<Duration>(value.gossip_interval),
        gossip_nodes: is::<usize>(value.gossip_nodes),
        gossip_to_dead: is::<Duration>(value.gossip_to_dead),
        dead_reclaim: is::<Option<Duration>>(value.dead_reclaim),
        push_pull_interval: is::<Duration>(value.push_pull_interval),
        datagram_bytes_max: is::<usize>(value.datagram_bytes_max),
        compression: is::<bool>(value.compression),
        stream_timeout: is::<Duration>(value.stream_timeout),
        leave_timeout: is::<Duration>(value.leave_timeout),
        reconnect: is::<Option<Duration>>(value.reconnect),
        rejoin: is::<bool>(value.rejoin),
    };
    let _: fn() -> Config = Config::lifeguard;
    let _: fn() -> Config = Config::swim;
    let _: fn(Config) -> Config = Config::with_wan;
    let _: fn(Config) -> Config = Config::with_serf;
}

fn uses_packet(_: Packet)
where
    Packet: Send + Sync + Clone + Debug,
{
}

fn uses_baseline(_: Baseline)
where
    Baseline: Send + Sync + Debug + Protocol,
{
}

fn uses_fleet(_: Fleet)
where
    Fleet: Send + Sync + Debug,
{
}

fn uses_memory(_: Memory)
where
    Memory: Send + Sync + Clone + Debug + Default,
{
}
