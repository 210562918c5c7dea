//! A history as data. Its `Display` form is the Rust expression that builds it.
//!
//! Every list of steps is valid: a step that does not apply, such as the start of a running node, does nothing.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Machines beyond the voters and workers, which are voters too. They run only once a step starts them.
pub(super) const SPARES: usize = 2;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History {
    /// Seeds the nodes' and the clients' own choices.
    pub(super) seed: u64,
    pub(super) setup: Setup,
    /// A [`Step::Repair`] follows the last one.
    pub(super) steps: Vec<Step>,
}

/// The fleet and its settings. The voters are the first machines, then come the workers, and then the spares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) voters: usize,
    pub(super) workers: usize,
    /// The first part of each node's name, which decides who is whose neighbor.
    pub(super) app: char,
    pub(super) has_host_names: bool,
    pub(super) discovery: Discovery,
    /// `cluster.expect`.
    pub(super) expect: Option<u32>,
    /// Whether `cluster.founder` names the first machine.
    pub(super) has_founder: bool,
    /// Whether `cluster.founder` becomes `"none"` once the cluster has formed.
    pub(super) closes_founding: bool,
    pub(super) rule: Rule,
    pub(super) autoclean_s: u64,
    pub(super) latency_ms: u64,
    /// Whether each node's client writes all the time. Otherwise only [`Step::Write`] does.
    pub(super) has_writers: bool,
    pub(super) has_candidates: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Discovery {
    Manual,
    /// This many of the first voters are the seeds.
    Static(usize),
    /// A source such as etcd lists all voters.
    Dynamic,
}

/// `cluster.quorum`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rule {
    Majority,
    Always,
    StaticOne,
}

/// Times are in milliseconds. Only `Wait` and `Repair` take time, and a `Start` that follows a `Stop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    Wait(u64),
    /// Ends every fault, starts the whole fleet, and checks that it recovers with all its keys.
    Repair,

    Start(Machines),
    Stop(Machines),
    Kill(Machines),
    PowerOff(Machines),
    Pause(Machines),
    Resume(Machines),

    /// This and the next two first kill the node.
    Erase(Machines),
    /// Flips a bit at this percentage of `kv.log`.
    DamageLog(Machines, usize),
    DamageState(Machines),
    /// Powers the machine off, and takes its disk to a new address. A node that is named after its address
    /// thereby gets another name.
    Move(Machines),
    /// This and the next erase the disk, and run a node without clients until the next start.
    RunWithoutSeeds(Machines),
    RunWithOtherSecret(Machines),
    FillDisk(Machines),
    SlowDisk(Machines, u64),
    RepairDisk(Machines),

    /// Partitions the network into these machines and the others.
    Cut(Machines),
    /// The machines receive nothing.
    Deafen(Machines),
    /// The machines send nothing.
    Mute(Machines),
    BlockRpc(Machines),
    /// Limits the machines' links to this many bytes a second.
    Narrow(Machines, u32),
    /// Drops this percentage of all packets.
    Lose(u8),
    Heal,

    /// This and the next apply to the machines' lookups of host names too.
    DelayDiscovery(Machines, u64),
    FailDiscovery(Machines),
    /// A dynamic source gives these machines an empty answer.
    EmptyDiscovery(Machines),
    /// The host names of these machines do not resolve.
    Unresolve(Machines),
    RepairDiscovery,

    /// The machines join that other one.
    Join(Machines, usize),
    Leave(Machines),
    /// That other machine removes these.
    Remove(Machines, usize),
    /// A scale-in: stops the machines gracefully and for good, and takes them off the seeds.
    Retire(Machines),
    Maintenance(Machines, bool),
    /// Holds the port of a service, whose check passes or fails.
    Serve(Machines, bool),
    Write(Machines),
}

/// A set of machines, by their numbers.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Machines(u32);

pub(super) fn on(machines: impl IntoIterator<Item = usize>) -> Machines {
    Machines(machines.into_iter().fold(0, |set, n| set | 1 << n))
}

impl Setup {
    /// The number of machines that the fleet begins with.
    pub(super) fn size(&self) -> usize {
        self.voters + self.workers
    }

    pub(super) fn is_worker(&self, machine: usize) -> bool {
        (self.voters..self.size()).contains(&machine)
    }

    /// Whether the settings state how many voters there are.
    pub(super) fn has_known_size(&self) -> bool {
        match self.expect {
            Some(expected) => expected as usize == self.voters,
            None => self.discovery == Discovery::Static(self.voters),
        }
    }

    /// Whether new nodes form no cluster for as long as a seed is silent.
    pub(super) fn awaits_silent_seeds(&self) -> bool {
        let needs_others = match self.expect {
            Some(expected) => expected > 1,
            None => matches!(self.discovery, Discovery::Static(2..) | Discovery::Dynamic),
        };
        needs_others && !self.has_founder && self.rule != Rule::Always
    }
}

impl Step {
    pub(super) fn may_erase(self) -> bool {
        use Step::*;
        matches!(
            self,
            Erase(_) | DamageState(_) | Move(_) | RunWithoutSeeds(_) | RunWithOtherSecret(_)
        )
    }

    pub(super) fn machines(mut self) -> Machines {
        self.machines_mut().copied().unwrap_or_default()
    }

    pub(super) fn machines_mut(&mut self) -> Option<&mut Machines> {
        use Step::*;
        match self {
            Wait(_) | Repair | Lose(_) | Heal | RepairDiscovery => None,
            Start(it) | Stop(it) | Kill(it) | PowerOff(it) | Pause(it) | Resume(it) => Some(it),
            Erase(it) | DamageLog(it, _) | DamageState(it) | Move(it) => Some(it),
            RunWithoutSeeds(it) | RunWithOtherSecret(it) => Some(it),
            FillDisk(it) | SlowDisk(it, _) | RepairDisk(it) => Some(it),
            Cut(it) | Deafen(it) | Mute(it) | BlockRpc(it) | Narrow(it, _) => Some(it),
            DelayDiscovery(it, _) | FailDiscovery(it) | EmptyDiscovery(it) => Some(it),
            Unresolve(it) | Join(it, _) | Leave(it) | Remove(it, _) | Retire(it) => Some(it),
            Maintenance(it, _) | Serve(it, _) | Write(it) => Some(it),
        }
    }
}

impl Machines {
    pub(super) fn iter(self) -> impl Iterator<Item = usize> + Clone {
        (0..u32::BITS as usize).filter(move |&n| self.has(n))
    }

    pub(super) fn has(self, machine: usize) -> bool {
        self.0 & 1 << machine != 0
    }

    pub(super) fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    pub(super) fn add(&mut self, others: Self) {
        self.0 |= others.0;
    }

    pub(super) fn without(self, others: Self) -> Self {
        Self(self.0 & !others.0)
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "on({:?})", self.iter().collect::<Vec<_>>())
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, setup, steps } = self;
        writeln!(f, "History {{\n    seed: {seed},\n    setup: {setup:?},")?;
        writeln!(f, "    steps: vec![")?;
        for step in steps {
            writeln!(f, "        {step:?},")?;
        }
        write!(f, "    ],\n}}")
    }
}
