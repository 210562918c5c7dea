//! Conditions on one node's view.

use std::collections::BTreeSet;

use convoke::{Node, NodeName, PartitionKind, Phase, Uncertainty, View};

pub(super) fn is_down(view: &View) -> bool {
    view.down().is_some()
}

pub(super) fn serves(view: &View) -> bool {
    view.quorum() && !is_down(view)
}

/// Whether exactly these members are running, and exactly those have stopped.
pub(super) fn lists(
    view: &View,
    running: &BTreeSet<NodeName>,
    stopped: &BTreeSet<NodeName>,
) -> bool {
    are(view.running(), running) && are(view.stopped(), stopped)
}

/// Whether the view has a partition of this kind from exactly these members.
pub(super) fn reports(view: &View, kind: PartitionKind, lost: &BTreeSet<NodeName>) -> bool {
    view.partition()
        .is_some_and(|found| found.kind == kind && are(found.unreachable.iter(), lost))
}

fn are<'a>(found: impl Iterator<Item = &'a NodeName>, expected: &BTreeSet<NodeName>) -> bool {
    BTreeSet::from_iter(found).into_iter().eq(expected)
}

/// The view, for the message of a failed test.
pub(super) fn describe(view: &View) -> String {
    let members = view.members().map(|it| format!("{} {}", it.name, it.state));
    format!(
        "{} lists {:?}\nquorum: {}, {:?}\npartition: {:?}\ndown: {:?}\nhazards: {:?}",
        view.local(),
        Vec::from_iter(members),
        view.quorum(),
        view.quorum_status(),
        view.partition(),
        view.down(),
        view.hazards(),
    )
}

/// The condition of the agent's `/readyz`.
pub(super) fn is_ready(node: &Node) -> bool {
    let view = node.view();
    node.lifecycle().phase == Phase::Ready
        && view.quorum()
        && view.uncertainty() != Some(Uncertainty::NotReached)
}

/// Whether the node is ready, or says why it is not.
pub(super) fn is_explained(node: &Node) -> bool {
    let view = node.view();
    let status = view.quorum_status();
    is_ready(node) || status.reason().or(status.awaited()).is_some()
}
