//! The messages between `lead` or `run` and its [supervisor](super::supervisor).

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::unix::pipe;

use super::resignation::Resignation;
use crate::args::StopSignalArgs;

/// From `lead`. Deadlines are values of [`now`](super::system::now).
#[derive(Serialize, Deserialize)]
pub(in crate::commands) enum Order {
    /// The node has been elected.
    Hold {
        lease: Duration,
        resignation: Resignation,
        stop: Stop,
    },
    Start {
        token: u64,
        deadline: Duration,
    },
    /// Starts a command that needs no lease. Sent instead of `Hold` and `Start`.
    Run {
        /// Time between the stop signal and SIGKILL for the processes that the command leaves behind.
        grace: Duration,
        stop: Stop,
    },
    Extend(Duration),
    /// Sends the stop signal, unless it has already been forwarded. The command may keep running for
    /// as long as its deadline is extended.
    Stop,
    Signal(i32),
    /// A signal that `lead` was started to ignore. It is only for a process that handles it.
    Offer(i32),
    /// The node has answered the resignation.
    Resigned,
}

/// How the command is told to stop.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(in crate::commands) struct Stop {
    /// The signal that the command gets instead of SIGTERM.
    pub(super) signal: i32,
    /// The command's other processes get it only after its own process has exited.
    pub(super) is_mixed: bool,
}

impl From<&StopSignalArgs> for Stop {
    fn from(args: &StopSignalArgs) -> Self {
        Self {
            signal: args.stop_signal.as_raw(),
            is_mixed: args.is_mixed(),
        }
    }
}

/// To `lead`.
#[derive(Serialize, Deserialize)]
pub(super) enum Report {
    /// The id of the command's process and process group.
    Started(i32),
    /// Acknowledges [`Order::Extend`].
    Extended(Duration),
    /// The command's own process has exited. Others may remain.
    Exited,
    /// Sent instead of [`Report::Exited`] if it has failed without being told to stop.
    Crashed,
    /// It has succeeded without being told to stop, and others do remain, as when a server daemonizes.
    LeftProcesses,
    /// All of the command's processes have ended.
    Finished(Outcome),
}

/// How a run ended, with the exit code that a shell would report.
#[derive(Serialize, Deserialize)]
pub(in crate::commands) enum Outcome {
    Exited(u8),
    /// By [`Order::Stop`] or the deadline.
    Stopped(u8),
    /// `lead` killed the command and the supervisor, because the supervisor had not reported by the
    /// deadline.
    Killed,
    NotRun {
        code: u8,
        reason: String,
        /// Whether the host lacked a resource, so that another attempt may succeed.
        is_shortage: bool,
    },
}

/// One end of the two pipes, which carry lines of JSON.
pub(super) struct Link {
    input: Lines<BufReader<pipe::Receiver>>,
    output: pipe::Sender,
}

impl Link {
    pub(super) fn new(input: OwnedFd, output: OwnedFd) -> io::Result<Self> {
        Ok(Self {
            input: BufReader::new(pipe::Receiver::from_owned_fd(input)?).lines(),
            output: pipe::Sender::from_owned_fd(output)?,
        })
    }

    /// A failure means that the other process has ended, which [`Self::receive`] reports.
    pub(super) async fn send(&mut self, message: &impl Serialize) {
        let line = serde_json::to_string(message).expect("a message is plain data") + "\n";
        let _ = self.output.write_all(line.as_bytes()).await;
    }

    /// `None` when the other process has ended. Cancel safe.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> Option<T> {
        serde_json::from_str(&self.input.next_line().await.ok()??).ok()
    }
}
