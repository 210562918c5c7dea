//! Failure declarations by other nodes (SWIM's confirm messages).
//!
//! A declaration is forwarded at once but applied only after a grace period, in which the member can
//! refute it. The delay therefore does not add up over the hops. Without the grace period, two sides of a
//! partition that reconnect would each accept the other's declarations about their own members.
//!
//! The node that passes a declaration on is checked as well as its author. A side with inbound loss
//! declares everyone else failed and would never hear a refutation. So while several members are
//! failing, a declaration is forwarded only once its sender has answered a probe.
//!
//! A merge delivers stale declarations just while hosts are busiest. For a second after any sign of a
//! merge, the node therefore verifies each declaration with a probe of its own. The signs are a refuted
//! declaration, the return of a failed member, and a refutation that took one of several suspects a
//! second or more, unless overload explains that delay. The verified member gets half of
//! `suspicion_min` to answer, and a peer's record of its failure does not end a suspicion that is under
//! a second old. A member whose port is closed gets neither allowance.
//!
//! Some declarations probably describe another side. Those from a member that is suspected, or has just
//! returned, count only as suspicions, and those from a failed member are ignored. An author that hears
//! only a small share of the members, failed ones included, may itself be cut off. Only nodes in the
//! same condition accept its declarations.

use std::collections::BTreeMap;
use std::time::Duration;

use super::decision::Decision;
use super::observations::Observations;
use super::peers::{failure_quorum, is_distrusted};
use super::suspects::Suspects;
use crate::context::decision_log::What;
use crate::context::{Context, Timer};
use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Contact, Failed, Rumor, Suspect};

/// The grace period is the gossip interval divided by this: 0.1 s on a LAN, twice the time that a
/// declaration and its refutation take.
const GRACE_DIVISOR: u32 = 2;
/// For this long after a sign that sides are merging, declarations are verified by a probe.
pub(super) const CONTESTED_FOR: Duration = Duration::from_secs(1);
/// Maximum number of recently returned members recorded.
const RETURNED_MAX: usize = 16_384;

#[derive(Debug, Default)]
pub(super) struct Declarations {
    pending: BTreeMap<NodeId, Pending>,
    /// The time of the last sign that sides are merging: a member refuted a declaration, or one of
    /// several suspects refuted a long suspicion.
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

/// What to do with a declaration that has just arrived.
pub(super) enum Received {
    Decided(Decision),
    /// Count it as one report by its author.
    Report {
        suspect: Suspect,
        by: NodeId,
    },
    /// Accept it only after a confirmation probe.
    Verify(Failed),
    /// Probe the sender, and forward the declaration when it acks.
    ProbeSender,
}

/// What to do with a declaration at the end of its grace period.
pub(super) enum Released {
    Apply { failed: Failed, from: NodeId },
    Verify(Failed),
}

impl Declarations {
    /// Handles a declaration that outranks the member's current state. `None` discards it.
    pub(super) fn receive(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        suspects: &Suspects,
        failed: Failed,
        from: NodeId,
    ) -> Option<Received> {
        let Failed {
            id,
            life,
            by,
            refused,
            ..
        } = failed;
        // A member on another side declares everybody on this one failed.
        if is_distrusted(cx, by) || is_distrusted(cx, from) {
            cx.stats.ignored_messages += 1;
            return None;
        }
        if !cx.roster.is_present(id) {
            return Some(Received::Decided(Decision::Accept { failed, from }));
        }
        // An author that reaches few members may be at fault itself, so only the failed member's
        // observers check its declaration.
        // Rule: small-sides-are-checked
        let author_cut_off = failed.may_be_isolated && !seen.may_be_cut_off(cx);
        if author_cut_off && !cx.rings().subjects().contains(&id) {
            return None;
        }
        // Weak evidence counts as one report, so that one node cannot evict another.
        // Rule: few-reporters
        if author_cut_off
            || failed.reporters < failure_quorum(cx)
            || self.may_be_remote(cx, suspects, &[by, from])
        {
            let suspect = Suspect { id, life, refused };
            return Some(Received::Report { suspect, by });
        }
        // A closed port means that no process is left to refute.
        // Rule: grace-period
        if refused {
            Some(Received::Decided(Decision::Accept { failed, from }))
        } else {
            Some(self.hold(cx, seen, suspects, failed, from))
        }
    }

    /// Handles a full record that marks a live member as failed. It may describe the other side of
    /// a partition, so it is accepted at once only if the local node suspects the member too.
    pub(super) fn receive_record(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        suspects: &Suspects,
        record: &Rumor,
        sender: &Contact,
    ) -> Option<Received> {
        let id = record.id();
        let life = record.standing().life;
        let from = sender.id();
        let refused = record.is_refused_record();
        let mut failed = Failed {
            may_be_isolated: seen.may_be_cut_off(cx),
            refused,
            ..Failed::new(id, life, from, cx.config.verdict_quorum)
        };
        if self.is_pending(id, life) {
            return Some(Received::Decided(Decision::Duplicate(failed)));
        }
        if let Some(suspicion) = suspects.reported_by(id, cx.me) {
            // While sides merge, a stale record must not cut a new suspicion short.
            if !refused && !suspicion.is_long(cx.now) && self.is_contested(cx.now) {
                return None;
            }
            let what = What::Believed {
                by: None,
                via: Some(sender.name.clone()),
                accusers: 0,
                refused,
            };
            cx.record(id, life, what);
            failed.by = cx.me;
            failed.reporters = u8::try_from(suspicion.reporters().len()).unwrap_or(u8::MAX);
            return Some(Received::Decided(Decision::Accept { failed, from }));
        }
        // Rule: records-are-verified
        Some(Received::Verify(failed))
    }

    /// Starts the grace period of a declaration.
    fn hold(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        suspects: &Suspects,
        failed: Failed,
        from: NodeId,
    ) -> Received {
        let mut others = suspects.ids().chain(self.pending.keys().copied());
        let is_single = others.all(|other| other == failed.id) && !seen.are_many_failing(cx);
        // A partition takes at least `suspicion_min` to cause a declaration, so a sender that acked
        // within that time is on this side.
        let forwarded = is_single
            || seen
                .history
                .acked_within(from, cx.config.suspicion_min, cx.now);
        let held = self.pending.get(&failed.id);
        let held = held.filter(|held| held.failed.life >= failed.life);
        if held.is_some_and(|held| held.forwarded || !forwarded) {
            cx.stats.stale_rumors += 1;
            return Received::Decided(Decision::Duplicate(failed));
        }
        let pending = Pending {
            failed: failed.clone(),
            from,
            forwarded,
        };
        let id = failed.id;
        self.pending.insert(id, pending);
        let (wait, next) = if forwarded {
            (
                grace_period(cx),
                Received::Decided(Decision::Forward { failed, from }),
            )
        } else {
            (seen.paths.timeout(from, cx.config), Received::ProbeSender)
        };
        cx.timers.end_slack(cx.now);
        cx.timers.set(Timer::Grace(id), cx.now + wait);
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
        Some(if contested || remote || !forwarded {
            Released::Verify(failed)
        } else {
            Released::Apply { failed, from }
        })
    }

    /// Whether the last sign of merging sides is later than `at - CONTESTED_FOR`.
    pub(super) fn is_contested(&self, at: Instant) -> bool {
        // Rule: merging-sides
        self.refuted
            .is_some_and(|refuted| at.since(refuted) < CONTESTED_FOR)
    }

    /// Records that one of several suspects was reached again after a long silence.
    pub(super) fn on_reconnected(&mut self, now: Instant) {
        self.refuted = Some(now);
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.pending.contains_key(&id)
    }

    /// Whether a declaration about this version or a later one is in its grace period.
    fn is_pending(&self, id: NodeId, life: Life) -> bool {
        let pending = self.pending.get(&id);
        pending.is_some_and(|pending| pending.failed.life >= life)
    }

    /// Whether one of these members just returned or is suspected. Its declarations may then
    /// describe the other side of a partition.
    fn may_be_remote(&self, cx: &Context<'_>, suspects: &Suspects, ids: &[NodeId]) -> bool {
        ids.iter().any(|id| {
            let returned = self.returned.get(id);
            // Rule: returning-members-are-checked
            // Rule: suspects-are-checked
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

    /// Records the return of a failed member. A return without a restart counts as a late refutation.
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
    pub(super) fn limits(&self, members_max: usize) -> [crate::model::limit::Limit; 2] {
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
