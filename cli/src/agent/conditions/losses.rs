//! Weighs lost members by their roles: quorum depends on voters, while workers come and go.
//!
//! A member that may vote never counts as a worker, even after it has lost its seat.

use convoke::PartitionKind;
use convoke_core::NodeName;

use super::Facts;
use crate::model::{Partition, Status};

/// From this number, workers that go silent together may be a rack.
const RACK_MIN: usize = 5;
/// A rack also has at least one worker for this many running members, as in the alert rules.
const RUNNING_PER_LOST_MAX: usize = 50;

/// The node's partition, unless the node serves and failures explain it as well.
pub(super) fn partition<'a>(status: &'a Status, facts: &Facts) -> Option<&'a Partition> {
    let cluster = &status.cluster;
    let partition = cluster.partition.as_ref()?;
    let lost = &partition.unreachable;
    let are_few = lost.len() < RACK_MIN || lost.len() * RUNNING_PER_LOST_MAX < cluster.size;
    let are_workers = !lost.is_empty() && lost.iter().all(|name| is_worker(name, facts));
    // Hosts that a cloud reclaims together look like a cut.
    let is_turnover = are_few && are_workers;
    // A member that died during a cut is all that remains of it after the heal.
    let is_single_failure = lost.len() == 1;
    let serves = cluster.quorum && cluster.down.is_none();
    let is_cut = partition.kind == PartitionKind::Cut;
    let is_explained = serves && is_cut && (is_turnover || is_single_failure);
    (!is_explained).then_some(partition)
}

/// Puts voters first and workers last, because a message names only the first few.
pub(super) fn voters_first(lost: &[NodeName], status: &Status, facts: &Facts) -> Vec<NodeName> {
    let unreachable = &status.cluster.voting.unreachable;
    let is_voter = |name: &NodeName| unreachable.binary_search(name).is_ok();
    let mut lost = lost.to_vec();
    lost.sort_by_cached_key(|name| (!is_voter(name), is_worker(name, facts)));
    lost
}

pub(super) fn is_worker(name: &NodeName, facts: &Facts) -> bool {
    facts.failed_workers.binary_search(name).is_ok()
}
