//! The running agents, and the view of each as rebuilt from its log.

use std::collections::{BTreeMap, HashSet};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rustix::process::Signal;

use crate::harness::agent::{Agent, Kind, Launcher};
use crate::harness::log::{Log, Status};

/// Multiplied by the number of agents, this gives the interval at which all logs are read. That
/// interval is the resolution of measured times.
const POLL_PER_AGENT: Duration = Duration::from_micros(50);
const POLL_MIN: Duration = Duration::from_millis(2);

/// Agents are numbered from 0, which is the seed.
pub(super) struct Agents {
    launcher: Launcher,
    /// If set, `start` returns without waiting for the agent to run, unless that agent is the seed.
    burst: bool,
    members: BTreeMap<usize, Member>,
    running: HashSet<usize>,
    /// Agents that are stopped, or have restarted since the fleet last converged. A failure event
    /// about one of them does not count as false.
    excused: HashSet<usize>,
    /// The agents that are cut off, or have yet to return. A failure event across the cut is not false.
    pub(super) rack: HashSet<usize>,
    /// The agents that were declared failed since they were last frozen.
    declared: HashSet<usize>,
    failures: u64,
    false_failures: u64,
    /// The agents outside the rack that those events were about.
    pub(super) falsely_failed: HashSet<usize>,
    read_at: Instant,
    /// When the last change of any view was read.
    changed_at: Instant,
}

struct Member {
    agent: Agent,
    log: Log,
    /// The other agents that this one lists as running.
    view: HashSet<usize>,
}

impl Agents {
    pub(super) fn new(launcher: Launcher, burst: bool) -> Self {
        Self {
            launcher,
            burst,
            members: BTreeMap::new(),
            running: HashSet::new(),
            excused: HashSet::new(),
            rack: HashSet::new(),
            declared: HashSet::new(),
            failures: 0,
            false_failures: 0,
            falsely_failed: HashSet::new(),
            read_at: Instant::now(),
            changed_at: Instant::now(),
        }
    }

    /// The numbers of the running agents, in order.
    pub(super) fn numbers(&self) -> Vec<usize> {
        self.members.keys().copied().collect()
    }

    /// Sends every agent the requests of a probe, a scraper and a script, which may leave it with more memory.
    pub(super) fn use_all(&self) -> anyhow::Result<()> {
        for (&number, Member { agent, .. }) in &self.members {
            match self.launcher.kind {
                Kind::Convoke => {
                    self.launcher.ask(number, &["members", "--tag=role=web"])?;
                    let mut http = agent.http(number)?;
                    for request in ["GET /livez", "GET /metrics", "GET /v1/members"] {
                        http.call(request, b"")?;
                    }
                }
                Kind::Serf => _ = self.launcher.ask(number, &["members"])?,
                Kind::Erlang => {}
            }
        }
        Ok(())
    }

    /// All failure events so far, summed over all agents.
    pub(super) fn failures(&self) -> u64 {
        self.failures
    }

    /// Failure events about agents that were running, summed over all agents, since the last call.
    pub(super) fn take_false_failures(&mut self) -> u64 {
        std::mem::take(&mut self.false_failures)
    }

    /// Starts or restarts an agent, and, except in a burst, waits until it reports that it runs.
    pub(super) fn start(&mut self, number: usize) -> anyhow::Result<()> {
        // Beside workers, the configuration file has the seeds.
        let seed = self
            .launcher
            .voters
            .is_none()
            .then(|| self.launcher.kind.seed(0));
        let (agent, log) = if self.burst && number > 0 {
            self.launcher.launch(number, seed.as_deref())?
        } else {
            self.launcher.start(number, seed.as_deref())?
        };
        let view = HashSet::new();
        self.members.insert(number, Member { agent, log, view });
        self.running.insert(number);
        Ok(())
    }

    /// How many of the first agents are never replaced: the seed, or the voters.
    pub(super) fn permanent(&self) -> usize {
        self.launcher.voters.unwrap_or(1)
    }

    /// Waits until the permanent agents are ready, if workers are to follow.
    pub(super) fn wait_for_voters(&self) {
        for number in 0..self.launcher.voters.unwrap_or(0) {
            while self
                .launcher
                .ask(number, &["health", "--wait", "60s"])
                .is_err()
            {
                sleep(POLL_MIN);
            }
        }
    }

    /// Signals an agent and stops reading its log.
    pub(super) fn stop(&mut self, number: usize, signal: Signal) -> anyhow::Result<Agent> {
        self.read_logs();
        let member = self.members.remove(&number).context("no such agent")?;
        self.running.remove(&number);
        self.excused.insert(number);
        member.agent.signal(signal)?;
        Ok(member.agent)
    }

    /// Pauses an agent, which stays a part of the fleet.
    pub(super) fn freeze(&mut self, number: usize) -> anyhow::Result<()> {
        self.declared.remove(&number);
        self.excused.insert(number);
        self.members[&number].agent.signal(Signal::STOP)
    }

    pub(super) fn resume(&self, number: usize) -> anyhow::Result<()> {
        self.members[&number].agent.signal(Signal::CONT)
    }

    /// Kills and restarts an agent, and waits until all list it.
    pub(super) fn replace(&mut self, number: usize) -> anyhow::Result<()> {
        drop(self.stop(number, Signal::KILL)?);
        self.start(number)?;
        self.converge();
        Ok(())
    }

    /// Whether any agent has declared this one failed since it was frozen.
    pub(super) fn has_verdict(&mut self, number: usize) -> bool {
        self.read_logs();
        self.declared.contains(&number)
    }

    pub(super) fn wait_for_verdict(&mut self, number: usize) {
        while !self.has_verdict(number) {
            self.wait_for_next_read();
        }
    }

    /// Waits until every agent lists exactly the running ones.
    pub(super) fn converge(&mut self) {
        self.wait_until(Self::is_converged);
        self.excused.retain(|number| !self.running.contains(number));
    }

    fn is_converged(&self) -> bool {
        // The sizes come first, because comparing the members at every read would take CPU from the agents.
        self.views()
            .all(|view| view.len() + 1 == self.running.len())
            && self.views().all(|view| view.is_subset(&self.running))
    }

    /// The running agents that an agent does not list, summed over all agents.
    pub(super) fn missing_entries(&self) -> usize {
        self.views()
            .map(|view| self.running.difference(view).count() - 1)
            .sum()
    }

    /// The time from `began` to the last change of any view, or zero if there was none.
    pub(super) fn last_change_after(&self, began: Instant) -> Duration {
        self.changed_at.saturating_duration_since(began)
    }

    /// Waits until the views are exact, and none has changed for `quiet`, which counts from `began` at the earliest.
    pub(super) fn wait_until_stable(&mut self, began: Instant, quiet: Duration) {
        self.wait_until(|agents| {
            agents.changed_at.max(began).elapsed() >= quiet && agents.is_converged()
        });
    }

    /// Waits until no agent lists this one as running.
    pub(super) fn wait_until_gone(&mut self, number: usize) {
        self.wait_until(|agents| agents.views().all(|view| !view.contains(&number)));
    }

    fn views(&self) -> impl Iterator<Item = &HashSet<usize>> {
        self.members.values().map(|member| &member.view)
    }

    /// Has no time limit: the watchdog ends the run.
    pub(super) fn wait_until(&mut self, done: impl Fn(&Self) -> bool) {
        loop {
            self.read_logs();
            if done(self) {
                return;
            }
            self.wait_for_next_read();
        }
    }

    fn wait_for_next_read(&self) {
        let interval = POLL_MIN.max(POLL_PER_AGENT * self.members.len() as u32);
        sleep(interval.saturating_sub(self.read_at.elapsed()));
    }

    pub(super) fn read_logs(&mut self) {
        let kind = self.launcher.kind;
        for (&number, Member { log, view, .. }) in &mut self.members {
            let changes = log.filter_map(|line| kind.change(&line));
            for (other, status) in changes.filter(|(other, _)| *other != number) {
                let has_changed = match status {
                    Status::Up => view.insert(other),
                    Status::Failed | Status::Gone => view.remove(&other),
                };
                if has_changed {
                    self.changed_at = Instant::now();
                }
                let is_false = status == Status::Failed
                    && !self.excused.contains(&other)
                    && self.rack.contains(&number) == self.rack.contains(&other);
                if status == Status::Failed {
                    self.failures += 1;
                    self.declared.insert(other);
                }
                self.false_failures += u64::from(is_false);
                if is_false && !self.rack.contains(&other) {
                    self.falsely_failed.insert(other);
                }
            }
        }
        self.read_at = Instant::now();
    }
}
