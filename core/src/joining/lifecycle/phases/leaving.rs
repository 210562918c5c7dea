//! From the preparation of a leave to its end.

use std::time::Duration;

use crate::context::output::{Change, LeaveError, Signal};
use crate::context::{Context, Timer};
use crate::joining::lifecycle::leave::{Departure, Leaving};
use crate::joining::lifecycle::{MembershipLifecycle, Phase};
use crate::model::name::NodeId;

impl MembershipLifecycle {
    /// Asks the application to prepare for a leave. A node that `is_out`, because it is rejoining or
    /// was removed, has a cluster to leave although it lists no member.
    pub(crate) fn prepare_leave(
        &mut self,
        cx: &mut Context<'_>,
        is_out: bool,
    ) -> Result<(), LeaveError> {
        if self.is_busy() {
            return Err(LeaveError::Busy);
        }
        if cx.roster.present() + cx.roster.failed() <= 1 && !is_out {
            return Err(LeaveError::NotInCluster);
        }
        self.end_catch_up(cx, true);
        self.phase = Phase::PreparingLeave;
        cx.signal(Signal::Prepare(Change::Leave));
        Ok(())
    }

    /// Aborts a join. A leave in preparation ends together with the shutdown.
    pub(crate) fn prepare_shutdown(&mut self, cx: &mut Context<'_>) {
        if !matches!(self.phase, Phase::PreparingLeave) {
            self.abort(cx);
        }
    }

    pub(crate) fn begin_leave(
        &mut self,
        cx: &mut Context<'_>,
        departure: Departure,
        neighbors: &[NodeId],
    ) {
        self.phase = Phase::Leaving(Leaving::begin(cx, departure, neighbors));
    }

    /// Returns whether it is the member's first acknowledgment.
    pub(crate) fn on_leave_ack(&mut self, cx: &mut Context<'_>, from: NodeId) -> bool {
        match &mut self.phase {
            Phase::Leaving(leaving) => leaving.on_ack(cx, from),
            _ => false,
        }
    }

    /// Whether any member has acknowledged the leave in progress.
    pub(crate) fn is_leave_acked(&self) -> bool {
        matches!(&self.phase, Phase::Leaving(leaving) if leaving.is_acked())
    }

    pub(crate) fn retry_leave(&self, cx: &mut Context<'_>) {
        if let Phase::Leaving(leaving) = &self.phase {
            leaving.retry(cx);
        }
    }

    /// Makes sure that these members know of a leave in progress, so that none votes this node in.
    pub(crate) fn tell_of_leave(&self, cx: &mut Context<'_>, members: &[NodeId]) {
        if let Phase::Leaving(leaving) = &self.phase {
            leaving.tell(cx, members);
        }
    }

    pub(crate) fn tell_other_leavers(&mut self, cx: &mut Context<'_>) {
        if let Phase::Leaving(leaving) = &mut self.phase {
            leaving.tell_other_leavers(cx);
        }
    }

    /// The departure to complete, once the leave has nothing left to wait for.
    pub(crate) fn leave_outcome(&self, cx: &Context<'_>, hand_over: Duration) -> Option<Departure> {
        match &self.phase {
            Phase::Leaving(leaving) => leaving.outcome(cx, hand_over),
            _ => None,
        }
    }

    /// Continues a leave or a change of cluster that was waiting for the local node to be voted out.
    pub(crate) fn on_handed_over(&self, cx: &mut Context<'_>, resigning: bool) {
        let leaving = cx.local.is_leaving();
        let timer = if leaving { Timer::Leave } else { Timer::Join };
        if (leaving || resigning) && cx.timers.is_set(timer) {
            cx.timers.set(timer, cx.now);
        }
    }
}
