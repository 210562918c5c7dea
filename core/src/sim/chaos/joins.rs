//! Tracks the joins of a chaos run. A joiner's membership is undecided until its join ends.

use super::super::check::Invariant;
use super::runner::{COMMAND_MAX, Runner};
use crate::context::output::{JoinError, Signal};
use crate::model::time::Instant;
use crate::wire::message::ClusterId;

/// A join in progress.
#[derive(Clone, Copy, Debug)]
pub(super) struct Joining {
    pub(super) by: usize,
    /// The start of the join's time limit. It restarts while the joiner is paused.
    waited: Instant,
    /// Number of signals that the joiner had emitted before the join.
    signals: usize,
    /// The joiner's previous cluster.
    cluster: ClusterId,
}

impl Runner {
    pub(super) fn note_joining(&mut self, node: usize, by: usize) {
        let joining = Joining {
            by,
            waited: self.world.now,
            signals: self.world.nodes[node].signals.len(),
            cluster: self.world.nodes[node].memory.membership.cluster,
        };
        if self.inside.contains(&node) {
            self.rejoining.insert(node, joining);
        } else {
            self.joining.insert(node, joining);
        }
    }

    pub(super) fn is_joining(&self, node: usize) -> bool {
        self.joining.contains_key(&node) || self.rejoining.contains_key(&node)
    }

    /// The join's result, if it has ended.
    fn join_result(&self, node: usize, joining: &Joining) -> Option<Result<(), JoinError>> {
        let signals = self.world.nodes[node].signals[joining.signals..].iter();
        signals.rev().find_map(|(_, signal)| match signal {
            Signal::JoinEnded(result) => Some(result.clone().map(drop)),
            _ => None,
        })
    }

    /// Whether the node's stored state makes it a member, in a later join epoch than any removal.
    fn is_in(&self, node: usize) -> bool {
        let membership = &self.world.nodes[node].memory.membership;
        let ended = self.removed.get(&node);
        membership.cluster == self.cluster
            && ended.is_none_or(|&ended| membership.admission > ended)
    }

    /// Checks each finished join's result against its effect, and records the new members.
    pub(super) fn resolve_joins(&mut self) {
        for (node, joining) in self.rejoining.clone() {
            if self.join_result(node, &joining).is_some() {
                self.rejoining.remove(&node);
            }
        }
        for (node, joining) in self.joining.clone() {
            let Some(result) = self.join_result(node, &joining) else {
                self.wait_for_join(node);
                continue;
            };
            self.joining.remove(&node);
            self.log(format!("n{node}: joining n{}: {result:?}", joining.by));
            // After `Incomplete` the node is a member. After any other error it is not.
            let says_in = matches!(result, Ok(()) | Err(JoinError::Incomplete(_)));
            let is_in = self.is_in(node);
            let unmoved = self.world.nodes[node].memory.membership.cluster == joining.cluster;
            if says_in != is_in && (says_in || !unmoved) {
                let what = format!("n{node}'s join ended with {result:?}; is a member: {is_in}");
                self.world.violate(Invariant::CommandsEnd, what);
            }
            self.note_joined(node, says_in);
        }
    }

    /// Reports a violation if a running joiner exceeds the time limit.
    fn wait_for_join(&mut self, node: usize) {
        let (now, runs) = (self.world.now, self.runs(node));
        let Some(joining) = self.joining.get_mut(&node) else {
            return;
        };
        if !runs {
            joining.waited = now;
        } else if now.since(joining.waited) >= COMMAND_MAX {
            let what = format!("the join of n{node}");
            self.world.violate(Invariant::CommandsEnd, what);
        }
    }

    fn note_joined(&mut self, node: usize, is_in: bool) {
        if is_in {
            self.inside.insert(node);
            self.joined.insert(node, self.world.now);
        }
    }

    /// Ends the join of a node that has stopped. Its stored state decides whether it is a member.
    pub(super) fn note_down(&mut self, node: usize) {
        self.rejoining.remove(&node);
        if self.joining.remove(&node).is_some() {
            let is_in = self.is_in(node);
            self.log(format!(
                "n{node} stopped while joining; is a member: {is_in}"
            ));
            self.note_joined(node, is_in);
        }
    }
}
