//! Whether the local node is cut off from everyone, and when that has ended.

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

/// A check that the members in the list can be reached. An isolated node declares no failures, so
/// hearing from one member says nothing about the rest.
#[derive(Debug)]
pub(super) struct ReachCheck {
    since: Instant,
    answered: BTreeSet<NodeId>,
}

impl ReachCheck {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            since: now,
            answered: BTreeSet::new(),
        }
    }

    pub(super) fn on_ack(&mut self, id: NodeId) {
        self.answered.insert(id);
    }

    /// Whether a majority, a large sample or all expected members have answered, or the detector
    /// has had time to find the members that did not answer.
    pub(super) fn is_over(
        &self,
        config: &Config,
        awaited: usize,
        others: usize,
        now: Instant,
    ) -> bool {
        let answered = self.answered.len() + 1;
        answered * 2 > others + 1
            || answered > REACH_SAMPLE / 2
            || answered >= awaited
            || now.since(self.since) >= config.suspicion_max * 2
    }
}

/// How the local node is cut off from all `others`, if it is. `was` is the previous kind. A node whose
/// outbound packets are lost soon stops receiving too, and its partition then still counts as one-way.
pub(super) fn isolation(
    config: &Config,
    connectivity: Connectivity,
    others: usize,
    was: Option<PartitionKind>,
) -> Option<PartitionKind> {
    let hears_nothing = has_inbound_loss(config, connectivity.silence);
    let unheard = was == Some(PartitionKind::OneWay) || is_suspected(connectivity);
    if others < ISOLATING_PEERS_MIN {
        None
    } else if hears_nothing && !unheard {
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
    let silences = match is_suspected(connectivity) {
        true => UNHEARD_SUSPECTED_SILENCES,
        false => UNHEARD_SILENCES,
    };
    connectivity.unanswered >= config.silence_min.max(config.probe_interval) * silences
}
