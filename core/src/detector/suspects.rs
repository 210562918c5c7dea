//! The suspects: collecting reports on each, and deciding when its time to refute is over.
//!
//! A report goes to the suspect and its primary observers, not to the whole cluster. Further
//! observers are asked only if those do not confirm it; see [`super::escalation`].

use std::collections::BTreeMap;
use std::time::Duration;

use super::flaps::Flaps;
use super::hints::REFUSED_WAIT;
use super::observations::{Observations, unconfirmed_wait};
use super::patience;
use super::peers::{failure_quorum, send_control_ping};
use super::report::{Report, Source};
use super::suspicion::Suspicion;
use crate::case::What;
use crate::context::{Context, Timer};
use crate::member::{Life, Member};
use crate::members::OBSERVERS_MAX;
use crate::message::Failed;
use crate::name::NodeId;
use crate::time::Instant;

/// Interval at which a postponed declaration is reconsidered.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum age of the failed probe behind a well-confirmed declaration, in multiples of
/// `suspicion_min`. A poorly confirmed declaration needs a failed probe within one `suspicion_min`.
const EVIDENCE_AGE_MAX: u32 = 2;
/// How long a refutation keeps a connected node from declaring a failure that only it reports, in
/// multiples of the wait of an unconfirmed suspicion.
const SOLE_REPORTER_WAITS: u32 = 4;

#[derive(Debug, Default)]
pub(super) struct Suspects {
    suspicions: BTreeMap<NodeId, Suspicion>,
    flaps: Flaps,
}

/// What follows when a suspect's time to refute is over.
pub(super) enum Expiry {
    Declare(Failed),
    /// The local evidence is too old: probe this version once more.
    Recheck(Life),
}

impl Suspects {
    pub(super) fn len(&self) -> usize {
        self.suspicions.len()
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = NodeId> {
        self.suspicions.keys().copied()
    }

    pub(super) fn get(&self, id: NodeId) -> Option<&Suspicion> {
        self.suspicions.get(&id)
    }

    pub(super) fn get_mut(&mut self, id: NodeId) -> Option<&mut Suspicion> {
        self.suspicions.get_mut(&id)
    }

    /// The suspected version of a member.
    pub(super) fn life(&self, id: NodeId) -> Option<Life> {
        self.get(id).map(|suspicion| suspicion.life)
    }

    /// The suspicion of a member, if `reporter` has reported it.
    pub(super) fn reported_by(&self, id: NodeId, reporter: NodeId) -> Option<&Suspicion> {
        self.get(id)
            .filter(|suspicion| suspicion.reporters().contains(&reporter))
    }

    pub(super) fn failed_probe_within(&self, id: NodeId, window: Duration, now: Instant) -> bool {
        let failed = self.get(id).and_then(|suspicion| suspicion.probe_failed);
        failed.is_some_and(|at| now.since(at) < window)
    }

    /// The suspects that have had `time` to refute.
    pub(super) fn older_than(&self, time: Duration, now: Instant) -> impl Iterator<Item = NodeId> {
        let suspicions = self.suspicions.iter();
        suspicions.filter_map(move |(id, it)| (now.since(it.since()) >= time).then_some(*id))
    }

    /// The next suspect whose host is to be checked.
    pub(super) fn take_host_check(&mut self) -> Option<NodeId> {
        let mut suspicions = self.suspicions.iter_mut();
        suspicions.find_map(|(&id, it)| it.take_host_check().then_some(id))
    }

    /// Starts a suspicion that has no reporter yet.
    pub(super) fn open(&mut self, cx: &mut Context<'_>, id: NodeId, life: Life) {
        cx.prepare_observers(self.len());
        let observers = cx.observers(id, Member::is_present);
        self.suspicions
            .insert(id, Suspicion::new(life, observers, cx.now));
    }

    pub(super) fn close(&mut self, cx: &mut Context<'_>, id: NodeId) {
        self.suspicions.remove(&id);
        cx.timers.stop(Timer::Suspicion(id));
        cx.timers.stop(Timer::Escalate(id));
    }

    /// Adds a report to an open suspicion. Returns the suspicion if the report was new.
    pub(super) fn count(
        &mut self,
        cx: &mut Context<'_>,
        report: &Report,
    ) -> Option<&mut Suspicion> {
        let suspicion = self.suspicions.get_mut(&report.id)?;
        let by = match report.source {
            Source::Local(_) | Source::Hint { .. } => cx.me,
            Source::Peer { by, .. } => by,
        };
        if by == cx.me {
            suspicion.probe_failed = Some(cx.now);
        }
        suspicion.conclusive |= matches!(report.source, Source::Hint { conclusive: true });
        let is_new = suspicion.add_reporter(by, report.refused);
        let deadline = deadline(cx, &self.flaps, report.id, suspicion);
        cx.timers.end_slack(cx.now);
        cx.timers
            .set_by(Timer::Suspicion(report.id), deadline.max(cx.now));
        is_new.then_some(suspicion)
    }

    /// Stops waiting for reports from an unresponsive observer.
    pub(super) fn discount_observer(&mut self, cx: &mut Context<'_>, observer: NodeId) {
        for (&id, suspicion) in &mut self.suspicions {
            if suspicion.lose_observer(observer) {
                let deadline = deadline(cx, &self.flaps, id, suspicion);
                cx.timers.set_by(Timer::Suspicion(id), deadline.max(cx.now));
            }
        }
    }

    /// Gives each suspect back the time in which the local node could not have heard it. After a long
    /// time, each also gets a probe interval from now. After a short one it must not, or a node whose
    /// timers are all late would never declare a failure.
    pub(super) fn extend(&mut self, cx: &mut Context<'_>, seen: &Observations, lost: Duration) {
        let is_patient = !patience::with_suspects(cx, seen, self).is_zero();
        let interval = cx.config.probe_interval;
        let earliest = cx.now + interval * u32::from(lost >= interval);
        for (&id, suspicion) in &mut self.suspicions {
            // The usual wait for the CPU excuses only a suspect that may be waiting too.
            let lost = match is_patient && suspicion.host_answered() {
                true => lost,
                false => cx.overload.beyond_usual(lost),
            };
            suspicion.extend(cx.now.since(suspicion.since()).min(lost));
            let deadline = deadline(cx, &self.flaps, id, suspicion);
            cx.timers.set(Timer::Suspicion(id), deadline.max(earliest));
        }
    }

    /// Decides about a suspect whose time is over. `None` postpones the decision.
    pub(super) fn on_timeout(
        &self,
        cx: &mut Context<'_>,
        seen: &Observations,
        id: NodeId,
    ) -> Option<Expiry> {
        let suspicion = self.get(id)?;
        let (now, present, since) = (cx.now, cx.roster.present(), suspicion.since());
        let reporters = u8::try_from(suspicion.reporters().len()).unwrap_or(u8::MAX);
        let refused = suspicion.is_refused(cx.config);
        // With few reporters or few recent acks, the fault may be local, so wait longer. The acks
        // do not matter if the port is closed, which proves that the network works. A small cluster
        // skips this wait, because it cannot supply many reporters.
        let lacks_witnesses = !refused && seen.lacks_witnesses(cx);
        let unconfirmed = reporters < failure_quorum(cx) || lacks_witnesses;
        let wait = unconfirmed_wait(cx.config);
        // If others answer and none confirms, the local link is probably lossy, and then it also
        // loses most refutations.
        let doubt = match reporters <= 1 && !seen.may_be_cut_off(cx) {
            true => wait * SOLE_REPORTER_WAITS,
            false => wait,
        };
        let too_soon = now.since(since) < wait || seen.history.was_refuted_within(doubt, now);
        // A suspect that this node has not probed is probed first, so that a healthy one can refute.
        let was_probed = suspicion.probe_failed.is_some();
        let must_wait = unconfirmed && was_probed && present > OBSERVERS_MAX * 2 && too_soon;
        let connected = seen
            .awareness
            .may_declare(since, refused, present, cx.config, now);
        // Recompute the deadline, because the slowdown may have begun after the timer was set.
        let is_early = cx.overload.is_slowed() && now < deadline(cx, &self.flaps, id, suspicion);
        let may_be_starved = !refused
            && suspicion.host_answered()
            && now.since(since) < patience::with_suspects(cx, seen, self);
        let is_overloaded = is_early || may_be_starved || cx.overload.is_saturated(now);
        if !connected && cx.requests.is_idle_for(cx.config.silence_min, now) {
            // A node whose neighbors start all probes gets no reply unless it asks for one.
            send_control_ping(cx, id);
        }
        if !connected || must_wait || is_overloaded {
            // Retry sooner after a conclusive hint, which can arrive before the reply that shows
            // connectivity.
            let retry = match refused && suspicion.conclusive {
                true => now.since(since).clamp(REFUSED_WAIT, RETRY_INTERVAL),
                false => RETRY_INTERVAL,
            };
            cx.timers.set(Timer::Suspicion(id), now + retry);
            return None;
        }
        // Require a recent probe: the suspect, or the local node's connectivity, may have recovered
        // since the last one.
        let recent = cx.config.suspicion_min * EVIDENCE_AGE_MAX;
        // Under overload, a probe takes so long that it may have begun before the last refutation.
        // A poorly confirmed suspicion then needs a probe that has only just failed.
        let may_predate = cx.overload.is_slowed() && seen.history.was_refuted_within(wait, now);
        let age_max = match unconfirmed {
            true if may_predate && !refused => Duration::ZERO,
            true => cx.config.suspicion_min,
            false => recent,
        };
        let cut_off = seen
            .lacked_witnesses_at()
            .filter(|_| !refused && !lacks_witnesses);
        let is_stale =
            |at| now.since(at) > age_max || cut_off.is_some_and(|end| at <= end + recent);
        if suspicion.probe_failed.is_none_or(is_stale) {
            cx.timers.set(Timer::Suspicion(id), now + RETRY_INTERVAL);
            return Some(Expiry::Recheck(suspicion.life));
        }
        cx.stats.verdicts += 1;
        let accusers = cx.names(suspicion.reporters().iter().copied());
        cx.record(id, suspicion.life, What::Convicted { accusers, refused });
        Some(Expiry::Declare(Failed {
            doubtful: seen.may_be_cut_off(cx),
            refused,
            ..Failed::new(id, suspicion.life, cx.me, reporters)
        }))
    }

    /// Records a refutation, which lengthens the member's next suspicions.
    pub(super) fn on_flap(&mut self, cx: &Context<'_>, id: NodeId) {
        self.flaps.add(id, cx.config.flap_half_life, cx.now);
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        self.flaps.sweep(cx.config.flap_half_life, cx.now);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(&self, members_max: usize) -> impl Iterator<Item = crate::limit::Limit> {
        let each = self.suspicions.values().flat_map(Suspicion::limits);
        each.chain([("suspicions", self.len(), members_max), self.flaps.limit()])
    }
}

fn deadline(cx: &Context<'_>, flaps: &Flaps, id: NodeId, suspicion: &Suspicion) -> Instant {
    let half_life = cx.config.flap_half_life;
    let flaps = flaps
        .count(id, half_life, cx.now)
        .max(flaps.count_min(half_life, cx.now));
    let doublings = flaps.max(cx.overload.factor().ilog2());
    let deadline = suspicion.deadline(cx.config, cx.roster.present(), doublings);
    match suspicion.is_refused(cx.config) {
        true => deadline + cx.overload.extra(cx.config.probe_timeout_min),
        false => deadline,
    }
}
