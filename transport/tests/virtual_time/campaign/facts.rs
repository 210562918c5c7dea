//! What is true of the machines and the network, whatever the nodes believe. The checks compare the two.

#![expect(clippy::print_stdout, reason = "a failed history shows its course")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use convoke::elections::Leadership;
use convoke::engine::Identity;
use convoke::{Node, NodeName};
use tokio::time::Instant;

use super::findings::{Exception, Finding, Promise};
use super::history::{Discovery, Machines, Setup, Step, on};
use super::ledger::Ledger;
use crate::common::NEVER;

/// The facts, as the steps, the clients and the checks share them.
#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<Facts>>);

pub(super) struct Facts {
    pub(super) setup: Setup,
    pub(super) machines: Vec<Machine>,
    pub(super) network: NetworkFaults,
    pub(super) round: Round,
    pub(super) ledger: Ledger,
    /// The latest grant in each cluster, with its token.
    pub(super) leases: BTreeMap<Grantor, (u64, Weak<Leadership>)>,
    /// Whether the clients hold their writes back, so that the members' keys can be compared.
    pub(super) is_quiet: bool,
    /// The first occurrence of each finding.
    pub(super) findings: BTreeMap<Finding, String>,
    pub(super) began: Instant,
}

pub(super) struct Machine {
    pub(super) name: NodeName,
    /// Its place in the cluster of the harness.
    pub(super) host: usize,
    /// Whether the operator wants it to run: it is no unused spare, and was not retired.
    pub(super) is_wanted: bool,
    /// Until its process ends or begins to stop.
    pub(super) node: Option<Node>,
    pub(super) is_paused: bool,
    pub(super) is_disk_full: bool,
    pub(super) disk_delay: Duration,
    /// Until then, a write that began before the disk's repair can still be waiting.
    pub(super) disk_busy_until: Instant,
    /// Since when its node has run without a pause.
    pub(super) awake_since: Option<Instant>,
    /// Since when its disk and its link have also worked.
    pub(super) sound_since: Option<Instant>,
    /// The cluster in which its data directory was last seen, and since when.
    pub(super) cluster: Option<(Identity, Instant)>,
    /// The voter set that its node had last.
    voters: Vec<NodeName>,
    /// Whether an operator has tried to take it out of its cluster.
    pub(super) may_be_out: bool,
    pub(super) removal: Option<Removal>,
    /// The number of joins that run on it.
    pub(super) joins: usize,
    /// `None` unless the last command has succeeded.
    pub(super) in_maintenance: Option<bool>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Grantor {
    Cluster(Identity),
    /// A machine whose node has never voted, and so has no identity.
    Singleton(usize),
}

/// A removal that has succeeded, and must last.
#[derive(Clone, Copy)]
pub(super) struct Removal {
    pub(super) by: usize,
    pub(super) cluster: Identity,
}

#[derive(Clone, Default)]
pub(super) struct NetworkFaults {
    pub(super) cut: Machines,
    pub(super) cut_at: Option<Instant>,
    pub(super) deaf: Machines,
    pub(super) mute: Machines,
    pub(super) without_rpc: Machines,
    pub(super) narrow: BTreeMap<usize, u32>,
    pub(super) loss_percent: u8,
}

/// The time since the last repair.
pub(super) struct Round {
    /// The voters with which the cluster began the round. Empty before the first repair.
    pub(super) voters: Machines,
    pub(super) cluster: Option<Identity>,
    /// The steps so far, without the waits, and each with only the machines to which it applied.
    pub(super) steps: Vec<Step>,
    pub(super) began: Instant,
    pub(super) changed_at: Instant,
    /// The nodes that have lost their votes, or may have been taken out of the cluster.
    pub(super) gone: BTreeSet<NodeName>,
    /// Those that have lost their votes, and whether they were a majority of some node's voter set.
    erased: BTreeSet<NodeName>,
    pub(super) has_lost_votes: bool,
    /// Whether the previous round had that or a forced removal, so that the vote which ends it may still be due.
    pub(super) follows_lost_votes: bool,
    /// Whether a member was removed without a vote, which suspends the guarantees of quorum.
    pub(super) is_forced: bool,
}

impl Shared {
    pub(super) fn new(setup: Setup, machines: Vec<Machine>) -> Self {
        Self(Arc::new(Mutex::new(Facts {
            setup,
            machines,
            network: NetworkFaults::default(),
            round: Round::new(Machines::default(), None),
            ledger: Ledger::default(),
            leases: BTreeMap::new(),
            is_quiet: false,
            findings: BTreeMap::new(),
            began: Instant::now(),
        })))
    }

    /// The whole history runs on one thread, so a lock that is held already would never be released.
    #[track_caller]
    pub(super) fn lock(&self) -> MutexGuard<'_, Facts> {
        self.0.try_lock().unwrap()
    }
}

impl Facts {
    pub(super) fn trace(&self, what: impl Display) {
        println!("trace {:8.3} {what}", self.began.elapsed().as_secs_f64());
    }

    pub(super) fn find(&mut self, finding: impl Into<Finding>, details: impl Display) {
        let finding = finding.into();
        if !self.findings.contains_key(&finding) {
            self.trace(format_args!("{finding:?}: {details}"));
            self.findings.insert(finding, details.to_string());
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.findings.keys().any(|it| it.is_broken())
    }

    pub(super) fn select(&self, test: impl Fn(&Machine) -> bool) -> Machines {
        on((0..self.machines.len()).filter(|&n| test(&self.machines[n])))
    }

    pub(super) fn wanted_voters(&self) -> Machines {
        let wanted = self.select(|it| it.is_wanted).iter();
        on(wanted.filter(|&n| !self.setup.is_worker(n)))
    }

    pub(super) fn seeds(&self) -> Machines {
        let count = match self.setup.discovery {
            Discovery::Manual => 0,
            Discovery::Static(count) => count,
            Discovery::Dynamic => usize::MAX,
        };
        on(self.wanted_voters().iter().take(count))
    }

    /// The nodes that run and are not paused, with their machines.
    pub(super) fn awake(&self) -> Vec<(usize, Node)> {
        let machines = self.machines.iter().enumerate();
        let awake = machines.filter(|(_, it)| !it.is_paused);
        awake
            .filter_map(|(n, it)| Some((n, it.node.clone()?)))
            .collect()
    }

    /// Whether both machines have worked, and have reached each other on both ports, since this time.
    pub(super) fn are_linked(&self, one: usize, other: usize, since: Instant) -> bool {
        let is_sound = |n: usize| self.machines[n].sound_since.is_some_and(|at| at <= since);
        let NetworkFaults { cut, cut_at, .. } = self.network;
        is_sound(one) && is_sound(other) && cut.has(one) == cut.has(other) && cut_at <= Some(since)
    }

    /// Call after each change of a machine or of the network.
    pub(super) fn on_change(&mut self) {
        let now = Instant::now();
        self.round.changed_at = now;
        for (n, machine) in self.machines.iter_mut().enumerate() {
            let is_awake = machine.node.is_some() && !machine.is_paused;
            let is_sound = is_awake && !machine.has_bad_disk() && !self.network.impairs(n);
            machine.awake_since = machine.awake_since.or(Some(now)).filter(|_| is_awake);
            machine.sound_since = machine
                .sound_since
                .or(Some(now.max(machine.disk_busy_until)))
                .filter(|_| is_sound);
        }
    }

    /// The machine has lost its data directory, or the part that says which cluster it is in.
    pub(super) fn on_erased(&mut self, n: usize) {
        self.ledger.on_lost(n, Instant::now());
        for machine in &mut self.machines {
            machine.removal.take_if(|it| it.by == n);
        }
        let machine = &mut self.machines[n];
        machine.cluster = None;
        machine.removal = None;
        self.round.gone.insert(machine.name.clone());
        self.leases.remove(&Grantor::Singleton(n));
        self.round.erased.insert(machine.name.clone());
        let is_lost = |voters: &[NodeName]| {
            let erased = voters.iter().filter(|&it| self.round.erased.contains(it));
            2 * erased.count() > voters.len()
        };
        self.round.has_lost_votes |= self.machines.iter().any(|it| is_lost(&it.voters));
    }

    /// An operator takes the machine out. Its copies no longer count, even those that it stores before it knows.
    pub(super) fn on_dismissed(&mut self, n: usize) {
        self.ledger.on_lost(n, Instant::now() + 100 * NEVER);
        self.machines[n].may_be_out = true;
        self.round.gone.insert(self.machines[n].name.clone());
    }
}

impl Machine {
    pub(super) fn new(name: NodeName, host: usize, is_wanted: bool) -> Self {
        Self {
            name,
            host,
            is_wanted,
            node: None,
            is_paused: false,
            is_disk_full: false,
            disk_delay: Duration::ZERO,
            disk_busy_until: Instant::now(),
            awake_since: None,
            sound_since: None,
            cluster: None,
            voters: Vec::new(),
            may_be_out: false,
            removal: None,
            joins: 0,
            in_maintenance: Some(false),
        }
    }

    pub(super) fn has_bad_disk(&self) -> bool {
        self.is_disk_full || !self.disk_delay.is_zero()
    }

    /// Notes the cluster and the voters of its node.
    pub(super) fn observe(&mut self) {
        let Some(node) = &self.node else { return };
        let view = node.view();
        if !view.quorum_status().voters().eq(&self.voters) {
            self.voters = view.quorum_status().voters().cloned().collect();
        }
        let identity = view.identity();
        if identity != self.cluster.map(|it| it.0) {
            self.cluster = identity.map(|it| (it, Instant::now()));
        }
    }
}

impl NetworkFaults {
    fn impairs(&self, n: usize) -> bool {
        [self.deaf, self.mute, self.without_rpc]
            .iter()
            .any(|it| it.has(n))
            || self.narrow.contains_key(&n)
            || self.loss_percent > 0
    }
}

impl Round {
    pub(super) fn new(voters: Machines, cluster: Option<Identity>) -> Self {
        Self {
            voters,
            cluster,
            steps: Vec::new(),
            began: Instant::now(),
            changed_at: Instant::now(),
            gone: BTreeSet::new(),
            erased: BTreeSet::new(),
            has_lost_votes: false,
            follows_lost_votes: false,
            is_forced: false,
        }
    }

    pub(super) fn is_first_start(&self) -> bool {
        self.voters.len() == 0
    }

    /// What it means if two nodes lead at once, or two sides have quorum.
    pub(super) fn split_brain(&self) -> Finding {
        if self.has_lost_votes || self.is_forced {
            Exception::VotesLost.into()
        } else {
            Promise::Leaders.into()
        }
    }

    /// The voters that have run throughout a round of nothing but planned changes.
    pub(super) fn undisturbed(&self) -> Machines {
        use Step::*;
        let is_planned = |it: &Step| {
            matches!(
                it,
                Start(_) | Stop(_) | Retire(_) | Maintenance(..) | Serve(..) | Write(_)
            )
        };
        if !self.steps.iter().all(is_planned) {
            return Machines::default();
        }
        self.voters
            .without(self.touched(|it| matches!(it, Stop(_) | Retire(_))))
    }

    /// The machines of the steps that pass this test.
    pub(super) fn touched(&self, test: impl Fn(&Step) -> bool) -> Machines {
        let steps = self.steps.iter().filter(|it| test(it));
        on(steps.flat_map(|it| it.machines().iter()))
    }
}
