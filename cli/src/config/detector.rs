//! The keys of `[detector]`: every number of the engine.

use convoke_core::config::Tuning;

use super::key::{Key, key};

const SECOND: u64 = 1000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const MILLION: u64 = 1_000_000;

/// The set of numbers that all else changes.
pub(super) const PROFILE: &str = "detector.profile";
/// A knob.
pub(super) const DETECT_WITHIN: &str = "detector.detect_within";
/// The other one.
pub(super) const TOLERATE_PAUSE: &str = "detector.tolerate_pause";

/// The profile, then the knobs, then the single values: the later win over the earlier, wherever
/// they stand.
pub(super) fn keys() -> Vec<Key> {
    let mut keys = vec![
        key(
            PROFILE,
            |s| &mut s.profile,
            "Timing preset: local (one machine), lan (one data center) or wan (across regions). Sets the defaults of the other detector keys.",
        ),
        key(
            DETECT_WITHIN,
            |s| &mut s.tuning.detect_within,
            "Target time from a silent crash until every node knows of it, in the typical case. Probe and suspicion timers that are not set explicitly are derived from it. A lower value increases probe traffic and, unless tolerate_pause is set, reduces pause tolerance.",
        )
        .example("\"5s\"")
        .within(10, 15 * MINUTE),
        key(
            TOLERATE_PAUSE,
            |s| &mut s.tuning.tolerate_pause,
            "Longest pause (garbage collection, VM migration) that a member survives without being declared failed. A higher value slows detection unless detect_within is also set.",
        )
        .example("\"3s\"")
        .within(10, 15 * MINUTE),
    ];
    keys.extend(probing());
    keys.extend(suspicion());
    keys.extend(dissemination());
    keys.extend(membership());
    keys.extend(limits());
    keys
}

/// The keys whose values follow from the knobs, each with the knob that it follows from.
pub(super) fn followers(tuning: Tuning) -> impl Iterator<Item = (&'static str, &'static str)> {
    let of_turns = ["detector.probe_interval", "detector.probe_timeout_max"];
    let of_verdicts = [
        "detector.suspicion_min",
        "detector.suspicion_max",
        "detector.silence_min",
        "detector.cut_window",
    ];
    let detect = tuning.detect_within.map(|_| DETECT_WITHIN);
    let tolerate = tuning.tolerate_pause.map(|_| TOLERATE_PAUSE);
    let turns = of_turns.map(|key| (key, detect));
    let verdicts = of_verdicts.map(|key| (key, tolerate.or(detect)));
    let all = turns.into_iter().chain(verdicts);
    all.filter_map(|(key, knob)| Some((key, knob?)))
}

fn probing() -> Vec<Key> {
    vec![
        key(
            "detector.probe_interval",
            |s| &mut s.engine.probe_interval,
            "Approximate interval between probes involving each member. A lower value detects failures sooner and sends proportionally more packets.",
        )
        .within(10, HOUR),
        key(
            "detector.probe_timeout_min",
            |s| &mut s.engine.probe_timeout_min,
            "Lower bound of the adaptive timeout for a direct probe. Too low a value makes slow nodes flap.",
        )
        .within(1, HOUR),
        key(
            "detector.probe_timeout_max",
            |s| &mut s.engine.probe_timeout_max,
            "Upper bound of the adaptive timeout for a direct probe. Must be between probe_timeout_min and probe_interval.",
        )
        .within(1, HOUR),
        key(
            "detector.indirect_probes",
            |s| &mut s.engine.indirect_probes,
            "Number of members asked to probe a target indirectly after a direct probe times out.",
        )
        .within(0, 32),
        key(
            "detector.probe_targets",
            |s| &mut s.engine.probe_targets,
            "Members to probe: observed (up to 10 hash ring neighbors, over existing connections) or all (round-robin, as in SWIM).",
        ),
        key(
            "detector.random_probe_every",
            |s| &mut s.engine.random_probe_every,
            "One in this many probes goes to a random member, to detect diverging member lists.",
        )
        .within(1, MILLION),
        key(
            "detector.awareness_max",
            |s| &mut s.engine.awareness_max,
            "Maximum local health score (Lifeguard). A higher value makes a degraded node slower to suspect others.",
        )
        .within(0, 32),
        key(
            "detector.silence_min",
            |s| &mut s.engine.silence_min,
            "A node that has received nothing for this long assumes it may be isolated and stops declaring members failed.",
        )
        .within(1, HOUR),
        key(
            "detector.silence_max",
            |s| &mut s.engine.silence_max,
            "Time after which a node that still receives nothing resumes declaring members failed. Must be at least silence_min.",
        )
        .within(1, HOUR),
        key(
            "detector.crash_hints",
            |s| &mut s.engine.crash_hints,
            "Detect a crashed process in milliseconds through idle TCP connections on the gossip port's number. If false, this node opens no such connection and leaves that TCP port free.",
        ),
        key(
            "detector.stall_min",
            |s| &mut s.engine.stall_min,
            "A timer that fires this late counts as a local stall and postpones failure declarations.",
        )
        .within(1, HOUR),
    ]
}

fn suspicion() -> Vec<Key> {
    vec![
        key(
            "detector.suspicion_min",
            |s| &mut s.engine.suspicion_min,
            "Minimum suspicion timeout: the time from suspect to failed once enough members confirm the suspicion.",
        )
        .within(10, HOUR),
        key(
            "detector.suspicion_max",
            |s| &mut s.engine.suspicion_max,
            "Maximum suspicion timeout: the time from suspect to failed without any confirmation. Must be at least suspicion_min.",
        )
        .within(10, HOUR),
        key(
            "detector.verdict_quorum",
            |s| &mut s.engine.verdict_quorum,
            "Number of members that must suspect a node before others accept its failure without probing it themselves. Each node is monitored by up to 10 members.",
        )
        .within(1, 8),
        key(
            "detector.flap_half_life",
            |s| &mut s.engine.flap_half_life,
            "Half-life of a member's flap count.",
        )
        .within(1, 24 * HOUR),
        key(
            "detector.cut_window",
            |s| &mut s.engine.cut_window,
            "Members that become unreachable within this time of each other are reported as a partition.",
        )
        .within(1, HOUR),
    ]
}

fn dissemination() -> Vec<Key> {
    vec![
        key(
            "detector.fanout",
            |s| &mut s.engine.fanout,
            "Number of hash ring neighbors that receive each new update immediately.",
        )
        .within(1, 64),
        key(
            "detector.goodbye_fanout",
            |s| &mut s.engine.goodbye_fanout,
            "No effect: a leave message is gossiped with detector.fanout. Accepted for compatibility.",
        )
        .within(2, 64),
        key(
            "detector.coalesce_min",
            |s| &mut s.engine.coalesce_min,
            "Minimum delay for batching updates into one packet. Grows up to gossip_interval under load.",
        )
        .within(0, 10 * SECOND),
        key(
            "detector.gossip_interval",
            |s| &mut s.engine.gossip_interval,
            "Interval between retransmissions of an update.",
        )
        .within(1, HOUR),
        key(
            "detector.retransmits_max",
            |s| &mut s.engine.retransmits_max,
            "Maximum number of retransmissions of an update after it is first sent.",
        )
        .within(1, 255),
        key(
            "detector.datagram_bytes_max",
            |s| &mut s.engine.datagram_bytes_max,
            "Maximum payload of a gossip datagram, in bytes.",
        )
        .within(512, 65_000),
        key(
            "detector.reconcile_delay",
            |s| &mut s.engine.reconcile_delay,
            "Bounds of the random delay between noticing a different member list on a peer and starting an anti-entropy sync.",
        )
        .within(0, HOUR),
        key(
            "detector.reconcile_delay_max",
            |s| &mut s.engine.reconcile_delay_max,
            "Maximum time that changes to the local member list can postpone an anti-entropy sync.",
        )
        .within(1, HOUR),
        key(
            "detector.reconcile_interval",
            |s| &mut s.engine.reconcile_interval,
            "Minimum interval between anti-entropy syncs started by this node.",
        )
        .within(1, HOUR),
        key(
            "detector.challenges_max",
            |s| &mut s.engine.challenges_max,
            "Maximum number of concurrent confirmation probes of members that other nodes report as failed.",
        )
        .within(1, 65_536),
    ]
}

fn membership() -> Vec<Key> {
    vec![
        key(
            "detector.heal_interval",
            |s| &mut s.engine.heal_interval,
            "Average interval between attempts to reconnect to failed members and previously known addresses. An idle node may delay an attempt by up to 2s.",
        )
        .within(10, HOUR),
        key(
            "detector.bridge",
            |s| &mut s.engine.bridge,
            "How long a recovered member receives all updates directly, in addition to normal gossip.",
        )
        .within(0, HOUR),
        key(
            "detector.join_timeout",
            |s| &mut s.engine.join_timeout,
            "Timeout for joining a cluster.",
        )
        .within(100, 10 * SECOND),
        key(
            "detector.join_members_max",
            |s| &mut s.engine.join_members_max,
            "Maximum number of members in a join response; values above 1024 act as 1024. The joining node fetches the full member list from them.",
        )
        .within(1, 4096),
        key(
            "detector.leave_linger",
            |s| &mut s.engine.leave_linger,
            "How long a leaving node waits for its leave messages to be acknowledged.",
        )
        .within(0, 10 * SECOND),
    ]
}

fn limits() -> Vec<Key> {
    vec![
        key(
            "detector.members_max",
            |s| &mut s.engine.members_max,
            "Maximum size of the member list. Further joins are refused.",
        )
        .within(1, 100 * MILLION),
        key(
            "detector.tombstones_max",
            |s| &mut s.engine.tombstones_max,
            "Maximum number of tombstones (records of removed members). The oldest are dropped first.",
        )
        .within(1, 100 * MILLION),
        key(
            "detector.address_book_max",
            |s| &mut s.engine.address_book_max,
            "Maximum number of previously known peer addresses kept for reconnecting.",
        )
        .within(1, MILLION),
        key(
            "detector.rumors_max",
            |s| &mut s.engine.rumors_max,
            "Maximum number of updates in the gossip queue. Anti-entropy delivers any that are dropped.",
        )
        .within(16, MILLION),
        key(
            "detector.relays_max",
            |s| &mut s.engine.relays_max,
            "Maximum number of concurrent indirect probes on behalf of other members.",
        )
        .within(1, MILLION),
    ]
}
