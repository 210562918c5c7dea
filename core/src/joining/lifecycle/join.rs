//! An explicit join, from the first request until it is granted or fails.
//!
//! A seed that is alone may be about to join another node, and nobody else would know of the joiner. After
//! its move, the joiner therefore asks such a seed again. That grant confirms the join, or leads to the
//! seed's new cluster.
//!
//! A member may [decide](crate::joining::meeting) to stay, and to invite its target instead: see
//! `phases/inviting.rs`. The deadline is extended while a target that has accepted stops its application, because
//! that target will arrive even if the join reports a failure.

use std::time::Duration;

use super::Applicant;
use crate::context::output::{JoinError, Target};
use crate::context::{Context, Timer};
use crate::model::member::Incarnation;
use crate::model::name::{NodeId, NodeName};
use crate::model::time::Instant;
use crate::wire::message::{Contact, Intent, JoinGranted, Refusal, SeqNo};

/// Number of attempts when the target refuses the connection.
const ATTEMPTS_MAX: u32 = 2;
/// A timed-out attempt is retried as long as at least this much time remains until the deadline.
/// When hundreds of nodes join at once, the seed takes a few seconds to answer the last of them.
const RETRY_TIME_MIN: Duration = Duration::from_secs(4);
/// An attempt that takes at least this long to fail counts as timed out, not as refused.
const TIMED_OUT_AFTER: Duration = Duration::from_secs(1);
/// How long a target that has accepted may take to stop its application.
const PREPARATION_MAX: Duration = Duration::from_secs(60);
/// Mean delay before asking a busy target again.
const BUSY_DELAY: Duration = Duration::from_millis(250);
/// Delay before asking again a seed that does not list the joiner yet.
const UNLISTED_DELAY: Duration = Duration::from_millis(25);

#[derive(Debug)]
pub(super) struct Joining {
    seq: SeqNo,
    target: Target,
    deadline: Instant,
    attempts: u32,
    sent: Instant,
    /// The target's name, if it answered that it is busy.
    busy: Option<NodeName>,
    /// The target, if it is joining the local cluster instead. Its arrival completes the join.
    awaited: Option<NodeId>,
    /// The incarnation with which the node has entered the target's cluster, if it has.
    entered: Option<Incarnation>,
    reversal: Reversal,
    /// The limit for extensions of the deadline, once the target has accepted an invitation.
    preparation_deadline: Option<Instant>,
}

/// How far the node has come in adding its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reversal {
    /// The local node still expects to be the one that moves.
    None,
    /// The pending request is an invitation.
    Invited,
    /// The target has accepted the invitation, and is sending a join request of its own.
    Accepted,
    /// The target runs an explicit join to the local node, and needs no invitation.
    Crossed,
    /// The target will not move. The join fails if the next grant leads to the same decision.
    Declined,
}

impl Joining {
    pub(super) fn begin(cx: &mut Context<'_>, target: Target, deadline: Instant) -> Self {
        cx.timers.set(Timer::Join, deadline);
        Self {
            seq: cx.request_join(target.clone(), Intent::Explicit),
            target,
            deadline,
            attempts: 1,
            sent: cx.now,
            busy: None,
            awaited: None,
            entered: None,
            reversal: Reversal::None,
            preparation_deadline: None,
        }
    }

    /// Asks a seed that has already admitted the node to another cluster.
    pub(super) fn confirm(cx: &mut Context<'_>, seed: Contact, deadline: Instant) -> Self {
        Self {
            entered: Some(cx.local.life().incarnation),
            ..Self::begin(cx, Target::Node(seed), deadline)
        }
    }

    /// Whether the node has already left its previous cluster.
    pub(super) fn has_moved(&self) -> bool {
        self.entered.is_some()
    }

    /// Handles a grant that answers [`Self::confirm`], and schedules another request. Returns whether the seed
    /// lists the node. From then on, the seed hands its voter set over to the node before it moves.
    pub(super) fn on_confirmation(&self, cx: &mut Context<'_>, granted: &JoinGranted) -> bool {
        cx.timers
            .set(Timer::Join, self.deadline.min(cx.now + UNLISTED_DELAY));
        self.is_listed_in(granted)
    }

    pub(super) fn is_listed_in(&self, granted: &JoinGranted) -> bool {
        (self.entered).is_none_or(|entered| granted.lists_joiner(entered))
    }

    pub(super) fn target(&self) -> &Target {
        &self.target
    }

    pub(super) fn seq(&self) -> SeqNo {
        self.seq
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(super) fn awaited(&self) -> Option<NodeId> {
        self.awaited
    }

    /// Whether the two nodes are joining each other and the local one has to move. The cluster with
    /// the lower id stays, or else the node with the lower id.
    pub(super) fn yields_to(&self, cx: &Context<'_>, applicant: &Applicant) -> bool {
        self.would_swap(cx, applicant) && !self.is_staying() && applicant.has_priority(cx)
    }

    /// A node that admits its own target stays. The target may have granted this join before it began its
    /// own, and with both grants the two would swap their clusters.
    pub(super) fn on_admitting(&mut self, cx: &mut Context<'_>, applicant: &Applicant) {
        if self.would_swap(cx, applicant) {
            cx.requests.close(self.seq);
            self.awaited = Some(applicant.contact.id());
            if self.is_staying() {
                self.on_crossed(cx, applicant.contact.id());
            }
        }
    }

    /// Whether the applicant is the target, and each of the two would leave its cluster for the other's.
    fn would_swap(&self, cx: &Context<'_>, applicant: &Applicant) -> bool {
        let is_target = match &self.target {
            Target::Node(contact) => contact.id() == applicant.contact.id(),
            Target::Address(address) => *address == applicant.request.profile.address,
        };
        is_target && applicant.is_moving_by_command(cx)
    }

    pub(super) fn on_timer(&mut self, cx: &mut Context<'_>) -> Result<(), JoinError> {
        if cx.now < self.deadline {
            self.retry(cx);
            return Ok(());
        }
        Err(match self.busy.clone() {
            Some(by) => JoinError::Refused {
                by,
                refusal: Refusal::Busy,
            },
            None => JoinError::Timeout(cx.config.join_timeout),
        })
    }

    pub(super) fn on_unreachable(
        &mut self,
        cx: &mut Context<'_>,
        to: &Target,
        cause: &str,
    ) -> Result<(), JoinError> {
        // If the target is coming here instead, the local request no longer matters.
        if self.target != *to || self.awaited.is_some() {
            return Ok(());
        }
        // A timeout may mean a busy seed, and is retried while there is time. A quick failure means that nothing
        // listens there, which the operator should learn at once.
        let timed_out = cx.now.since(self.sent) >= TIMED_OUT_AFTER;
        let has_time = timed_out && cx.now + RETRY_TIME_MIN <= self.deadline;
        if !has_time && self.attempts >= ATTEMPTS_MAX {
            return Err(JoinError::Unreachable(cause.to_owned()));
        }
        (self.attempts, self.busy) = (self.attempts + 1, None);
        self.retry(cx);
        Ok(())
    }

    pub(super) fn on_severed(&mut self, cx: &mut Context<'_>, to: &Target) {
        if self.target == *to && self.awaited.is_none() {
            self.retry(cx);
        }
    }

    pub(super) fn on_refused(
        &mut self,
        cx: &mut Context<'_>,
        from: &Contact,
        refusal: &Refusal,
    ) -> Result<(), JoinError> {
        match refusal {
            // The two joins have crossed, and the target is the one to move.
            Refusal::WrongDirection => self.awaited = Some(from.id()),
            Refusal::Busy => {
                self.busy = Some(from.name.clone());
                // A target that has accepted an invitation is busy because it is preparing to come.
                if let Some(preparation_deadline) = self.preparation_deadline {
                    self.deadline = self
                        .deadline
                        .max(preparation_deadline.min(cx.now + RETRY_TIME_MIN));
                }
                let retry = cx.now + BUSY_DELAY.mul_f64(0.5 + cx.rng.f64());
                cx.timers.set(Timer::Join, retry.min(self.deadline));
            }
            _ => {
                let (by, refusal) = (from.name.clone(), refusal.clone());
                return Err(JoinError::Refused { by, refusal });
            }
        }
        Ok(())
    }

    pub(super) fn on_stall(&mut self, cx: &mut Context<'_>, stall: Duration) {
        if cx.timers.at(Timer::Join) == Some(self.deadline) {
            cx.timers.set(Timer::Join, self.deadline + stall);
        }
        self.deadline += stall;
    }

    /// Replaces the request, so that a late answer to the old one changes nothing.
    fn retry(&mut self, cx: &mut Context<'_>) {
        cx.requests.close(self.seq);
        *self = Self {
            attempts: self.attempts,
            busy: self.busy.take(),
            entered: self.entered,
            reversal: match self.reversal {
                Reversal::Declined => Reversal::Declined,
                // The target was busy, or its own join has failed. It may yet accept an invitation.
                _ => Reversal::None,
            },
            preparation_deadline: self.preparation_deadline,
            ..Self::begin(cx, self.target.clone(), self.deadline)
        };
    }

    // ---- adding the target ----

    /// Makes the target ask this node for admission.
    pub(super) fn invite(&mut self, cx: &mut Context<'_>, target: NodeId) {
        self.seq = cx.request_join(self.target.clone(), Intent::Discovered);
        self.awaited = Some(target);
        self.reversal = Reversal::Invited;
    }

    pub(super) fn is_invitation(&self, seq: SeqNo) -> bool {
        self.reversal == Reversal::Invited && self.seq == seq
    }

    pub(super) fn is_declined(&self) -> bool {
        self.reversal == Reversal::Declined
    }

    /// Handles a refusal while the join is reversed. Returns false if it means the same as for any request.
    pub(super) fn on_invitation_refused(
        &mut self,
        cx: &mut Context<'_>,
        refusal: &Refusal,
    ) -> bool {
        match (self.reversal, refusal) {
            // The target yields, which is how it accepts.
            (Reversal::Invited, Refusal::WrongDirection) => {
                self.reversal = Reversal::Accepted;
                self.preparation_deadline
                    .get_or_insert(cx.now + PREPARATION_MAX);
                self.limit_wait(cx);
            }
            (Reversal::Invited, Refusal::Withdrawn) => self.on_declined(cx),
            // The target's own join has overtaken the invitation.
            (Reversal::Crossed, _) => {}
            _ => return false,
        }
        true
    }

    pub(super) fn on_declined(&mut self, cx: &mut Context<'_>) {
        self.reversal = Reversal::Declined;
        self.retry(cx);
    }

    pub(super) fn on_crossed(&mut self, cx: &mut Context<'_>, target: NodeId) {
        self.awaited = Some(target);
        self.reversal = Reversal::Crossed;
        self.limit_wait(cx);
    }

    fn is_staying(&self) -> bool {
        !matches!(self.reversal, Reversal::None | Reversal::Declined)
    }

    /// Gives the target the time for which it may put off using a grant, but at most half of what remains, so
    /// that it can be asked again.
    fn limit_wait(&self, cx: &mut Context<'_>) {
        let wait = cx.config.suspicion_min.min(self.deadline.since(cx.now) / 2);
        cx.timers.set(Timer::Join, cx.now + wait);
    }
}
