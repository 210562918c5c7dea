//! The active partition, from its first report to its end.
//!
//! A partition is one episode, although its members are lost and return one by one, and its kind may
//! change. The [`Tracker`] remembers everyone whom the episode has affected, so that at the end it can tell a
//! heal from members that were given up.
//!
//! The first report waits for no agreement. More members may be lost afterwards, and the nodes of a side
//! should all report the same ones. The report that a partition has grown therefore waits until two thirds
//! of the peers heard in the last half second have the local member list, but at most `suspicion_max`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Return, Transition};
use crate::context::output::PartitionKind;
use crate::model::config::Config;
use crate::model::name::NodeId;
use crate::model::sizes::ISOLATING_PEERS_MIN;
use crate::model::time::Instant;

#[derive(Debug, Default)]
pub(super) struct Tracker {
    pub(super) active: Option<Active>,
    last: Option<Ended>,
}

/// A partition in progress.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) kind: PartitionKind,
    /// When the first member was lost, or the local node last heard anyone.
    pub(crate) since: Instant,
    /// When its extent or kind last changed.
    pub(crate) changed: Instant,
    /// The id of the local side.
    pub(crate) side: Option<NodeId>,
    /// Whether the local node has gossiped that id.
    is_announced: bool,
    /// Whether the local node has announced a profile that the other sides will accept without a refutation.
    pub(super) is_profile_ahead: bool,
    /// Every member lost to it. Empty if only the local node was cut off.
    affected: BTreeSet<NodeId>,
    /// When the first member was lost that has not been reported yet.
    grown: Option<Instant>,
    /// The affected members that have returned.
    back: BTreeSet<NodeId>,
    /// When an affected member last returned.
    returned: Option<Instant>,
    /// The side ids that the returned members named.
    other_sides: BTreeSet<NodeId>,
}

/// The previous partition.
#[derive(Debug)]
struct Ended {
    at: Instant,
    /// The id of the local side, until it has been gossiped.
    unannounced_side: Option<NodeId>,
}

impl Tracker {
    /// When the previous partition ended.
    pub(super) fn last_ended(&self) -> Option<Instant> {
        self.last.as_ref().map(|last| last.at)
    }

    /// Starts a partition that began at `since`, or changes the kind of the active one.
    pub(super) fn detect(
        &mut self,
        kind: PartitionKind,
        since: Instant,
        lost: &BTreeSet<NodeId>,
        now: Instant,
    ) {
        let active = self.active.get_or_insert_with(|| Active::new(kind, since));
        active.kind = kind;
        active.changed = now;
        active.affected.extend(lost);
        // The report of the new kind lists all lost members.
        active.grown = None;
    }

    /// Ends the active partition, if there is one. `others` is the number of other cluster members.
    pub(super) fn end(&mut self, others: usize, now: Instant) -> Option<Transition> {
        let active = self.active.take()?;
        self.last = Some(Ended {
            at: now,
            unannounced_side: active.side.filter(|_| !active.is_announced),
        });
        Some(active.outcome(others, now))
    }

    /// The side id of the active partition, for the local profile. If a partition ended within
    /// `age_max` and its side id was never announced, that id is returned once.
    pub(super) fn take_side(&mut self, age_max: Duration, now: Instant) -> Option<NodeId> {
        if let Some(active) = &mut self.active {
            active.is_announced = true;
            return active.side;
        }
        let last = self.last.as_mut()?;
        last.unannounced_side
            .take_if(|_| now.since(last.at) <= age_max)
    }
}

impl Active {
    fn new(kind: PartitionKind, since: Instant) -> Self {
        Self {
            kind,
            since,
            changed: since,
            side: None,
            is_announced: false,
            is_profile_ahead: false,
            affected: BTreeSet::new(),
            grown: None,
            back: BTreeSet::new(),
            returned: None,
            other_sides: BTreeSet::new(),
        }
    }

    /// Records a lost member, which may have returned before.
    pub(super) fn on_lost(&mut self, id: NodeId, now: Instant) {
        self.affected.insert(id);
        self.back.remove(&id);
        self.grown.get_or_insert(now);
    }

    /// Records the return of a lost member.
    pub(super) fn on_returned(&mut self, id: NodeId, how: Return, now: Instant) {
        self.back.insert(id);
        self.returned = Some(now);
        // Count a side id only if it is an affected member's id: a side that chose its id early may
        // have taken that of a member of the local side.
        if let Return::SameProcess(Some(side)) = how
            && self.affected.contains(&side)
        {
            self.other_sides.insert(side);
        }
    }

    /// When a member last returned, unless all that returned have been lost again.
    pub(super) fn last_return(&self) -> Option<Instant> {
        self.returned.filter(|_| !self.back.is_empty())
    }

    /// Whether a member has returned so recently that more may follow.
    pub(super) fn is_healing(&self, config: &Config, now: Instant) -> bool {
        self.returned
            .is_some_and(|at| now.since(at) < config.suspicion_max)
    }

    /// Number of affected members that have not returned.
    pub(super) fn missing(&self) -> usize {
        self.affected.len() - self.back.len()
    }

    /// Reports the members that were lost since the last report, once the peers have `agreed`.
    pub(super) fn report_growth(
        &mut self,
        agreed: bool,
        config: &Config,
        now: Instant,
    ) -> Transition {
        let Some(grown) = self.grown else {
            return Transition::Same;
        };
        if !agreed && now.since(grown) < config.suspicion_max {
            return Transition::Growing;
        }
        self.grown = None;
        Transition::Detected
    }

    /// Treats the members that were lost since the last report as reported.
    pub(super) fn ignore_growth(&mut self) {
        self.grown = None;
    }

    /// How the partition has ended, now that no member is lost.
    fn outcome(&self, others: usize, now: Instant) -> Transition {
        let given_up = self.missing();
        let is_healed = if self.affected.is_empty() {
            // An isolation also ends when removals leave too few members to be isolated from.
            others >= ISOLATING_PEERS_MIN
        } else {
            self.back.len() >= given_up
        };
        if !is_healed {
            let lasted = now.since(self.since);
            return Transition::Over { lasted };
        }
        // The wait for members that never returned is not part of the partition.
        let ended = self.returned.filter(|_| given_up > 0).unwrap_or(now);
        Transition::Healed {
            lasted: ended.since(self.since),
            // Members that restarted name no side, but there was at least one.
            sides: 1 + self.other_sides.len().max(1),
        }
    }
}
