//! Applies the steps of a schedule to the cluster, and checks the cluster afterwards.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use convoke_tests::Network;
use convoke_tests::cluster::{HOSTS, Testbed};

use crate::schedule::Step;

/// The time limit for convergence after all faults are repaired.
const TOGETHER_WITHIN: Duration = Duration::from_secs(60);
/// The time allowed for earlier suspicions to end. It exceeds the maximum suspicion timeout of 12 s.
const AFTERMATH: Duration = Duration::from_secs(13);
/// How long the membership must then stay unchanged.
const QUIET: Duration = Duration::from_secs(10);
/// The polling interval for convergence.
const GLANCE: Duration = Duration::from_millis(50);

/// The cluster, and what the schedule has done to its nodes.
pub(crate) struct Driver {
    pub(crate) testbed: Testbed,
    /// The hosts whose node the schedule has killed.
    dead: Vec<u8>,
    /// The hosts whose node has left and not yet rejoined.
    gone: BTreeSet<u8>,
}

impl Driver {
    pub(crate) fn new() -> Self {
        Self {
            testbed: Testbed::new(),
            dead: Vec::new(),
            gone: BTreeSet::new(),
        }
    }

    /// Applies a step. A command is allowed to fail, for example a join across a partition.
    pub(crate) fn apply(&mut self, step: &Step) {
        match step {
            Step::Cut(cut) => self.testbed.network.cut(cut),
            Step::Mend => self.testbed.network.mend(),
            Step::Lose(percent) => self.testbed.network.lose(*percent),
            Step::Kill(n) => {
                self.testbed.node(*n).kill();
                self.dead.push(*n);
            }
            Step::Start(n) => {
                self.testbed.node(*n).restart();
                self.dead.retain(|dead| dead != n);
            }
            Step::Freeze(n) => self.testbed.node(*n).freeze(),
            Step::Thaw(n) => self.testbed.node(*n).thaw(),
            Step::Leave(n) => {
                self.testbed.node(*n).convoke(&["cluster", "leave"]);
                self.gone.insert(*n);
            }
            Step::Join(n) => self.join_first(*n),
        }
    }

    fn join_first(&mut self, n: u8) {
        let join = ["cluster", "join", &Network::name(1)];
        if self.testbed.node(n).convoke(&join).code == Some(0) {
            self.gone.remove(&n);
        }
    }

    /// Repairs all faults, and returns the time until the cluster has converged.
    pub(crate) fn mend(&mut self) -> Result<Duration, String> {
        self.testbed.network.mend();
        self.testbed.network.lose(0);
        for n in std::mem::take(&mut self.dead) {
            self.testbed.node(n).restart();
        }
        for node in &self.testbed.nodes {
            node.thaw();
        }
        let mended = Instant::now();
        loop {
            match self.testbed.check_whole() {
                Ok(()) => return Ok(mended.elapsed()),
                Err(reason) if mended.elapsed() > TOGETHER_WITHIN => {
                    return Err(format!("not together within {TOGETHER_WITHIN:?}: {reason}"));
                }
                Err(_) => std::thread::sleep(GLANCE),
            }
            self.join_the_gone()?;
        }
    }

    /// Rejoins the nodes that left. All others must return without help.
    fn join_the_gone(&mut self) -> Result<(), String> {
        let home = self.testbed.nodes[0].status()?.cluster.id;
        for n in self.gone.clone() {
            if self.testbed.node(n).status()?.cluster.id != home {
                self.join_first(n);
            }
        }
        Ok(())
    }

    /// Checks that the membership stays unchanged. Refuted suspicions are allowed, because a busy
    /// machine causes them.
    pub(crate) fn watch_quiet(&self) -> Result<(), String> {
        std::thread::sleep(AFTERMATH);
        let marks = self.testbed.mark();
        std::thread::sleep(QUIET);
        for (n, mut events) in self.testbed.each_since(&marks, &(1..=HOSTS)) {
            let harmless = ["member_suspected", "member_refuted"];
            events.retain(|event| !harmless.contains(&event.event.as_str()));
            if !events.is_empty() {
                return Err(format!("{} is not quiet: {events:#?}", Network::name(n)));
            }
        }
        let over = Instant::now();
        loop {
            match self.testbed.check_whole() {
                Err(_) if over.elapsed() < AFTERMATH => std::thread::sleep(GLANCE),
                found => return found,
            }
        }
    }

    /// Checks that only the nodes that the schedule killed have exited.
    pub(crate) fn check_processes(&mut self) -> Result<(), String> {
        for (n, node) in (1..).zip(&mut self.testbed.nodes) {
            if !self.dead.contains(&n) && node.has_ended() {
                return Err(format!(
                    "{} has ended by itself:\n{}",
                    node.name,
                    node.log()
                ));
            }
        }
        Ok(())
    }

    pub(crate) fn check_logs(&self) -> Result<(), String> {
        for node in &self.testbed.nodes {
            let log = node.log();
            if let Some(line) = log.lines().find(|line| line.contains("panicked")) {
                return Err(format!("{}: {line}", node.name));
            }
        }
        Ok(())
    }
}
