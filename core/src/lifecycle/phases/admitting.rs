//! How the node answers another node's join request in each phase.

use crate::context::Context;
use crate::formation::Formation;
use crate::lifecycle::admit::{Applicant, Conditions};
use crate::lifecycle::{Lifecycle, Phase};
use crate::meeting::Meetings;
use crate::message::{Contact, Intent, JoinRequest, Message, Refusal};
use crate::name::NodeId;
use crate::output::Class;

impl Lifecycle {
    /// Returns the applicant if it is to be granted now. `closed`: see [`Conditions::closed`].
    pub(crate) fn on_join_request(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        meetings: &Meetings,
        from: &Contact,
        request: JoinRequest,
        closed: bool,
    ) -> Option<Applicant> {
        if request.profile.name != from.name {
            cx.stats.unbelieved += 1;
            return None;
        }
        let contact = from.clone();
        let applicant = self.screen(
            cx,
            formation,
            meetings,
            Applicant { contact, request },
            closed,
        )?;
        if applicant.request.intent == Intent::Return
            && applicant.request.cluster != cx.local.cluster()
        {
            cx.reply(from, Class::Reliable, [Message::WrongCluster]);
            return None;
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
        meetings: &Meetings,
        id: NodeId,
        closed: bool,
    ) -> Option<Applicant> {
        let applicant = self.name_checks.take(id)?;
        self.screen(cx, formation, meetings, applicant, closed)
    }

    /// Refuses the applicant if there is a reason to, and otherwise returns it.
    fn screen(
        &mut self,
        cx: &mut Context<'_>,
        formation: &mut Formation,
        meetings: &Meetings,
        applicant: Applicant,
        closed: bool,
    ) -> Option<Applicant> {
        let Applicant { contact, request } = &applicant;
        let (busy, yields) = match &self.phase {
            Phase::Idle | Phase::CatchingUp(_) => (false, false),
            // The node may still have to follow its own seed, and would leave the applicant behind.
            Phase::Joining(joining) if joining.has_moved() => {
                (request.cluster != cx.local.cluster(), false)
            }
            Phase::Joining(joining) => {
                // When nodes join each other in a cycle, the one with the lowest cluster id admits
                // its applicant.
                let yields = joining.yields_to(cx, contact, request);
                let is_lower = request.cluster < cx.local.cluster();
                (is_lower && !yields && joining.awaited().is_none(), yields)
            }
            Phase::PreparingJoin(_) | Phase::PreparingLeave | Phase::Leaving(_) => (true, false),
        };
        let yields = match request.intent {
            Intent::Discovered if request.cluster == cx.local.cluster() && !self.is_idle() => false,
            Intent::Discovered => meetings.yields_to(cx, contact, request),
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
                joining.on_admitting(cx, contact, request);
            }
            return Some(applicant);
        };
        let joins_instead =
            refusal == Refusal::SmallerCluster && request.intent == Intent::Discovered;
        applicant.refuse(cx, refusal);
        self.crossings.on_answered(cx, &applicant);
        if joins_instead && self.is_idle() {
            formation.on_yielded(cx, applicant.contact);
        }
        None
    }
}
