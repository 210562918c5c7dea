//! Runs the command of a watch: one run at a time, each with the newest state.

use std::ffi::OsString;
use std::io;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::timeout;

use super::State;
use crate::commands::report_problem;

/// The delay before a failed run is repeated doubles between these bounds.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Time between SIGTERM and SIGKILL for a run that the end of the watch interrupts.
const STOP_WAIT: Duration = Duration::from_secs(5);

pub(super) struct Runner<'a> {
    words: &'a [OsString],
    /// The latest run.
    child: Option<Child>,
}

impl<'a> Runner<'a> {
    pub(super) fn new(words: &'a [OsString]) -> Self {
        Self { words, child: None }
    }

    /// Returns only if the program has never started, and cannot. Call [`Self::stop`] afterwards.
    pub(super) async fn deliver(
        &mut self,
        mut states: watch::Receiver<Option<State>>,
    ) -> anyhow::Error {
        let program = self.words[0].display();
        let mut applied = None;
        let mut delay = RETRY_MIN;
        loop {
            let is_new = |state: &Option<State>| state.is_some() && *state != applied;
            let Ok(Some(state)) = states.wait_for(is_new).await.map(|it| it.clone()) else {
                return anyhow::anyhow!("the watch has ended");
            };
            let failure = match self.run(&state).await {
                Ok(status) if status.success() => {
                    applied = Some(state);
                    delay = RETRY_MIN;
                    continue;
                }
                Ok(status) => status.to_string(),
                Err(error) if self.child.is_none() && is_permanent(&error) => {
                    return anyhow::Error::new(error).context(format!("cannot run {program}"));
                }
                Err(error) => error.to_string(),
            };
            // The run may have applied a part of its state, so any state needs another.
            applied = None;
            report_problem(&format!(
                "{program} failed, and runs again within {delay:?}: {failure}"
            ));
            let is_other = |it: &Option<State>| it.as_ref().is_some_and(|it| *it != state);
            let _ = timeout(delay, states.wait_for(is_other)).await;
            delay = (delay * 2).min(RETRY_MAX);
        }
    }

    /// Ends the run in progress, if there is one.
    pub(super) async fn stop(self) {
        let Some(mut child) = self.child else { return };
        if let Some(id) = child.id().and_then(|id| Pid::from_raw(id as i32)) {
            // An error means that it belongs to another user.
            let _ = kill_process(id, Signal::TERM);
            let _ = timeout(STOP_WAIT, child.wait()).await;
        }
    }

    async fn run(&mut self, state: &State) -> io::Result<ExitStatus> {
        let child = Command::new(&self.words[0])
            .args(&self.words[1..])
            .envs(
                state
                    .local_node
                    .as_ref()
                    .map(|it| ("CONVOKE_NODE_NAME", it)),
            )
            .stdin(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let child = self.child.insert(child);
        let mut stdin = child.stdin.take().expect("the input is a pipe");
        let feed = async move {
            // A command need not read its input.
            let _ = stdin.write_all(&state.json).await;
            drop(stdin);
            std::future::pending().await
        };
        tokio::select! {
            status = child.wait() => status,
            never = feed => never,
        }
    }
}

fn is_permanent(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
    )
}
