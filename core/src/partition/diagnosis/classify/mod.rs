//! Classifies failures as a partition or as independent crashes, and tracks a partition until it ends.
//!
//! ```text
//!   the local node receives nothing ............................. isolated
//!   it receives packets, but its pings go unanswered ............ one-way
//!   two or more members fail silently within a window
//!       and a quarter of them are still heard ................... one-way
//!       and fewer than a quarter are heard ...................... cut
//!   a single member fails, or ports are closed .................. no partition
//! ```
//!
//! A single silent member cannot be told from a crash until the same process returns and names its side.
//! That partition is reported only when it is over.
//!
//! It is not reported if the member was reaped meanwhile, or if another partition had ended less than
//! `suspicion_max` before it fell silent, because the others cannot tell that from a pause. A member
//! whose address another has taken is an ordinary failure. So is the only member that is still silent
//! `suspicion_max` after the others have returned: it has probably died during the partition.
//!
//! The first report of a partition waits for no agreement. More members may be lost afterwards, and the
//! nodes of a side should all report the same ones. The report that a partition has grown therefore
//! waits until two thirds of the peers heard in the last half second have the local member list, but at
//! most `suspicion_max`.
//!
//! Only some nodes of a side may hear the lost members, so they gossip which ones they hear. They
//! repeat that after 3, 12, 48 s and so on, which is why a cut may later become one-way.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::isolation::{Connectivity, ReachCheck, isolation};
use crate::context::output::PartitionKind;
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::sizes::ISOLATING_PEERS_MIN;
use crate::model::time::Instant;

/// A failed member that has not refuted this long after a packet from it is assumed to receive nothing.
const REFUTE_WAIT: Duration = Duration::from_secs(2);
/// The partition is one-way if one in this many lost members is heard. Not all of them are heard,
/// because they stop sending once they declare this side failed.
const HEARD_ONE_IN: usize = 4;
/// Maximum number of heard members gossiped per sweep.
pub(super) const HEARD_REPORTS_MAX: usize = 64;
/// The factor by which the wait before repeating those reports grows.
const HEARD_REPEAT_BACKOFF: u32 = 4;

/// The result of an assessment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Transition {
    Same,
    /// A partition began, grew, or changed its kind.
    Detected,
    /// More members are lost. The report waits until peers agree, so that all report the same members.
    Growing,
    /// The partition ended because most lost members were removed, left or were reaped.
    Over {
        lasted: Duration,
    },
    /// The partition ended with at least half of the lost members back.
    Healed {
        lasted: Duration,
        /// The number of sides, as far as the local node can tell.
        sides: usize,
    },
}

/// How a failed member came back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Return {
    Restarted,
    /// It did not restart. Holds the side id from its profile, if there is one.
    SameProcess(Option<NodeId>),
}

/// A partition in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Active {
    pub(crate) kind: PartitionKind,
    /// When the first member was lost, or the local node last heard anyone.
    pub(crate) since: Instant,
    /// When its extent or kind last changed.
    pub(crate) changed: Instant,
    /// Every member lost to it. Empty if only the local node was cut off.
    affected: BTreeSet<NodeId>,
    /// The id of the local side.
    pub(crate) side: Option<NodeId>,
    /// Whether the local node has gossiped that id.
    announced: bool,
    /// Whether the local node has announced a profile that the other sides will accept without a refutation.
    is_profile_ahead: bool,
    /// The affected members that have returned.
    back: BTreeSet<NodeId>,
    /// When an affected member last returned.
    returned: Option<Instant>,
    /// The side ids that the returned members named.
    sides: BTreeSet<NodeId>,
}

#[derive(Debug, Default)]
pub(crate) struct Classifier {
    /// The members that failed silently, and when.
    silent: BTreeMap<NodeId, Instant>,
    by_time: BTreeSet<(Instant, NodeId)>,
    /// The `silent` members that failed together with others.
    lost: BTreeSet<NodeId>,
    /// The `silent` members that some member still hears.
    heard: BTreeSet<NodeId>,
    /// When the first packet arrived from each `silent` member that is not in `heard`.
    packets: BTreeMap<NodeId, Instant>,
    /// When the heard members were last gossiped again.
    heard_repeated: Instant,
    /// When live members closed their connection because they consider the local node failed.
    closed: BTreeMap<NodeId, Instant>,
    /// Whether anything changed since the last assessment.
    dirty: bool,
    /// When the first member was lost that has not been reported yet.
    grown: Option<Instant>,
    open: Option<Active>,
    /// Set while the local node is cut off from everyone.
    alone: Option<PartitionKind>,
    /// Runs when the local node receives packets again after it was cut off.
    recovering: Option<ReachCheck>,
    /// Runs after a pause, or after a join through a seed that has no quorum.
    unverified: Option<ReachCheck>,
    /// The previous partition, and when it ended.
    last: Option<(Active, Instant)>,
    singles: Option<ReturnedSingles>,
    /// When the return of single members was last reported.
    singles_reported: Option<Instant>,
}

/// Single members that returned since the last assessment and turned out to have been cut off.
#[derive(Debug)]
struct ReturnedSingles {
    since: Instant,
    sides: BTreeSet<NodeId>,
}

impl Classifier {
    pub(crate) fn active(&self) -> Option<&Active> {
        self.open.as_ref()
    }

    /// The members behind the partition.
    pub(crate) fn lost(&self) -> &BTreeSet<NodeId> {
        &self.lost
    }

    /// Whether no lost member has returned yet, or the latest return was within `wait`. After that,
    /// the remaining lost members are presumed dead.
    pub(crate) fn retains_lost(&self, wait: Duration, now: Instant) -> bool {
        let open = self.open.as_ref().filter(|open| !open.back.is_empty());
        let returned = open.and_then(|open| open.returned);
        returned.is_none_or(|at| now.since(at) < wait)
    }

    /// If all affected members but one are back, when the partition last changed.
    pub(crate) fn one_left_since(&self) -> Option<Instant> {
        let open = self.open.as_ref()?;
        (open.affected.len() == open.back.len() + 1).then_some(open.changed)
    }

    /// The side id of the active partition, for the local profile. If a partition ended within
    /// `age_max` and its side id was never announced, that id is returned once.
    pub(crate) fn take_side(&mut self, age_max: Duration, now: Instant) -> Option<NodeId> {
        let active = match (&mut self.open, &mut self.last) {
            (Some(open), _) => open,
            (None, Some((last, ended))) if now.since(*ended) <= age_max && !last.announced => last,
            _ => return None,
        };
        active.announced = true;
        active.side
    }

    pub(crate) fn set_side(&mut self, side: Option<NodeId>) {
        if let Some(open) = &mut self.open {
            open.side = side;
        }
    }

    pub(crate) fn mark_profile_ahead(&mut self) {
        if let Some(open) = &mut self.open {
            open.is_profile_ahead = true;
        }
    }

    /// Whether the side id in the local profile belongs to a lost member, and no refutation will replace it.
    pub(crate) fn is_outdated(&self, side: NodeId) -> bool {
        self.active().is_some_and(|open| open.is_profile_ahead) && self.lost.contains(&side)
    }

    pub(crate) fn is_isolated(&self) -> bool {
        self.alone.is_some()
    }

    /// Whether the local node should keep pinging random members.
    pub(crate) fn is_checking_reach(&self) -> bool {
        self.recovering.is_some() || self.is_unverified()
    }

    pub(crate) fn begin_unverified(&mut self, now: Instant) {
        self.unverified = Some(ReachCheck::new(now));
    }

    pub(crate) fn is_unverified(&self) -> bool {
        self.unverified.is_some()
    }

    pub(crate) fn on_answered(&mut self, id: NodeId) {
        for recovering in [&mut self.recovering, &mut self.unverified]
            .into_iter()
            .flatten()
        {
            recovering.on_ack(id);
        }
    }

    /// Ends the verification if enough members answered. The arguments are as for [`Self::assess`].
    pub(crate) fn update_unverified(
        &mut self,
        config: &Config,
        awaited: usize,
        others: usize,
        now: Instant,
    ) {
        let unverified = self.unverified.take();
        self.unverified =
            unverified.filter(|unverified| !unverified.is_over(config, awaited, others, now));
    }

    pub(crate) fn is_dirty(&self) -> bool {
        self.dirty
    }

    /// Records a member that failed silently, `ago` before now.
    pub(crate) fn on_silent(&mut self, id: NodeId, config: &Config, now: Instant, ago: Duration) {
        if self.silent.contains_key(&id) {
            return;
        }
        let at = now.before(ago);
        let earliest = (at.before(config.cut_window), NodeId(0));
        let near = earliest..=(at + config.cut_window, NodeId(u64::MAX));
        let before = self.by_time.range(near.clone()).next().copied();
        let after = self.by_time.range(near).next_back().copied();
        self.silent.insert(id, at);
        self.by_time.insert((at, id));
        for (_, other) in before.into_iter().chain(after) {
            self.lose(other, now);
            self.lose(id, now);
        }
        if self.is_late(config, at) || self.is_early(config, at) {
            self.lose(id, now);
        }
        if self.lost.contains(&id) {
            self.lose_early(config, at, now);
            self.lose_late(config, at, now);
        }
        let closed = self.closed.remove(&id);
        if closed.is_some_and(|then| now.since(then) <= config.suspicion_max) {
            self.on_spoken(id, now);
        }
    }

    /// Whether a failure at `at` belongs to a known partition. The last declarations about a side
    /// can come up to `suspicion_max + cut_window` after the first.
    fn is_late(&self, config: &Config, at: Instant) -> bool {
        let lost = self.by_time.iter().filter(|(_, id)| self.lost.contains(id));
        let lost = lost.map(|(at, _)| *at);
        let Some(first) = lost.clone().next() else {
            return false;
        };
        // An earlier single failure may be a crash, so the partition starts with the first two
        // failures that are within `cut_window` of each other.
        let mut pairs = lost.clone().zip(lost.skip(1));
        let pair = pairs.find(|(one, next)| next.since(*one) <= config.cut_window);
        let open = self.open.as_ref().map(|open| open.since);
        let mut begun = open.into_iter().chain([pair.map_or(first, |(one, _)| one)]);
        let late = config.suspicion_max + config.cut_window;
        begun.any(|since| (since..=since + late).contains(&at))
    }

    /// Adds to `lost` the single failures up to `suspicion_max` before `at`. A member that has not
    /// flapped is declared failed sooner than the rest of its side.
    fn lose_early(&mut self, config: &Config, at: Instant, now: Instant) {
        let since = (at.before(config.suspicion_max), NodeId(0));
        let early = self.by_time.range(since..).map(|(_, id)| *id);
        let early: Vec<_> = early.take_while(|id| !self.lost.contains(id)).collect();
        early.into_iter().for_each(|id| self.lose(id, now));
    }

    /// Whether a failure at `at` shortly precedes a known partition. A joiner learns of failures in
    /// any order.
    fn is_early(&self, config: &Config, at: Instant) -> bool {
        let following = (at, NodeId(0))..=(at + config.suspicion_max, NodeId(u64::MAX));
        let mut following = self.by_time.range(following);
        following.any(|(_, id)| self.lost.contains(id))
    }

    /// Adds to `lost` the failures that happened after the failure at `at`, but were learned first.
    fn lose_late(&mut self, config: &Config, at: Instant, now: Instant) {
        let later = self.by_time.range((at + config.cut_window, NodeId(0))..);
        let late: Vec<_> = later
            .take_while(|(at, id)| !self.lost.contains(id) && self.is_late(config, *at))
            .map(|&(_, id)| id)
            .collect();
        late.into_iter().for_each(|id| self.lose(id, now));
    }

    fn lose(&mut self, id: NodeId, now: Instant) {
        if self.lost.insert(id) {
            self.dirty = true;
            self.grown.get_or_insert(now);
            if let Some(open) = &mut self.open {
                open.affected.insert(id);
                open.back.remove(&id);
            }
        }
    }

    pub(crate) fn on_returned(&mut self, id: NodeId, how: Return, config: &Config, now: Instant) {
        match (&mut self.open, how) {
            (Some(open), how) if self.lost.contains(&id) => {
                open.returned = Some(now);
                open.back.insert(id);
                if let Return::SameProcess(side) = how {
                    // Count a side id only if it is an affected member's id: a side that chose its
                    // id early may have taken that of a member of the local side.
                    open.sides
                        .extend(side.filter(|side| open.affected.contains(side)));
                }
            }
            (None, Return::SameProcess(Some(side))) => {
                // As above, the id of a local member is no other side.
                let is_counted = |it: &ReturnedSingles| it.sides.contains(&side);
                let is_other = self.silent.contains_key(&side)
                    || self.singles.as_ref().is_some_and(is_counted);
                if let Some(&silent) = self.silent.get(&id).filter(|_| is_other) {
                    self.on_single_returned(side, silent, config);
                }
            }
            _ => {}
        }
        self.on_gone(id);
    }

    /// Records a single member that was cut off, unless it is a straggler of the last partition.
    fn on_single_returned(&mut self, side: NodeId, silent: Instant, config: &Config) {
        let last = self.last.as_ref().map(|(_, ended)| *ended);
        let healed = last.max(self.singles_reported);
        if healed.is_some_and(|at| silent <= at + config.suspicion_max) {
            return;
        }
        let singles = self.singles.get_or_insert_with(|| ReturnedSingles {
            since: silent,
            sides: BTreeSet::new(),
        });
        singles.since = singles.since.min(silent);
        singles.sides.insert(side);
        self.dirty = true;
    }

    /// Removes a member that left, was removed or reaped, or is known to have crashed.
    pub(crate) fn on_gone(&mut self, id: NodeId) {
        if let Some(at) = self.silent.remove(&id) {
            self.by_time.remove(&(at, id));
            self.heard.remove(&id);
            self.packets.remove(&id);
            self.dirty |= self.lost.remove(&id);
        }
    }

    /// Makes the last lost member an ordinary failure, once the others have been back for `wait`.
    pub(crate) fn dismiss_straggler(&mut self, wait: Duration, now: Instant) {
        let has_settled = |open: &Active| !open.back.is_empty() && now.since(open.changed) >= wait;
        let is_due = !self.dirty && self.open.as_ref().is_some_and(has_settled);
        if is_due && self.lost.len() == 1 && !self.is_isolated() {
            self.lost.clear();
            self.dirty = true;
        }
    }

    /// Records a packet from a failed member, which is then told to refute.
    pub(crate) fn on_packet(&mut self, id: NodeId, now: Instant) {
        if self.silent.contains_key(&id) && !self.heard.contains(&id) {
            self.packets.entry(id).or_insert(now);
        }
    }

    /// Records a failed member that has already had time to refute.
    pub(crate) fn on_spoken(&mut self, id: NodeId, now: Instant) {
        self.on_packet(id, now.before(REFUTE_WAIT));
    }

    /// Records a member that closed its connection because it considers the local node failed. That
    /// member's packets arrive, but it does not receive the local node's packets.
    pub(crate) fn on_closed(&mut self, id: NodeId, config: &Config, now: Instant) {
        if self.silent.contains_key(&id) {
            self.on_spoken(id, now);
        } else {
            let wait = config.suspicion_max;
            self.closed.retain(|_, at| now.since(*at) <= wait);
            self.closed.insert(id, now);
        }
    }

    pub(crate) fn on_ack(&mut self, id: NodeId) {
        self.closed.remove(&id);
    }

    /// Takes the members to report as heard. Returns none once half of the lost members are known to be
    /// heard. That is twice what classification needs, because not every node gets every rumor.
    pub(crate) fn take_heard(&mut self, now: Instant) -> Vec<NodeId> {
        let has_waited = |(_, at): &(&NodeId, &Instant)| now.since(**at) >= REFUTE_WAIT;
        let known = self.heard_of_lost() * 2 >= self.lost.len();
        let told = if known { 0 } else { HEARD_REPORTS_MAX };
        let heard = self.packets.iter().filter(has_waited).take(told);
        let heard: Vec<_> = heard.map(|(&id, _)| id).collect();
        for id in &heard {
            self.packets.remove(id);
        }
        heard
    }

    /// The heard members to gossip again, shortly after a one-way partition last changed and then ever
    /// less often. They are repeated because anti-entropy does not compare the `heard` flag, and a
    /// node drops a report that arrives before it has marked the member failed itself.
    pub(crate) fn repeat_heard(&mut self, config: &Config, now: Instant) -> Vec<NodeId> {
        let is_due = |open: &Active| {
            let backoff = self.heard_repeated.since(open.changed) * HEARD_REPEAT_BACKOFF;
            open.kind == PartitionKind::OneWay
                && now.since(open.changed) >= backoff.max(config.suspicion_min)
        };
        let is_healing = self.kind_while_healing(config, now).is_some();
        if self.is_isolated() || is_healing || !self.open.as_ref().is_some_and(is_due) {
            return Vec::new();
        }
        self.heard_repeated = now;
        self.heard.intersection(&self.lost).copied().collect()
    }

    /// Records that some member hears the failed member `id`.
    pub(crate) fn on_heard(&mut self, id: NodeId) {
        if self.silent.contains_key(&id) {
            self.packets.remove(&id);
            self.dirty |= self.heard.insert(id);
        }
    }

    /// Reclassifies. `others` is the number of other cluster members. `awaited` is the number of
    /// members not known to have failed, including the local node.
    pub(crate) fn assess(
        &mut self,
        config: &Config,
        connectivity: Connectivity,
        awaited: usize,
        others: usize,
        now: Instant,
    ) -> Transition {
        let was = self.alone;
        let named = was.or_else(|| self.open.as_ref().map(|open| open.kind));
        self.alone = isolation(config, connectivity, others, named);
        match (was, self.alone) {
            (Some(kind), None) if others >= ISOLATING_PEERS_MIN => {
                let recovering = self.recovering.get_or_insert_with(|| ReachCheck::new(now));
                if recovering.is_over(config, awaited, others, now) {
                    self.recovering = None;
                } else {
                    self.alone = Some(kind);
                }
            }
            _ => self.recovering = None,
        }
        // Isolation has just ended. Wait for the next assessment, because the members that the
        // local node declared failed may be about to return too.
        if was.is_some() && self.alone.is_none() && !self.lost.is_empty() {
            self.dirty = true;
            return Transition::Same;
        }
        let kind = self.alone.or_else(|| self.kind_of_lost(config, now));
        let dirty = std::mem::take(&mut self.dirty);
        let grown = self.grown.take();
        let singles = self.singles.take();
        self.singles_reported = singles.as_ref().map(|_| now).or(self.singles_reported);
        match (&mut self.open, kind) {
            (None, None) => singles.map_or(Transition::Same, |singles| Transition::Healed {
                lasted: now.since(singles.since),
                sides: 1 + singles.sides.len(),
            }),
            (Some(_), None) => self.close(others, now),
            (Some(open), Some(kind)) if open.kind == kind => {
                if dirty {
                    open.changed = now;
                }
                match grown.filter(|_| self.alone.is_none()) {
                    None => Transition::Same,
                    Some(since)
                        if connectivity.agreed || now.since(since) >= config.suspicion_max =>
                    {
                        Transition::Detected
                    }
                    Some(_) => {
                        self.grown = grown;
                        Transition::Growing
                    }
                }
            }
            (_, Some(kind)) => {
                self.open(kind, connectivity, now);
                Transition::Detected
            }
        }
    }

    fn kind_of_lost(&self, config: &Config, now: Instant) -> Option<PartitionKind> {
        let heard = self.heard_of_lost() * HEARD_ONE_IN >= self.lost.len();
        let looks = match heard {
            true => PartitionKind::OneWay,
            false => PartitionKind::Cut,
        };
        let is_lost = !self.lost.is_empty();
        is_lost.then(|| self.kind_while_healing(config, now).unwrap_or(looks))
    }

    /// Keeps the kind while members are returning, because the last members to return from a
    /// one-way partition may be ones that were never heard.
    fn kind_while_healing(&self, config: &Config, now: Instant) -> Option<PartitionKind> {
        let open = self.open.as_ref()?;
        let healing = open
            .returned
            .is_some_and(|at| now.since(at) < config.suspicion_max);
        (healing && open.kind != PartitionKind::Isolated).then_some(open.kind)
    }

    fn heard_of_lost(&self) -> usize {
        let lost = |id: &&NodeId| self.lost.contains(id);
        self.heard.iter().filter(lost).count()
    }

    /// Starts a partition or changes its kind.
    fn open(&mut self, kind: PartitionKind, connectivity: Connectivity, now: Instant) {
        let first = self.lost.iter().filter_map(|id| self.silent.get(id)).min();
        let quiet = match kind {
            PartitionKind::Isolated => connectivity.silence,
            PartitionKind::OneWay if self.alone.is_some() => connectivity.unanswered,
            PartitionKind::OneWay | PartitionKind::Cut => Duration::ZERO,
        };
        let since = first.map_or(now, |&at| at).min(now.before(quiet));
        let mut open = self.open.take().unwrap_or_else(|| Active {
            kind,
            since,
            changed: now,
            affected: BTreeSet::new(),
            side: None,
            announced: false,
            is_profile_ahead: false,
            back: BTreeSet::new(),
            returned: None,
            sides: BTreeSet::new(),
        });
        (open.kind, open.changed) = (kind, now);
        open.affected.extend(&self.lost);
        self.open = Some(open);
    }

    fn close(&mut self, others: usize, now: Instant) -> Transition {
        let Some(open) = self.open.take() else {
            return Transition::Same;
        };
        let given_up = open.affected.len() - open.back.len();
        let is_healed = if open.affected.is_empty() {
            // An isolation also ends when removals leave too few members to be isolated from.
            others >= ISOLATING_PEERS_MIN
        } else {
            open.back.len() >= given_up
        };
        let transition = if is_healed {
            let others = open.sides.len().max(1);
            // The wait for members that never returned is not part of the partition.
            let ended = open.returned.filter(|_| given_up > 0).unwrap_or(now);
            let lasted = ended.since(open.since);
            let sides = 1 + others;
            Transition::Healed { lasted, sides }
        } else {
            let lasted = now.since(open.since);
            Transition::Over { lasted }
        };
        self.last = Some((open, now));
        transition
    }

    pub(crate) fn clear(&mut self) {
        *self = Self::default();
    }
}

#[cfg(test)]
mod tests;
