//! Runs the command of a watch: one run at a time, each with the newest state.
//!
//! A run that is ended takes its children with it. Those of a run that has finished stay, so that a command can
//! start a daemon.

use std::future::pending;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use tokio::io::AsyncWriteExt as _;
use tokio::process::ChildStdin;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::State;
use crate::args::WatchRunArgs;
use crate::commands::report_problem;
use crate::config::show_duration;
use crate::host::supervision::Descendants;

/// The delay before a failed run is repeated doubles between these bounds.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(30);
/// Time between SIGTERM and SIGKILL for a run that is ended.
const STOP_WAIT: Duration = Duration::from_secs(5);
/// The wait after SIGKILL. A process of another user cannot be killed.
const KILL_WAIT: Duration = Duration::from_secs(1);
/// A run is reported after this time, and again whenever its age has doubled.
const SLOW: Duration = Duration::from_secs(30);

pub(super) struct Runner<'a> {
    args: &'a WatchRunArgs,
    /// The processes of the latest run.
    latest: Option<Descendants>,
    is_running: bool,
}

impl<'a> Runner<'a> {
    pub(super) fn new(args: &'a WatchRunArgs) -> Self {
        Self {
            args,
            latest: None,
            is_running: false,
        }
    }

    /// Returns only if the program has never started, and cannot. Call [`Self::stop`] afterwards.
    pub(super) async fn deliver(
        &mut self,
        mut states: watch::Receiver<Option<State>>,
    ) -> anyhow::Error {
        let program = self.args.command[0].display();
        let mut applied = None;
        let mut delay = RETRY_MIN;
        loop {
            let is_new = |state: &Option<State>| state.is_some() && *state != applied;
            let state = tokio::select! {
                state = states.wait_for(is_new) => state.map(|it| it.clone()),
                never = self.reap() => match never {},
            };
            let Ok(Some(state)) = state else {
                return anyhow::anyhow!("the watch has ended");
            };
            let failure = match self.run(&state).await {
                Ok(Ok(())) => {
                    applied = Some(state);
                    delay = RETRY_MIN;
                    continue;
                }
                Ok(Err(failure)) => failure,
                Err(error) if self.latest.is_none() && is_permanent(&error) => {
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
    pub(super) async fn stop(&mut self) {
        let Some(run) = self.latest.as_mut().filter(|_| self.is_running) else {
            return;
        };
        run.signal_group(Signal::TERM);
        // A stopped process would not act on SIGTERM.
        run.signal_group(Signal::CONT);
        run.terminate_other_groups();
        if timeout(STOP_WAIT, run.jobs_ended()).await.is_err() {
            kill(run).await;
        }
        self.is_running = false;
    }

    /// Like [`Self::stop`], without a grace period.
    pub(super) async fn kill(&mut self) {
        if let Some(run) = self.latest.as_mut().filter(|_| self.is_running) {
            kill(run).await;
        }
        self.is_running = false;
    }

    /// The outer error says why the command has not started, and the inner one why it has failed.
    async fn run(&mut self, state: &State) -> io::Result<Result<(), String>> {
        let args = self.args;
        let node = state.local_node.as_ref();
        let (run, child) = Descendants::spawn(
            Command::new(&args.command[0])
                .args(&args.command[1..])
                .envs(node.map(|it| ("CONVOKE_NODE_NAME", it)))
                .stdin(Stdio::piped())
                .process_group(0),
        )?;
        let run = self.latest.insert(run);
        self.is_running = true;
        let limit = args.timeout.unwrap_or(Duration::MAX);
        let failure = tokio::select! {
            biased;
            status = run.leader_exited() => {
                self.is_running = false;
                return Ok(status.success().ok_or_else(|| status.to_string()));
            }
            () = sleep(limit) => format!("it was ended after --timeout {}", show_duration(limit)),
            Err(error) = feed(child.stdin, &state.json) => format!("cannot write its input: {error}"),
            never = report_slow(args) => match never {},
        };
        self.stop().await;
        Ok(Err(failure))
    }

    /// This process adopts the daemons of finished runs. One that has ended must not stay as a zombie.
    async fn reap(&mut self) -> ! {
        if let Some(run) = &mut self.latest {
            run.ended().await;
        }
        pending().await
    }
}

/// Kills all processes but daemons, and waits until they have ended.
pub(super) async fn kill(processes: &mut Descendants) {
    processes.kill();
    if timeout(KILL_WAIT, processes.jobs_ended()).await.is_err() {
        report_problem("a process of the command cannot be killed: run the watch as its user");
    }
}

async fn feed(stdin: Option<std::process::ChildStdin>, json: &[u8]) -> io::Result<()> {
    let mut stdin = ChildStdin::from_std(stdin.expect("the input is a pipe"))?;
    // A command need not read its input.
    let _ = stdin.write_all(json).await;
    Ok(())
}

async fn report_slow(args: &WatchRunArgs) -> ! {
    let program = args.command[0].display();
    let advice = match args.timeout {
        Some(_) => "",
        None => ": end it, or start the watch with --timeout",
    };
    let mut age = SLOW;
    sleep(age).await;
    loop {
        let time = show_duration(age);
        report_problem(&format!(
            "{program} still runs after {time}, and later changes wait for it{advice}"
        ));
        sleep(age).await;
        age *= 2;
    }
}

fn is_permanent(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied
    )
}
