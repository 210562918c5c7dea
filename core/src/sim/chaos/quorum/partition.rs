//! The safety trial: partitions that grow, move or reject packets, mixed with stops, pauses and joins.
//! With some seeds, links also go down, flap, or become slow just before a cut.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::overlap::Overlap;
use super::{Report, Rule, SAMPLE_INTERVAL, Trial};
use crate::engine::{Departure, Engine};
use crate::model::config::{QuorumRule, QuorumTie, SplitBrain, Tuning};
use crate::model::name::{NodeId, NodeName};
use crate::model::sizes::OBSERVERS_MAX;
use crate::model::time::Instant;
use crate::sim::{Delay, Node};
use crate::wire::message::ClusterId;

const SIDES: usize = 3;
/// Time for the healed cluster to regain quorum, in rounds of [`RECOVERY_ROUND`].
const RECOVERY_ROUNDS: u32 = 40;
const RECOVERY_ROUND: Duration = Duration::from_secs(5);
/// The delay of a network that is about to fail, for a round trip or for each way.
const SUDDEN_DELAY: Duration = Duration::from_millis(1500);
/// Time from the start of that delay to the cut.
const DELAY_BEFORE_CUT: Duration = Duration::from_millis(2500);

/// Runs the safety trial of a seed.
pub fn partitions(seed: u64, rule: Rule) -> Report {
    let (mut trial, size) = Trial::empty(seed, rule, seed % 6);
    if rule == Rule::Voting {
        trial.world.voters = crate::sim::chaos::draw_voters(seed);
    }
    if seed % 7 == 1 {
        shorten_timers(&mut trial);
    }
    let mut run = Run::new(trial, size, seed);
    let result = run.play().and_then(|()| run.recover());
    run.trial.finish(result)
}

/// Runs the safety trial with a static quorum, and a policy that asks another question.
pub fn static_partitions(seed: u64) -> Report {
    let policies = [
        SplitBrain::KeepMajority,
        SplitBrain::KeepOldest,
        SplitBrain::KeepMajority,
        SplitBrain::DownAll,
    ];
    let (mut trial, size) = Trial::empty(seed, Rule::Voting, 0);
    // Only a static quorum that is a majority is safe.
    let quorum = QuorumRule::Static(trial.rng.usize(size / 2 + 1..=size) as u32);
    let split_brain = policies[(seed % 4) as usize];
    trial.world.config.quorum = quorum;
    trial.world.config.split_brain = split_brain;
    trial.log(format_args!("instead: {split_brain:?}, quorum {quorum:?}"));
    if !seed.is_multiple_of(3) {
        shorten_timers(&mut trial);
    }
    let mut run = Run::new(trial, size, seed);
    let result = run.play().and_then(|()| run.recover());
    let result = result.and_then(|()| run.cut_off_a_minority());
    run.trial.finish(result)
}

/// Sets a quorum bound of 8 s, in one of the three ways that the manual offers.
fn shorten_timers(trial: &mut Trial) {
    let seconds = |count| Some(Duration::from_secs(count));
    let targets = [(None, None), (seconds(1), None), (seconds(1), seconds(2))];
    let (tolerate_pause, detect_within) = targets[trial.rng.usize(..targets.len())];
    let tuning = Tuning {
        detect_within,
        tolerate_pause,
    };
    let config = &mut trial.world.config;
    *config = config
        .clone()
        .tuned(tuning)
        .expect("the targets can be met");
    config.suspicion_max = Duration::from_secs(4);
    config.stable_after = config.suspicion_max;
    let shortest = config.suspicion_min;
    let interval = config.probe_interval;
    trial.log(format_args!(
        "suspicion {shortest:?} to 4s, probes every {interval:?}"
    ));
}

/// Whether the cluster shrank below its static quorum through graceful leaves. Such a cluster has no
/// quorum, but stays up so that it can admit members.
fn is_scaled_down(engine: &Engine) -> bool {
    matches!(engine.config().split_brain, SplitBrain::StaticQuorum(least) if engine.size() < least as usize)
        && !engine.members().any(|(_, member)| member.is_failed())
}

struct Run {
    trial: Trial,
    cluster: ClusterId,
    /// The side of each node.
    sides: Vec<usize>,
    /// When the network last changed, or a node last appeared on it.
    disturbed: Instant,
    has_unsteady_links: bool,
    /// The end of the latest [`SUDDEN_DELAY`].
    delayed_until: Instant,
    /// Whether a node has lost its vote record. Only one node per run may, because safety assumes that
    /// some voter of every quorum keeps its record.
    erased: bool,
    /// Voters that may have been a quorum on their own, and so must keep their records.
    decisive: BTreeSet<NodeId>,
    with_quorum: Overlap,
    /// When each node was last seen [scaled down](is_scaled_down).
    scaled_down: BTreeMap<usize, Instant>,
}

impl Run {
    fn new(mut trial: Trial, size: usize, seed: u64) -> Self {
        trial.world.grow(size);
        trial.burden(seed);
        let has_unsteady_links = (2..8).contains(&(seed % 13));
        // Only a large cluster has starvation grace, or needs declarations that a slowdown delays.
        let prefers_large = !trial.world.burdens.is_empty() || has_unsteady_links;
        let may_grow = !matches!(trial.world.config.quorum, QuorumRule::Static(_));
        if prefers_large && may_grow && trial.rng.bool() {
            trial.world.grow(OBSERVERS_MAX);
        }
        Self {
            cluster: trial.world.nodes[0].engine().membership().cluster,
            sides: vec![0; trial.world.nodes.len()],
            disturbed: trial.world.now,
            has_unsteady_links,
            delayed_until: Instant::ORIGIN,
            erased: false,
            decisive: BTreeSet::new(),
            with_quorum: Overlap::default(),
            scaled_down: BTreeMap::new(),
            trial,
        }
    }

    fn play(&mut self) -> Result<(), String> {
        for _ in 0..self.trial.rng.u32(6..24) {
            self.note_decisive();
            if self.has_unsteady_links && self.trial.rng.u8(..4) == 0 {
                self.disturb_links()?;
            } else {
                self.step();
            }
            self.note_decisive();
            let longest = [100, 3_000, 15_000, 15_000, 50_000][self.trial.rng.usize(..5)];
            self.pass_millis(0..longest)?;
        }
        let config = &self.trial.world.config;
        self.pass(config.quorum_overlap_max() + config.stable_after * 2)
    }

    fn step(&mut self) -> Option<()> {
        match self.trial.rng.u32(..20) {
            0..3 => {
                let stayers = (0..self.sides.len()).filter(|&node| self.sides[node] == 0);
                let node = self.trial.rng.choice(stayers.collect::<Vec<_>>())?;
                self.sides[node] = 1;
                self.cut();
            }
            3..5 => {
                let node = self.pick(|_| true)?;
                self.sides[node] = self.trial.rng.usize(..SIDES);
                self.cut();
            }
            5..7 => {
                let sides = self.trial.rng.usize(1..=SIDES);
                self.sides.fill_with(|| self.trial.rng.usize(..sides));
                self.cut();
            }
            7..11 => {
                let node = self.pick(Node::is_running)?;
                self.trial.stop(node);
                if self.trial.rng.bool() {
                    self.revive(node);
                }
            }
            11..14 => {
                let node = self.pick(|node| !node.is_running())?;
                self.revive(node);
            }
            14..16 => self.pause()?,
            16..19 => self.admit()?,
            _ => self.erase()?,
        }
        Some(())
    }

    fn disturb_links(&mut self) -> Result<(), String> {
        let mut hosts: Vec<_> = (0..self.sides.len()).collect();
        self.trial.rng.shuffle(&mut hosts);
        hosts.truncate(self.trial.rng.usize(1..=hosts.len()));
        match self.trial.rng.u8(..3) {
            0 => self.unplug(&hosts),
            1 => self.flap(&hosts),
            _ => self.delay_and_cut(&hosts),
        }
    }

    /// Takes the links of these hosts down for seconds, up to three times.
    fn unplug(&mut self, hosts: &[usize]) -> Result<(), String> {
        for _ in 0..self.trial.rng.u8(1..=3) {
            self.trial.log(format_args!("{hosts:?} are unplugged"));
            for &host in hosts {
                self.trial.world.network.unplug(host);
            }
            self.restart_bound();
            self.pass_millis(500..8_000)?;
            self.trial.world.network.mend();
            self.cut();
            self.restart_bound();
            self.pass_millis(500..6_000)?;
        }
        Ok(())
    }

    /// The link to a zone fails and returns several times, and then stays down.
    fn flap(&mut self, zone: &[usize]) -> Result<(), String> {
        let before = self.sides.clone();
        for _ in 0..self.trial.rng.u8(2..=4) {
            self.cut_off(zone);
            self.pass_millis(1_000..5_000)?;
            self.sides.clone_from(&before);
            self.cut();
            self.restart_bound();
            self.pass_millis(1_000..6_000)?;
        }
        self.cut_off(zone);
        Ok(())
    }

    fn delay_and_cut(&mut self, zone: &[usize]) -> Result<(), String> {
        let one_way = SUDDEN_DELAY / self.trial.rng.u32(1..=2);
        self.trial.log(format_args!("packets take {one_way:?}"));
        let slow = Delay::Uniform(one_way, one_way);
        let usual = std::mem::replace(&mut self.trial.world.network.delay, slow);
        let rest = Duration::from_millis(self.trial.rng.u64(..40_000));
        self.delayed_until = self.trial.world.now + DELAY_BEFORE_CUT + rest;
        self.pass(DELAY_BEFORE_CUT)?;
        self.cut_off(zone);
        self.pass(rest)?;
        self.trial.log("the delay ends");
        self.trial.world.network.delay = usual;
        Ok(())
    }

    fn cut_off(&mut self, zone: &[usize]) {
        for &node in zone {
            self.sides[node] = SIDES - 1;
        }
        self.cut();
        self.restart_bound();
    }

    /// Restarts the bound's period, as the guarantee allows at any change of the sides. Hosts that
    /// alternate between two sides every few seconds rightly count on both.
    fn restart_bound(&mut self) {
        self.disturbed = self.trial.world.now;
        self.with_quorum = Overlap::default();
    }

    fn note_decisive(&mut self) {
        let world = &self.trial.world;
        let by_age = world.config.quorum_tie == QuorumTie::Oldest
            || world.config.split_brain == SplitBrain::KeepOldest;
        for node in self.members_and_outsiders().0 {
            let status = world.nodes[node].engine().quorum_status();
            if status.voters().count() <= 1 + usize::from(by_age) {
                self.decisive.extend(status.voters().map(NodeName::id));
            }
        }
    }

    fn pick(&mut self, fits: impl Fn(&Node<Engine>) -> bool) -> Option<usize> {
        let nodes = (0..self.sides.len()).filter(|&node| fits(&self.trial.world.nodes[node]));
        self.trial.rng.choice(nodes.collect::<Vec<_>>())
    }

    fn cut(&mut self) {
        let on = |side| {
            (0..self.sides.len())
                .filter(|&node| self.sides[node] == side)
                .collect()
        };
        let groups: Vec<Vec<usize>> = (0..SIDES).map(on).collect();
        let rejects = self.trial.rng.u8(..3) == 0;
        self.trial
            .log(format_args!("sides {groups:?}, rejecting: {rejects}"));
        self.trial.world.network.cut_into(&groups);
        self.trial.world.network.cuts_reject = rejects;
        self.disturbed = self.trial.world.now;
    }

    fn pause(&mut self) -> Option<()> {
        let node = self.pick(Node::is_running)?;
        let clock_stops = self.trial.rng.bool();
        self.trial.log(format_args!(
            "n{node} is paused, its clock too: {clock_stops}"
        ));
        match clock_stops {
            true => self.trial.world.suspend(node),
            false => self.trial.world.pause(node),
        }
        Some(())
    }

    fn revive(&mut self, node: usize) {
        self.trial.log(format_args!("n{node} runs again"));
        match self.trial.world.nodes[node].is_up() {
            true => self.trial.world.resume(node),
            false => self.trial.world.start(node),
        }
        self.disturbed = self.trial.world.now;
    }

    /// Joins a node that left, or a new one, to any side.
    fn admit(&mut self) -> Option<()> {
        let (members, outsiders) = self.members_and_outsiders();
        let by = self.trial.rng.choice(members)?;
        let node = match (outsiders.first(), self.trial.world.config.quorum) {
            (Some(&node), _) => node,
            // A static quorum of n is safe only below 2n members.
            (None, QuorumRule::Static(least)) if self.sides.len() + 1 >= 2 * least as usize => {
                return None;
            }
            (None, _) => {
                self.sides.push(0);
                self.trial.world.add()
            }
        };
        self.sides[node] = self.sides[by];
        self.cut();
        self.trial.join(node, by);
        Some(())
    }

    /// A node leaves the cluster, or restarts without its data directory.
    fn erase(&mut self) -> Option<()> {
        let node = self.pick(Node::is_running).filter(|_| !self.erased)?;
        if self.decisive.contains(&self.trial.world.nodes[node].id()) {
            return None;
        }
        self.erased = true;
        if self.trial.rng.bool() {
            let begun = self
                .trial
                .world
                .tell(node, |engine, now| engine.leave(now, Departure::Leave));
            self.trial.log(format_args!("n{node} leaves: {begun:?}"));
            self.trial
                .world
                .run_for(self.trial.world.config.leave_linger * 2);
        } else {
            self.trial
                .log(format_args!("n{node} loses its data directory"));
            self.trial.world.kill(node);
            self.trial
                .world
                .forget(node, ClusterId(self.trial.rng.u128(..)));
            self.trial.world.start(node);
        }
        Some(())
    }

    /// The running nodes inside and outside the cluster.
    fn members_and_outsiders(&self) -> (Vec<usize>, Vec<usize>) {
        let world = &self.trial.world;
        let is_member =
            |&node: &usize| world.nodes[node].engine().membership().cluster == self.cluster;
        world.running().into_iter().partition(is_member)
    }

    fn pass_millis(&mut self, range: Range<u64>) -> Result<(), String> {
        let millis = self.trial.rng.u64(range);
        self.pass(Duration::from_millis(millis))
    }

    fn pass(&mut self, time: Duration) -> Result<(), String> {
        let end = self.trial.world.now + time;
        while self.trial.world.now < end {
            let left = end - self.trial.world.now;
            self.trial.world.run_for(left.min(SAMPLE_INTERVAL));
            self.check()?;
        }
        Ok(())
    }

    fn check(&mut self) -> Result<(), String> {
        let (members, _) = self.members_and_outsiders();
        let (world, config) = (&self.trial.world, &self.trial.world.config);
        let claimants = |claims: &dyn Fn(&Engine) -> bool| -> Vec<usize> {
            members
                .iter()
                .copied()
                .filter(|&node| claims(world.nodes[node].engine()))
                .collect()
        };
        let with_quorum =
            claimants(&|engine| config.quorum != QuorumRule::None && engine.has_quorum());
        // The bound's period restarts when the sides change or a node starts. The profiles have room to
        // meet it across such changes too, and are held to that.
        if config.has_short_quorum_bound() {
            self.with_quorum = Overlap::default();
        }
        if let Some((time, (a, b))) = self.with_quorum.sample(world, &with_quorum, self.disturbed) {
            self.trial.report.overlap = self.trial.report.overlap.max(time);
            if time > config.quorum_overlap_max() {
                return Err(format!(
                    "n{a} and n{b} are disconnected and both have quorum after {time:?}"
                ));
            }
        }
        let scaled_down = claimants(&is_scaled_down).into_iter();
        self.scaled_down
            .extend(scaled_down.map(|node| (node, world.now)));
        let mut up =
            claimants(&|engine| config.split_brain != SplitBrain::Off && engine.downed().is_none());
        // A failure makes such a side a losing one, which goes down only after `stable_after`.
        let is_overdue =
            |&at: &Instant| world.now.since(at) > config.stable_after + SAMPLE_INTERVAL;
        up.retain(|node| self.scaled_down.get(node).is_none_or(is_overdue));
        // A saturated node withholds quorum, but declares no failure on which a policy could act.
        let steady_since = self.disturbed.max(self.delayed_until);
        // A node that changes sides within `stable_after` may stay up, so this check starts from an
        // empty `Overlap` at every sample.
        match Overlap::default().sample(world, &up, steady_since) {
            Some((time, (a, b))) if time > config.quorum_overlap_max() + config.stable_after => {
                Err(format!(
                    "n{a} and n{b} are disconnected and both up after {time:?}"
                ))
            }
            _ => Ok(()),
        }
    }

    /// Under `keep-majority`, cuts a minority off the healed cluster. The others must stay up throughout.
    fn cut_off_a_minority(&mut self) -> Result<(), String> {
        let config = self.trial.world.config.clone();
        // A busy host may itself be cut off.
        if config.split_brain != SplitBrain::KeepMajority || !self.trial.world.burdens.is_empty() {
            return Ok(());
        }
        let bound = config.quorum_overlap_max() + config.stable_after;
        // Every node gets its seat.
        self.trial.world.run_for(bound * 2);
        let size = self.sides.len();
        let minority: Vec<_> = (0..self.trial.rng.usize(1..size.div_ceil(2))).collect();
        self.cut_off(&minority);
        while self.trial.world.now.since(self.disturbed) < bound * 2 {
            self.pass(SAMPLE_INTERVAL)?;
            let is_down = |&node: &usize| self.trial.world.nodes[node].engine().downed().is_some();
            if let Some(node) = (minority.len()..size).find(is_down) {
                return Err(format!(
                    "n{node} is down, although its side is the majority"
                ));
            }
        }
        Ok(())
    }

    /// Heals everything. Joins stand in for discovery, which reunites nodes that have no address
    /// in common.
    fn recover(&mut self) -> Result<(), String> {
        self.sides.fill(0);
        self.cut();
        while let Some(node) = self.pick(|node| !node.is_running()) {
            self.revive(node);
        }
        for _ in 0..RECOVERY_ROUNDS {
            self.trial.world.run_for(RECOVERY_ROUND);
            let converged = self.trial.world.is_converged();
            if converged && (0..self.sides.len()).all(|node| self.trial.serves(node)) {
                return Ok(());
            }
            let by = self.trial.rng.choice(self.members_and_outsiders().0);
            let by = by.ok_or("the cluster has no member left")?;
            for node in 0..self.sides.len() {
                let (engine, id) = (
                    self.trial.world.nodes[node].engine(),
                    self.trial.world.nodes[by].id(),
                );
                if !engine.member(id).is_some_and(|member| member.is_present()) {
                    self.trial.join(node, by);
                }
            }
        }
        Err("the healed cluster does not regain quorum".into())
    }
}
