//! The liveness trial: routine operations on a connected cluster, at awkward moments.
//!
//! A trial is a series of episodes. During an episode, no node that served at its start and keeps
//! running may lose quorum or go down. After the episode, every running node must serve and vote.

use std::time::Duration;

use super::overlap::Overlap;
use super::{Report, Rule, SAMPLE_INTERVAL, Trial, are_seats_for};
use crate::context::output::{Event, Signal};
use crate::engine::Departure;
use crate::model::config::{QuorumRule, SplitBrain};
use crate::model::time::Instant;
use crate::sim::Disk;
use crate::voting::Bootstrap;
use crate::wire::message::ClusterId;

const EPISODES: u32 = 4;
/// The possible durations of a slow write. The longest stands for two flushes of half a second each.
const SLOW_WRITES_MS: [u64; 4] = [30, 300, 1000, 1000];
/// Time for the cluster to settle after an episode, in rounds of [`SETTLING_ROUND`].
const SETTLING_ROUNDS: u32 = 50;
const SETTLING_ROUND: Duration = Duration::from_secs(2);

type Checked = Result<(), String>;
type Episode = fn(&mut Run) -> Checked;

/// Runs the liveness trial of a seed.
pub fn operations(seed: u64, rule: Rule) -> Report {
    // Leave out the static quorum, which is lost by definition when too many nodes stop.
    let mut trial = Trial::with_policy(seed, rule, seed % 5);
    trial.burden(seed / 5);
    let mut run = Run {
        cluster: trial.world.nodes[0].engine().membership().cluster,
        began: trial.world.now,
        staying: Vec::new(),
        stopping: Vec::new(),
        stopped: Vec::new(),
        stale: Vec::new(),
        trial,
    };
    let result = run.play();
    run.trial.finish(result)
}

struct Run {
    trial: Trial,
    cluster: ClusterId,
    /// When the episode began.
    began: Instant,
    /// The nodes that must keep serving during the episode.
    staying: Vec<usize>,
    /// The nodes that are leaving, and since when.
    stopping: Vec<(usize, Instant)>,
    /// The nodes that were stopped gracefully, and may be started again.
    stopped: Vec<usize>,
    /// Stopped nodes of an earlier cluster with the same id.
    stale: Vec<usize>,
}

impl Run {
    fn play(&mut self) -> Checked {
        const KINDS: [(&str, Episode); 7] = [
            ("graceful stops", Run::stop_some),
            ("a stop during a join", Run::stop_during_join),
            ("a stop after a crash", Run::stop_after_crash),
            ("restarts beside a full disk", Run::restart_beside_full_disk),
            ("stale nodes return", Run::return_stale),
            ("force-leave", Run::force_leave),
            ("force-leave during a cut", Run::force_leave_during_cut),
        ];
        if self.trial.rng.bool() {
            self.episode("the cluster is rebuilt", Self::rebuild)?;
        }
        (0..EPISODES).try_for_each(|_| {
            let (name, episode) = KINDS[self.trial.rng.usize(..KINDS.len())];
            self.episode(name, episode)
        })
    }

    fn episode(&mut self, name: &str, episode: Episode) -> Checked {
        self.trial.log(format_args!("-- {name}"));
        (self.began, self.staying) = (self.trial.world.now, self.trial.world.running());
        let result = episode(self).and_then(|()| self.settle());
        result.map_err(|violation| format!("{name}: {violation}"))
    }

    // ---- episodes ----

    /// Replaces the cluster with new hosts that are joined by hand. The first host may lose its
    /// data and join again.
    fn rebuild(&mut self) -> Checked {
        for node in self.shuffled() {
            self.trial.stop(node);
            self.stale.push(node);
        }
        self.staying.clear();
        let size = self.trial.rng.u32(2..8);
        let nodes: Vec<_> = (0..size).map(|_| self.trial.world.add_down()).collect();
        for &node in &nodes {
            self.trial.world.nodes[node].bootstrap = Bootstrap::Expect(size);
        }
        self.trial.world.forget(nodes[0], self.cluster);
        self.trial.world.start(nodes[0]);
        self.start_and_join(nodes[1], nodes[0]);
        self.pass(Duration::from_secs(1))?;
        if size > 3 && self.trial.rng.bool() {
            self.trial.world.shut_down(nodes[0]);
            let blank = ClusterId(self.trial.rng.u128(..));
            self.trial.world.forget(nodes[0], blank);
            self.start_and_join(nodes[0], nodes[1]);
        }
        for &node in &nodes[2..] {
            self.start_and_join(node, nodes[1]);
        }
        Ok(())
    }

    /// Stops some nodes, together or in turn, and leaves at least one running. Then starts some of
    /// them again, perhaps briefly.
    fn stop_some(&mut self) -> Checked {
        self.slow_some_disks();
        let nodes = self.shuffled();
        let count = self.trial.rng.usize(..nodes.len() * 3 / 2);
        let count = count.min(nodes.len() - 1);
        let longest = self.draw_scale();
        for &node in &nodes[..count] {
            self.stop(node);
            self.pass_up_to(longest)?;
        }
        for _ in 0..self.trial.rng.usize(..=self.stopped.len()) {
            let index = self.trial.rng.usize(..self.stopped.len());
            let node = self.stopped.swap_remove(index);
            self.start(node);
            self.pass_up_to(longest)?;
            if self.trial.rng.u8(..4) == 0 {
                self.stop(node);
            }
        }
        Ok(())
    }

    fn stop_during_join(&mut self) -> Checked {
        self.slow_some_disks();
        let mut nodes = self.shuffled();
        let joiner = self.trial.world.add_down();
        self.start_and_join(joiner, nodes[0]);
        let longest = self.draw_scale();
        self.pass_up_to(longest)?;
        // The last member cannot hand over to a node that it has not admitted.
        let seed = self.trial.world.nodes[nodes[0]].engine();
        if nodes.len() == 1 && seed.size() == 1 || self.trial.rng.bool() {
            nodes = vec![joiner];
        }
        let node = nodes[self.trial.rng.usize(..nodes.len())];
        self.stop(node);
        Ok(())
    }

    /// A node crashes. Once that is known, some of the other nodes stop, and at least one keeps
    /// running.
    fn stop_after_crash(&mut self) -> Checked {
        let nodes = self.shuffled();
        let [crashed, _, others @ ..] = &nodes[..] else {
            return Ok(());
        };
        if others.is_empty() {
            return Ok(());
        }
        self.trial.log(format_args!("n{crashed} crashes"));
        self.staying.retain(|node| node != crashed);
        self.trial.world.crash(*crashed);
        self.pass(self.trial.world.config.suspicion_max)?;
        for &node in &others[..self.trial.rng.usize(1..=others.len())] {
            self.stop(node);
            self.finish_stops()?;
        }
        self.start(*crashed);
        Ok(())
    }

    fn restart_beside_full_disk(&mut self) -> Checked {
        let nodes = self.shuffled();
        if nodes.len() < 3 {
            return Ok(());
        }
        self.set_disk(nodes[0], Disk::Full);
        self.pass(Duration::from_secs(1))?;
        for &node in nodes[1..].iter().take(4) {
            self.stop(node);
            self.finish_stops()?;
            self.pass_up_to(3_000)?;
            self.stopped.retain(|&stopped| stopped != node);
            self.start(node);
            self.gather(|_| true)?;
        }
        self.pass(self.trial.world.config.quorum_overlap_max())?;
        self.gather(|_| true)
    }

    fn return_stale(&mut self) -> Checked {
        let by = self.shuffled()[0];
        for _ in 0..self.trial.rng.usize(1..3) {
            if let Some(node) = self.stale.pop() {
                self.start_and_join(node, by);
                self.pass_up_to(3_000)?;
            }
        }
        Ok(())
    }

    /// Removes some running nodes at once, and leaves at least one in the cluster.
    fn force_leave(&mut self) -> Checked {
        let nodes = self.shuffled();
        let removed = &nodes[1..self.trial.rng.usize(1..=nodes.len())];
        self.staying.retain(|node| !removed.contains(node));
        removed.iter().for_each(|&node| self.remove(node, nodes[0]));
        self.pass(Duration::from_secs(5))?;
        match removed.iter().find(|&&node| self.is_member(node)) {
            Some(node) => Err(format!("n{node} was not removed")),
            None => Ok(()),
        }
    }

    /// A node that has not noticed a partition yet removes members of the other side. Here only safety
    /// is checked.
    fn force_leave_during_cut(&mut self) -> Checked {
        let nodes = self.shuffled();
        if nodes.len() < 3 {
            return Ok(());
        }
        let (near, far) = nodes.split_at(self.trial.rng.usize(1..nodes.len()));
        self.trial.log(format_args!("sides {near:?} {far:?}"));
        self.staying.clear();
        let network = &mut self.trial.world.network;
        network.cut_into(&[near.to_vec(), far.to_vec()]);
        let cut = self.trial.world.now;
        self.pass_up_to(2_000)?;
        for &node in &far[self.trial.rng.usize(..far.len())..] {
            if self.trial.serves(near[0]) {
                self.remove(node, near[0]);
            }
        }
        let config = self.trial.world.config.clone();
        self.pass(config.quorum_overlap_max() + config.stable_after)?;
        let mut claimants = nodes.clone();
        claimants.retain(|&node| self.trial.serves(node));
        let is_guarded = config.quorum != QuorumRule::None || config.split_brain != SplitBrain::Off;
        match Overlap::default().sample(&self.trial.world, &claimants, cut) {
            Some((time, (a, b))) if is_guarded => Err(format!(
                "n{a} and n{b} are disconnected and both have quorum after {time:?}"
            )),
            _ => {
                self.trial.world.network.mend();
                self.pass(config.quorum_overlap_max())
            }
        }
    }

    // ---- steps ----

    fn shuffled(&mut self) -> Vec<usize> {
        let mut nodes = self.trial.world.running();
        self.trial.rng.shuffle(&mut nodes);
        nodes
    }

    /// Draws an upper bound for the interval between steps, in milliseconds, so that a step may fall
    /// within a round trip, within a vote or after it.
    fn draw_scale(&mut self) -> u64 {
        [1, 10, 200, 3_000][self.trial.rng.usize(..4)]
    }

    fn slow_some_disks(&mut self) {
        if self.trial.rng.bool() {
            let time = Duration::from_millis(SLOW_WRITES_MS[self.trial.rng.usize(..4)]);
            let nodes = self.shuffled();
            let fast = self.trial.rng.usize(..nodes.len()) * self.trial.rng.usize(..2);
            for &node in &nodes[fast..] {
                self.set_disk(node, Disk::Slow(time));
            }
        }
    }

    fn set_disk(&mut self, node: usize, disk: Disk) {
        self.trial.log(format_args!("n{node} has disk {disk:?}"));
        self.trial.world.set_disk(node, disk);
    }

    fn start(&mut self, node: usize) {
        self.trial.log(format_args!("n{node} starts"));
        self.trial.world.start(node);
    }

    fn start_and_join(&mut self, node: usize, by: usize) {
        self.start(node);
        self.trial.join(node, by);
    }

    /// Begins a graceful stop. The process ends in [`Self::pass`].
    fn stop(&mut self, node: usize) {
        self.trial.log(format_args!("n{node} begins to stop"));
        self.staying.retain(|&stayer| stayer != node);
        self.stopping.push((node, self.trial.world.now));
        let world = &mut self.trial.world;
        let begun = world.tell(node, |engine, now| engine.leave(now, Departure::Shutdown));
        begun.expect("a shutdown always starts");
    }

    fn remove(&mut self, node: usize, by: usize) {
        let world = &mut self.trial.world;
        let name = world.nodes[node].name.clone();
        let begun = world.remove(by, &name);
        self.trial
            .log(format_args!("n{by} removes n{node}: {begun:?}"));
    }

    fn is_member(&self, node: usize) -> bool {
        self.trial.world.nodes[node].engine().membership().cluster == self.cluster
    }

    // ---- time ----

    fn pass_up_to(&mut self, millis: u64) -> Checked {
        let micros = self.trial.rng.u64(..millis * 1000);
        self.pass(Duration::from_micros(micros))
    }

    fn pass(&mut self, time: Duration) -> Checked {
        let end = self.trial.world.now + time;
        while self.trial.world.now < end {
            // Take short steps while a node is stopping, because a process that outlived its leave
            // would go on voting.
            let step = match self.stopping.is_empty() {
                true => SAMPLE_INTERVAL,
                false => Duration::from_micros(500),
            };
            let left = end - self.trial.world.now;
            self.trial.world.run_for(left.min(step));
            self.end_stopped();
        }
        self.check_stayers()
    }

    fn end_stopped(&mut self) {
        for (node, since) in std::mem::take(&mut self.stopping) {
            let signals = self.trial.world.nodes[node].signals.iter().rev();
            let mut recent = signals.take_while(|(at, _)| *at >= since);
            if recent.any(|(_, signal)| *signal == Signal::LeaveEnded) {
                self.trial.log(format_args!("n{node} exits"));
                self.trial.world.kill(node);
                // A joiner that was never admitted is a cluster of its own, so it is not restarted.
                if self.trial.world.nodes[node].memory.membership.cluster == self.cluster {
                    self.stopped.push(node);
                }
            } else {
                self.stopping.push((node, since));
            }
        }
    }

    fn finish_stops(&mut self) -> Checked {
        let end = self.trial.world.now + self.trial.world.config.quorum_overlap_max();
        while let Some(&(node, _)) = self.stopping.first() {
            if self.trial.world.now >= end {
                return Err(format!("n{node} does not stop"));
            }
            self.pass(Duration::from_millis(10))?;
        }
        Ok(())
    }

    // ---- checks ----

    fn check_stayers(&self) -> Checked {
        for &node in &self.staying {
            let events = self.trial.world.nodes[node].events.iter().rev();
            let mut recent = events.take_while(|(at, _)| *at > self.began);
            if let Some(lapse) =
                recent.find(|(_, event)| matches!(event, Event::QuorumLost | Event::Downed(_)))
            {
                return Err(format!("n{node} keeps running but lapsed: {lapse:?}"));
            }
        }
        Ok(())
    }

    /// Ends an episode: the running nodes become the voters, and the disks recover.
    fn settle(&mut self) -> Checked {
        self.finish_stops()?;
        for node in self.trial.world.running() {
            if self.trial.world.nodes[node].engine().membership().withdrawn {
                self.trial.world.crash(node);
            }
            if self.trial.world.nodes[node].disk == Disk::Full {
                self.set_disk(node, Disk::Fast);
            }
        }
        let size = self.trial.world.running().len();
        self.gather(|voters| are_seats_for(voters, size))?;
        for node in 0..self.trial.world.nodes.len() {
            self.trial.world.set_disk(node, Disk::Fast);
        }
        self.pass(SETTLING_ROUND)
    }

    /// Waits until all running nodes serve, and `fits` accepts each node's number of voters. Joins
    /// stand in for discovery.
    fn gather(&mut self, fits: impl Fn(usize) -> bool) -> Checked {
        let nodes = self.trial.world.running();
        for _ in 0..SETTLING_ROUNDS {
            self.pass(SETTLING_ROUND)?;
            let world = &self.trial.world;
            let is_settled = |&node: &usize| {
                let engine = world.nodes[node].engine();
                let voters = engine.quorum_status().voters().count();
                self.trial.serves(node) && engine.size() == nodes.len() && fits(voters)
            };
            if nodes.iter().all(is_settled) {
                return Ok(());
            }
            let by = self
                .staying
                .iter()
                .chain(&nodes)
                .find(|&&node| self.is_member(node));
            let by = *by.ok_or("the cluster has no member left")?;
            let id = world.nodes[by].id();
            for &node in &nodes {
                let seed = self.trial.world.nodes[node].engine().member(id);
                if !seed.is_some_and(|member| member.is_present()) {
                    self.trial.join(node, by);
                }
            }
        }
        Err("the connected cluster does not gain quorum, or its voters do not settle".into())
    }
}
