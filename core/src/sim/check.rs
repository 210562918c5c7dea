//! The invariants that hold after every step, under any fault.
//!
//! A process is checked after each of its steps, which is whenever its state can change.
//! [`super::chaos`] checks the cluster-wide properties, such as convergence and the absence of
//! wrong removals.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::node::Node;
use super::protocol::Protocol;
use crate::context::output::{Change, JoinError, Signal};
use crate::model::member::{Admission, Life, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;

/// A property that the simulator checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Invariant {
    /// A node's record of a member never regresses to an older state, even across restarts. The
    /// exception is a small side that takes back its failure declarations at a heal.
    NothingStaleReturns,
    /// Only a member raises its own version: no node records a version that the member never had.
    LivesAreTheirOwners,
    /// After convergence, every node has the profile that each member announced.
    WordsAreTheirOwners,
    /// Queues stay within their limits, and cached counts and hashes match the data.
    SumsAndLimits,
    /// A node that left or was removed does not rejoin without a join command.
    TheGoneStayAway,
    /// A healthy member is not missing from another healthy member's list for long.
    TheHealthyStayIn,
    /// Every join and leave finishes, and its reported result matches its effect.
    CommandsEnd,
    /// The cluster converges in time after all faults are repaired.
    TheyFindTogether,
    /// The converged cluster stays converged, with no late failure declaration.
    TheyStayTogether,
    /// The converged cluster ends with no queued rumors and no suspicions.
    TheyComeToRest,
    /// No member is removed unless an operator removed it.
    NobodyIsEvicted,
    /// No code panics.
    NothingPanics,
}

/// A violated invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// The simulated time of the violation.
    pub at: Instant,
    /// A description of what was observed.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} at {:?}: {}", self.invariant, self.at, self.what)
    }
}

/// A cluster ID, and a node's admission to that cluster.
type Place = (u128, Option<Admission>);

/// The state and results of the invariant checks: see [`World::checks`](super::World::checks).
#[derive(Clone, Debug, Default)]
pub struct Checks {
    /// For each node, its cluster and its last record of each member.
    held: BTreeMap<usize, (Place, BTreeMap<NodeId, Held>)>,
    /// The highest version that each member has given itself, by cluster.
    owned: BTreeMap<(u128, NodeId), Life>,
    /// Nodes that left or were removed, and have not been told to join since.
    gone: BTreeSet<usize>,
    /// Nodes that were in `gone` and whose join is in progress.
    asked: BTreeSet<usize>,
    /// Nodes whose join is in progress.
    joining: BTreeSet<usize>,
    /// The first 20 violations.
    pub violations: Vec<Violation>,
}

/// A node's last record of a member.
#[derive(Clone, Copy, Debug)]
struct Held {
    standing: Standing,
    /// Whether the member has since been reaped, or the node has restarted.
    forgotten: bool,
}

/// Cached counts and hashes are checked once every `members / SUMMED_AT_ONCE` steps, so the cost
/// per step does not depend on the cluster size. A wrong value persists until that check.
const SUMMED_AT_ONCE: usize = 16;
/// Maximum number of recorded violations.
const VIOLATIONS_MAX: usize = 20;

impl Held {
    /// Whether `after` is a regression from this record. Once the record is forgotten, older states
    /// may be learned again, but a departed member must not become live.
    fn forbids(self, after: Standing) -> bool {
        let returns = after.is_present() && !self.standing.is_present();
        after < self.standing && (!self.forgotten || returns)
    }
}

impl Checks {
    /// Records that `joiner` was told to join `target`.
    pub(super) fn note_join(&mut self, joiner: usize, target: usize) {
        self.joining.insert(joiner);
        if self.gone.remove(&joiner) {
            self.asked.insert(joiner);
        }
        // The target may now gain a member without a join command of its own, which is no violation.
        self.gone.remove(&target);
    }

    /// Records that a join has not begun. A busy node may still run an earlier one.
    pub(super) fn note_not_begun(&mut self, joiner: usize, error: &JoinError) {
        if *error != JoinError::Busy {
            self.joining.remove(&joiner);
        }
    }

    /// Records that a node lost its stored state.
    pub(super) fn note_forgotten(&mut self, node: usize) {
        self.held.remove(&node);
        self.gone.insert(node);
    }

    /// Records a restart, after which the node has only its stored state.
    pub(super) fn note_start(&mut self, node: usize) {
        self.joining.remove(&node);
        let held = self.held.get_mut(&node).into_iter();
        for held in held.flat_map(|(_, held)| held.values_mut()) {
            held.forgotten = true;
        }
    }

    /// Tracks departures and join results from a process's signals.
    pub(super) fn note_signal(&mut self, node: usize, signal: &Signal) {
        if matches!(signal, Signal::JoinEnded(_)) {
            self.joining.remove(&node);
        }
        match signal {
            // A node that learns of its removal during a join goes on with that join.
            Signal::Resume(Change::Removed) if self.joining.contains(&node) => {
                self.asked.insert(node);
            }
            Signal::Resume(Change::Leave | Change::Removed) => {
                self.gone.insert(node);
                self.asked.remove(&node);
            }
            Signal::JoinEnded(Ok(_) | Err(JoinError::Incomplete(_))) => {
                self.asked.remove(&node);
            }
            Signal::JoinEnded(Err(_)) if self.asked.remove(&node) => {
                self.gone.insert(node);
            }
            _ => {}
        }
    }

    /// Checks a process's record of a member after it has changed.
    pub(super) fn check_changed<P: Protocol>(
        &mut self,
        at: Instant,
        observer: usize,
        node: &mut Node<P>,
        id: NodeId,
    ) {
        let own = node.id();
        let Some(process) = &mut node.process else {
            return;
        };
        let engine = process.engine.as_engine();
        let is_retracted = engine.is_some_and(|engine| engine.has_retracted(id));
        let cluster = process.engine.cluster();
        let held = self.held.entry(observer).or_default();
        // A removed node that joins again forgets its members, although it keeps the cluster ID.
        let admission = process.engine.standing_of(own).map(|it| it.life.admission);
        if held.0 != (cluster, admission) {
            *held = ((cluster, admission), BTreeMap::default());
        }
        let Some(standing) = process.engine.standing_of(id) else {
            if let Some(held) = held.1.get_mut(&id) {
                held.forgotten = true;
            }
            return;
        };
        if own == id {
            let owned = self.owned.entry((cluster, id)).or_default();
            *owned = (*owned).max(standing.life);
            return;
        }
        let now = Held {
            standing,
            forgotten: false,
        };
        let before = held.1.insert(id, now);
        let retracted = is_retracted.then_some(Standing::failed(standing.life));
        let before = before.filter(|before| Some(before.standing) != retracted);
        if let Some(before) = before.filter(|before| before.forbids(standing)) {
            let what = format!("n{observer} regressed from {before:?} to {standing:?} for {id}");
            self.violate(at, Invariant::NothingStaleReturns, what);
        }
        let owned = self.owned.get(&(cluster, id));
        let invented = owned.is_some_and(|&owned| standing.life > owned);
        if invented && standing.state != State::Removed {
            let what = format!(
                "n{observer} records {standing:?} for {id}, which never reached that version"
            );
            self.violate(at, Invariant::LivesAreTheirOwners, what);
        }
    }

    /// Checks a process's local invariants.
    pub(super) fn check<P: Protocol>(&mut self, at: Instant, number: usize, node: &mut Node<P>) {
        let Some(process) = &mut node.process else {
            return;
        };
        process.unsummed += 1;
        let mut found = process.engine.check();
        if process.unsummed * SUMMED_AT_ONCE >= process.engine.size() {
            process.unsummed = 0;
            found = found.and_then(|()| process.engine.check_sums());
        }
        if let Err(what) = found {
            self.violate(at, Invariant::SumsAndLimits, format!("n{number}: {what}"));
        } else if process.engine.size() > 1 && self.gone.remove(&number) {
            let what = format!("n{number} rejoined a cluster without a join command");
            self.violate(at, Invariant::TheGoneStayAway, what);
        }
    }

    pub(super) fn violate(&mut self, at: Instant, invariant: Invariant, what: String) {
        if self.violations.len() < VIOLATIONS_MAX {
            self.violations.push(Violation {
                invariant,
                at,
                what,
            });
        }
    }
}

/// Each test violates an invariant on purpose, and expects the checks to detect it.
#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::engine::{Departure, Engine};
    use crate::model::member::{Incarnation, Profile};
    use crate::sim::World;
    use crate::sim::protocol::Health;
    use crate::wire::message::{Message, Rumor};

    fn s(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn cluster(seed: u64) -> World<Engine> {
        let mut world = World::new(seed);
        world.checks = true;
        world.grow(5);
        world
    }

    fn broken(world: &World<Engine>) -> BTreeSet<Invariant> {
        let violations = world.checked.violations.iter();
        violations.map(|violation| violation.invariant).collect()
    }

    fn profile(world: &World<Engine>, node: usize) -> Arc<Profile> {
        world.nodes[node].engine().profile().clone()
    }

    fn force_leave(world: &mut World<Engine>, by: usize, node: usize) {
        let name = world.nodes[node].name.clone();
        let done = world.remove(by, &name);
        done.expect("it is a member");
        world.run_for(s(5));
    }

    #[test]
    fn routine_operations_violate_nothing() {
        let mut world = cluster(1);
        world.crash(3);
        world.run_for(s(20));
        world.start(3);
        world.run_for(s(5));
        force_leave(&mut world, 0, 4);
        world.join(4, 1).expect("it may come back");
        world.leave(2, Departure::Leave);
        world.run_for(s(5));
        world.join(2, 0).expect("it may come back");
        world.run_for(s(20));
        assert!(world.is_converged(), "{}", world.describe());
        assert_eq!(world.checked.violations, []);
    }

    #[test]
    fn a_regression_to_a_stale_state_is_detected() {
        let mut world = cluster(5);
        let stale = profile(&world, 3);
        force_leave(&mut world, 0, 3);
        world.crash(1);
        world.nodes[1].memory.tombstones.clear();
        world.start(1);
        // Send the stale rumor before the node learns of the removal again.
        for _ in 0..20 {
            let rumor = Rumor::Alive(stale.clone());
            world.forge(0, 1, vec![Message::Rumor(rumor)]);
            world.run_for(Duration::from_millis(1));
        }
        assert!(broken(&world).contains(&Invariant::NothingStaleReturns));
    }

    #[test]
    fn a_version_that_the_member_never_had_is_detected() {
        let mut world = cluster(3);
        let mut invented = (*profile(&world, 3)).clone();
        invented.life = invented.life.above(Incarnation(1 << 50));
        world.forge(0, 1, vec![Message::Rumor(Rumor::Alive(invented.into()))]);
        world.run_for(s(1));
        assert!(broken(&world).contains(&Invariant::LivesAreTheirOwners));
    }

    #[test]
    fn a_wrong_cached_count_is_detected() {
        let mut world = cluster(4);
        world.tell(1, |engine, _| engine.tamper().1.miscount());
        assert_eq!(broken(&world), [Invariant::SumsAndLimits].into());
    }

    #[test]
    fn a_queue_over_its_limit_is_detected() {
        let mut world = cluster(5);
        world.tell(1, |engine, _| engine.tamper().0.members_max = 4);
        assert_eq!(broken(&world), [Invariant::SumsAndLimits].into());
    }

    #[test]
    fn a_rejoin_without_a_join_command_is_detected() {
        let mut world = cluster(6);
        let mut memory = world.nodes[3].memory.clone();
        memory.contacts = world.nodes[3].engine().known_peers();
        world.leave(3, Departure::Leave);
        world.crash(3);
        world.nodes[3].memory = memory;
        world.start(3);
        let back = world.run_until(s(10), |w| w.all_hold(3, Health::Alive));
        assert!(back.is_some(), "{}", world.describe());
        assert_eq!(broken(&world), [Invariant::TheGoneStayAway].into());
    }

    #[test]
    fn a_node_whose_join_failed_still_counts_as_departed() {
        let mut world = cluster(7);
        world.leave(3, Departure::Leave);
        world.crash(4);
        assert!(world.join(3, 4).is_err());
        assert!(world.checked.gone.contains(&3));
        world.join(3, 0).expect("it may come back");
        assert!(!world.checked.gone.contains(&3));
        assert_eq!(world.checked.violations, []);
    }
}
