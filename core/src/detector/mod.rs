//! The failure detector: probes members, collects suspicions, and decides that a member has failed.
//!
//! ```text
//!   probe ─ no ack ─▶ suspects ─ timeout ─▶ Decision::Fail
//!                      │    ▲
//!           escalation ▼    │ report
//!             observers run confirm        declarations of others ─ grace ─▶ Decision::Commit
//! ```
//!
//! Invariants:
//!
//! 1. It never changes the roster. It returns a [`Decision`], which the engine applies at once.
//! 2. A suspicion is about one version of a live member, and ends when the member refutes it or is
//!    no longer live.
//! 3. The detector declares a failure only after a recent probe of its own went unanswered.
//! 4. Time in which the local node was paused, received nothing or was not heard does not count
//!    against others.
//! 5. While the local node waits for the CPU, it gives more time to a suspect whose host still answers.
//!
//! | Origin | Files |
//! |---|---|
//! | SWIM §3.1, §4.2 and §4.3 | `probe`, `relay`, `suspects`, `declarations`, and the round robin in `targets` |
//! | Lifeguard §IV | `awareness`, the shrinking timeout in `suspicion`, and the nack in `relay` |
//! | Convoke: whom to probe | `schedule`, `paths`, `peers`, `scan`, and the neighbors in `targets` |
//! | Convoke: quicker evidence | `hints`, `port_check`, `escalation`, `confirm`, `investigations` |
//! | Convoke: fewer false failures | `expiry`, `flaps`, `history`, `merging`, `starvation` |
//! | Convoke: diagnosis only | `blocked` |
//!
//! `decision`, `observations` and `report` hold the types that they share.

mod awareness;
mod blocked;
mod confirm;
mod decision;
mod declarations;
mod escalation;
mod expiry;
mod flaps;
mod hints;
mod history;
mod investigations;
mod merging;
mod observations;
mod paths;
mod peers;
mod port_check;
mod probe;
mod relay;
mod report;
mod scan;
mod schedule;
mod starvation;
mod suspects;
mod suspicion;
mod targets;
#[cfg(test)]
mod tests;

use std::time::Duration;

use crate::context::decision_log::{Way, What};
use crate::context::output::Class;
use crate::context::overload::Overload;
use crate::context::{Context, Purpose, Request, Timer};
use crate::model::config::Config;
use crate::model::member::{Life, Member};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Ack, Contact, Failed, Ping, PingRequest, Rumor, SeqNo, Suspect};
pub(crate) use decision::Decision;
use declarations::{Declarations, Received, Released};
use hints::Hints;
use investigations::Investigations;
use observations::Observations;
use probe::{Acked, Prober};
pub(crate) use report::Report;
use report::Source;
use suspects::Suspects;

#[derive(Debug)]
pub(crate) struct Detector {
    seen: Observations,
    prober: Prober,
    investigations: Investigations,
    declarations: Declarations,
    hints: Hints,
}

impl Detector {
    pub(crate) fn new(cx: &mut Context<'_>) -> Self {
        Self {
            seen: Observations::new(cx.config, cx.now),
            prober: Prober::new(cx.rng),
            investigations: Investigations::default(),
            declarations: Declarations::default(),
            hints: Hints::default(),
        }
    }

    /// Schedules the first probe in a cluster.
    pub(crate) fn start(&self, cx: &mut Context<'_>) {
        let first = cx.now + cx.config.probe_interval.mul_f64(cx.rng.f64());
        cx.timers.set(Timer::Probe, first);
    }

    /// Forgets the current cluster. Local health and rate limits remain.
    pub(crate) fn reset(&mut self) {
        self.seen.reset();
        self.prober.reset();
        self.investigations = Default::default();
        self.declarations = Default::default();
        self.hints = Hints::default();
    }

    /// Records the state of the voter set, on which [`starvation`] depends.
    pub(crate) fn set_voters(&mut self, are_ample: bool, is_starting: bool) {
        self.seen.has_ample_quorum = are_ample;
        self.seen.is_starting = is_starting;
    }

    /// Expires old entries.
    pub(crate) fn sweep(&mut self, cx: &mut Context<'_>) {
        self.seen.ports.sweep(cx.now);
        let is_probed = |id| self.prober.is_target(cx, id);
        self.seen.blocked.sweep(cx, is_probed);
        self.investigations.sweep(cx);
        self.declarations.sweep(cx);
        self.start_queued(cx);
    }

    // ---- queries ----

    fn suspects(&self) -> &Suspects {
        self.investigations.suspects()
    }

    /// The local health score. 0 is healthy.
    pub(crate) fn awareness(&self) -> u32 {
        self.seen.awareness.score()
    }

    /// Time since the last packet from anyone.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        self.seen.awareness.silence(now)
    }

    pub(crate) fn suspect_count(&self) -> usize {
        self.suspects().len()
    }

    pub(crate) fn is_lossy(&self) -> bool {
        self.seen.paths.is_lossy()
    }

    pub(crate) fn are_peers_near(&self) -> bool {
        self.seen.paths.are_short()
    }

    /// Whether peers are near, no probe was lost recently and no member is suspected. A node that
    /// waits for the CPU cannot measure this reliably. It counts as calm unless loss is high,
    /// because the extra gossip of a node that is not calm would only add to the load.
    pub(crate) fn is_calm(&self, overload: &Overload) -> bool {
        // Rule: two-copies-on-a-busy-host
        (self.seen.paths.are_short_and_lossless() && self.suspect_count() == 0)
            || (overload.waits_for_cpu() && !self.is_lossy())
    }

    /// Whether this member is a suspect, or a declaration about it is in its grace period.
    pub(crate) fn is_in_doubt(&self, id: NodeId) -> bool {
        self.declarations.contains(id) || self.suspects().get(id).is_some()
    }

    /// Whether a probe or confirmation probe of this member is in progress.
    pub(crate) fn is_checking(&self, id: NodeId) -> bool {
        self.prober.is_probing(id) || self.is_confirming(id)
    }

    /// Whether a confirmation probe of the member is running.
    pub(crate) fn is_confirming(&self, id: NodeId) -> bool {
        self.investigations.probe_started(id).is_some()
    }

    /// The round-trip time to a node without queueing. If none is known, the result allows for a
    /// handshake.
    pub(crate) fn usual_round_trip(&self, config: &Config, id: NodeId) -> Duration {
        match self.seen.paths.round_trip(id) {
            Duration::ZERO => config.cold_timeout(),
            known => known.min(config.probe_timeout_max),
        }
    }

    /// The members that have long answered probes only through others.
    pub(crate) fn blocked_peers(&self, config: &Config) -> impl Iterator<Item = NodeId> {
        self.seen.blocked.peers(config)
    }

    /// Whether most recent probes failed.
    pub(crate) fn may_be_cut_off(&self, cx: &Context<'_>) -> bool {
        self.seen.may_be_cut_off(cx)
    }

    /// Whether a probe has failed, since the last call, in a way that suggests a partition.
    pub(crate) fn take_cut_off_sign(&mut self) -> bool {
        std::mem::take(&mut self.seen.has_cut_off_sign)
    }

    /// Whether the silence is so long that the node pings random members.
    pub(crate) fn hears_nobody(&self, cx: &Context<'_>) -> bool {
        self.silence(cx.now) >= targets::random_ping_silence(cx)
    }

    /// Whether a suspect kept sending without refuting, which suggests a one-way partition.
    pub(crate) fn spoke_without_refuting(&self, id: NodeId) -> bool {
        let suspicion = self.suspects().get(id);
        suspicion.is_some_and(suspicion::Suspicion::spoke_without_refuting)
    }

    /// Whether a port check sent since `since` was refused.
    pub(crate) fn is_port_closed(&self, id: NodeId, since: Instant) -> bool {
        self.seen.ports.is_refused(id, since)
    }

    // ---- commands ----

    /// Pings a member without probing it. A suspect is asked to refute.
    pub(crate) fn ping(&self, cx: &mut Context<'_>, id: NodeId) {
        cx.ping(id, Purpose::Contact, self.suspects().life(id));
    }

    pub(crate) fn check_port(&mut self, cx: &mut Context<'_>, id: NodeId) {
        self.seen.ports.start(cx, id);
    }

    /// The next suspect whose host is to be checked.
    pub(crate) fn take_host_check(&mut self) -> Option<NodeId> {
        self.investigations.take_host_check()
    }

    /// Starts as many queued confirmation probes as may run.
    pub(crate) fn start_queued(&mut self, cx: &mut Context<'_>) {
        self.investigations.start_queued(cx, &mut self.seen);
    }

    /// Sets when the mass failure seen in gossip ends.
    pub(crate) fn set_mass_failure(&mut self, until: Option<Instant>) {
        self.seen.set_mass_failure(until);
    }

    // ---- timers ----

    /// Handles one of the detector's timers. A joiner does not probe until after `bootstrap_end`.
    pub(crate) fn on_timer(
        &mut self,
        cx: &mut Context<'_>,
        timer: Timer,
        bootstrap_end: Option<Instant>,
    ) -> Option<Decision> {
        let seen = &mut self.seen;
        let investigations = &mut self.investigations;
        let suspects = investigations.suspects();
        match timer {
            Timer::Probe | Timer::RingsChanged => {
                self.prober.on_timer(cx, seen, suspects, bootstrap_end);
            }
            Timer::Scan => self.prober.step_scan(cx, seen, suspects),
            Timer::RelayNack(seq) => relay::send_nack(cx, seq),
            Timer::ProbeStage(seq) => {
                let report = self.prober.on_stage_timer(cx, seen, suspects, seq)?;
                let id = report.id;
                let decision = investigations.on_report(cx, seen, report);
                if decision.is_none() {
                    self.prober
                        .on_reported(cx, seen, investigations.suspects(), id);
                }
                return decision;
            }
            Timer::Hint(id) => {
                let report = self.hints.on_timer(cx, seen, id)?;
                return investigations.on_report(cx, seen, report);
            }
            Timer::Escalate(id) => investigations.on_escalation_timer(cx, seen, id),
            Timer::Suspicion(id) => return investigations.on_suspicion_timeout(cx, seen, id),
            Timer::Confirm(id) => {
                let merging = self
                    .declarations
                    .is_contested(investigations.probe_started(id)?);
                return investigations.on_confirm_timeout(cx, seen, id, merging);
            }
            Timer::Grace(id) => match self.declarations.release(cx, suspects, id)? {
                Released::Apply { failed, from } => return Some(Decision::Commit { failed, from }),
                Released::Verify(failed) => {
                    investigations.verify(cx, &failed);
                    investigations.start_queued(cx, seen);
                }
            },
            _ => {}
        }
        None
    }

    // ---- packets ----

    /// Records that a packet arrived. Returns the time since the previous packet.
    pub(crate) fn on_packet(&mut self, now: Instant) -> Duration {
        let silence = self.silence(now);
        self.seen.awareness.on_packet(now);
        silence
    }

    /// Records a sign of life that is not a refutation. Returns whether `id` is a suspect.
    pub(crate) fn on_heard(&mut self, id: NodeId, now: Instant) -> bool {
        self.seen.blocked.on_heard(id);
        self.investigations.on_heard(id, now)
    }

    /// Returns the ack for a ping.
    pub(crate) fn on_ping(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        class: Class,
        ping: &Ping,
    ) -> Ack {
        Ack {
            seq: ping.seq,
            absent: cx.roster.absent_digest(),
            turn: self.prober.on_ping(cx, &mut self.seen, from, class, ping),
        }
    }

    pub(crate) fn on_ping_request(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        request: &PingRequest,
    ) {
        relay::on_ping_request(cx, &mut self.seen.ports, from, request);
    }

    /// Records a reply to any request, as proof of connectivity.
    pub(crate) fn on_reply(&mut self, request: Request) {
        self.seen.awareness.on_reply(request.sent);
    }

    /// Handles an ack for one of the detector's requests.
    pub(crate) fn on_ack(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        request: Request,
        ack: &Ack,
    ) -> Vec<Decision> {
        let direct = request.to == from;
        self.hints.on_ack(cx, request);
        match request.purpose {
            Purpose::Probe => match self
                .prober
                .on_ack(cx, &mut self.seen, from, request.to, ack)
            {
                Acked::InTime if direct => {
                    let held = self.declarations.on_sender_acked(cx, from).into_iter();
                    return held
                        .map(|failed| Decision::Forward { failed, from })
                        .collect();
                }
                // Under overload a refutation is slow, so a late ack clears the suspicion.
                // Otherwise the node waits for the refutation, which counts as a flap.
                // Rule: late-acks-clear-suspicions
                Acked::Late if self.expects_delays(cx) && self.suspects().get(from).is_some() => {
                    return vec![self.withdraw(cx, from)];
                }
                _ => {}
            },
            Purpose::Relay { requester, seq } if direct => {
                relay::forward_ack(cx, ack.seq, requester, seq);
            }
            Purpose::Detour if !direct => self.seen.paths.on_relayed_ack(request.to, from),
            Purpose::Confirm if direct => {
                self.investigations
                    .on_ack(cx, &mut self.seen, from, ack.seq);
            }
            _ => {}
        }
        Vec::new()
    }

    /// Abandons the probes of a member, because a packet to it was dropped before it was sent.
    pub(crate) fn on_unsent(&mut self, cx: &mut Context<'_>, id: NodeId) {
        self.prober.abandon_direct(cx, id);
        self.hints.stop(cx, id);
        self.investigations.on_unsent(cx, id);
    }

    /// Returns whether the nack belongs to a probe in progress.
    pub(crate) fn on_nack(&mut self, from: NodeId, seq: SeqNo) -> bool {
        self.prober.on_nack(&mut self.seen, from, seq)
    }

    pub(crate) fn on_crash_hint(&mut self, cx: &mut Context<'_>, at: &Contact) {
        if !cx.local.is_leaving() && cx.roster.contact(at.id()).as_ref() == Some(at) {
            // Rule: crash-hints
            self.hints.start(cx, &mut self.seen, at.id());
        }
    }

    pub(crate) fn on_host_checked(&mut self, cx: &mut Context<'_>, at: &Contact, answered: bool) {
        let member = cx.roster.member(at.id());
        let is_silent = |it: &&Member| it.suspected || it.is_failed();
        let Some(member) = member.filter(|it| is_silent(it) && it.profile.address == at.address)
        else {
            return;
        };
        let what = What::host_check(&at.name, answered);
        cx.record(at.id(), member.standing.life, what);
        if answered {
            self.investigations.on_host_answered(at.id());
        }
    }

    /// Handles the refusal of a port check.
    pub(crate) fn on_port_closed(
        &mut self,
        cx: &mut Context<'_>,
        at: &Contact,
    ) -> Option<Decision> {
        let id = at.id();
        if cx.roster.contact_or_unseen(id).as_ref() != Some(at) || !self.seen.ports.refuse(id) {
            return None;
        }
        cx.stats.refusals += 1;
        self.hints.on_port_closed(cx, &self.seen, id);
        self.investigations.on_port_closed(cx, &self.seen, id);
        let suspects = self.investigations.suspects();
        self.prober.on_port_closed(cx, &mut self.seen, suspects, id);
        if self.is_checking(id) {
            return None;
        }
        let report = Report {
            id,
            life: self.suspects().reported_by(id, cx.me)?.life,
            refused: true,
            source: Source::Local(Way::Knock),
        };
        self.investigations.on_report(cx, &mut self.seen, report)
    }

    // ---- suspicions ----

    /// Handles a report by `by` about another member, sent directly or forwarded by `via`.
    pub(crate) fn on_suspect(
        &mut self,
        cx: &mut Context<'_>,
        suspect: &Suspect,
        by: NodeId,
        via: Option<NodeId>,
    ) -> Option<Decision> {
        self.investigations
            .on_peer_report(cx, &mut self.seen, suspect, by, via)
    }

    /// Completes [`Decision::Suspect`]. `newly` is false if the member was already marked as suspected.
    pub(crate) fn on_marked(&mut self, cx: &mut Context<'_>, report: &Report, newly: bool) {
        self.investigations
            .on_marked(cx, &mut self.seen, report, newly);
        if matches!(report.source, Source::Local(Way::Probe { .. })) {
            let suspects = self.investigations.suspects();
            self.prober
                .on_reported(cx, &mut self.seen, suspects, report.id);
        }
    }

    /// Whether overload explains a late reply.
    fn expects_delays(&self, cx: &Context<'_>) -> bool {
        cx.overload.is_slowed() || !starvation::length(cx, &self.seen).is_zero()
    }

    /// Drops the suspicion of a member that answered late.
    fn withdraw(&mut self, cx: &mut Context<'_>, id: NodeId) -> Decision {
        if let Some(life) = cx.roster.present_life(id) {
            cx.record(id, life, What::AnsweredLate);
        }
        self.investigations.close(cx, &mut self.seen, id);
        Decision::Clear(id)
    }

    // ---- declarations by others ----

    /// Handles a declaration that outranks the member's current state.
    pub(crate) fn on_declaration(
        &mut self,
        cx: &mut Context<'_>,
        failed: Failed,
        from: NodeId,
    ) -> Option<Decision> {
        let suspects = self.investigations.suspects();
        let received = self
            .declarations
            .receive(cx, &self.seen, suspects, failed, from)?;
        self.on_received(cx, received, from)
    }

    /// Handles a full record that marks a live member as failed.
    /// Call [`Self::start_queued`] after a batch of records.
    pub(crate) fn on_failure_record(
        &mut self,
        cx: &mut Context<'_>,
        record: &Rumor,
        sender: &Contact,
    ) -> Option<Decision> {
        let suspects = self.investigations.suspects();
        let received = self
            .declarations
            .receive_record(cx, &self.seen, suspects, record, sender)?;
        self.on_received(cx, received, sender.id())
    }

    fn on_received(
        &mut self,
        cx: &mut Context<'_>,
        received: Received,
        from: NodeId,
    ) -> Option<Decision> {
        match received {
            Received::Decided(decision) => return Some(decision),
            Received::Report { suspect, by } => {
                return self.on_suspect(cx, &suspect, by, Some(from));
            }
            Received::Verify(failed) => self.investigations.verify(cx, &failed),
            Received::ProbeSender => {
                let suspects = self.investigations.suspects();
                self.prober.probe_now(cx, &self.seen, suspects, [from]);
            }
        }
        None
    }

    // ---- membership changes ----

    /// Handles a live member's new version. Returns whether that version is suspected already.
    pub(crate) fn on_member_renewed(
        &mut self,
        cx: &mut Context<'_>,
        id: NodeId,
        life: Life,
        was_suspected: bool,
        restarted: bool,
    ) -> bool {
        self.declarations.on_renewed(cx, id, life);
        self.hints.stop(cx, id);
        let still_suspected = self.suspects().life(id) >= Some(life);
        if !still_suspected {
            let follows_another = self
                .seen
                .history
                .was_refuted_within(declarations::CONTESTED_FOR, cx.now);
            // Rule: refutations-in-a-row-show-a-merge
            let is_one_of_several = self.suspects().len() > 1 || follows_another;
            if !restarted && self.suspects().reported_by(id, cx.me).is_some() {
                self.seen
                    .history
                    .on_refuted(id, cx.config.cut_window, cx.now);
                self.on_answered(cx);
                if self.seen.is_unreliable(cx) {
                    self.prober.stop_scan();
                    cx.overload.on_suspicions_refuted(cx.config, cx.now);
                }
            }
            let is_long = |held: &suspicion::Suspicion| held.is_long(cx.now);
            // A late refutation suggests that sides are merging, unless overload explains the delay.
            let may_be_merge = !restarted && is_one_of_several && !cx.overload.is_slowed();
            if may_be_merge && self.suspects().get(id).is_some_and(is_long) {
                self.declarations.on_reconnected(cx.now);
            }
            self.investigations.close(cx, &mut self.seen, id);
            self.start_queued(cx);
        }
        if restarted {
            self.forget(id);
        } else if was_suspected {
            self.investigations.on_flap(cx, id);
        }
        still_suspected
    }

    pub(crate) fn on_member_returned(&mut self, cx: &Context<'_>, id: NodeId, restarted: bool) {
        self.declarations.on_returned(id, restarted, cx.now);
        if !restarted {
            self.investigations.on_sides_merging(cx);
        }
    }

    /// Handles a member that failed, left or was removed. Call [`Self::start_queued`] afterwards.
    pub(crate) fn on_member_gone(&mut self, cx: &mut Context<'_>, id: NodeId) {
        self.investigations.on_member_gone(cx, &mut self.seen, id);
        self.forget(id);
        self.hints.stop(cx, id);
    }

    fn forget(&mut self, id: NodeId) {
        self.seen.paths.forget(id);
        self.prober.forget(id);
    }

    // ---- the local node ----

    pub(crate) fn on_leaving(&mut self) {
        self.investigations.on_leaving();
    }

    /// Lowers local health, after a suspect message about the local node.
    pub(crate) fn penalize(&mut self) {
        self.seen.awareness.worsen(1);
    }

    /// Records that `by` suspects the local node or considers it failed.
    pub(crate) fn on_local_suspected(&self, cx: &mut Context<'_>, by: NodeId) {
        cx.requests.on_suspected(cx.now);
        let by = cx.name_of(by);
        cx.record(cx.me, cx.local.life(), What::Denied { by });
    }

    /// Extends the deadlines after a long silence, unless the cluster is so small that silence does
    /// not indicate a local fault.
    pub(crate) fn on_silence_ended(&mut self, cx: &mut Context<'_>, silence: Duration) {
        if self.seen.awareness.is_gated(cx.roster.present()) {
            // Rule: silence-extends-suspicions
            self.extend_deadlines(cx, silence);
        }
    }

    /// Handles a reply or a refutation, which shows that the node is heard. If others suspected it during a
    /// streak of unanswered pings, its own packets were lost, and its suspects were never asked to refute.
    pub(crate) fn on_answered(&mut self, cx: &mut Context<'_>) {
        if let Some(unheard) = cx.requests.on_heard(cx.config.probe_timeout_max, cx.now) {
            // Rule: lost-packets-extend-suspicions
            self.extend_deadlines(cx, unheard);
        }
    }

    pub(crate) fn on_stall(&mut self, cx: &mut Context<'_>, stall: Duration) {
        // Timers that are always this late do not make the node's probes fail.
        if cx.overload.beyond_usual(stall) >= cx.config.stall_min {
            self.seen.awareness.worsen(1);
        }
        self.seen.awareness.on_stall(stall, cx.now);
        // Rule: pauses-extend-suspicions
        self.extend_deadlines(cx, stall);
    }

    /// Gives probes and suspects back the time in which the local node could not exchange packets.
    fn extend_deadlines(&mut self, cx: &mut Context<'_>, lost: Duration) {
        let now = cx.now;
        cx.timers.extend_detection(|timer| {
            let started = match timer {
                Timer::ProbeStage(seq) => self.prober.started(seq),
                Timer::Confirm(id) => self.investigations.probe_started(id),
                Timer::Hint(id) => self.hints.started(id),
                _ => None,
            };
            started.map_or(Duration::ZERO, |started| now.since(started).min(lost))
        });
        self.investigations.extend(cx, &self.seen, lost);
    }

    #[cfg(feature = "sim")]
    pub(crate) fn limits(
        &self,
        members_max: usize,
    ) -> impl Iterator<Item = crate::model::limit::Limit> {
        self.investigations
            .limits(members_max)
            .chain(self.prober.limits(members_max))
            .chain(self.declarations.limits(members_max))
            .chain(self.seen.history.limits(members_max))
            .chain(self.seen.paths.limits())
            .chain([self.seen.blocked.limit()])
            .chain([self.seen.ports.limit(), self.hints.limit(members_max)])
    }
}
