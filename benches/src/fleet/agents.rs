//! The running agent processes, and their logs.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Seek as _, SeekFrom};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};

use super::subject::{CONFIG, Subject};
use super::views::{Change, View};
use crate::convergence::ground::Ground;

/// Time between two readings of all logs, per agent. It is the resolution of measured times.
const POLL_PER_AGENT: Duration = Duration::from_micros(50);
const POLL_MIN: Duration = Duration::from_millis(2);

/// Agents are numbered from 0, which is the seed.
pub(super) struct Agents {
    subject: Subject,
    program: PathBuf,
    folder: PathBuf,
    agents: BTreeMap<usize, Agent>,
    running: HashSet<Ipv4Addr>,
    /// Agents that were stopped at some time and that others may still rightly declare failed.
    excused: HashSet<Ipv4Addr>,
    false_failures: u64,
    read_at: Instant,
}

struct Agent {
    child: Child,
    log: BufReader<File>,
    line: String,
    started: bool,
    view: View,
}

impl Agents {
    pub(super) fn new(subject: Subject, program: PathBuf, folder: PathBuf) -> anyhow::Result<Self> {
        let limit = getrlimit(Resource::Nofile);
        let current = limit.maximum;
        setrlimit(Resource::Nofile, Rlimit { current, ..limit })?;
        fs::write(folder.join(CONFIG), "# Defaults\n")?;
        Ok(Self {
            subject,
            program,
            folder,
            agents: BTreeMap::new(),
            running: HashSet::new(),
            excused: HashSet::new(),
            false_failures: 0,
            read_at: Instant::now(),
        })
    }

    /// The numbers of the running agents, in order.
    pub(super) fn numbers(&self) -> Vec<usize> {
        self.agents.keys().copied().collect()
    }

    /// Failure events about agents that were running, summed over all agents, since the last call.
    pub(super) fn take_false_failures(&mut self) -> u64 {
        std::mem::take(&mut self.false_failures)
    }

    /// Starts or restarts an agent, and waits until it reports that it runs.
    pub(super) fn start(&mut self, number: usize) -> anyhow::Result<()> {
        let (ip, home) = (
            Ground::address(number),
            self.folder.join(number.to_string()),
        );
        fs::create_dir_all(&home)?;
        let path = home.with_extension("log");
        let output = File::options().create(true).append(true).open(&path)?;
        let mut log = BufReader::new(File::open(&path)?);
        log.seek(SeekFrom::End(0))?;
        let child = self
            .subject
            .command(
                &self.program,
                &home,
                ip,
                &self.subject.seed(Ground::address(0)),
            )
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()
            .context("cannot start an agent")?;
        let agent = Agent {
            child,
            log,
            line: String::new(),
            started: false,
            view: View::default(),
        };
        self.agents.insert(number, agent);
        self.running.insert(ip);
        loop {
            self.read_log(number);
            let agent = self.agents.get_mut(&number).expect("inserted above");
            if agent.started {
                return Ok(());
            }
            if let Some(status) = agent.child.try_wait()? {
                bail!("agent {number}: {status}\n{}", fs::read_to_string(path)?);
            }
            sleep(POLL_MIN);
        }
    }

    /// Signals an agent and stops reading its log. The caller reaps the process.
    pub(super) fn stop(&mut self, number: usize, signal: Signal) -> anyhow::Result<Child> {
        self.read_logs();
        let agent = self.agents.remove(&number).context("no such agent")?;
        self.running.remove(&Ground::address(number));
        self.excused.insert(Ground::address(number));
        kill_process(Pid::from_child(&agent.child), signal)?;
        Ok(agent.child)
    }

    /// Waits until every agent lists exactly the running ones.
    pub(super) fn converge(&mut self) {
        self.wait_until(|agents| {
            let mut views = agents.agents.values().map(|agent| &agent.view);
            views.all(|view| view.is_exact(&agents.running))
        });
        self.excused.retain(|ip| !self.running.contains(ip));
    }

    /// Waits until no agent lists this one as running.
    pub(super) fn wait_until_gone(&mut self, number: usize) {
        let ip = Ground::address(number);
        self.wait_until(|agents| agents.agents.values().all(|agent| !agent.view.lists(ip)));
    }

    /// Has no time limit: the watchdog ends the run.
    fn wait_until(&mut self, done: impl Fn(&Self) -> bool) {
        loop {
            self.read_logs();
            if done(self) {
                return;
            }
            let interval = POLL_MIN.max(POLL_PER_AGENT * self.agents.len() as u32);
            sleep(interval.saturating_sub(self.read_at.elapsed()));
        }
    }

    pub(super) fn read_logs(&mut self) {
        for number in self.numbers() {
            self.read_log(number);
        }
        self.read_at = Instant::now();
    }

    fn read_log(&mut self, number: usize) {
        let agent = self.agents.get_mut(&number).expect("a running agent");
        // An incomplete line stays in the buffer until its end is written.
        while agent.log.read_line(&mut agent.line).is_ok() && agent.line.ends_with('\n') {
            let line = agent.line.trim_end();
            agent.started = agent.started || self.subject.is_started(line);
            let change = self.subject.change(line);
            if let Some((member, change)) = change.filter(|of| of.0 != Ground::address(number)) {
                agent.view.apply(member, change);
                let is_false = change == Change::Failed && !self.excused.contains(&member);
                self.false_failures += u64::from(is_false);
            }
            agent.line.clear();
        }
    }
}
