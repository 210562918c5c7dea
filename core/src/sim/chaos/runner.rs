//! The state of a chaos run: its world, and the membership that the cluster should have.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::super::burden::Burden;
use super::super::check::Invariant;
use super::super::cpu::Machine;
use super::super::protocol::Health;
use super::super::world::World;
use super::Outcome;
use super::joins::Joining;
use super::schedule::{NODES_MAX, Schedule, Step, may_move};
use crate::context::output::{Event, Signal};
use crate::engine::{Departure, Engine};
use crate::model::config::Config;
use crate::model::member::{Admission, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::ClusterId;

/// The interval between cluster-wide checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Two members that have been healthy and connected for this long must list each other as live. It
/// is long because the survivors of a mass failure contact only one failed member per heal
/// interval.
const STAYS_OUT_MAX: Duration = Duration::from_secs(120);
/// The time limit for a join or a leave.
pub(super) const COMMAND_MAX: Duration = Duration::from_secs(30);
/// Number of members with fixed addresses that every node must know, so that it finds one after a
/// restart.
const ANCHORS_MIN: usize = 2;
/// Number of suspicion and failure events in the log of a failed run.
const LOGGED_EVENTS_MAX: usize = 60;
/// The highest packet loss at which nodes count as healthy.
const HEALTHY_LOSS_MAX: f64 = 0.1;
/// Mean number of steps between false crash hints.
const STEPS_PER_FALSE_HINT: usize = 3;
/// How long probe timeouts take to follow a change of the latency model.
const TIMEOUTS_LAG: Duration = Duration::from_secs(5);

pub(super) struct Runner {
    pub(super) world: World<Engine>,
    pub(super) nodes: usize,
    /// The cluster under test.
    pub(super) cluster: ClusterId,
    /// Its members, running or stopped. A joiner is added when its join ends.
    pub(super) inside: BTreeSet<usize>,
    pub(super) joining: BTreeMap<usize, Joining>,
    /// Joins in progress by nodes that are already members.
    pub(super) rejoining: BTreeMap<usize, Joining>,
    /// When each member last joined. The initial members have no entry until they rejoin.
    pub(super) joined: BTreeMap<usize, Instant>,
    /// Members that executed a removal. They must not leave, because they may be the only nodes
    /// that know of the removal.
    pub(super) removers: BTreeSet<usize>,
    /// The last removed join epoch of each node.
    pub(super) removed: BTreeMap<usize, Admission>,
    /// Nodes that have been started at least once.
    pub(super) ran: BTreeSet<usize>,
    pub(super) said: Vec<String>,
    /// The node whose graceful leave is in progress.
    departing: Option<usize>,
    pub(super) applied: usize,
    pub(super) converged_after: Option<Duration>,
    /// When each node was last unhealthy or badly connected.
    disturbed: Vec<Instant>,
    /// Probe timeouts may be too short for the latency model until then.
    timeouts_lag_until: Instant,
    last_check: Instant,
}

impl Runner {
    pub(super) fn new(schedule: &Schedule, config: Config) -> Self {
        let mut world = super::world(schedule.seed, config);
        world.machine = Machine::MEASURED;
        world.checks = true;
        // A quarter of the runs block ICMP, which disables port checks. Another quarter block TCP,
        // which disables crash hints.
        world.network.icmp_blocked = schedule.seed % 4 == 1;
        world.network.tcp_blocked = schedule.seed % 4 == 2;
        world.network.cuts_pass_tcp = schedule.seed.is_multiple_of(3);
        world.burdens = Burden::draw(schedule.seed);
        world.voters = super::draw_voters(schedule.seed);
        Self {
            world,
            nodes: schedule.nodes,
            cluster: ClusterId(0),
            inside: (0..schedule.nodes).collect(),
            joining: BTreeMap::new(),
            rejoining: BTreeMap::new(),
            joined: BTreeMap::new(),
            removers: BTreeSet::new(),
            removed: BTreeMap::new(),
            ran: (0..schedule.nodes).collect(),
            said: Vec::new(),
            departing: None,
            applied: 0,
            converged_after: None,
            disturbed: vec![Instant::ORIGIN; NODES_MAX],
            timeouts_lag_until: Instant::ORIGIN,
            last_check: Instant::ORIGIN,
        }
    }

    /// Forms the initial cluster, and adds the other nodes as stopped.
    pub(super) fn begin(&mut self) {
        self.world.grow(self.nodes);
        self.cluster = self.world.nodes[0].engine().membership().cluster;
        for _ in self.nodes..NODES_MAX {
            self.world.add_down();
        }
        self.disturbed.fill(self.world.now);
    }

    pub(super) fn play(&mut self, schedule: &Schedule) {
        for (wait, step) in &schedule.steps {
            self.pass(*wait);
            if self.is_broken() {
                return;
            }
            if self.apply(step) {
                self.applied += 1;
                if matches!(step, Step::Travel(_)) {
                    self.timeouts_lag_until = self.world.now + TIMEOUTS_LAG;
                }
                self.forge_hints();
                self.check_cluster();
            }
        }
    }

    /// Sends false crash hints about a random node, on average once in `STEPS_PER_FALSE_HINT` calls.
    fn forge_hints(&mut self) {
        let rng = &mut self.world.transport.hints.rng;
        let node = rng.usize(..self.nodes * STEPS_PER_FALSE_HINT);
        if node < self.nodes && self.is_up(node) {
            self.log(format_args!("false crash hints about n{node}"));
            self.world.forge_hints(node);
            // A hint that no ack follows in time is the evidence of a crash.
            if self.world.now < self.timeouts_lag_until {
                self.disturbed[node] = self.world.now;
            }
        }
    }

    pub(super) fn log(&mut self, what: impl std::fmt::Display) {
        let at = self.world.now;
        self.said.push(format!("{at:>12.3?} {what}"));
    }

    /// Whether an invariant was violated, which ends the run.
    pub(super) fn is_broken(&self) -> bool {
        !self.world.checked.violations.is_empty()
    }

    pub(super) fn outcome(self) -> Outcome {
        let mut story = self.said.join("\n");
        if self.is_broken() {
            let told = self.last_detector_events().join("\n");
            story = format!("{story}\n{told}\n{}", self.world.describe());
        }
        Outcome {
            trace: self.world.trace(),
            violations: self.world.checked.violations.clone(),
            story,
            converged_after: self.converged_after,
            lasted: self.world.now.since(Instant::ORIGIN),
            applied: self.applied,
        }
    }

    /// Log lines for the latest suspicions, refutations and failure declarations.
    fn last_detector_events(&self) -> Vec<String> {
        let mut told = Vec::new();
        for (number, node) in self.world.nodes.iter().enumerate() {
            told.extend(node.events.iter().filter_map(|(at, event)| {
                let (word, about) = match event {
                    Event::MemberSuspected(about) => ("suspects", about),
                    Event::MemberRefuted(about) => ("no longer suspects", about),
                    Event::MemberFailed { member, .. } => ("declares failed", member),
                    _ => return None,
                };
                Some((*at, format!("{at:>12.3?} n{number} {word} {}", about.name)))
            }));
        }
        told.sort();
        let surplus = told.len().saturating_sub(LOGGED_EVENTS_MAX);
        let last = told.into_iter().skip(surplus);
        last.map(|(_, line)| line).collect()
    }

    // ---- time ----

    /// Advances time with periodic cluster-wide checks. Stops early at a violation.
    pub(super) fn pass(&mut self, time: Duration) {
        let end = self.world.now + time;
        while self.world.now < end && !self.is_broken() {
            let left = end - self.world.now;
            self.world.run_for(left.min(CHECK_INTERVAL));
            if self.world.now.since(self.last_check) >= CHECK_INTERVAL {
                self.check_cluster();
            }
        }
    }

    /// Runs a graceful leave to its end. Returns `false` if it cannot start or does not finish.
    pub(super) fn depart(&mut self, node: usize, departure: Departure) -> bool {
        let before = self.world.nodes[node].signals.len();
        let begun = self.world.now;
        let told = self
            .world
            .tell(node, |engine, now| engine.leave(now, departure));
        if let Err(error) = told {
            self.log(format!("not started: {error}"));
            return false;
        }
        self.departing = Some(node);
        while self.world.now.since(begun) < COMMAND_MAX && !self.is_broken() {
            let mut signals = self.world.nodes[node].signals[before..].iter();
            if signals.any(|(_, signal)| *signal == Signal::LeaveEnded) {
                self.departing = None;
                return true;
            }
            self.pass(Duration::from_millis(10));
        }
        if !self.is_broken() {
            let what = format!("the graceful leave of n{node}");
            self.world.violate(Invariant::CommandsEnd, what);
        }
        false
    }

    fn check_cluster(&mut self) {
        let now = self.world.now;
        self.last_check = now;
        self.resolve_joins();
        let well: Vec<_> = (0..NODES_MAX)
            .filter(|&n| self.is_healthy_and_connected(n))
            .collect();
        for node in (0..NODES_MAX).filter(|node| !well.contains(node)) {
            self.disturbed[node] = now;
        }
        let long = |&&node: &&usize| now.since(self.disturbed[node]) >= STAYS_OUT_MAX;
        let long: Vec<_> = well.iter().filter(long).copied().collect();
        for &observer in &long {
            let out = long
                .iter()
                .find(|&&subject| self.world.health(observer, subject) > Health::Suspect);
            if let Some(&subject) = out {
                let health = self.world.health(observer, subject);
                let what = format!("n{observer} sees n{subject} as {health:?}");
                self.world.violate(Invariant::TheHealthyStayIn, what);
                return;
            }
        }
    }

    /// Whether a node is a member that runs at normal speed and has good links to all running
    /// members.
    fn is_healthy_and_connected(&self, node: usize) -> bool {
        let network = &self.world.network;
        let calm = network.loss <= HEALTHY_LOSS_MAX && network.bandwidth.is_none();
        let mut lossy = network.host_loss.iter();
        let slow = self
            .world
            .machine
            .slow
            .is_some_and(|(slow, _)| slow == node);
        let mut narrow = network.host_bandwidth.iter();
        let slow = slow || narrow.any(|&(host, _)| host == node);
        let alone = slow || lossy.any(|&(host, ..)| host == node);
        let runs = |node: usize| {
            let process = self.world.nodes[node].process.as_ref();
            process.is_some_and(|process| process.reads())
        };
        let mut others = self.inside.iter().filter(|&&other| runs(other));
        calm && !alone
            && self.departing != Some(node)
            && self.inside.contains(&node)
            && runs(node)
            && others.all(|&other| network.is_whole(node, other))
    }

    // ---- permanent departures ----

    /// Whether a member may depart permanently. It must not be a remover or a joiner's seed, and
    /// every remaining member must know enough others with fixed addresses.
    pub(super) fn may_go(&self, node: usize) -> bool {
        let mut joining = self.joining.values().chain(self.rejoining.values());
        let needed = joining.any(|joining| joining.by == node);
        let stay = self.inside.iter().copied().filter(|&other| other != node);
        let stay: BTreeSet<_> = stay.collect();
        let anchors: BTreeMap<NodeId, usize> = stay
            .iter()
            .filter(|&&other| !may_move(other))
            .map(|&other| (self.world.nodes[other].id(), other))
            .collect();
        let knows_enough = |&other: &usize| {
            let known = self.known_by(other);
            let known = known.iter().filter_map(|id| anchors.get(id));
            known.filter(|&&anchor| anchor != other).count() >= ANCHORS_MIN
        };
        !needed && !self.removers.contains(&node) && stay.iter().all(knows_enough)
    }

    /// The alive or failed peers in a node's address book, which it can contact without help.
    pub(super) fn known_by(&self, node: usize) -> BTreeSet<NodeId> {
        let node = &self.world.nodes[node];
        let known = match &node.process {
            Some(process) => process.engine.known_peers(),
            None => node.memory.contacts.clone(),
        };
        let findable = known
            .iter()
            .filter(|entry| matches!(entry.standing.state, State::Alive | State::Failed));
        findable.map(|entry| entry.name.id()).collect()
    }
}
