//! The suspects: collecting reports on each, and deciding when its time to refute is over.
//!
//! A report goes to the suspect and its primary observers, not to the whole cluster. Further
//! observers are asked only if those do not confirm it; see [`super::escalation`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::expiry::{self, Facts, Reason, Step};
use super::flaps::Flaps;
use super::hints::REFUSED_WAIT;
use super::observations::Observations;
use super::peers::{failure_quorum, send_control_ping};
use super::report::{Report, Source};
use super::starvation;
use super::suspicion::Suspicion;
use crate::context::decision_log::What;
use crate::context::{Context, Timer};
use crate::model::member::{Life, Member};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::Failed;

/// Interval at which a postponed declaration is reconsidered.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Suspects {
    suspicions: BTreeMap<NodeId, Suspicion>,
    /// Each observer with each suspect on which it may still report. A rack that is cut off suspects the whole
    /// fleet, so a new suspicion must not visit all others.
    observed: BTreeSet<(NodeId, NodeId)>,
    /// The suspects whose host check may still be due.
    unchecked: BTreeSet<NodeId>,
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
        while let Some(id) = self.unchecked.pop_first() {
            if self.get_mut(id).is_some_and(Suspicion::take_host_check) {
                return Some(id);
            }
        }
        None
    }

    /// Starts a suspicion that has no reporter yet.
    pub(super) fn open(&mut self, cx: &mut Context<'_>, id: NodeId, life: Life) {
        cx.prepare_observers(self.len());
        self.unchecked.insert(id);
        let observers = cx.observers(id, Member::is_present);
        (self.observed).extend(observers.iter().map(|&observer| (observer, id)));
        self.suspicions
            .insert(id, Suspicion::new(life, observers, cx.now));
    }

    pub(super) fn close(&mut self, cx: &mut Context<'_>, id: NodeId) {
        let Some(suspicion) = self.suspicions.remove(&id) else {
            return;
        };
        for &observer in suspicion.observers() {
            self.observed.remove(&(observer, id));
        }
        self.unchecked.remove(&id);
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
        let observed = (observer, NodeId(0))..=(observer, NodeId(u64::MAX));
        // Reporters stay observers, so an observer that is not lost now never is.
        for (_, id) in self.observed.extract_if(observed, |_| true) {
            let Some(suspicion) = self.suspicions.get_mut(&id) else {
                continue;
            };
            // Rule: unresponsive-observers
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
        let gives_grace = !starvation::with_suspects(cx, seen, self).is_zero();
        let interval = cx.config.probe_interval;
        let earliest = cx.now + interval * u32::from(lost >= interval);
        for (&id, suspicion) in &mut self.suspicions {
            // The usual wait for the CPU excuses only a suspect that may be waiting too.
            let lost = if gives_grace && suspicion.host_answered() {
                lost
            } else {
                cx.overload.beyond_usual(lost)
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
        let facts = self.facts(cx, seen, id, suspicion);
        let now = cx.now;
        let refused = facts.is_refused;
        match expiry::decide(&facts, cx.config) {
            Step::Wait(reason) => {
                // A node whose neighbors start all probes gets no reply unless it asks for one.
                let is_idle = cx.requests.is_idle_for(cx.config.silence_min, now);
                if reason == Reason::Disconnected && is_idle {
                    // Rule: asking-for-a-reply
                    send_control_ping(cx, id);
                }
                // Retry sooner after a conclusive hint, which can arrive before the reply that shows
                // connectivity.
                let retry = if refused && suspicion.conclusive {
                    facts.age.clamp(REFUSED_WAIT, RETRY_INTERVAL)
                } else {
                    RETRY_INTERVAL
                };
                cx.timers.set(Timer::Suspicion(id), now + retry);
                None
            }
            Step::Recheck => {
                cx.timers.set(Timer::Suspicion(id), now + RETRY_INTERVAL);
                Some(Expiry::Recheck(suspicion.life))
            }
            Step::Declare => {
                cx.stats.failure_declarations += 1;
                let accusers = cx.names(suspicion.reporters().iter().copied());
                cx.record(id, suspicion.life, What::Convicted { accusers, refused });
                Some(Expiry::Declare(Failed {
                    may_be_isolated: facts.may_be_cut_off,
                    refused,
                    ..Failed::new(id, suspicion.life, cx.me, facts.reporters)
                }))
            }
        }
    }

    fn facts(
        &self,
        cx: &Context<'_>,
        seen: &Observations,
        id: NodeId,
        suspicion: &Suspicion,
    ) -> Facts {
        let config = cx.config;
        let now = cx.now;
        let members = cx.roster.present();
        let began = suspicion.since();
        let is_refused = suspicion.is_refused(config);
        let age = now.since(began);
        let is_slowed = cx.overload.is_slowed();
        let since = |at: Option<Instant>| at.map(|at| now.since(at));
        Facts {
            age,
            reporters: u8::try_from(suspicion.reporters().len()).unwrap_or(u8::MAX),
            reporters_needed: failure_quorum(cx),
            is_refused,
            since_failed_probe: since(suspicion.probe_failed),
            is_host_busy: suspicion.host_answered()
                && age < starvation::with_suspects(cx, seen, self),
            is_deadline_ahead: is_slowed && now < deadline(cx, &self.flaps, id, suspicion),
            members,
            is_connected: seen
                .awareness
                .may_declare(began, is_refused, members, config, now),
            may_be_cut_off: seen.may_be_cut_off(cx),
            lacks_confirmers: seen.lacks_confirmers(cx),
            since_regained_confirmers: since(seen.regained_confirmers_at(cx)),
            since_refutation: since(seen.history.last_refuted()),
            is_slowed,
            is_saturated: cx.overload.is_saturated(now),
        }
    }

    /// Records a refutation, which lengthens the member's next suspicions.
    pub(super) fn on_flap(&mut self, cx: &Context<'_>, id: NodeId) {
        self.flaps.add(id, cx.config.flap_half_life, cx.now);
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>) {
        self.flaps.sweep(cx.config.flap_half_life, cx.now);
    }

    #[cfg(feature = "sim")]
    pub(super) fn limits(
        &self,
        members_max: usize,
    ) -> impl Iterator<Item = crate::model::limit::Limit> {
        let each = self.suspicions.values().flat_map(Suspicion::limits);
        each.chain([("suspicions", self.len(), members_max), self.flaps.limit()])
    }
}

fn deadline(cx: &Context<'_>, flaps: &Flaps, id: NodeId, suspicion: &Suspicion) -> Instant {
    let half_life = cx.config.flap_half_life;
    let flaps = flaps
        .count(id, half_life, cx.now)
        .max(flaps.count_min(half_life, cx.now));
    // A member that keeps refuting, or an overloaded fleet, would otherwise fail again and again.
    // Rule: longer-suspicions
    let doublings = flaps.max(cx.overload.factor().ilog2());
    let deadline = suspicion.deadline(cx.config, cx.roster.present(), doublings);
    if suspicion.is_refused(cx.config) {
        deadline + cx.overload.extra(cx.config.probe_timeout_min)
    } else {
        // Every node accepts a declaration, so the shortest timer would otherwise decide for all.
        let announced = cx.roster.announced_state(id).pause;
        deadline.max(suspicion.since() + announced.duration())
    }
}
