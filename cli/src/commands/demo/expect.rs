//! The conditions that the demo checks, on one node's view and across all nodes.

use std::time::Duration;

use anyhow::ensure;
use convoke::{MemberState, NodeName, PartitionKind, View};
use tokio::time::Instant;

use super::STEP_WAIT;
use super::cluster::Participant;

/// Whether a member is in this state.
pub(super) fn is(view: &View, name: &NodeName, state: MemberState) -> bool {
    view.member(name)
        .is_some_and(|member| member.state == state)
}

/// Whether exactly `count` members are running, and none is suspected.
pub(super) fn all_alive(view: &View, count: usize) -> bool {
    view.size() == count
        && view
            .members()
            .filter(|member| member.state == MemberState::Alive)
            .count()
            == count
}

/// Whether a node's view shows the partition as it should on its side.
pub(super) fn sees_cut(view: &View, (left, right): &(Vec<NodeName>, Vec<NodeName>)) -> bool {
    let (own, other) = if left.contains(view.local()) {
        (left, right)
    } else {
        (right, left)
    };
    let kind = view.partition().map(|partition| partition.kind);
    if own.len() == 1 {
        // An isolated node receives nothing, so it declares no failures.
        return kind == Some(PartitionKind::Isolated) && !view.quorum();
    }
    let failed = other.iter().all(|name| is(view, name, MemberState::Failed));
    let voters = || view.quorum_status().voters();
    let here = voters().filter(|name| own.contains(name)).count();
    let quorum = view.quorum() == (here * 2 > voters().count());
    // One unreachable member is a failure, not a partition.
    let named = match view.partition() {
        Some(partition) => {
            partition.kind == PartitionKind::Cut && is_set(&partition.unreachable, other)
        }
        None => other.len() == 1,
    };
    failed && quorum && named && view.size() == own.len()
}

fn is_set(names: &[NodeName], of: &[NodeName]) -> bool {
    names.len() == of.len() && names.iter().all(|name| of.contains(name))
}

/// Waits until all nodes have the same fingerprint.
pub(super) async fn one_fingerprint(participants: &[Participant]) -> anyhow::Result<()> {
    let deadline = Instant::now() + STEP_WAIT;
    loop {
        let mut seen: Vec<_> = participants
            .iter()
            .map(|participant| participant.node.view().fingerprint().to_string())
            .collect();
        seen.sort();
        seen.dedup();
        if seen.len() == 1 {
            return Ok(());
        }
        let wait = STEP_WAIT.as_secs();
        ensure!(
            Instant::now() < deadline,
            "views did not converge: {} different fingerprints after {wait} s",
            seen.len()
        );
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Summarizes a view for an error message.
pub(super) fn summary(view: &View) -> String {
    let count = |state| {
        view.members()
            .filter(|member| member.state == state)
            .count()
    };
    let states = [
        MemberState::Alive,
        MemberState::Suspect,
        MemberState::Failed,
        MemberState::Left,
    ];
    let counts: Vec<String> = states
        .iter()
        .map(|state| format!("{} {state}", count(*state)))
        .collect();
    let partition = match view.partition() {
        Some(partition) => format!(
            ", {:?} with {} unreachable",
            partition.kind,
            partition.unreachable.len()
        ),
        None => String::new(),
    };
    let quorum = if view.quorum() { "quorum" } else { "no quorum" };
    format!("{}, {quorum}{partition}", counts.join(", "))
}

/// Lists the members in `of` that a view lacks, for an error message.
pub(super) fn missing(view: &View, of: &[&NodeName]) -> String {
    let unknown = of.iter().filter(|name| view.member(name).is_none());
    let unknown: Vec<&str> = unknown.map(|name| name.as_str()).collect();
    match unknown.is_empty() {
        true => String::new(),
        false => format!(
            ", missing {} (cluster size {}, fingerprint {})",
            unknown.join(", "),
            view.size(),
            view.fingerprint()
        ),
    }
}
