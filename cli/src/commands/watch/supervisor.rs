//! The parent of a watch's command.
//!
//! A watch that is killed cannot end its run, which could then overwrite the work of the next watch. So the
//! [`Runner`] is in another process and process group: this program, started again with [`ARGUMENT`].
//!
//! Its standard input is a socket, on which it gets the command and then each state. When that closes, it kills
//! the run at once. A signal that would stop the watch stops it gracefully.

use std::ffi::OsString;
use std::future::pending;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Signal;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::watch;

use super::State;
use super::runner::{Runner, kill};
use crate::args::WatchRunArgs;
use crate::commands::monitor::Interrupt;
use crate::exit::Status;
use crate::host::supervision::supervisor::{receive, send};
use crate::host::supervision::{Descendants, this_program, unblock_signals};

/// The only argument of a supervisor. It is not a command for users.
pub(crate) const ARGUMENT: &str = "supervise-watch";

/// The first message: the command, and the time limit of a run.
type Plan = (Vec<OsString>, Option<Duration>);
/// Each further message: a state's digest and node, and the number of bytes of JSON that follow.
type Header = Option<(u64, Option<String>, usize)>;

/// The watch's handle to its supervisor.
pub(super) struct Supervisor {
    processes: Descendants,
    socket: UnixStream,
}

impl Supervisor {
    pub(super) async fn start(args: &WatchRunArgs) -> io::Result<Self> {
        let (mut socket, theirs) = UnixStream::pair()?;
        let (processes, _) = Descendants::spawn(
            Command::new(this_program()?)
                // `pkill -9 -f convoke` must not match the supervisor, or nothing would end the command.
                .arg0("supervisor")
                .arg(ARGUMENT)
                .stdin(OwnedFd::from(theirs.into_std()?))
                .process_group(0),
        )?;
        let plan: Plan = (args.command.clone(), args.timeout);
        send(&mut socket, &plan).await?;
        Ok(Self { processes, socket })
    }

    /// Passes the states on, until the supervisor exits. Call [`Self::stop`] afterwards.
    pub(super) async fn deliver(&mut self, states: watch::Receiver<Option<State>>) {
        let sending = async {
            // An error means that the supervisor is exiting.
            let _ = send_states(&mut self.socket, states).await;
            pending::<()>().await;
        };
        tokio::select! {
            _ = self.processes.leader_exited() => {}
            () = sending => {}
        }
    }

    /// Ends the supervisor and its run. Fails if the supervisor has failed.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        self.processes.signal_leader(Signal::TERM);
        self.processes.signal_leader(Signal::CONT);
        let status = self.processes.leader_exited().await;
        // SIGTERM can end it only before it has started a run.
        if status.success() || status.signal() == Some(Signal::TERM.as_raw()) {
            return Ok(());
        }
        // This process has adopted whatever the supervisor has left.
        kill(&mut self.processes).await;
        match status.code().and_then(|code| u8::try_from(code).ok()) {
            // It has printed the reason.
            Some(code) => Status::result(code),
            None => anyhow::bail!("the supervisor process ended unexpectedly: {status}"),
        }
    }
}

/// Runs the command, in a process that was started with [`ARGUMENT`].
pub(crate) fn main() -> anyhow::Result<()> {
    crate::commands::block_on(async {
        let mut interrupt = Interrupt::of_parent()?;
        let connected = connect().await;
        let (mut socket, args) =
            connected.context("cannot supervise a watch (this command is internal)")?;
        let (newest, states) = watch::channel(None);
        let mut runner = Runner::new(&args);
        let work = async {
            let error = interrupt.or(runner.deliver(states)).await;
            runner.stop().await;
            error.map_or(Ok(()), Err)
        };
        let outcome = tokio::select! {
            biased;
            Err(_) = receive_states(&mut socket, &newest) => Ok(()),
            outcome = work => outcome,
        };
        // The next watch may already run, so there is no time for a graceful end.
        runner.kill().await;
        outcome
    })
}

async fn connect() -> io::Result<(UnixStream, WatchRunArgs)> {
    unblock_signals()?;
    let socket = std::os::unix::net::UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    // This fails for a terminal, which must not be made non-blocking.
    socket.local_addr()?;
    socket.set_nonblocking(true)?;
    let mut socket = UnixStream::from_std(socket)?;
    let (command, timeout): Plan = receive(&mut socket).await?;
    Ok((socket, WatchRunArgs { timeout, command }))
}

async fn send_states(
    socket: &mut UnixStream,
    mut states: watch::Receiver<Option<State>>,
) -> io::Result<()> {
    while states.changed().await.is_ok() {
        let state = states.borrow_and_update().clone();
        let json = state.as_ref().map_or_default(|it| it.json.clone());
        let header: Header = state.map(|it| (it.digest, it.local_node, json.len()));
        send(socket, &header).await?;
        socket.write_all(&json).await?;
    }
    Ok(())
}

/// Fails when the watch has ended.
async fn receive_states(
    socket: &mut UnixStream,
    newest: &watch::Sender<Option<State>>,
) -> io::Result<!> {
    loop {
        let header: Header = receive(socket).await?;
        let Some((digest, local_node, length)) = header else {
            newest.send_replace(None);
            continue;
        };
        let mut json = vec![0; length];
        socket.read_exact(&mut json).await?;
        newest.send_replace(Some(State {
            json: json.into(),
            digest,
            local_node,
        }));
    }
}
