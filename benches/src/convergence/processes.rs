//! Convoke or Serf with one process per node. Commands and signals drive them, and their logs give
//! their views.

use std::fs::File;
use std::sync::{Arc, Mutex, PoisonError};

use convoke_core::output::JoinError;
use rustix::fs::{Advice, fadvise};
use rustix::process::Signal;
use tokio::task::{block_in_place, spawn_blocking};

use super::figure::Figure;
use super::subject::Subject;
use super::task::Task;
use super::views::Watcher;
use crate::harness::agent::{Agent, Kind, Launcher};
use crate::harness::meter::Scope;
use crate::harness::namespace::Namespace;

pub(super) struct Processes {
    launcher: Arc<Launcher>,
    pids: Mutex<Vec<u32>>,
}

pub(super) struct Node {
    launcher: Arc<Launcher>,
    number: usize,
    agent: Agent,
}

impl Processes {
    pub(super) fn new(kind: Kind, task: &Task, namespace: &Namespace) -> anyhow::Result<Self> {
        let launcher = Launcher::new(kind, &task.program, namespace.folder().into())?;
        // The kernel maps about 2 MB more of a fully cached executable into each process, so evict
        // it as a reboot would. The join figure skips this: it reports no memory, and should not
        // wait for the disk.
        if task.figure != Figure::Join
            && let Ok(file) = File::open(&launcher.program)
        {
            // A failure only makes the memory figure larger.
            let _ = file.sync_all();
            let _ = fadvise(&file, 0, None, Advice::DontNeed);
        }
        let (launcher, pids) = (Arc::new(launcher), Mutex::default());
        Ok(Self { launcher, pids })
    }
}

impl Subject for Processes {
    type Node = Arc<Node>;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Self::Node> {
        let (launcher, number) = (self.launcher.clone(), watcher.observer());
        let kind = launcher.kind;
        let on_line = move |line: &str| {
            if let Some((member, status)) = kind.change(line) {
                watcher.saw(member, status);
            }
        };
        let agent = block_in_place(|| launcher.start_observed(number, None, on_line))?;
        let mut pids = self.pids.lock().unwrap_or_else(PoisonError::into_inner);
        pids.push(agent.pid());
        Ok(Arc::new(Node {
            launcher,
            number,
            agent,
        }))
    }

    async fn join(node: Self::Node, seed: Self::Node) -> anyhow::Result<()> {
        let seed = node.launcher.kind.seed(seed.number);
        let join = move || match node.launcher.kind {
            Kind::Convoke => node.launcher.ask(node.number, &["cluster", "join", &seed]),
            _ => node.launcher.ask(node.number, &["join", &seed]),
        };
        let is_member = JoinError::AlreadyInCluster.to_string();
        match spawn_blocking(join).await? {
            Err(error) if !error.to_string().contains(&is_member) => Err(error),
            _ => Ok(()),
        }
    }

    async fn leave(node: Self::Node) -> anyhow::Result<()> {
        node.agent.signal(Signal::INT)
    }

    fn abort(node: &Self::Node) {
        // Fails only if the agent has already exited.
        let _ = node.agent.signal(Signal::KILL);
    }

    fn scope(&self) -> Scope {
        let pids = self.pids.lock().unwrap_or_else(PoisonError::into_inner);
        Scope::Processes(pids.clone())
    }
}
