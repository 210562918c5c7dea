//! Which silent failures belong together.
//!
//! Hosts crash one at a time, whereas a partition silences many members at once. Two failures within
//! `cut_window` of each other therefore make both members *lost*. The declarations about one side are
//! spread over a suspicion timeout, so the single failures around them are lost too.
//!
//! ```text
//!   time ──x────────────────x─────x─x─────────x──────────────────────x──▶
//!        crash            early   pair       late                  crash
//!                           └────── lost ─────┘
//! ```
//!
//! A joiner learns of failures in any order, and has to find the same lost members.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// The members that failed silently, which means that no closed port proves a crash.
#[derive(Debug, Default)]
pub(super) struct Failures {
    /// When each of them failed.
    silent: BTreeMap<NodeId, Instant>,
    /// The same in order of time.
    by_time: BTreeSet<(Instant, NodeId)>,
    /// Those that failed together with others.
    lost: BTreeSet<NodeId>,
}

impl Failures {
    pub(super) fn lost(&self) -> &BTreeSet<NodeId> {
        &self.lost
    }

    pub(super) fn is_lost(&self, id: NodeId) -> bool {
        self.lost.contains(&id)
    }

    pub(super) fn is_silent(&self, id: NodeId) -> bool {
        self.silent.contains_key(&id)
    }

    pub(super) fn silent_since(&self, id: NodeId) -> Option<Instant> {
        self.silent.get(&id).copied()
    }

    /// When the first of the lost members failed.
    pub(super) fn first_loss(&self) -> Option<Instant> {
        self.loss_times().next()
    }

    /// Records that a member which was not silent failed at `at`. Returns the members that are lost
    /// as a result. `active_since` is the start of the active partition.
    pub(super) fn insert(
        &mut self,
        id: NodeId,
        at: Instant,
        active_since: Option<Instant>,
        config: &Config,
    ) -> Vec<NodeId> {
        // Two failures in the same half of the window have already been paired with each other, so
        // only the first and the last can still be single.
        let window = span(at.before(config.cut_window), at + config.cut_window);
        let first = self.by_time.range(window.clone()).next();
        let last = self.by_time.range(window).next_back();
        let partners: Vec<_> = first.into_iter().chain(last).map(|&(_, id)| id).collect();
        self.silent.insert(id, at);
        self.by_time.insert((at, id));

        let is_single = partners.is_empty()
            && !self.is_late(at, active_since, config)
            && !self.is_early(at, config);
        if is_single {
            return Vec::new();
        }
        let mut lost = self.lose(partners);
        lost.extend(self.lose(vec![id]));
        // Failures that looked single when they were learned may belong to this one.
        lost.extend(self.lose(self.early_singles(at, config)));
        lost.extend(self.lose(self.late_singles(at, active_since, config)));
        lost
    }

    /// Forgets a silent member. Returns whether it was lost.
    pub(super) fn remove(&mut self, id: NodeId) -> bool {
        if let Some(at) = self.silent.remove(&id) {
            self.by_time.remove(&(at, id));
        }
        self.lost.remove(&id)
    }

    /// Makes the lost members single failures.
    pub(super) fn dismiss_lost(&mut self) {
        self.lost.clear();
    }

    /// Marks members as lost, and returns those that were not lost before.
    fn lose(&mut self, mut ids: Vec<NodeId>) -> Vec<NodeId> {
        ids.retain(|&id| self.lost.insert(id));
        ids
    }

    /// Whether a failure at `at` shortly precedes a known partition.
    fn is_early(&self, at: Instant, config: &Config) -> bool {
        let mut following = self.by_time.range(span(at, at + config.suspicion_max));
        following.any(|&(_, id)| self.is_lost(id))
    }

    /// Whether a failure at `at` shortly follows the start of a known partition. The last declarations
    /// about a side can come up to `suspicion_max + cut_window` after the first.
    fn is_late(&self, at: Instant, active_since: Option<Instant>, config: &Config) -> bool {
        let Some(first) = self.first_loss() else {
            return false;
        };
        // An earlier single failure may be a crash, so the partition starts with the first two
        // failures that are within `cut_window` of each other.
        let mut pairs = self.loss_times().zip(self.loss_times().skip(1));
        let pair = pairs.find(|(one, next)| next.since(*one) <= config.cut_window);
        let start = pair.map_or(first, |(one, _)| one);
        let spread = config.suspicion_max + config.cut_window;
        let follows = |start: Instant| (start..=start + spread).contains(&at);
        follows(start) || active_since.is_some_and(follows)
    }

    /// The single failures up to `suspicion_max` before the loss at `at`. A member that has not flapped
    /// is declared failed sooner than the rest of its side.
    fn early_singles(&self, at: Instant, config: &Config) -> Vec<NodeId> {
        let earliest = (at.before(config.suspicion_max), NodeId(0));
        let failures = self.by_time.range(earliest..).map(|&(_, id)| id);
        failures.take_while(|&id| !self.is_lost(id)).collect()
    }

    /// The single failures that happened shortly after the loss at `at`, but were learned first.
    fn late_singles(
        &self,
        at: Instant,
        active_since: Option<Instant>,
        config: &Config,
    ) -> Vec<NodeId> {
        self.by_time
            .range((at + config.cut_window, NodeId(0))..)
            .take_while(|&&(at, id)| !self.is_lost(id) && self.is_late(at, active_since, config))
            .map(|&(_, id)| id)
            .collect()
    }

    /// When the lost members failed, earliest first.
    fn loss_times(&self) -> impl Iterator<Item = Instant> {
        let lost = self.by_time.iter().filter(|&&(_, id)| self.is_lost(id));
        lost.map(|&(at, _)| at)
    }
}

/// The keys of `Failures::by_time` from one time to another.
fn span(from: Instant, to: Instant) -> RangeInclusive<(Instant, NodeId)> {
    (from, NodeId(0))..=(to, NodeId(u64::MAX))
}
