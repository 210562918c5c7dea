//! The groups of nodes that a fault leaves, and how long each of them is without quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use super::report::Outage;
use crate::context::output::Event;
use crate::model::time::Instant;

/// The sides of a partition, or the survivors of a crash. Empty in other scenarios.
#[derive(Debug, Default)]
pub(super) struct Sides {
    /// An index into `sides` for each node.
    side_of: Vec<Option<usize>>,
    sides: Vec<Side>,
}

#[derive(Debug, Default)]
struct Side {
    nodes: usize,
    /// The nodes that have no quorum.
    lacking: BTreeSet<usize>,
    /// When `lacking` last stopped being empty.
    since: Instant,
    /// The total of the periods without quorum that have ended.
    ended: Duration,
}

impl Sides {
    /// Sides whose nodes all have quorum.
    pub(super) fn new(groups: &[Vec<usize>]) -> Self {
        let size = groups.iter().flatten().max().map_or(0, |most| most + 1);
        let mut side_of = vec![None; size];
        for (side, group) in groups.iter().enumerate() {
            for &node in group {
                side_of[node] = Some(side);
            }
        }
        let side = |group: &Vec<usize>| Side {
            nodes: group.len(),
            ..Side::default()
        };
        Self {
            side_of,
            sides: groups.iter().map(side).collect(),
        }
    }

    /// Whether two nodes are on different sides.
    pub(super) fn separate(&self, a: usize, b: usize) -> bool {
        let sides = self.side_of(a).zip(self.side_of(b));
        sides.is_some_and(|(ours, theirs)| ours != theirs)
    }

    pub(super) fn on_event(&mut self, now: Instant, node: usize, event: &Event) {
        let has_quorum = matches!(event, Event::QuorumGained);
        if !has_quorum && !matches!(event, Event::QuorumLost) {
            return;
        }
        let Some(index) = self.side_of(node) else {
            return;
        };
        let side = &mut self.sides[index];
        if !has_quorum {
            if side.lacking.is_empty() {
                side.since = now;
            }
            side.lacking.insert(node);
        } else if side.lacking.remove(&node) && side.lacking.is_empty() {
            side.ended += now.since(side.since);
        }
    }

    /// The result of each side, if the run ends at `now`.
    pub(super) fn outages(&self, now: Instant) -> Vec<Outage> {
        let outage = |side: &Side| {
            let open = (!side.lacking.is_empty()).then(|| now.since(side.since));
            Outage {
                nodes: side.nodes,
                length: side.ended + open.unwrap_or_default(),
                is_open: open.is_some(),
            }
        };
        self.sides.iter().map(outage).collect()
    }

    fn side_of(&self, node: usize) -> Option<usize> {
        *self.side_of.get(node)?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_is_without_quorum_while_any_of_its_nodes_is() {
        let at = |seconds| Instant::ORIGIN + Duration::from_secs(seconds);
        let mut sides = Sides::new(&[vec![0, 1], vec![2], vec![3]]);
        for (seconds, node, event) in [
            (1, 0, Event::QuorumLost),
            (2, 1, Event::QuorumLost),
            (3, 0, Event::QuorumGained),
            (5, 1, Event::QuorumGained),
            (6, 2, Event::QuorumLost),
            (7, 0, Event::QuorumLost),
            (8, 0, Event::QuorumGained),
            (8, 9, Event::QuorumLost),
        ] {
            sides.on_event(at(seconds), node, &event);
        }
        let outages = sides.outages(at(10)).into_iter();
        let results: Vec<_> = outages
            .map(|it| (it.length.as_secs(), it.is_open))
            .collect();
        assert_eq!(results, [(5, false), (4, true), (0, false)]);
    }
}
