//! An explicit join whose grant the node does not follow: the target comes instead, or the join fails.

use crate::context::Context;
use crate::lifecycle::{Lifecycle, Phase};
use crate::message::{Contact, Refusal};
use crate::name::NodeId;
use crate::output::JoinError;

impl Lifecycle {
    /// Reverses the join, which the arrival of `target` then completes.
    pub(crate) fn invite(&mut self, cx: &mut Context<'_>, target: &Contact) {
        if !self.await_if_coming(cx, target)
            && let Phase::Joining(joining) = &mut self.phase
        {
            joining.invite(cx, target.id());
        }
    }

    /// Fails a join that has to be run on `target` instead, unless that has happened.
    pub(crate) fn refuse_join(&mut self, cx: &mut Context<'_>, target: &Contact) {
        if !self.await_if_coming(cx, target) {
            let refused = JoinError::Refused {
                by: target.name.clone(),
                refusal: Refusal::SmallerCluster,
            };
            self.end_join(cx, Err(refused));
        }
    }

    /// Whether a join waits for this node to come.
    pub(crate) fn expects(&self, id: NodeId) -> bool {
        matches!(&self.phase, Phase::Joining(joining) if joining.awaited() == Some(id))
    }

    /// Whether the join has invited its target, which has not come.
    pub(crate) fn is_declined(&self) -> bool {
        matches!(&self.phase, Phase::Joining(joining) if joining.is_declined())
    }

    /// Returns whether the target needs no invitation, because it has arrived or runs a join of its own.
    fn await_if_coming(&mut self, cx: &mut Context<'_>, target: &Contact) -> bool {
        if cx.roster.is_present(target.id()) {
            self.end_join(cx, Ok(()));
            return true;
        }
        let is_coming = self.crossings.on_staying(cx, target);
        if is_coming && let Phase::Joining(joining) = &mut self.phase {
            joining.on_crossed(cx, target.id());
        }
        is_coming
    }
}
