//! A scenario's world, together with its measurements.

use std::time::Duration;

use super::super::cpu::Machine;
use super::super::node::Sent;
use super::super::protocol::{Health, Protocol};
use super::super::report::{Contender, Load, Outcome, Params, Progress, Run, Setup};
use super::super::sides::Sides;
use super::super::world::World;
use super::super::zones::Zones;
use super::timeline::Timeline;
use crate::context::output::Event;
use crate::model::time::Instant;

/// How long a settled cluster runs before measurement. By then all observers have probed their
/// members, and their connections are established.
const WARM_UP: Duration = Duration::from_secs(20);
/// The default bin width of the traffic series.
const BIN: Duration = Duration::from_millis(100);
/// In larger clusters, packets skip the codec. Their bytes are still counted.
const CODEC_NODES_MAX: usize = 256;
/// The time limit for member lists to agree after packet loss ends.
const AGREEMENT: Duration = Duration::from_secs(60);
/// The interval at which [`Stage::until`] tests its condition.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

pub(super) struct Stage<'a, P: Protocol> {
    pub(super) world: World<P>,
    pub(super) run: Run,
    /// The other results. [`Stage::finish`] adds the run.
    pub(super) outcome: Outcome,
    pub(super) rng: fastrand::Rng,
    pub(super) nodes: usize,
    pub(super) params: Params,
    /// The estimated duration of the scenario in each world, for progress reports.
    planned: Duration,
    /// The index of the current world, out of `worlds`.
    world_number: usize,
    worlds: usize,
    config: P::Config,
    pub(super) setup: &'a Setup,
    progress: &'a mut dyn FnMut(Progress),
    timeline: Timeline,
    /// The bin width of the traffic series.
    pub(super) bin: Duration,
    next_bin: Instant,
    binned: (u64, u64),
    measuring: bool,
}

impl<'a, P: Protocol> Stage<'a, P> {
    pub(super) fn new(
        setup: &'a Setup,
        config: P::Config,
        seed: u64,
        progress: &'a mut dyn FnMut(Progress),
    ) -> Self {
        let run = Run {
            seed,
            living: setup.nodes,
            ..Run::default()
        };
        let mut rng = fastrand::Rng::with_seed(seed ^ 0x5eed_0f7e_a57e_0001);
        let world = world(setup, config.clone(), rng.u64(..));
        Self {
            world,
            run,
            outcome: Outcome::default(),
            rng,
            nodes: setup.nodes,
            params: setup.params.clone(),
            planned: WARM_UP,
            world_number: 0,
            worlds: 1,
            config,
            setup,
            progress,
            timeline: Timeline::default(),
            bin: BIN,
            next_bin: Instant::ORIGIN,
            binned: (0, 0),
            measuring: false,
        }
    }

    /// Plays `trial` from the start, in a new world with the same seed. Only its violations of invariants
    /// become part of this run.
    pub(super) fn replay<T>(&mut self, trial: impl FnOnce(&mut Stage<'_, P>) -> T) -> T {
        let mut stage = Stage::new(
            self.setup,
            self.config.clone(),
            self.run.seed,
            self.progress,
        );
        let result = trial(&mut stage);
        let violations = stage.world.checked.violations.iter();
        self.run
            .violations
            .extend(violations.map(ToString::to_string));
        result
    }

    /// Sets the number of worlds that the scenario runs in turn, for progress reports.
    pub(super) fn plan_worlds(&mut self, worlds: usize) {
        self.worlds = worlds;
    }

    /// Replaces the world with an empty one. The run's time series cover only the last world.
    pub(super) fn next_world(&mut self) {
        self.world_number += 1;
        self.run.notes.clear();
        self.run.notes_halved = 0;
        self.run.notes_end = None;
        self.timeline = Timeline::default();
        self.run.marks.clear();
        let trace = self.world.trace();
        self.run.trace = self.run.trace.rotate_left(7) ^ trace;
        self.world = world(self.setup, self.config.clone(), self.rng.u64(..));
    }

    /// Sets the estimated duration in each world, including the warm-up.
    pub(super) fn plan(&mut self, time: Duration) {
        self.planned = time;
    }

    /// Creates a settled cluster of all nodes, and warms it up without packet loss.
    pub(super) fn settle(&mut self) {
        self.settle_first(self.nodes);
    }

    /// Like [`Stage::settle`], for only the first `nodes` nodes.
    pub(super) fn settle_first(&mut self, nodes: usize) {
        let loss = std::mem::take(&mut self.world.network.loss);
        self.world.settle_cluster(nodes);
        self.pass(WARM_UP);
        self.world.network.loss = loss;
    }

    /// Resets the counters, and starts recording traffic and member state changes.
    pub(super) fn measure(&mut self) {
        self.world
            .nodes
            .iter_mut()
            .for_each(|n| n.sent = Sent::default());
        self.world.network.zones.bytes_between = 0;
        // The timeline has the limit, and takes the notes whenever time has passed.
        self.world.ledger.notes_max = usize::MAX;
        self.world.ledger.reset();
        self.run.began = self.world.now;
        self.run.load = Load {
            width: self.bin,
            ..Load::default()
        };
        self.next_bin = self.world.now + self.bin;
        self.binned = (0, 0);
        self.measuring = true;
    }

    /// Labels the current time, for plots.
    pub(super) fn mark(&mut self, what: impl Into<String>) {
        self.run.marks.push((self.world.now, what.into()));
    }

    /// Starts to time how long each of these groups is without quorum.
    pub(super) fn watch_sides(&mut self, groups: &[Vec<usize>]) {
        let world = &mut self.world;
        world.sides = Sides::new(groups);
        for &node in groups.iter().flatten() {
            let engine = world.nodes[node].process_mut().engine.as_engine();
            if engine.is_some_and(|engine| !engine.has_quorum()) {
                world.sides.on_event(world.now, node, &Event::QuorumLost);
            }
        }
    }

    /// Records how long after the start of measurement all nodes knew of the first and the last failure.
    pub(super) fn record_failures(&mut self, first: Option<Duration>, last: Option<Duration>) {
        self.outcome.first_failure_known = first;
        self.outcome.last_failure_known = last;
        for (which, time) in [("first", first), ("last", last)] {
            let label = format!("{which} failure known by all");
            let mark = time.map(|time| (self.run.began + time, label));
            self.run.marks.extend(mark);
        }
    }

    /// Advances virtual time.
    pub(super) fn pass(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end {
            let next = end.min(self.world.now + BIN);
            self.world.run_for(next - self.world.now);
            self.look();
        }
    }

    /// Advances time until `holds` returns `true`. Returns the elapsed time, or `None` after
    /// `limit`.
    pub(super) fn until(
        &mut self,
        limit: Duration,
        holds: impl Fn(&World<P>) -> bool,
    ) -> Option<Duration> {
        let begin = self.world.now;
        while !holds(&self.world) {
            if self.world.now.since(begin) >= limit {
                return None;
            }
            self.world.run_for(POLL_INTERVAL);
            self.look();
        }
        Some(self.world.now.since(begin))
    }

    /// Like [`Stage::until`], for a measurement: reaching the limit counts as a timeout.
    pub(super) fn time(
        &mut self,
        limit: Duration,
        holds: impl Fn(&World<P>) -> bool,
    ) -> Option<Duration> {
        let took = self.until(limit, holds);
        if took.is_none() {
            self.give_up(limit);
        }
        took
    }

    /// Counts a measurement that had no result after this time.
    pub(super) fn give_up(&mut self, after: Duration) {
        self.run.missed += 1;
        let shortest = self.outcome.gave_up_after.get_or_insert(after);
        *shortest = after.min(*shortest);
    }

    /// Closes the current traffic bin if it is due, takes the new notes, and reports progress.
    fn look(&mut self) {
        self.take_notes();
        if self.measuring && self.world.now >= self.next_bin {
            let total = self.sent();
            let bin = (total.0 - self.binned.0, total.1 - self.binned.1);
            self.run.load.bins.push(bin);
            self.binned = total;
            self.next_bin += self.bin;
        }
        let done = self.world.now.since(Instant::ORIGIN).as_secs_f64();
        let share = (done / self.planned.as_secs_f64().max(1e-9)).min(0.999);
        let share = (self.world_number as f64 + share) / self.worlds as f64;
        (self.progress)(Progress { share });
    }

    /// The messages and bytes that all nodes have sent since measurement began.
    pub(super) fn sent(&self) -> (u64, u64) {
        let nodes = self.world.nodes.iter();
        nodes.fold((0, 0), |(messages, bytes), node| {
            (messages + node.sent.messages(), bytes + node.sent.bytes)
        })
    }

    /// Selects `count` running nodes at random.
    pub(super) fn draw(&mut self, count: usize) -> Vec<usize> {
        let mut drawn = self.world.running();
        self.rng.shuffle(&mut drawn);
        drawn.truncate(count);
        drawn.sort_unstable();
        drawn
    }

    /// Runs until all `observers` have reported every watched change, and records the times.
    pub(super) fn await_watches(&mut self, observers: &[usize], limit: Duration) {
        let subjects: Vec<_> = self.world.ledger.watches().map(|(s, _)| s).collect();
        let enough = |world: &World<P>| {
            let mut news = subjects.iter().filter_map(|&s| world.ledger.watch_of(s));
            news.all(|watch| watch.known.len() >= observers.len())
        };
        self.until(limit, enough);
        for subject in subjects {
            self.record_watch(subject, observers);
        }
    }

    fn record_watch(&mut self, subject: usize, observers: &[usize]) {
        let Some(watch) = self.world.ledger.watch_of(subject) else {
            return;
        };
        let run = &mut self.run;
        let known = watch.known_by(observers.iter().copied());
        let each = observers.iter().filter_map(|o| watch.known.get(o));
        run.known.extend(each.map(|at| at.since(watch.since)));
        run.known_by_all.extend(known);
        if watch.want == Health::Failed {
            run.first_suspected.extend(watch.suspected());
            run.first_failed.extend(watch.first_known());
            run.failed_everywhere.extend(known);
        }
        if known.is_none() {
            self.give_up(self.world.now.since(watch.since));
        }
    }

    /// Adds the measured traffic to the run. Later traffic is not counted.
    pub(super) fn stop_measuring(&mut self) {
        if !self.measuring {
            return;
        }
        self.measuring = false;
        let (messages, bytes) = self.sent();
        self.close_bin((messages, bytes));
        let busiest = self.world.nodes.iter().map(|node| node.sent.bytes).max();
        self.run.messages += messages;
        self.run.bytes += bytes;
        self.outcome.bytes_between_zones += self.world.network.zones.bytes_between;
        self.run.bytes_of_busiest = self.run.bytes_of_busiest.max(busiest.unwrap_or(0));
        self.run.measured += self.world.now - self.run.began;
    }

    /// Records the traffic since the last full bin as a shorter bin.
    fn close_bin(&mut self, total: (u64, u64)) {
        let left = self.next_bin.since(self.world.now).min(self.bin);
        if left < self.bin {
            let bin = (total.0 - self.binned.0, total.1 - self.binned.1);
            self.run.load.bins.push(bin);
            self.run.load.last = Some(self.bin - left);
        }
    }

    /// Records and returns whether `group` converged. It has not if `in_time` is false. A suspicion
    /// that is still in transit should not count as a disagreement, so this first turns off random loss
    /// and waits for the lists to agree. Events during that wait are not counted.
    pub(super) fn conclude(&mut self, group: &[usize], in_time: bool) -> bool {
        if in_time && !self.world.agree(group) {
            self.close_ledger();
            if std::mem::take(&mut self.world.network.loss) > 0.0 {
                self.mark("no loss");
            }
            self.until(AGREEMENT, |world| world.agree(group));
            self.take_notes();
            self.world.ledger.reset();
        }
        let agreed = in_time && self.world.agree(group);
        if !agreed && self.run.differences.is_empty() {
            self.run.differences = self.world.differences(group);
        }
        self.run.converged = agreed;
        agreed
    }

    /// Moves the ledger's counts into the run.
    pub(super) fn close_ledger(&mut self) {
        self.take_notes();
        let ledger = &mut self.world.ledger;
        self.run.false_failed_events += ledger.false_failed_events;
        self.run.false_failed_at_well += ledger.false_failed_at_well;
        self.run.false_failed_members += ledger.false_failed.len() as u64;
        self.outcome.running_failed_events += ledger.running_failed.values().sum::<u64>();
        self.outcome.running_failed_members += ledger.running_failed.len() as u64;
        self.outcome.wrong_verdicts += ledger.wrong_verdicts.values().sum::<u64>();
        self.outcome.wrong_verdict_members += ledger.wrong_verdicts.len() as u64;
        self.run.suspicions += ledger.suspicions;
        self.run.refutations += ledger.refutations;
        ledger.reset();
    }

    fn take_notes(&mut self) {
        for note in std::mem::take(&mut self.world.ledger.notes) {
            self.timeline.add(&mut self.run, note);
        }
    }

    pub(super) fn finish(mut self) -> Outcome {
        self.stop_measuring();
        self.close_ledger();
        let trace = self.world.trace();
        self.run.trace = self.run.trace.rotate_left(7) ^ trace;
        self.run.ended = self.world.now;
        if self.setup.protocol == Contender::Convoke {
            self.outcome.outages = self.world.sides.outages(self.world.now);
        }
        let violations = std::mem::take(&mut self.world.checked.violations);
        self.run
            .violations
            .extend(violations.iter().map(ToString::to_string));
        (self.progress)(Progress { share: 1.0 });
        Outcome {
            run: self.run,
            ..self.outcome
        }
    }
}

fn world<P: Protocol>(setup: &Setup, config: P::Config, seed: u64) -> World<P> {
    let mut world = World::empty(seed, config);
    world.network.travel(setup.net);
    world.network.loss = setup.loss;
    if let Some(count) = setup.params.zones {
        let round_trip = setup.params.round_trip.unwrap_or(Params::ROUND_TRIP);
        world.network.zones = Zones::new(count, round_trip);
    }
    if let Some(voters) = setup.params.voters
        && setup.protocol == Contender::Convoke
    {
        world.first_worker = voters;
    }
    world.through_codec = setup.nodes <= CODEC_NODES_MAX;
    world.keeps_events = false;
    world.checks = setup.params.checks;
    if setup.params.cpu.unwrap_or(true) {
        world.machine = Machine::MEASURED;
    }
    world
}
