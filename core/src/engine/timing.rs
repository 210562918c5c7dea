//! Timing: what is due, and what it means that this node itself was not there.

use std::time::Duration;

use super::{Engine, SWEEP_INTERVAL, TOLD_INTERVAL};
use crate::time::Instant;
use crate::timers::Timer;

impl Engine {
    /// Time passed. Early or repeated calls do no harm. Hand in queued packets first: a deadline
    /// must not be judged while the answer to it waits to be read.
    pub fn handle_timeout(&mut self, now: Instant) {
        let late = self
            .timers
            .next()
            .map_or(Duration::ZERO, |due| now.since(due));
        if late >= self.config.stall_min {
            self.check_for_pause(now);
            self.on_stall(now, late);
        }
        // A timer that is set anew for this very moment waits for the next call, so that inputs come
        // in between.
        for _ in 0..self.timers.len() {
            let Some(timer) = self.timers.expire(now) else {
                break;
            };
            self.on_timer(now, timer);
        }
    }

    /// Does what waits for the node to be awake.
    pub(super) fn take_along(&mut self, now: Instant) {
        if let Some(timer) = self.timers.expire_along(now) {
            self.on_timer(now, timer);
        }
    }

    fn on_timer(&mut self, now: Instant, timer: Timer) {
        match timer {
            Timer::Probe | Timer::Look => self.on_probe_turn(now),
            Timer::ProbeStage(seq) => self.on_probe_stage(now, seq),
            Timer::Burst => self.on_burst(now),
            Timer::RelayNack(seq) => self.on_relay_silent(seq),
            Timer::Suspicion(id) => self.on_suspicion_over(now, id),
            Timer::Widen(id) => self.on_accused_for_long(now, id),
            Timer::Trial(id) => self.on_trial_stage(now, id),
            Timer::Believe(id) => self.on_no_objection(now, id),
            Timer::Doubt(id) => self.on_doubt_over(now, id),
            Timer::Flush => self.on_flush(now),
            Timer::Gossip => self.on_gossip_tick(now),
            Timer::Listen => self.on_listen_turn(now),
            Timer::Compare => self.on_compare_turn(now),
            Timer::Assess => self.assess_partition(now),
            Timer::Heal => self.on_heal_turn(now),
            Timer::Return => self.on_return_turn(now),
            Timer::Mates => self.look_for_mates(now),
            Timer::Join => self.on_join_tick(now),
            Timer::Leave => self.on_leave_tick(now),
            Timer::Sweep => self.on_sweep(now),
            Timer::Vote => self.on_vote_timer(now),
            Timer::Policy => self.apply_policy(now),
        }
    }

    /// This node was not there for a while: it must not hold that against others.
    fn on_stall(&mut self, now: Instant, stall: Duration) {
        self.stats.stalls += 1;
        self.awareness.worsen(1);
        self.awareness.forgive(stall, now);
        self.questions.forgive(stall, now);
        self.mates.forgive(stall, now);
        self.newcomer.forgive(stall, now);
        self.put_off_judgement(now, stall);
        self.put_off_join_end(stall);
    }

    /// For so long this node could not have heard anybody: whoever was waited for in that time gets
    /// it again, and no more.
    pub(super) fn put_off_judgement(&mut self, now: Instant, time: Duration) {
        let (probes, jury) = (&self.prober.probes, &self.jury);
        self.timers.put_off_judgement(|timer| {
            let began = match timer {
                Timer::ProbeStage(seq) => probes.get(&seq).map(|probe| probe.started),
                Timer::Trial(id) => jury.trial(id).map(|trial| trial.started),
                _ => None,
            };
            began.map_or(Duration::ZERO, |began| now.since(began).min(time))
        });
        let (present, soonest) = (self.roster.present(), now + self.config.probe_interval);
        for (&id, suspicion) in &mut self.suspicions {
            suspicion.put_off(now.since(suspicion.since()).min(time));
            let flaps = self.flaps.count(id, self.config.flap_half_life, now);
            let deadline = suspicion.deadline(&self.config, present, flaps);
            self.timers.set(Timer::Suspicion(id), deadline.max(soonest));
        }
    }

    fn on_sweep(&mut self, now: Instant) {
        self.timers.set(Timer::Sweep, now + SWEEP_INTERVAL);
        self.questions.sweep(now);
        self.knocks.sweep(now);
        self.flaps.sweep(self.config.flap_half_life, now);
        self.bridges.retain(|_, until| *until > now);
        let bridge = self.config.bridge;
        self.returned.retain(|_, at| now.since(*at) < bridge);
        self.told.retain(|_, at| now.since(*at) < TOLD_INTERVAL);
        self.proposals
            .retain(|_, at| now.since(*at) < self.config.join_timeout);
        self.tell_heard(now);
        self.ask_who_is_there(now);
        if !self.watch.is_dirty() {
            self.assess_partition(now);
        }
        self.forget_the_dead(now);
        self.sweep_votes(now);
        self.arrivals.sweep(now, self.config.suspicion_max * 3);
        self.roster.sweep(now);
        self.rings.sweep(self.suspicions.len(), self.roster.len());
    }
}
