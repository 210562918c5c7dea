//! The sizes of a cluster at which its behavior changes, smallest first.
//!
//! Each name says what holds on its side of the threshold. Where a constant is used, the code says what is
//! counted: live members, all listed members or voters. "As a cluster grows" in `docs/protocol.md` lists the
//! effects.

/// A node can be isolated only from at least this many other members. The silence of a single one counts
/// as its failure.
pub(crate) const ISOLATING_PEERS_MIN: usize = 2;

/// Absent voters keep their seats down to this number. A smaller set survives no failure, so nobody
/// would gain.
pub(crate) const SEATS_MIN: usize = 3;

/// The number of late samples that show an overload, so that one or two slow peers do not. Each peer gives
/// one sample, so late replies alone slow a node only among at least four members.
pub(crate) const LATE_SAMPLES_MIN: usize = 3;

/// From this many live members, a node that hears nobody doubts its own link before it suspects others.
/// With fewer, all others may really be dead.
pub(crate) const GATE_PRESENT_MIN: usize = 5;

/// With at most this many peers, the services send to each directly, so no message depends on a relay.
pub(crate) const DIRECT_PEERS_MAX: usize = 8;

/// Maximum number of observers of a member. In a cluster of up to this size, a member has fewer, so each
/// probes it a little more often.
pub(crate) const OBSERVERS_MAX: usize = 10;

/// Up to this many members, one member can observe all others, and so knows their states first-hand. It
/// needs no declarations to count its side, and has little load to shed.
pub(crate) const FIRST_HAND_MAX: usize = OBSERVERS_MAX + 1;

/// A set with fewer voters than this admits new voters without waiting for further joins, because its votes
/// are cheap.
pub(crate) const GROWTH_VOTERS_MIN: usize = 12;

/// A set with fewer voters than this votes a leaver out instead of keeping its seat. A voter that lost
/// its data directory counts only if all voters answer, which is impossible while a leaver keeps its
/// seat. A set of this size still has a quorum if four voters have lost their data directories.
pub(crate) const KEEPING_VOTERS_MIN: usize = 12;

/// Among up to this many new nodes, all but the first take the second turn in the first vote, because any
/// of them may be the only founder. Among more, they would disturb each other's ballots.
pub(crate) const FOUNDERS_AT_ONCE_MAX: usize = 16;

/// Up to this many members, a poorly confirmed suspicion does not wait for more reporters, because the
/// cluster cannot supply many.
pub(crate) const FEW_REPORTERS_MAX: usize = 2 * OBSERVERS_MAX;

/// If its first contacts are silent, a restarted node asks all stored members at once, up to this many. A
/// larger cluster gets no such attempt, because after a power cut all of its nodes would make it.
pub(crate) const REJOIN_CONTACTS_MAX: usize = 32;

/// A roll call asks up to this many voters all at once, and only a quorum of them ends it. Of more, a
/// sample saves most of the handshakes.
pub(crate) const UNSAMPLED_VOTERS_MAX: usize = 32;

/// Up to this many members, every node can afford some work for every other node. It retries probes under
/// overload, verifies all declarations of a merge at once, refutes after a partition, and can run the quorum
/// check. It also probes everybody soon enough to need no roll call.
pub const ALL_TO_ALL_MAX: usize = 64;

/// The largest voter set. In a cluster of up to this size every member votes; a larger one votes
/// through a sample, so that the cost of a vote does not grow with the cluster.
pub const VOTERS_MAX: usize = 127;

/// A cluster of up to this size has too few declarations to need the pacing of a mass failure.
pub(crate) const UNPACED_FAILURES_MAX: usize = 256;
