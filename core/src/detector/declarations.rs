//! Failure declarations by other nodes (SWIM's confirm messages).
//!
//! A declaration is forwarded at once but applied only after a grace period, in which the member
//! can refute it. The delay is paid once, not per hop. Without it, two sides that reconnect would
//! each accept the other's declarations about their own members.
//!
//! The forwarder matters as much as the author. A side with inbound loss declares everyone else
//! failed and would never hear a refutation, so a sender of several declarations has to answer a
//! probe before they are forwarded.

use std::collections::BTreeMap;
use std::time::Duration;

use super::observations::Observations;
use super::peers::is_distrusted;
use super::suspects::Suspects;
use crate::context::{Context, Timer};
use crate::member::Life;
use crate::message::{Failed, Rumor};
use crate::name::NodeId;
use crate::time::Instant;

/// The grace period is the gossip interval divided by this: 0.1 s on a LAN, twice the time that a
/// declaration and its refutation take.
const GRACE_DIVISOR: u32 = 2;
/// For this long after a sign that sides are merging, declarations are verified by a probe.
const CONTESTED_FOR: Duration = Duration::from_secs(1);
/// Maximum number of recently returned members recorded.
const RETURNED_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct Declarations {
    pending: BTreeMap<NodeId, Pending>,
    /// When a declaration, or a long suspicion among several, was last refuted.
    refuted: Option<Instant>,
    /// When recently failed members came back.
    returned: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct Pending {
    failed: Failed,
    from: NodeId,
    forwarded: bool,
}

/// What to do with a declaration that enters its grace period.
pub(super) enum Held {
    Duplicate,
    Forward,
    /// Probe the sender, and forward the declaration when it acks.
    ProbeSender,
}

/// What to do with a declaration at the end of its grace period.
pub(super) enum Released {
    Apply { failed: Failed, from: NodeId },
    Verify(Failed),
}

impl Declarations {
    /// Starts the grace period of a declaration.
    pub(super) fn hold(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        suspects: &Suspects,
        failed: &Failed,
        from: NodeId,
    ) -> Held {
        let mut others = suspects.ids().chain(self.pending.keys().copied());
        let is_single = others.all(|other| other == failed.id) && !seen.are_many_failing(cx);
        // No declaration follows a partition sooner, so a sender that acked since is on this side.
        let forwarded = is_single
            || seen
                .history
                .acked_within(from, cx.config.suspicion_min, cx.now);
        let held = self.pending.get(&failed.id);
        let held = held.filter(|held| held.failed.life >= failed.life);
        if held.is_some_and(|held| held.forwarded || !forwarded) {
            return Held::Duplicate;
        }
        let pending = Pending {
            failed: failed.clone(),
            from,
            forwarded,
        };
        self.pending.insert(failed.id, pending);
        let (wait, next) = match forwarded {
            true => (grace_period(cx), Held::Forward),
            false => (seen.paths.timeout(from, cx.config), Held::ProbeSender),
        };
        cx.timers.end_slack(cx.now);
        cx.timers.set(Timer::Grace(failed.id), cx.now + wait);
        next
    }

    /// Returns the declarations to forward now that their sender has acked a probe.
    pub(super) fn on_sender_acked(&mut self, cx: &mut Context<'_>, from: NodeId) -> Vec<Failed> {
        let mut forward = Vec::new();
        for pending in self.pending.values_mut() {
            if pending.from != from || std::mem::replace(&mut pending.forwarded, true) {
                continue;
            }
            if !cx.roster.is_known(&Rumor::Failed(pending.failed.clone())) {
                cx.timers
                    .set(Timer::Grace(pending.failed.id), cx.now + grace_period(cx));
                forward.push(pending.failed.clone());
            }
        }
        forward
    }

    /// Ends a grace period without a refutation. `None` discards the declaration.
    pub(super) fn release(
        &mut self,
        cx: &Context<'_>,
        suspects: &Suspects,
        id: NodeId,
    ) -> Option<Released> {
        let Pending {
            failed,
            from,
            forwarded,
        } = self.pending.remove(&id)?;
        let distrusted = is_distrusted(cx, failed.by) || is_distrusted(cx, from);
        if !cx.roster.is_present(id) || (distrusted && forwarded) {
            return None;
        }
        let contested = self.is_contested(cx.now);
        let remote = self.may_be_remote(cx, suspects, &[failed.by, from]);
        Some(match contested || remote || !forwarded {
            true => Released::Verify(failed),
            false => Released::Apply { failed, from },
        })
    }

    /// Whether there was a sign of merging sides shortly before `at` or later.
    pub(super) fn is_contested(&self, at: Instant) -> bool {
        (self.refuted).is_some_and(|refuted| at.since(refuted) < CONTESTED_FOR)
    }

    /// Records that one of several suspects was reached again after a long silence.
    pub(super) fn on_reconnected(&mut self, now: Instant) {
        self.refuted = Some(now);
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.pending.contains_key(&id)
    }

    /// Whether a declaration about this version or a later one is in its grace period.
    pub(super) fn is_pending(&self, id: NodeId, life: Life) -> bool {
        let pending = self.pending.get(&id);
        pending.is_some_and(|pending| pending.failed.life >= life)
    }

    /// Whether one of these members just returned or is suspected. Its declarations may then
    /// describe the other side of a partition.
    pub(super) fn may_be_remote(
        &self,
        cx: &Context<'_>,
        suspects: &Suspects,
        ids: &[NodeId],
    ) -> bool {
        ids.iter().any(|id| {
            let returned = self.returned.get(id);
            returned.is_some_and(|&at| cx.now.since(at) < cx.config.bridge)
                || suspects.get(*id).is_some()
        })
    }

    /// Drops the pending declaration that a member's new version refutes.
    pub(super) fn on_renewed(&mut self, cx: &mut Context<'_>, id: NodeId, life: Life) {
        if self.pending.contains_key(&id) && !self.is_pending(id, life) {
            self.pending.remove(&id);
            cx.timers.stop(Timer::Grace(id));
            self.refuted = Some(cx.now);
        }
    }

    /// Records the return of a failed member. Without a restart, that is a late refutation.
    pub(super) fn on_returned(&mut self, id: NodeId, restarted: bool, now: Instant) {
        if !restarted {
            self.refuted = Some(now);
        }
        if self.returned.len() < RETURNED_MAX {
            self.returned.insert(id, now);
        }
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        self.returned
            .retain(|_, at| cx.now.since(*at) < cx.config.bridge);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self, members_max: usize) -> [crate::limit::Limit; 2] {
        [
            ("pending declarations", self.pending.len(), members_max),
            ("returned members", self.returned.len(), RETURNED_MAX),
        ]
    }
}

fn grace_period(cx: &Context<'_>) -> Duration {
    cx.overload
        .stretch(cx.config.gossip_interval / GRACE_DIVISOR)
}
