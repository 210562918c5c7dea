//! Prevents a deadlock when two explicit joins cross: A joins B while B joins A.
//!
//! When A grants B's request, it abandons its own and waits for B to arrive. B may instead decide to stay and
//! add A, and then both would wait. B therefore answers A's abandoned request a second time, with
//! [`Refusal::Busy`], which makes A ask again. If A's join has ended meanwhile, it ignores that answer.
//!
//! A's request may reach B before B's decision or after it, so B remembers whichever comes first.

use std::collections::VecDeque;

use super::Applicant;
use crate::context::Context;
use crate::context::output::Class;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Contact, JoinRefused, Message, Refusal, SeqNo};

/// Maximum number of remembered requests. The oldest is dropped first.
const REQUESTS_MAX: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Crossings {
    /// The latest explicit request of each node that has not arrived yet, and when it was answered.
    requests: VecDeque<(NodeId, SeqNo, Instant)>,
    /// The last target that the local node decided not to move to, before any request of that target arrived.
    unused_grant: Option<NodeId>,
}

impl Crossings {
    /// Records a request that the local node has granted or refused.
    pub(super) fn on_answered(&mut self, cx: &mut Context<'_>, applicant: &Applicant) {
        let (contact, request) = (&applicant.contact, &applicant.request);
        if !applicant.is_moving_by_command(cx) {
            return;
        }
        if self.unused_grant == Some(contact.id()) {
            prompt(cx, contact, request.seq);
        }
        self.forget(contact.id());
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
        }
        self.requests.push_back((contact.id(), request.seq, cx.now));
    }

    /// The local node stays, although `target` has admitted it. Returns whether the target is joining it.
    pub(super) fn on_staying(&mut self, cx: &mut Context<'_>, target: &Contact) -> bool {
        let crossed = self.requests.iter().find(|&&(id, _, answered)| {
            id == target.id() && cx.now.since(answered) < cx.config.join_timeout
        });
        let Some(&(id, seq, _)) = crossed else {
            self.unused_grant = Some(target.id());
            return false;
        };
        prompt(cx, target, seq);
        self.forget(id);
        true
    }

    pub(super) fn forget(&mut self, id: NodeId) {
        self.requests.retain(|&(from, ..)| from != id);
        self.unused_grant.take_if(|from| *from == id);
    }
}

/// Makes a node repeat its request.
fn prompt(cx: &mut Context<'_>, to: &Contact, seq: SeqNo) {
    let refusal = Refusal::Busy;
    let refused = Message::JoinRefused(JoinRefused { seq, refusal });
    cx.reply(to, Class::Reliable, [refused]);
}
