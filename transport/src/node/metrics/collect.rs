//! The catalogue of a node's metrics. Every counter is present from the start, so that rates start at zero.

use std::fmt;

use convoke_core::Hazard;
use convoke_core::output::PartitionKind;
use strum::VariantArray as _;

use super::writer::Writer;
use crate::elections::{CandidacyState, Elections};
use crate::node::Node;
use crate::services::{Lifecycle, Phase};
use crate::view::health::Health;
use crate::view::stats::{NodeStats, ServiceStats};
use crate::view::{MemberState, View};

/// Writes every metric. `node` is `None` after the node's last handle was dropped.
pub(super) fn all(node: Option<&Node>, out: &mut Writer<'_>) -> fmt::Result {
    let version = [("version", env!("CARGO_PKG_VERSION"))];
    out.info("build_info", "The version of Convoke", &version)?;
    let is_up = node.is_some_and(|node| node.health() == Health::Running);
    out.gauge("engine_up", "1 while the engine is running", is_up.into())?;
    let Some(node) = node else {
        return Ok(());
    };
    let (view, stats) = (node.view(), node.stats());
    let identity = [
        ("node_name", node.name().as_str()),
        ("cluster_name", view.cluster_name()),
        ("cluster_id", &view.cluster_id().to_string()),
        (
            "identity",
            &view.identity().map(|it| it.to_string()).unwrap_or_default(),
        ),
    ];
    out.info("node_info", "The node's name and cluster", &identity)?;
    out.gauge(
        "storage_failing",
        "1 if writes to the data directory fail or hang",
        stats.storage_failing.into(),
    )?;
    super::security::all(
        &node.credentials(),
        &node.credential_concerns(),
        &stats,
        out,
    )?;
    lifecycle(&node.lifecycle(), out)?;
    out.gauge(
        "maintenance",
        "1 while the node is in maintenance",
        node.maintenance().is_some().into(),
    )?;
    membership(&view, &stats, out)?;
    quorum(&view, out)?;
    hazards(&view, out)?;
    elections(&node.elections(), out)?;
    protocol(&stats, out)?;
    transport(&stats, out)?;
    services(&stats.services, out)?;
    overload(&stats, out)
}

fn lifecycle(lifecycle: &Lifecycle, out: &mut Writer<'_>) -> fmt::Result {
    let is = |phase: &Phase| (phase.as_str(), u64::from(*phase == lifecycle.phase));
    let phases: Vec<_> = Phase::ALL.iter().map(is).collect();
    out.gauges("lifecycle", "1 for the node's phase", "phase", &phases)?;
    out.gauge(
        "uncertain",
        "1 while the node cannot tell who the members of its cluster are",
        lifecycle.uncertainty.is_some().into(),
    )?;
    out.gauge(
        "kv_fetched_bytes",
        "Received by the fetch of keys that is under way",
        lifecycle.bytes_received as u64,
    )?;
    out.gauge(
        "kv_out_of_sync",
        "1 if the keys have not matched those of any member for 30 s",
        lifecycle.out_of_sync.is_some().into(),
    )
}

/// The labelled series exist only while their election has a leader or a local campaign.
fn elections(elections: &Elections, out: &mut Writer<'_>) -> fmt::Result {
    let tokens = Vec::from_iter(
        elections
            .leaders
            .iter()
            .map(|it| (it.name.as_str(), it.token)),
    );
    out.gauge(
        "leaders",
        "Elections known to have a leader",
        tokens.len() as u64,
    )?;
    out.gauges(
        "election_token",
        "The fencing token of the leader",
        "election",
        &tokens,
    )?;
    let campaigns = Vec::from_iter(elections.campaigns.iter().map(|it| {
        let leads = matches!(it.state, CandidacyState::Leading { .. });
        (it.name.as_str(), u64::from(leads))
    }));
    out.gauges(
        "election_leading",
        "1 if this node leads, and 0 while it campaigns",
        "election",
        &campaigns,
    )
}

fn membership(view: &View, stats: &NodeStats, out: &mut Writer<'_>) -> fmt::Result {
    let members = MemberState::ALL.map(|state| (state.as_str(), view.count(state) as u64));
    out.gauges("members", "Members, including this node", "state", &members)?;
    let events: Vec<_> = stats.events.iter().collect();
    out.counters("events", "Membership events", "kind", &events)?;
    out.counter(
        "voter_joins",
        "Joins and returns of members that may vote",
        stats.voter_joins,
    )?;
    // Keep the top 53 bits, which is as many as a sample's 64-bit float holds exactly.
    let fingerprint = view.fingerprint().0 >> 11;
    out.gauge(
        "view_fingerprint",
        "Hash of the live members; equal on nodes that agree",
        fingerprint,
    )
}

fn hazards(view: &View, out: &mut Writer<'_>) -> fmt::Result {
    let has = |kind| view.hazards().iter().any(|hazard| hazard.kind() == kind);
    let kinds = Hazard::KINDS.iter().map(|&kind| (kind, has(kind).into()));
    let help = "1 while a condition breaks a guarantee and needs an operator";
    out.gauges("hazard", help, "kind", &Vec::from_iter(kinds))
}

fn quorum(view: &View, out: &mut Writer<'_>) -> fmt::Result {
    let (status, partition) = (view.quorum_status(), view.partition());
    let unreachable = partition.map_or(0, |partition| partition.unreachable.len());
    for (name, help, value) in [
        ("quorum", "1 if this node has quorum", view.quorum().into()),
        ("voters", "Size of the voter set", status.voters().count()),
        (
            "voters_unreachable",
            "Voters that this node cannot reach",
            status.unreachable().len(),
        ),
        (
            "voters_unwritable",
            "Voters that cannot write to their data directories",
            status.unwritable().len(),
        ),
        (
            "quorum_margin",
            "Further voters that may be lost; 0 without quorum",
            status.margin().unwrap_or(0),
        ),
        (
            "partition_unreachable_members",
            "Members beyond the current partition",
            unreachable,
        ),
        (
            "downed",
            "1 while the split-brain policy holds this node down",
            view.down().is_some().into(),
        ),
    ] {
        out.gauge(name, help, value as u64)?;
    }
    let is = |kind| u64::from(partition.is_some_and(|partition| partition.kind == kind));
    let kinds = PartitionKind::VARIANTS.iter();
    let kinds: Vec<_> = kinds.map(|&kind| (kind.as_str(), is(kind))).collect();
    out.gauges("partition", "1 for the current partition", "kind", &kinds)
}

fn protocol(stats: &NodeStats, out: &mut Writer<'_>) -> fmt::Result {
    let engine = &stats.engine;
    for (name, help, value) in [
        ("probes", "Probes started", engine.probes),
        (
            "probe_failures",
            "Probes with neither a direct nor an indirect ack",
            engine.probes_failed,
        ),
        (
            "crash_hints",
            "Closed TCP connections that started a probe",
            engine.crash_hints,
        ),
        (
            "suspicions",
            "Suspicions of other members",
            engine.suspicions,
        ),
        (
            "refutations",
            "Times this node refuted a suspicion or failure of itself",
            engine.refutations,
        ),
        (
            "failures_declared",
            "Members that this node itself declared failed",
            engine.failure_declarations,
        ),
        (
            "anti_entropy_rounds",
            "Member list comparisons started",
            engine.reconciliations,
        ),
        (
            "anti_entropy_records_sent",
            "Member records sent to peers that lacked them",
            engine.records_sent,
        ),
        (
            "dials_refused",
            "Connections not opened because of overload",
            engine.dials_refused,
        ),
        ("stalls", "Pauses of the engine", engine.stalls),
    ] {
        out.counter(name, help, value)?;
    }
    out.gauge(
        "local_health_score",
        "Lifeguard score; 0 is healthy",
        stats.awareness.into(),
    )?;
    out.gauge(
        "overload_slowdown",
        "Factor by which overload stretches timeouts and intervals; 1 is none",
        stats.slowdown.into(),
    )?;
    out.seconds(
        "timer_lateness_seconds",
        "Recent average lateness of the engine's timers; it shows the wait for the CPU",
        stats.timer_lateness,
    )?;
    out.histogram(
        "probe_rtt_seconds",
        "Time from the start of a probe to its direct ack",
        &engine.probe_rtt,
    )
}

fn transport(stats: &NodeStats, out: &mut Writer<'_>) -> fmt::Result {
    out.gauge(
        "crash_hint_connections",
        "Members that this node watches over an idle TCP connection",
        stats.crash_hint_connections,
    )?;
    out.counter("sent_bytes", "UDP payload sent", stats.bytes_sent)?;
    out.counter(
        "received_bytes",
        "UDP payload received",
        stats.bytes_received,
    )?;
    out.counter(
        "sends_withheld",
        "Sends to silent hosts that were skipped to keep room in a socket buffer",
        stats.sends_withheld,
    )?;
    let sent = [
        ("datagram", stats.datagrams_sent),
        ("stream", stats.streams_sent),
    ];
    out.counters("sent_packets", "Gossip packets sent", "channel", &sent)?;
    out.counter(
        "received_packets",
        "Gossip packets received",
        stats.packets_received,
    )?;
    out.gauge("connections", "Open gossip connections", stats.connections)?;
    for (name, help, inbound, outbound) in [
        (
            "handshakes",
            "Gossip connection attempts",
            stats.handshakes_received,
            stats.dials,
        ),
        (
            "handshake_failures",
            "Failed gossip connection attempts",
            stats.handshakes_refused,
            stats.dials_failed,
        ),
    ] {
        let values = [("inbound", inbound), ("outbound", outbound)];
        out.counters(name, help, "direction", &values)?;
    }
    Ok(())
}

fn services(stats: &ServiceStats, out: &mut Writer<'_>) -> fmt::Result {
    out.gauge("kv_keys", "Keys stored on this node", stats.kv_keys)?;
    out.gauge("kv_bytes", "Size of the key-value state", stats.kv_bytes)?;
    out.gauge(
        "service_connections",
        "Open connections of the services",
        stats.connections,
    )?;
    for (name, help, value) in [
        (
            "kv_conflicts",
            "Values overwritten by a concurrent write",
            stats.kv_conflicts,
        ),
        ("user_events", "User events delivered", stats.user_events),
        (
            "user_events_missed",
            "User events missed beyond repair",
            stats.user_events_missed,
        ),
        (
            "queries",
            "Queries received, other than ping",
            stats.queries,
        ),
        ("calls", "Calls accepted from other members", stats.calls),
        (
            "service_sent_bytes",
            "Replication and query messages sent",
            stats.bytes_sent,
        ),
        (
            "service_dial_failures",
            "Failed connections to a member's RPC port",
            stats.dials_failed,
        ),
    ] {
        out.counter(name, help, value)?;
    }
    Ok(())
}

fn overload(stats: &NodeStats, out: &mut Writer<'_>) -> fmt::Result {
    let engine = &stats.engine;
    let queues = [
        ("input", stats.inputs_queued),
        ("gossip", stats.rumors_queued),
        ("dial", stats.dials_queued),
    ];
    out.gauges("queue_length", "Items in a queue", "queue", &queues)?;
    out.gauge(
        "stream_buffer_bytes",
        "Unacknowledged stream data",
        stats.stream_buffer_bytes,
    )?;
    let dropped = [
        ("send_queue", stats.sends_dropped),
        ("gossip_queue", engine.rumors_dropped),
        ("port_check_limit", stats.port_checks_dropped),
        ("engine_limit", engine.over_limit),
        ("service_queue", stats.services.messages_dropped),
        ("kv_limit", stats.services.kv_refused),
        ("call", stats.services.calls_refused),
        ("drain_timeout", stats.services.abandoned),
    ];
    out.counters("dropped", "Work dropped at a limit", "reason", &dropped)?;
    let rejected = [
        (
            "malformed",
            stats.malformed + stats.services.messages_malformed,
        ),
        ("other_cluster", engine.foreign_packets),
        ("untrusted_sender", engine.ignored_messages),
    ];
    out.counters("rejected", "Input that was ignored", "reason", &rejected)
}
