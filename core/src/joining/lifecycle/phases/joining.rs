//! From a join request to its grant or refusal.

use crate::context::output::{Change, JoinError, Keys, Signal, Target};
use crate::context::{Context, Timer};
use crate::joining::formation::is_member;
use crate::joining::lifecycle::join::Joining;
use crate::joining::lifecycle::{MembershipLifecycle, Phase, stays_apart};
use crate::joining::meeting::Grant;
use crate::model::member::Fingerprint;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Contact, JoinGranted, JoinRefused, Refusal, SeqNo};

impl MembershipLifecycle {
    pub(crate) fn join(
        &mut self,
        cx: &mut Context<'_>,
        target: Target,
        deadline: Instant,
    ) -> Result<(), JoinError> {
        if self.is_busy() {
            return Err(JoinError::Busy);
        }
        if cx.local.is(&target) {
            return Err(JoinError::Myself);
        }
        if is_member(cx, &target) {
            return Err(JoinError::AlreadyInCluster);
        }
        // Only an automatic catch-up can be in progress here, and the command takes its place.
        self.end_catch_up(cx, true);
        self.phase = Phase::Joining(Joining::begin(cx, target, deadline));
        self.keys = Keys::Kept;
        Ok(())
    }

    pub(crate) fn on_unreachable(&mut self, cx: &mut Context<'_>, to: &Target, cause: &str) {
        self.step_join(cx, |joining, cx| joining.on_unreachable(cx, to, cause));
    }

    pub(crate) fn on_severed(&mut self, cx: &mut Context<'_>, to: &Target) {
        if let Phase::Joining(joining) = &mut self.phase {
            joining.on_severed(cx, to);
        }
    }

    /// Advances an explicit join, and ends it on an error.
    fn step_join(
        &mut self,
        cx: &mut Context<'_>,
        step: impl FnOnce(&mut Joining, &mut Context<'_>) -> Result<(), JoinError>,
    ) {
        if let Phase::Joining(joining) = &mut self.phase
            && let Err(error) = step(joining, cx)
        {
            self.end_join(cx, Err(error));
        }
    }

    pub(super) fn end_join(&mut self, cx: &mut Context<'_>, mut result: Result<(), JoinError>) {
        if let Phase::Joining(joining) = std::mem::take(&mut self.phase) {
            cx.requests.close(joining.seq());
            // Any other error would tell the caller that the node is still in its former cluster.
            if joining.has_moved() {
                result = result.map_err(|_| JoinError::Incomplete(cx.config.join_timeout));
            }
        }
        cx.timers.stop(Timer::Join);
        cx.signal(Signal::JoinEnded(result.map(|()| self.keys)));
    }

    /// The deadline of the explicit join that `seq` belongs to.
    fn explicit_deadline(&self, seq: SeqNo) -> Option<Instant> {
        match &self.phase {
            Phase::Joining(joining) if joining.seq() == seq => Some(joining.deadline()),
            _ => None,
        }
    }

    /// Returns the grant, unless it answers no pending request, declines an invitation or only confirms a join.
    pub(crate) fn on_granted(
        &mut self,
        cx: &mut Context<'_>,
        from: &Contact,
        fingerprint: Fingerprint,
        message: JoinGranted,
    ) -> Option<Grant> {
        let Some(request) = cx
            .requests
            .close(message.seq)
            .filter(|_| !cx.local.is_leaving())
        else {
            cx.stats.ignored_messages += 1;
            return None;
        };
        if let Phase::Joining(joining) = &mut self.phase
            && joining.is_invitation(message.seq)
        {
            // A node that grants an invitation stays where it is.
            joining.on_declined(cx);
            return None;
        }
        // The node has moved and asked its seed again. If the seed is still in that cluster, the grant only tells
        // whether it lists the node yet. Otherwise the node follows it, as on a first grant.
        if let Phase::Joining(joining) = &self.phase
            && joining.seq() == message.seq
            && joining.has_moved()
            && message.cluster == cx.local.cluster()
            && (message.side.identity == cx.local.identity_tag() || joining.is_listed_in(&message))
        {
            if joining.on_confirmation(cx, &message) {
                self.end_join(cx, Ok(()));
            }
            return None;
        }
        Some(Grant {
            deadline: self.explicit_deadline(message.seq),
            message,
            seed: from.clone(),
            latency: cx.now.since(request.sent),
            keys: Keys::Kept,
            fingerprint,
        })
    }

    /// Whether a grant for the current cluster may be applied.
    pub(crate) fn may_merge(&self, cx: &Context<'_>, grant: &Grant) -> bool {
        grant.is_explicit() || !stays_apart(cx, grant.seed.id())
    }

    /// Holds a grant that moves the node until [`Self::on_prepared`].
    pub(crate) fn prepare_join(&mut self, cx: &mut Context<'_>, grant: Grant) {
        self.phase = Phase::PreparingJoin(Box::new(grant));
        cx.timers.stop(Timer::Join);
        cx.signal(Signal::Prepare(Change::Join));
    }

    /// Whether the refusal of an automatic join says that the local node was removed. A sender that has a
    /// tombstone here is not believed: two sides have then removed each other, and each would evict the other.
    pub(crate) fn is_removal(
        &self,
        cx: &mut Context<'_>,
        from: NodeId,
        refused: &JoinRefused,
    ) -> bool {
        matches!(refused.refusal, Refusal::Removed { admission }
            if self.explicit_deadline(refused.seq).is_none()
                && cx.requests.close(refused.seq).is_some()
                && cx.roster.tombstone(from).is_none()
                && admission >= cx.local.life().admission)
    }

    pub(crate) fn on_refused(
        &mut self,
        cx: &mut Context<'_>,
        from: &Contact,
        refused: JoinRefused,
    ) {
        let JoinRefused { seq, refusal } = refused;
        if let Phase::Joining(joining) = &mut self.phase
            && joining.seq() == seq
            && joining.on_invitation_refused(cx, &refusal)
        {
            return;
        }
        let explicit = self.explicit_deadline(seq).is_some();
        if explicit {
            self.step_join(cx, |joining, cx| joining.on_refused(cx, from, &refusal));
        }
        // Discovery meets ordinary refusals all the time, and they would flood the log.
        if explicit || !refusal.is_ordinary() {
            let (peer, by_us) = (from.clone(), false);
            cx.signal(Signal::Refused {
                peer,
                by_us,
                refusal,
            });
        }
    }

    /// Returns whether catching up needs another sync: see [`Self::next_source`].
    pub(crate) fn on_join_timer(&mut self, cx: &mut Context<'_>) -> bool {
        let Phase::CatchingUp(catch_up) = &self.phase else {
            self.step_join(cx, Joining::on_timer);
            return false;
        };
        let Some(complete) = catch_up.outcome(cx) else {
            return true;
        };
        self.end_catch_up(cx, complete);
        false
    }
}
