//! How the node answers another node's join request in each phase.

use crate::context::{Context, side};
use crate::joining::formation::Formation;
use crate::joining::lifecycle::admit::{Applicant, Conditions};
use crate::joining::lifecycle::{MembershipLifecycle, Phase};
use crate::joining::meeting;
use crate::model::name::NodeId;
use crate::wire::message::{Contact, Intent, JoinRequest, Refusal};

impl MembershipLifecycle {
    /// Returns the applicant if it is to be answered now. `closed`: see [`Conditions::closed`].
    pub(crate) fn on_join_request(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        from: &Contact,
        request: JoinRequest,
        closed: bool,
    ) -> Option<Applicant> {
        if request.profile.name != from.name {
            cx.stats.ignored_messages += 1;
            return None;
        }
        let applicant = Applicant {
            contact: from.clone(),
            request,
        };
        let applicant = self.screen(cx, formation, applicant, closed)?;
        if applicant.has_lost_its_way(cx) {
            return Some(applicant);
        }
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
        let (busy, yields) = match &self.phase {
            Phase::Idle | Phase::CatchingUp(_) => (false, false),
            // The node may still have to follow its own seed, and would leave the applicant behind.
            Phase::Joining(joining) if joining.has_moved() => (
                applicant.is_foreign(cx) || applicant.is_moving_by_command(cx),
                false,
            ),
            Phase::Joining(joining) => {
                // When nodes join each other in a cycle, the first in their order admits its applicant.
                let yields = joining.yields_to(cx, &applicant);
                let may_move = applicant.is_foreign(cx) || applicant.is_moving_by_command(cx);
                let is_first = may_move && applicant.goes_first(cx);
                (is_first && !yields && joining.awaited().is_none(), yields)
            }
            Phase::PreparingJoin(_) | Phase::PreparingLeave | Phase::Leaving(_) => (true, false),
        };
        let asks_back =
            request.intent == Intent::Discovered && meeting::yields_to(cx, contact, request);
        let yields = match request.intent {
            // A refusal would promise that the node comes, but its keys may hold it.
            Intent::Discovered => asks_back && (cx.local.is_forming() || !side::has_keys(cx)),
            Intent::Explicit => yields,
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
