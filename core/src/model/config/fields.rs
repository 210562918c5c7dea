//! The one declaration of each setting that is also a `detector.*` key of the agent.

/// Passes the settings to the macro `$declare`. Shared with the agent; not part of the API.
///
/// Each entry becomes a field of `Config` and a key of the same name. The first paragraph of its
/// documentation also describes the key. The brackets hold the least and the greatest value that the
/// key accepts, with durations in milliseconds.
#[doc(hidden)]
#[macro_export]
macro_rules! detector_settings {
    ($declare:ident) => {
        $declare! {
            /// Approximate interval between probes involving each member. A lower value detects
            /// failures sooner and sends proportionally more packets.
            ///
            /// Default 1 s.
            probe_interval: Duration [10, 3_600_000],
            /// Lower bound of the adaptive timeout for a direct probe. Too low a value makes slow
            /// nodes flap.
            ///
            /// Default 200 ms.
            probe_timeout_min: Duration [1, 3_600_000],
            /// Upper bound of the adaptive timeout for a direct probe. Must be between
            /// [`Config::probe_timeout_min`] and [`Config::probe_interval`].
            ///
            /// Default 500 ms.
            probe_timeout_max: Duration [1, 3_600_000],
            /// Number of members asked to probe a target indirectly after a direct probe times out.
            ///
            /// The target's primary observers are asked first. With a value of 3, a prober
            /// that is not itself a primary observer usually asks only two members. Default 3.
            indirect_probes: usize [0, 32],
            /// Members to probe: observed (up to 10 hash ring neighbors, over existing connections)
            /// or all (round-robin, as in SWIM).
            ///
            /// Default [`ProbeTargets::Observed`].
            probe_targets: ProbeTargets,
            /// One in this many probes goes to a random member, to detect diverging member lists.
            ///
            /// Such a probe usually needs a new connection. Default 160.
            random_probe_every: u32 [1, 1_000_000],
            /// Maximum local health score (Lifeguard). A higher value makes a degraded node slower
            /// to suspect others.
            ///
            /// With a high value, nodes on the minority side of a partition may still suspect other
            /// members after it has healed. Default 3.
            awareness_max: u32 [0, 32],
            /// A node that has received nothing for this long assumes it may be isolated and stops
            /// declaring members failed. This applies only among five or more live members.
            ///
            /// Default 1.5 s.
            silence_min: Duration [1, 3_600_000],
            /// Time after which a node that still receives nothing resumes declaring members
            /// failed. Must be at least [`Config::silence_min`].
            ///
            /// It resumes because it may be the last node running. Default 3 min.
            silence_max: Duration [1, 3_600_000],
            /// Detect a crashed process in milliseconds through idle TCP connections. Their TCP port
            /// has the same number as the UDP gossip port. If false, this node opens no such
            /// connection and leaves that TCP port free.
            ///
            /// The driver holds the connections, which take about nine file descriptors: see
            /// [`Engine::watched`](crate::Engine::watched). Default `true`.
            crash_hints: bool,
            /// A timer that fires this late counts as a local stall and postpones failure
            /// declarations.
            ///
            /// Default 50 ms.
            stall_min: Duration [1, 3_600_000],
            /// Minimum suspicion timeout: the time from suspect to failed once enough members
            /// confirm the suspicion.
            ///
            /// Default 3 s.
            suspicion_min: Duration [10, 3_600_000],
            /// Maximum suspicion timeout: the time from suspect to failed without any confirmation.
            /// Above 20 members, such a suspicion lasts at least twice as long.
            /// Must be at least [`Config::suspicion_min`].
            ///
            /// Default 12 s.
            suspicion_max: Duration [10, 3_600_000],
            /// Number of members that must suspect a node before others accept its failure without
            /// probing it themselves. Each node is monitored by up to 10 members.
            ///
            /// Default 3.
            #[doc(alias = "failure declaration quorum")]
            verdict_quorum: u8 [1, 8],
            /// Half-life of a member's flap count.
            ///
            /// Recent flaps lengthen that member's suspicion timeout. Default 60 s.
            flap_half_life: Duration [1, 86_400_000],
            /// Members that become unreachable within this time of each other are reported as a
            /// partition.
            ///
            /// Default 6 s.
            #[doc(alias = "partition window")]
            cut_window: Duration [1, 3_600_000],
            /// Number of hash ring neighbors that receive each new update immediately.
            ///
            /// One more neighbor is used under heavy packet loss. On a healthy LAN, joins, leaves
            /// and tag changes go to at most two neighbors. Default 4.
            fanout: usize [1, 64],
            /// No effect: a leave message is gossiped with detector.fanout. Accepted for
            /// compatibility.
            #[doc(alias = "leave fanout")]
            goodbye_fanout: usize [2, 64],
            /// Minimum delay for batching updates into one packet. Grows up to
            /// [`Config::gossip_interval`] under load.
            ///
            /// Default 3 ms.
            coalesce_min: Duration [0, 10_000],
            /// Interval between retransmissions of an update.
            ///
            /// Default 200 ms.
            gossip_interval: Duration [1, 3_600_000],
            /// Maximum number of retransmissions of an update after it is first sent.
            ///
            /// Each duplicate that the node receives counts as one retransmission. Default 3.
            retransmits_max: u8 [1, 255],
            /// Maximum payload of a gossip datagram, in bytes.
            ///
            /// Default 1,100, which fits QUIC's minimum packet size.
            datagram_bytes_max: usize [512, 65_000],
            /// Bounds of the random delay between noticing a different member list on a peer and
            /// starting an anti-entropy sync. Sustained churn adds five times its batching delay.
            ///
            /// The lower bound comes first. Default 50 ms to 250 ms.
            reconcile_delay: (Duration, Duration) [0, 3_600_000],
            /// Maximum time that changes to the local member list can postpone an anti-entropy
            /// sync, beyond what sustained churn adds.
            ///
            /// Default 3 s.
            reconcile_delay_max: Duration [1, 3_600_000],
            /// Minimum interval between anti-entropy syncs started by this node.
            ///
            /// Default 1 s.
            reconcile_interval: Duration [1, 3_600_000],
            /// Maximum number of concurrent confirmation probes of members that other nodes report
            /// as failed.
            ///
            /// Default 512.
            #[doc(alias = "confirmation probe")]
            challenges_max: usize [1, 65_536],
            /// Average interval between attempts to reconnect to failed members and previously
            /// known addresses. An idle node may delay an attempt by up to 2s.
            ///
            /// Default 5 s.
            heal_interval: Duration [10, 3_600_000],
            /// How long a recovered member receives all updates directly, in addition to normal
            /// gossip.
            ///
            /// During that time, failure declarations from that member are treated as suspicions.
            /// Default 3 s.
            #[doc(alias = "temporary gossip peer")]
            bridge: Duration [0, 3_600_000],
            /// Timeout for joining a cluster.
            ///
            /// Pauses of this process do not count towards it. Default 10 s.
            join_timeout: Duration [100, 10_000],
            /// Maximum number of members in a join response; values above 1024 act as 1024. The
            /// joining node fetches the full member list from those members.
            ///
            /// Fetching from several members spreads the load of a join storm. Default 32.
            join_members_max: usize [1, 4096],
            /// How long a leaving node waits for its leave messages to be acknowledged.
            ///
            /// A voter that has to be voted out waits up to twice as long, or up to [`Config::leave_max`]
            /// if the other members' quorum depends on that vote. Default 1 s.
            leave_linger: Duration [0, 10_000],
            /// Maximum size of the member list. Further joins are refused.
            ///
            /// Default 131,072.
            members_max: usize [1, 100_000_000],
            /// Maximum number of tombstones (records of removed members) that nodes share. Beyond it,
            /// each node also keeps its latest ones: as many again, up to 8,192.
            ///
            /// Default 65,536.
            tombstones_max: usize [1, 100_000_000],
            /// Maximum number of previously known peer addresses kept for reconnecting.
            ///
            /// Default 4,096.
            #[doc(alias = "known peers")]
            address_book_max: usize [1, 1_000_000],
            /// Maximum number of updates in the gossip queue. Anti-entropy delivers any that are
            /// dropped.
            ///
            /// Default 131,072.
            rumors_max: usize [16, 1_000_000],
            /// Maximum number of concurrent indirect probes on behalf of other members.
            ///
            /// Default 256.
            relays_max: usize [1, 1_000_000],
        }
    };
}
