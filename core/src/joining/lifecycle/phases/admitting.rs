//! How the node answers another node's join request in each phase.

use crate::context::{Context, side};
use crate::joining::formation::Formation;
use crate::joining::lifecycle::admit::{Applicant, Conditions};
use crate::joining::lifecycle::{MembershipLifecycle, Phase};
use crate::joining::meeting;
use crate::model::name::NodeId;
use crate::wire::message::{Contact, Intent, JoinRequest, Refusal};

impl MembershipLifecycle {
    /// Returns the applicant if the engine is to answer it now, normally with a grant. Otherwise the request was
    /// refused or dropped, or waits for a name check. `closed`: see [`Conditions::closed`].
    pub(crate) fn on_join_request(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        from: &Contact,
        request: JoinRequest,
        closed: bool,
    ) -> Option<Applicant> {
        // The transport has authenticated `from`, and a node may ask only for itself.
        if request.profile.name != from.name {
            cx.stats.ignored_messages += 1;
            return None;
        }
        let applicant = Applicant {
            contact: from.clone(),
            request,
        };
        let applicant = self.screen(cx, formation, applicant, closed)?;
        // The engine tells this applicant that it has reached the wrong cluster, so its name needs no check.
        if applicant.is_looking_for_other_cluster(cx) {
            return Some(applicant);
        }
        // Without autoheal, only an operator may merge the sides of a partition, so discovery gets no answer.
        if applicant.is_on_other_side(cx) {
            return None;
        }
        let Some(holder) = applicant.name_holder(cx) else {
            return Some(applicant);
        };
        self.name_checks.start(cx, applicant, holder);
        None
    }

    pub(crate) fn on_admitted(&mut self, cx: &mut Context<'_>, applicant: &Applicant) {
        self.crossings.on_answered(cx, applicant);
    }

    pub(crate) fn on_name_check_ack(&mut self, cx: &mut Context<'_>, from: &Contact) {
        self.name_checks.on_ack(cx, from);
    }

    /// Returns the applicant to grant, now that its name's holder has not answered.
    pub(crate) fn on_name_check_timer(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        id: NodeId,
        closed: bool,
    ) -> Option<Applicant> {
        let applicant = self.name_checks.take(id)?;
        self.screen(cx, formation, applicant, closed)
    }

    /// Refuses the applicant if there is a reason to, and otherwise returns it.
    fn screen(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        applicant: Applicant,
        closed: bool,
    ) -> Option<Applicant> {
        let (contact, request) = (&applicant.contact, &applicant.request);
        // `busy`: a local join or leave makes the applicant wait. `yields`: two explicit joins have crossed, and
        // the local node is the one to move.
        let (busy, yields) = match &self.phase {
            Phase::Idle | Phase::CatchingUp(_) => (false, false),
            // The node may still have to follow its own seed, and would leave the applicant behind.
            Phase::Joining(joining) if joining.has_moved() => (
                applicant.is_foreign(cx) || applicant.is_moving_by_command(cx),
                false,
            ),
            Phase::Joining(joining) => {
                // Nodes may join each other in a cycle, and would only trade clusters if all granted at once. An
                // applicant with priority therefore waits until the local join has ended. The node with the highest
                // priority has no such applicant and grants, so the cycle cannot deadlock.
                let yields = joining.yields_to(cx, &applicant);
                let may_move = applicant.is_foreign(cx) || applicant.is_moving_by_command(cx);
                let must_wait = may_move && applicant.has_priority(cx);
                (must_wait && !yields && joining.awaited().is_none(), yields)
            }
            Phase::PreparingJoin(_) | Phase::PreparingLeave | Phase::Leaving(_) => (true, false),
        };
        let asks_back =
            request.intent == Intent::Discovered && meeting::yields_to(cx, contact, request);
        let yields = match request.intent {
            // A node that yields refuses with `WrongDirection`, which promises that it will join the applicant. Its
            // keys may prevent that move, so a ready node with keys grants the request, and also sends its own.
            Intent::Discovered => asks_back && (cx.local.is_forming() || !side::has_keys(cx)),
            Intent::Explicit => yields,
            // The applicant only wants its own cluster back, and offers none to move to.
            Intent::Return => false,
        };
        let Some(refusal) = applicant.refusal(
            cx,
            Conditions {
                busy,
                yields,
                closed,
            },
        ) else {
            if let Phase::Joining(joining) = &mut self.phase {
                joining.on_admitting(cx, &applicant);
            }
            if asks_back && self.is_idle() {
                formation.on_yielded(cx, applicant.contact.clone());
            }
            return Some(applicant);
        };
        let asks_back = asks_back && refusal == Refusal::WrongDirection;
        applicant.refuse(cx, refusal);
        self.crossings.on_answered(cx, &applicant);
        if asks_back && self.is_idle() {
            formation.on_yielded(cx, applicant.contact);
        }
        None
    }
}
