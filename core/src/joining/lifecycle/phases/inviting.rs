//! An explicit join in reverse: a member that joins a single node stays, and invites that node instead.
//!
//! An *invitation* is an ordinary request of discovery. The target has the lower rank, so it yields: it refuses
//! with [`Refusal::WrongDirection`], and asks to join the member's cluster. A target that grants the request has
//! declined to move.

use crate::context::Context;
use crate::context::output::JoinError;
use crate::joining::lifecycle::{MembershipLifecycle, Phase};
use crate::wire::message::{Contact, Refusal};

impl MembershipLifecycle {
    /// Reverses the join, which the arrival of `target` then completes. Fails it if `target` has declined, or
    /// `has_keys` that a move could overwrite.
    pub(crate) fn add(&mut self, cx: &mut Context<'_>, target: &Contact, has_keys: bool) {
        if cx.roster.is_present(target.id()) {
            return self.end_join(cx, Ok(()));
        }
        let Phase::Joining(joining) = &mut self.phase else {
            return;
        };
        if self.crossings.on_staying(cx, target) {
            // The target runs a join to this node, so its own operator has agreed to the move.
            joining.on_crossed(cx, target.id());
        } else if has_keys || joining.is_declined() {
            let refused = JoinError::Refused {
                by: target.name.clone(),
                refusal: Refusal::WrongDirection,
            };
            self.end_join(cx, Err(refused));
        } else {
            joining.invite(cx, target.id());
        }
    }
}
