//! Applies the steps of a schedule to the cluster, and checks it afterwards.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use convoke_tests::Network;
use convoke_tests::cluster::{Ground, HOSTS};

use crate::schedule::Step;

/// All must be one cluster so long after everything was mended.
const TOGETHER_WITHIN: Duration = Duration::from_secs(60);
/// A suspicion that was raised before ends within its maximum, 12 s.
const AFTERMATH: Duration = Duration::from_secs(13);
/// So long nobody may come or go then.
const QUIET: Duration = Duration::from_secs(10);
/// How often convergence is looked at.
const GLANCE: Duration = Duration::from_millis(50);

/// The cluster, and what the schedule has done to its nodes.
pub(crate) struct Driver {
    pub(crate) ground: Ground,
    /// Who is dead on purpose.
    dead: Vec<u8>,
    /// Who left, and has not come back by a join.
    gone: BTreeSet<u8>,
}

impl Driver {
    pub(crate) fn new() -> Self {
        Self {
            ground: Ground::new(),
            dead: Vec::new(),
            gone: BTreeSet::new(),
        }
    }

    /// Does it. What an operator's command says is no matter: a join across a cut fails.
    pub(crate) fn apply(&mut self, step: &Step) {
        match step {
            Step::Cut(cut) => self.ground.network.cut(cut),
            Step::Mend => self.ground.network.mend(),
            Step::Lose(percent) => self.ground.network.lose(*percent),
            Step::Kill(n) => {
                self.ground.node(*n).kill();
                self.dead.push(*n);
            }
            Step::Start(n) => {
                self.ground.node(*n).restart();
                self.dead.retain(|dead| dead != n);
            }
            Step::Freeze(n) => self.ground.node(*n).freeze(),
            Step::Thaw(n) => self.ground.node(*n).thaw(),
            Step::Leave(n) => {
                self.ground.node(*n).convoke(&["cluster", "leave"]);
                self.gone.insert(*n);
            }
            Step::Join(n) => self.join_first(*n),
        }
    }

    fn join_first(&mut self, n: u8) {
        let join = ["cluster", "join", &Network::name(1)];
        if self.ground.node(n).convoke(&join).code == Some(0) {
            self.gone.remove(&n);
        }
    }

    /// Makes everything good again. Returns how long it took until all were one cluster.
    pub(crate) fn mend(&mut self) -> Result<Duration, String> {
        self.ground.network.mend();
        self.ground.network.lose(0);
        for n in std::mem::take(&mut self.dead) {
            self.ground.node(n).restart();
        }
        for node in &self.ground.nodes {
            node.thaw();
        }
        let mended = Instant::now();
        loop {
            match self.ground.check_whole() {
                Ok(()) => return Ok(mended.elapsed()),
                Err(reason) if mended.elapsed() > TOGETHER_WITHIN => {
                    return Err(format!("not together within {TOGETHER_WITHIN:?}: {reason}"));
                }
                Err(_) => std::thread::sleep(GLANCE),
            }
            self.join_the_gone()?;
        }
    }

    /// Those who left are asked back in. Whoever else is out has to come back by itself.
    fn join_the_gone(&mut self) -> Result<(), String> {
        let home = self.ground.nodes[0].status()?.cluster.id;
        for n in self.gone.clone() {
            if self.ground.node(n).status()?.cluster.id != home {
                self.join_first(n);
            }
        }
        Ok(())
    }

    /// Nobody may come or go any more. A suspicion that is refuted is no harm: a machine that does
    /// much else makes a process slow.
    pub(crate) fn watch_quiet(&self) -> Result<(), String> {
        std::thread::sleep(AFTERMATH);
        let marks = self.ground.mark();
        std::thread::sleep(QUIET);
        for (n, mut events) in self.ground.each_since(&marks, &(1..=HOSTS)) {
            let harmless = ["member_suspected", "member_refuted"];
            events.retain(|event| !harmless.contains(&event.event.as_str()));
            if !events.is_empty() {
                return Err(format!("{} is not quiet: {events:#?}", Network::name(n)));
            }
        }
        let over = Instant::now();
        loop {
            match self.ground.check_whole() {
                Err(_) if over.elapsed() < AFTERMATH => std::thread::sleep(GLANCE),
                found => return found,
            }
        }
    }

    /// Nobody has ended but those who were killed.
    pub(crate) fn check_processes(&mut self) -> Result<(), String> {
        for (n, node) in (1..).zip(&mut self.ground.nodes) {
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
        for node in &self.ground.nodes {
            let log = node.log();
            if let Some(line) = log.lines().find(|line| line.contains("panicked")) {
                return Err(format!("{}: {line}", node.name));
            }
        }
        Ok(())
    }
}
