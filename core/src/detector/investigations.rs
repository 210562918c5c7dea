//! Investigations: everything between the first report on a member and its refutation or failure.
//!
//! A report opens a suspicion and makes observers start a confirmation probe. A failed confirmation
//! probe adds a report, lets an expired suspicion proceed, or accepts another node's declaration.

use std::time::Duration;

use super::confirm::{Confirmations, Reason};
use super::decision::Decision;
use super::observations::Observations;
use super::report::{Report, Source};
use super::suspects::{Expiry, Suspects};
use super::{escalation, peers};
use crate::context::Context;
use crate::context::decision_log::{Way, What};
use crate::model::member::Life;
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Failed, SeqNo, Suspect};

#[derive(Debug, Default)]
pub(super) struct Investigations {
    suspects: Suspects,
    confirmations: Confirmations,
}

impl Investigations {
    pub(super) fn suspects(&self) -> &Suspects {
        &self.suspects
    }

    /// When the running confirmation probe of a member started.
    pub(super) fn probe_started(&self, id: NodeId) -> Option<Instant> {
        self.confirmations.started(id)
    }

    // ---- reports ----

    /// Handles a report by `by`, sent directly or forwarded by `via`.
    pub(super) fn on_peer_report(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        suspect: &Suspect,
        by: NodeId,
        via: Option<NodeId>,
    ) -> Option<Decision> {
        let &Suspect { id, life, refused } = suspect;
        if peers::is_distrusted(cx, by) || !is_current(cx, id, life) {
            cx.stats.ignored_messages += 1;
            return None;
        }
        let report = Report {
            id,
            life,
            refused,
            source: Source::Peer { by, via },
        };
        self.on_report(cx, seen, report)
    }

    /// Opens a suspicion for a report, unless it is about an outdated version.
    pub(super) fn on_report(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        report: Report,
    ) -> Option<Decision> {
        let suspected = self.suspects.life(report.id);
        if !is_current(cx, report.id, report.life) || suspected > Some(report.life) {
            self.follow_up(cx, seen, &report);
            return None;
        }
        if suspected < Some(report.life) {
            self.close(cx, seen, report.id);
            self.suspects.open(cx, report.id, report.life);
        }
        Some(Decision::Suspect(report))
    }

    /// Counts a report and passes it on. `newly` is false if the member was already marked as suspected.
    pub(super) fn on_marked(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        report: &Report,
        newly: bool,
    ) {
        let &Report {
            id, life, refused, ..
        } = report;
        if newly {
            self.suspects.discount_observer(cx, id);
        }
        match (self.suspects.count(cx, report), &report.source) {
            (None, _) => {}
            (Some(suspicion), Source::Local(way)) => {
                let way = way.clone();
                cx.record(id, life, What::Silent { way, refused });
                escalation::announce(cx, seen, id, suspicion, refused);
            }
            (Some(suspicion), Source::Hint { .. }) => {
                let way = Way::Trial;
                cx.record(id, life, What::Silent { way, refused });
                escalation::announce(cx, seen, id, suspicion, refused);
            }
            (Some(suspicion), &Source::Peer { by, via }) => {
                let what = What::Accused {
                    by: cx.name_of(by),
                    via: via.and_then(|via| cx.name_of(via)),
                    refused,
                };
                cx.record(id, life, what);
                if suspicion.reporters().contains(&cx.me) {
                    escalation::notify(cx, id, suspicion, by);
                }
            }
        }
        self.follow_up(cx, seen, report);
    }

    /// Starts the confirmation probes that a report calls for, whether or not it was counted.
    fn follow_up(&mut self, cx: &mut Context<'_>, seen: &mut Observations, report: &Report) {
        let id = report.id;
        match report.source {
            Source::Local(Way::Trial) => self.start_queued(cx, seen),
            Source::Local(_) | Source::Hint { .. } => {}
            Source::Peer { .. } => {
                // An observer probes for itself, so that one bad link cannot fail a member.
                let unchecked = self.suspects.get(id).is_some_and(|held| !held.checked);
                if unchecked && cx.rings().subjects().contains(&id) {
                    self.confirm(cx, seen, (id, report.life), Reason::Report);
                }
            }
        }
    }

    // ---- confirmation probes ----

    fn confirm(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        member: (NodeId, Life),
        reason: Reason,
    ) {
        self.confirmations
            .start(cx, seen, &mut self.suspects, member, reason);
    }

    /// Queues the verification of another node's declaration.
    pub(super) fn verify(&mut self, cx: &mut Context<'_>, failed: &Failed) {
        self.confirmations
            .enqueue(cx, failed.id, failed.life, failed.refused);
    }

    pub(super) fn on_sides_merging(&mut self, cx: &Context<'_>) {
        self.confirmations.pace.on_returned(cx);
    }

    /// Starts as many queued verifications as may run.
    pub(super) fn start_queued(&mut self, cx: &mut Context<'_>, seen: &mut Observations) {
        self.confirmations
            .start_queued(cx, seen, &mut self.suspects);
    }

    pub(super) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        id: NodeId,
        seq: SeqNo,
    ) {
        if self.confirmations.on_ack(cx, seen, id, seq) {
            self.start_queued(cx, seen);
        }
    }

    pub(super) fn on_port_closed(&mut self, cx: &mut Context<'_>, seen: &Observations, id: NodeId) {
        // Rule: closed-port-shortens-probes
        self.confirmations.hasten(cx, seen, id);
    }

    /// Abandons a probe whose packet was never sent. A verification is queued again.
    pub(super) fn on_unsent(&mut self, cx: &mut Context<'_>, id: NodeId) {
        if let Some(stopped) = self.confirmations.stop(cx, id)
            && let Reason::Declaration { refused } = stopped.reason
        {
            self.confirmations.enqueue(cx, id, stopped.life, refused);
        }
    }

    pub(super) fn on_leaving(&mut self) {
        self.confirmations = Confirmations::default();
    }

    // ---- timers ----

    pub(super) fn on_escalation_timer(
        &mut self,
        cx: &mut Context<'_>,
        seen: &Observations,
        id: NodeId,
    ) {
        let suspicion = self.suspects.get_mut(id);
        if let Some(suspicion) = suspicion.filter(|held| held.reporters().contains(&cx.me)) {
            escalation::on_timer(cx, seen, id, suspicion);
        }
    }

    pub(super) fn on_suspicion_timeout(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        id: NodeId,
    ) -> Option<Decision> {
        match self.suspects.on_timeout(cx, seen, id)? {
            Expiry::Declare(failed) => return Some(Decision::Fail(failed)),
            Expiry::Recheck(life) => self.confirm(cx, seen, (id, life), Reason::Recheck),
        }
        None
    }

    /// Advances a confirmation probe. If the sides of a partition are `merging`, a verification
    /// gets more time, because declarations are then often stale and hosts are busy.
    pub(super) fn on_confirm_timeout(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        id: NodeId,
        merging: bool,
    ) -> Option<Decision> {
        if merging && self.confirmations.prolong(cx, seen, id) {
            return None;
        }
        let failed = self
            .confirmations
            .on_timer(cx, seen, &mut self.suspects, id)?;
        let life = failed.life;
        let refused = seen.ports.is_refused(id, failed.started);
        match failed.reason {
            Reason::Report => {
                let source = Source::Local(Way::Trial);
                let report = Report {
                    id,
                    life,
                    refused,
                    source,
                };
                self.on_report(cx, seen, report)
            }
            Reason::Recheck => {
                if let Some(suspicion) = self.suspects.get_mut(id) {
                    suspicion.probe_failed = Some(cx.now);
                }
                let decision = self.on_suspicion_timeout(cx, seen, id);
                if decision.is_none() {
                    self.start_queued(cx, seen);
                }
                decision
            }
            Reason::Declaration { refused: claimed } => {
                cx.record(id, life, What::Confirmed);
                self.confirmations.pace.on_verified(true);
                // If the rate limit prevented a local port check, keep the author's claim that the
                // port is closed.
                let unchecked = !seen.ports.was_checked(id, failed.started);
                Some(Decision::Fail(Failed {
                    may_be_isolated: seen.may_be_cut_off(cx),
                    refused: refused || (claimed && unchecked),
                    ..Failed::new(id, life, cx.me, cx.config.verdict_quorum)
                }))
            }
        }
    }

    // ---- suspects ----

    /// Records a sign of life that is not a refutation. Returns whether `id` is a suspect.
    pub(super) fn on_heard(&mut self, id: NodeId, now: Instant) -> bool {
        let suspicion = self.suspects.get_mut(id);
        suspicion
            .map(|suspicion| suspicion.on_packet(now))
            .is_some()
    }

    pub(super) fn take_host_check(&mut self) -> Option<NodeId> {
        self.suspects.take_host_check()
    }

    pub(super) fn on_host_answered(&mut self, id: NodeId) {
        if let Some(suspicion) = self.suspects.get_mut(id) {
            suspicion.on_host_answered();
        }
    }

    /// Ends the suspicion and the confirmation probe of a member.
    pub(super) fn close(&mut self, cx: &mut Context<'_>, seen: &mut Observations, id: NodeId) {
        self.suspects.close(cx, id);
        seen.ports.forget(id);
        self.confirmations.stop(cx, id);
    }

    pub(super) fn on_member_gone(
        &mut self,
        cx: &mut Context<'_>,
        seen: &mut Observations,
        id: NodeId,
    ) {
        self.close(cx, seen, id);
        self.suspects.discount_observer(cx, id);
    }

    /// See [`Suspects::on_flap`].
    pub(super) fn on_flap(&mut self, cx: &Context<'_>, id: NodeId) {
        self.suspects.on_flap(cx, id);
    }

    /// See [`Suspects::extend`].
    pub(super) fn extend(&mut self, cx: &mut Context<'_>, seen: &Observations, lost: Duration) {
        self.suspects.extend(cx, seen, lost);
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        self.suspects.sweep(cx);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(
        &self,
        members_max: usize,
    ) -> impl Iterator<Item = crate::model::limit::Limit> {
        let suspects = self.suspects.limits(members_max);
        suspects.chain(self.confirmations.limits(members_max))
    }
}

/// Whether a member is live at a version no later than `life`.
fn is_current(cx: &Context<'_>, id: NodeId, life: Life) -> bool {
    cx.roster.present_life(id).is_some_and(|held| held <= life)
}
