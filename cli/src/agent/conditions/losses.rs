//! Weighs lost members by their roles: quorum depends on voters, while workers come and go.
//!
//! A member that may vote never counts as a worker, even after it has lost its seat. While quorum
//! holds, a member that was in maintenance is no loss at all, because its host may be switched off.

use std::borrow::Cow;

use convoke::{NoQuorum, PartitionKind};
use convoke_core::NodeName;

use super::{Facts, name_first};
use crate::model::{Partition, Status};

/// From this number, workers that go silent together may be a rack.
const RACK_MIN: usize = 5;
/// A rack also has at least one worker for this many running members, as in the alert rules.
const RUNNING_PER_LOST_MAX: usize = 50;

/// The node's partition, unless the node serves and maintenance or failures explain it as well.
pub(super) fn partition<'a>(status: &'a Status, facts: &Facts) -> Option<&'a Partition> {
    let cluster = &status.cluster;
    let partition = cluster.partition.as_ref()?;
    let is_cut = partition.kind == PartitionKind::Cut;
    let lost = unplanned(&partition.unreachable, status, facts);
    if is_cut && lost.is_empty() && !partition.unreachable.is_empty() {
        return None;
    }
    let are_few = lost.len() < RACK_MIN || lost.len() * RUNNING_PER_LOST_MAX < cluster.size;
    // Hosts that a cloud reclaims together look like a cut.
    let is_turnover = are_few && !lost.is_empty() && lost.iter().all(|name| is_worker(name, facts));
    // A member that died during a cut is all that remains of it after the heal.
    let is_single_failure = lost.len() == 1;
    let serves = cluster.quorum && cluster.down.is_none();
    let is_explained = serves && is_cut && (is_turnover || is_single_failure);
    (!is_explained).then_some(partition)
}

/// The `lost` members without those whose maintenance explains their absence.
pub(super) fn unplanned<'a>(
    lost: &'a [NodeName],
    status: &Status,
    facts: &Facts,
) -> Cow<'a, [NodeName]> {
    // An overloaded node withholds quorum for a moment after any failures, and its own condition says so.
    let has_majority = status.cluster.quorum || facts.wait == Some(NoQuorum::Overloaded);
    if facts.in_maintenance.is_empty() || !has_majority || status.cluster.down.is_some() {
        return lost.into();
    }
    let is_unplanned = |name: &&NodeName| !facts.in_maintenance.contains(&name.id());
    lost.iter().filter(is_unplanned).cloned().collect()
}

/// Yields voters first and workers last, because a message names only the first few. `lost` is sorted, and
/// may have tens of thousands of names, so it is neither copied nor sorted again.
pub(super) fn voters_first<'a>(
    lost: &'a [NodeName],
    status: &'a Status,
    facts: &'a Facts,
) -> impl Iterator<Item = &'a NodeName> {
    let seated = &status.cluster.voting.unreachable;
    let voters = seated.iter().filter(|it| lost.binary_search(it).is_ok());
    let others = move |are_workers| {
        let others = lost
            .iter()
            .filter(move |it| is_worker(it, facts) == are_workers);
        others.filter(|it| seated.binary_search(it).is_err())
    };
    voters.chain(others(false)).chain(others(true))
}

/// Lists the first few of [`voters_first`], and counts the rest.
pub(super) fn name_some(lost: &[NodeName], status: &Status, facts: &Facts) -> String {
    name_first(voters_first(lost, status, facts), lost.len())
}

pub(super) fn is_worker(name: &NodeName, facts: &Facts) -> bool {
    facts.failed_workers.contains(&name.id())
}
