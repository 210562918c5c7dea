//! Whether the local node is cut off from everyone, and when that has ended.
//!
//! If nobody answers, the fault is more likely local than at all other members. One packet does not end
//! that state, because it shows only that one member is reachable.
//!
//! ```text
//!   Connected ── no packets, or no acks ──▶ CutOff ── they arrive again ──▶ Recovering
//!       ▲                                                                      │
//!       └───────────────────── enough members have answered ───────────────────┘
//! ```

use std::collections::BTreeSet;
use std::time::Duration;

use crate::context::output::PartitionKind;
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::sizes::ISOLATING_PEERS_MIN;
use crate::model::time::Instant;

/// Time without any packet after which a node is isolated, in multiples of the longer of
/// `silence_min` and `probe_interval`.
const ISOLATED_SILENCES: u32 = 3;
/// The same limit for a node that receives packets but no replies. It is longer because a reply
/// needs two packets to arrive.
const UNHEARD_SILENCES: u32 = 6;

/// Replaces `UNHEARD_SILENCES` if others suspect the node, which shows that they miss its packets.
const UNHEARD_SUSPECTED_SILENCES: u32 = 3;
/// Time after which a refutation that drew no reply counts as lost.
const SUSPECTED_WAIT: Duration = Duration::from_millis(1500);

/// Number of members pinged per round of a [`ReachCheck`].
pub(super) const REACH_SAMPLE: usize = 32;

/// The local node's view of its own connectivity.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Connectivity {
    /// Time since the last packet.
    pub(crate) silence: Duration,
    /// For how long its pings have gone unanswered.
    pub(crate) unanswered: Duration,
    /// For how much of `unanswered` the local node has been suspected.
    pub(crate) suspected: Duration,
    /// Whether most peers have the same member list.
    pub(crate) agreed: bool,
}

/// Whether the local node reaches the members in its list.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    state: State,
    /// Runs after a pause, or after a join through a seed that has no quorum.
    verification: Option<ReachCheck>,
}

#[derive(Debug, Default)]
enum State {
    #[default]
    Connected,
    CutOff(PartitionKind),
    /// The node receives packets again, but counts as cut off until the check is over.
    Recovering(PartitionKind, ReachCheck),
}

impl Isolation {
    /// How the local node is cut off from everyone, if it is.
    pub(super) fn kind(&self) -> Option<PartitionKind> {
        match self.state {
            State::Connected => None,
            State::CutOff(kind) | State::Recovering(kind, _) => Some(kind),
        }
    }

    /// For how long it has been cut off.
    pub(super) fn duration(&self, connectivity: Connectivity) -> Duration {
        match self.kind() {
            Some(PartitionKind::Isolated) => connectivity.silence,
            Some(PartitionKind::OneWay) => connectivity.unanswered,
            Some(PartitionKind::Cut) | None => Duration::ZERO,
        }
    }

    /// Advances the state. `reported` is the kind of the active partition, `others` the number of other
    /// cluster members, and `awaited` that of the members not known to have failed, with the local node.
    pub(super) fn update(
        &mut self,
        config: &Config,
        connectivity: Connectivity,
        reported: Option<PartitionKind>,
        awaited: usize,
        others: usize,
        now: Instant,
    ) {
        if others < ISOLATING_PEERS_MIN {
            // The silence of a single member counts as its failure.
            self.state = State::Connected;
            return;
        }
        if let Some(kind) = cut_off(config, connectivity, self.kind().or(reported)) {
            self.state = State::CutOff(kind);
            return;
        }
        if let State::CutOff(kind) = self.state {
            self.state = State::Recovering(kind, ReachCheck::new(now));
        }
        if let State::Recovering(_, check) = &self.state
            && check.is_over(config, awaited, others, now)
        {
            self.state = State::Connected;
        }
    }

    pub(super) fn is_checking_reach(&self) -> bool {
        matches!(self.state, State::Recovering(..)) || self.is_unverified()
    }

    pub(super) fn on_ack(&mut self, id: NodeId) {
        if let State::Recovering(_, check) = &mut self.state {
            check.on_ack(id);
        }
        if let Some(check) = &mut self.verification {
            check.on_ack(id);
        }
    }

    pub(super) fn is_unverified(&self) -> bool {
        self.verification.is_some()
    }

    pub(super) fn begin_verification(&mut self, now: Instant) {
        self.verification = Some(ReachCheck::new(now));
    }

    /// Ends the verification if enough members answered. The arguments are as for [`Self::update`].
    pub(super) fn update_verification(
        &mut self,
        config: &Config,
        awaited: usize,
        others: usize,
        now: Instant,
    ) {
        self.verification
            .take_if(|check| check.is_over(config, awaited, others, now));
    }
}

/// A check that the members in the list can be reached. An isolated node declares no failures, so
/// hearing from one member says nothing about the rest.
#[derive(Debug)]
struct ReachCheck {
    since: Instant,
    answered: BTreeSet<NodeId>,
}

impl ReachCheck {
    fn new(now: Instant) -> Self {
        Self {
            since: now,
            answered: BTreeSet::new(),
        }
    }

    fn on_ack(&mut self, id: NodeId) {
        self.answered.insert(id);
    }

    /// Whether a majority, a large sample or all expected members have answered, or the detector
    /// has had time to find the members that did not answer.
    fn is_over(&self, config: &Config, awaited: usize, others: usize, now: Instant) -> bool {
        let answered = self.answered.len() + 1;
        answered * 2 > others + 1
            || answered > REACH_SAMPLE / 2
            || answered >= awaited
            || now.since(self.since) >= config.suspicion_max * 2
    }
}

/// How the local node is cut off from all others, if it is. `was` is the previous kind. A node whose
/// outbound packets are lost soon stops receiving too, and its partition then still counts as one-way.
fn cut_off(
    config: &Config,
    connectivity: Connectivity,
    was: Option<PartitionKind>,
) -> Option<PartitionKind> {
    let hears_nothing = has_inbound_loss(config, connectivity.silence);
    let unheard = was == Some(PartitionKind::OneWay) || is_suspected(connectivity);
    if hears_nothing && !unheard {
        Some(PartitionKind::Isolated)
    } else {
        (hears_nothing || is_unheard(config, connectivity)).then_some(PartitionKind::OneWay)
    }
}

/// Whether a silence is long enough that the fault may be local.
pub(crate) fn has_inbound_loss(config: &Config, silence: Duration) -> bool {
    silence >= config.silence_min.max(config.probe_interval) * ISOLATED_SILENCES
}

/// Whether the local node's refutation seems to be lost.
fn is_suspected(connectivity: Connectivity) -> bool {
    connectivity.suspected >= SUSPECTED_WAIT
}

/// Whether the local node's pings have gone unanswered for too long.
fn is_unheard(config: &Config, connectivity: Connectivity) -> bool {
    let silences = if is_suspected(connectivity) {
        UNHEARD_SUSPECTED_SILENCES
    } else {
        UNHEARD_SILENCES
    };
    connectivity.unanswered >= config.silence_min.max(config.probe_interval) * silences
}
