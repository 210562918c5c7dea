//! HashiCorp's memberlist with `DefaultLANConfig`. All nodes run in the Go program in `benches/peers`.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, ensure};
use tokio::sync::oneshot;

use super::super::subject::Subject;
use super::super::task::Task;
use super::super::views::Watcher;
use crate::harness::address;
use crate::harness::log::Status;
use crate::harness::meter::Scope;

/// The Go process, which ends with the round's namespace.
pub(super) struct GoMemberlist {
    child: Child,
    shared: Arc<Shared>,
}

struct Shared {
    input: Mutex<ChildStdin>,
    watchers: Mutex<HashMap<usize, Watcher>>,
    /// The calls that wait for an answer line, keyed by `COMMAND NUMBER`.
    pending: Mutex<HashMap<String, oneshot::Sender<String>>>,
}

#[derive(Clone)]
pub(super) struct Node {
    number: usize,
    shared: Arc<Shared>,
}

impl GoMemberlist {
    pub(super) fn start_process(task: &Task) -> anyhow::Result<Self> {
        let mut child = Command::new(&task.program)
            .envs(task.one_thread.then_some(("GOMAXPROCS", "1")))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let shared = Arc::new(Shared {
            input: Mutex::new(child.stdin.take().expect("it is piped")),
            watchers: Mutex::default(),
            pending: Mutex::default(),
        });
        let (output, reader) = (child.stdout.take().expect("it is piped"), shared.clone());
        thread::spawn(move || reader.read(output));
        Ok(Self { child, shared })
    }
}

impl Subject for GoMemberlist {
    type Node = Node;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Node> {
        let (number, shared) = (watcher.observer(), self.shared.clone());
        locked(&shared.watchers).insert(number, watcher);
        let node = Node { number, shared };
        node.call("start", &address(number).to_string()).await?;
        Ok(node)
    }

    async fn join(node: Node, seed: Node) -> anyhow::Result<()> {
        node.call("join", &address(seed.number).to_string()).await
    }

    async fn leave(node: Node) -> anyhow::Result<()> {
        node.call("leave", "").await
    }

    fn abort(node: &Node) {
        // Fails only if the process has already exited.
        let _ = node.send("abort", "");
    }

    fn scope(&self) -> Scope {
        Scope::Processes(vec![self.child.id()])
    }
}

impl Node {
    async fn call(&self, command: &str, argument: &str) -> anyhow::Result<()> {
        let (sender, answer) = oneshot::channel();
        locked(&self.shared.pending).insert(format!("{command} {}", self.number), sender);
        self.send(command, argument)?;
        let answer = answer.await.context("the Go process has exited")?;
        ensure!(answer.starts_with("ok "), "{answer}");
        Ok(())
    }

    fn send(&self, command: &str, argument: &str) -> std::io::Result<()> {
        let line = format!("{command} {} {argument}\n", self.number);
        locked(&self.shared.input).write_all(line.as_bytes())
    }
}

impl Shared {
    fn read(&self, output: ChildStdout) {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            match Vec::from_iter(line.split(' '))[..] {
                ["saw", nanos, observer, member, status] => {
                    self.record(nanos, observer, member, status);
                }
                [_, command, number, ..] => {
                    let sender = locked(&self.pending).remove(&format!("{command} {number}"));
                    // The caller may have stopped waiting.
                    let _ = sender.map(|sender| sender.send(line.clone()));
                }
                _ => {}
            }
        }
        locked(&self.pending).clear();
    }

    /// Uses the event's own timestamp, so that the delay of the pipe is not measured.
    fn record(&self, nanos: &str, observer: &str, member: &str, status: &str) -> Option<()> {
        let at = SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos.parse().ok()?);
        let at = Instant::now().checked_sub(at.elapsed().unwrap_or_default())?;
        let status = if status == "up" {
            Status::Up
        } else {
            Status::Failed
        };
        let (observer, member) = (observer.parse().ok()?, member.parse().ok()?);
        locked(&self.watchers)
            .get(&observer)?
            .saw_at(member, status, at);
        Some(())
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
