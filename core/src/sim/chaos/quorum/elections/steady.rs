//! Routine operations, none of which may cost a holder its lease or hide that lease from a voter.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Run, SAMPLE_INTERVAL};
use crate::model::config::SplitBrain;
use crate::model::time::Instant;
use crate::sim::report::Net;
use crate::sim::{Disk, Term};
use crate::voting::{ElectionName, Elections};

const STEPS: u32 = 10;
const WRITES_MS: [u64; 4] = [2, 300, 1_000, 2_500];
/// The time within which every voter stores a new lease, even if it first has to finish another write.
const STORE_TIME: Duration = Duration::from_secs(6);

/// The circumstances that excuse a holder for losing its lease, or a node for not knowing of it.
#[derive(Default)]
struct Excuses {
    /// The last time at which each holder may have been unable to reach a quorum.
    strained: BTreeMap<usize, Instant>,
    started: BTreeMap<usize, Instant>,
}

impl Run {
    /// Plays random routine operations, and checks the lease holders throughout. The cluster must have
    /// settled.
    pub(super) fn stay_steady(&mut self) -> Result<(), String> {
        type Step = fn(&mut Run, usize);
        const KINDS: [(&str, Step); 7] = [
            ("admits new nodes", Run::grow),
            ("shuts down, unless it leads", Run::shut_down_follower),
            ("loses a link", Run::break_only_link),
            ("sees all disks change", Run::change_disks),
            ("sees stopped nodes return", Run::start_stopped),
            ("resigns", Run::resign),
            ("raises the floor", Run::raise_floor),
        ];
        self.trial.log("-- only routine operations follow");
        self.trial.world.network.travel(Net::Lan);
        self.pass(self.lease * 2);
        let (began, mut excuses) = (self.trial.world.now, Excuses::default());
        for _ in 0..STEPS {
            let (what, step) = KINDS[self.trial.rng.usize(..KINDS.len())];
            let node = self.target().ok_or("no member is running")?;
            self.trial.log(format_args!("-- n{node} {what}"));
            step(self, node);
            let end = self.trial.world.now + self.draw_interval();
            loop {
                self.note_excuses(&mut excuses);
                self.check_holders(began, &excuses)?;
                if self.trial.world.now >= end {
                    break;
                }
                self.pass(SAMPLE_INTERVAL.min(end - self.trial.world.now));
            }
        }
        Ok(())
    }

    fn shut_down_follower(&mut self, node: usize) {
        let world = &self.trial.world;
        let mut terms = self
            .names
            .iter()
            .filter_map(|name| world.current_term(name));
        if terms.all(|term| term.node != node) && self.members().len() > 1 {
            self.resign(node);
            self.trial.world.shut_down(node);
        }
    }

    fn break_only_link(&mut self, node: usize) {
        self.trial.world.network.mend();
        self.break_link(node);
    }

    fn change_disks(&mut self, _: usize) {
        for node in 0..self.trial.world.nodes.len() {
            let millis = WRITES_MS[self.trial.rng.usize(..WRITES_MS.len())];
            let disk = Disk::Slow(Duration::from_millis(millis));
            self.trial.world.set_disk(node, disk);
            self.new_disk = disk;
        }
    }

    fn start_stopped(&mut self, _: usize) {
        for node in 0..self.trial.world.nodes.len() {
            if !self.trial.world.nodes[node].is_up() {
                self.start(node);
            }
        }
    }

    fn note_excuses(&self, excuses: &mut Excuses) {
        let world = &self.trial.world;
        excuses.started.retain(|&node, _| world.nodes[node].is_up());
        for node in self.members() {
            excuses.started.entry(node).or_insert(world.now);
        }
        let newest = |name: &ElectionName| world.terms.iter().rfind(|term| term.name == *name);
        for term in self.names.iter().filter_map(newest) {
            if !self.reaches_quorum(term, excuses) {
                excuses.strained.insert(term.node, world.now);
            }
        }
    }

    /// Whether a holder reaches a quorum of every voter set that a member has or may propose.
    fn reaches_quorum(&self, term: &Term, excuses: &Excuses) -> bool {
        let (world, members) = (&self.trial.world, self.members());
        let (mut voters, mut least) = (BTreeSet::new(), usize::MAX);
        for &node in &members {
            let status = world.nodes[node].engine().quorum_status();
            voters.extend(status.voters().cloned());
            if status.epoch().is_some_and(|epoch| epoch > 0) {
                least = least.min(status.voters().count());
            }
        }
        let may_vote =
            |&node: &usize| members.contains(&node) || voters.contains(&world.nodes[node].name);
        let is_lost = |&node: &usize| {
            !members.contains(&node)
                || (node != term.node && !world.network.is_whole(node, term.node))
        };
        let lost = (0..world.nodes.len())
            .filter(may_vote)
            .filter(is_lost)
            .count();
        // A voter that has just heard of the lease cannot replace a lost voter until it has stored
        // the lease.
        let heard = excuses.started.values().fold(term.began, |a, &b| a.max(b));
        let is_stored = world.now - heard > STORE_TIME;
        let by_age = world.config.split_brain == SplitBrain::KeepOldest;
        lost == 0 || (is_stored && lost * 2 < least && (lost == 1 || !by_age))
    }

    fn check_holders(&self, began: Instant, excuses: &Excuses) -> Result<(), String> {
        let world = &self.trial.world;
        let is_long_ago =
            |at: Option<&Instant>, now| at.is_none_or(|&at| at + self.lease * 2 < now);
        for term in world.terms.iter().filter(|term| term.ended > began) {
            let now = term.ended.min(world.now);
            if term.has_resigned || !is_long_ago(excuses.strained.get(&term.node), now) {
                continue;
            }
            if term.ended <= world.now {
                return Err(format!("a healthy holder lost its lease: {term:?}"));
            }
            let denies = |&node: &usize| {
                let process = world.nodes[node].process.as_ref();
                let denies = |it: &Elections| it.is_complete && it.leader(&term.name).is_none();
                let known = excuses.started[&node].max(term.began);
                is_long_ago(Some(&known), now) && process.is_some_and(|it| denies(&it.elections))
            };
            if let Some(node) = self.members().into_iter().find(denies) {
                return Err(format!("n{node} denies that there is a leader: {term:?}"));
            }
        }
        Ok(())
    }
}
