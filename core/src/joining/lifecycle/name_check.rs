//! Name conflict checks. A name is in use only while its holder answers. A node that restarts at
//! another address can therefore take over its former entry.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::Applicant;
use crate::context::output::{Class, Target};
use crate::context::{Context, Purpose, Timer};
use crate::model::name::NodeId;
use crate::wire::message::{Contact, Intent, Message, Ping, Refusal};

/// How long the holder of a name has to answer.
const TIMEOUT: Duration = Duration::from_millis(1500);
/// Maximum number of checks at a time. Further requests are dropped.
const CHECKS_MAX: usize = 64;

/// The applicants that wait, each with the address of its name's holder.
#[derive(Debug, Default)]
pub(super) struct NameChecks(BTreeMap<NodeId, (Applicant, SocketAddr)>);

impl NameChecks {
    pub(super) fn start(&mut self, cx: &mut Context<'_>, applicant: Applicant, holder: SocketAddr) {
        let id = applicant.contact.id();
        if self.0.len() >= CHECKS_MAX && !self.0.contains_key(&id) {
            cx.stats.over_limit += 1;
            return;
        }
        // A returning node repeats its request. That must neither postpone the result, nor displace an
        // explicit request, which is sent only once.
        let earlier = self.0.remove(&id).filter(|(earlier, address)| {
            *address == holder
                && earlier.request.profile.instance == applicant.request.profile.instance
        });
        match earlier {
            Some(_) => cx.timers.set_by(Timer::NameCheck(id), cx.now + TIMEOUT),
            None => cx.timers.set(Timer::NameCheck(id), cx.now + TIMEOUT),
        }
        let is_explicit = |it: &Applicant| it.request.intent == Intent::Explicit;
        let earlier = earlier.map(|(earlier, _)| earlier);
        let kept = earlier.filter(|it| is_explicit(it) && !is_explicit(&applicant));
        self.0.insert(id, (kept.unwrap_or(applicant), holder));
        let ping = Message::Ping(Ping::new(cx.request(id, Purpose::NameCheck), None));
        cx.transmit(Target::Address(holder), Class::Reliable, [ping]);
    }

    /// Refuses the applicant if the ack comes from the holder's address.
    pub(super) fn on_ack(&mut self, cx: &mut Context<'_>, from: &Contact) {
        let (id, address) = (from.id(), from.address);
        if let Some((applicant, _)) = self.0.get(&id).filter(|(_, holder)| *holder == address) {
            cx.timers.stop(Timer::NameCheck(id));
            applicant.refuse(cx, Refusal::NameInUse { address });
            self.0.remove(&id);
        }
    }

    pub(super) fn take(&mut self, id: NodeId) -> Option<Applicant> {
        self.0.remove(&id).map(|(applicant, _)| applicant)
    }

    #[cfg(feature = "sim")]
    pub(super) fn limit(&self) -> crate::model::limit::Limit {
        ("name checks", self.0.len(), CHECKS_MAX)
    }
}
