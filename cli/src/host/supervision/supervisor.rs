//! The process between a handler and its runner, which is the agent or `monitor --exec`.
//!
//! A runner that is killed cannot clean up, so each run has a supervisor: this program, started again
//! with [`ARGUMENT`]. It starts the handler, enforces the time limit and reports the outcome. Then it
//! keeps running until the handler's background jobs have ended, to discard their output and reap them.
//! After a run that has left nothing behind, it waits a while for another, because its own start costs more
//! than that of most handlers.
//!
//! The supervisor's standard output is a socket for each [`Job`] and its [`Progress`]. Closing the socket
//! early cancels the run. Its standard input is a pipe that closes when the runner's process ends.

use std::fs::File;
use std::future::pending;
use std::io::Read as _;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use convoke::shortage::Shortage;
use futures_util::future::{FusedFuture as _, FutureExt as _};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{self, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::net::unix::pipe;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::descendants::Descendants;
use super::relay::Relay;
use crate::host::logging;
use crate::text::escape;

/// The only argument of a supervisor. It is not a command for users.
pub(crate) const ARGUMENT: &str = "supervise-handler";
/// How much of the end of the standard error is kept for the report of a failure.
const STDERR_BYTES_MAX: usize = 1024;
/// How long output is still read after the program has exited. A background job may keep the pipes open.
const OUTPUT_LINGER: Duration = Duration::from_millis(100);
/// How long a supervisor waits for another job. It is longer than the default interval of a check.
const IDLE_MAX: Duration = Duration::from_secs(15);

/// One run of a program.
#[derive(Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) words: Vec<String>,
    /// Added to the supervisor's.
    pub(super) environment: Vec<(String, String)>,
    pub(super) stdin: Vec<u8>,
    /// Output is cut to one byte more than this, so that the excess is noticed.
    pub(super) output_bytes_max: usize,
    /// Whether exceeding `output_bytes_max` kills the program at once.
    pub(super) ends_at_output_limit: bool,
    /// Whether the report of a failure quotes the standard output if the standard error is empty.
    pub(super) quotes_stdout: bool,
    /// The process id of the runner.
    pub(super) runner: u32,
    pub(super) timeout: Duration,
    /// Whether the run continues without its runner. The time limit still applies.
    pub(super) is_detached: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Progress {
    /// The id of the program's process and process group.
    Started(i32),
    /// The standard output, or why the run failed.
    Finished(Result<Vec<u8>, String>),
    /// Comes first. A supervisor that ends without it has not started the program.
    Accepted,
    /// A shortage has kept the program from starting.
    Postponed(String),
    /// Replaces `Finished` if the run has left no process, so that the supervisor can take another job.
    Vacated(Result<Vec<u8>, String>),
}

/// Supervises runs, in a process that was started with [`ARGUMENT`].
pub(crate) fn main() -> anyhow::Result<()> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let supervised = (runtime.enable_all().build()).and_then(|it| it.block_on(supervise()));
    supervised.context("cannot supervise a handler (this command is internal)")
}

async fn supervise() -> io::Result<()> {
    super::unblock_signals()?;
    let socket = std::io::stdout().as_fd().try_clone_to_owned()?;
    let socket = std::os::unix::net::UnixStream::from(socket);
    socket.set_nonblocking(true)?;
    let mut runner = UnixStream::from_std(socket)?;
    let mut relay = Relay::listen()?;
    let job: Job = receive(&mut runner).await?;
    relay.runner = Some(job.runner);
    tokio::select! {
        biased;
        never = relay.run() => match never {},
        supervised = supervise_jobs(job, runner) => supervised,
    }
}

async fn supervise_jobs(mut job: Job, mut runner: UnixStream) -> io::Result<()> {
    while supervise_job(job, &mut runner).await? {
        match timeout(IDLE_MAX, receive(&mut runner)).await {
            Ok(Ok(next)) => job = next,
            // A runner whose job is not accepted starts another supervisor.
            _ => break,
        }
    }
    Ok(())
}

/// Returns whether the supervisor can take another job.
async fn supervise_job(mut job: Job, runner: &mut UnixStream) -> io::Result<bool> {
    let mut lifeline =
        pipe::Receiver::from_owned_fd(std::io::stdin().as_fd().try_clone_to_owned()?)?;
    let mut command = Command::new(&job.words[0]);
    command.args(&job.words[1..]).process_group(0);
    command
        .envs(std::mem::take(&mut job.environment))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    match send(runner, &Progress::Accepted).await {
        // A runner that is gone repeats nothing, and a detached run does not need it.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {}
        sent => sent?,
    }
    let (mut descendants, child) = match Descendants::spawn(&mut command) {
        Ok(spawned) => spawned,
        Err(error) => {
            let program = &job.words[0];
            let is_missing = error.kind() == io::ErrorKind::NotFound;
            let cause = is_missing.then(|| missing_interpreter(program)).flatten();
            let cause = cause.unwrap_or_else(|| error.to_string());
            let reason = format!("cannot run {program}: {cause}");
            let progress = if Shortage::of(&error).is_some() {
                Progress::Postponed(reason)
            } else {
                Progress::Finished(Err(reason))
            };
            return send(runner, &progress).await.map(|()| false);
        }
    };
    let mut output =
        Output::of(child, std::mem::take(&mut job.stdin)).inspect_err(|_| descendants.kill())?;
    // A runner that is gone is noticed below.
    let _ = send(runner, &Progress::Started(descendants.leader())).await;
    let outcome = tokio::select! {
        outcome = run(&job, &mut descendants, &mut output) => outcome,
        () = discard(runner), if !job.is_detached => {
            descendants.kill();
            Err("cancelled".into())
        }
    };
    // A detached run has the runner's standard error.
    if !job.is_detached && descendants.ended().now_or_never().is_some() {
        return Ok(send(runner, &Progress::Vacated(outcome)).await.is_ok());
    }
    let failure = outcome.as_ref().err().cloned();
    let is_reported = send(runner, &Progress::Finished(outcome)).await.is_ok();
    // After a failed send, the runner must not wait for the background jobs.
    let _ = runner.shutdown().await;
    if let Some(reason) = failure.filter(|_| !is_reported) {
        let program = &job.words[0];
        logging::print_warning(&format!(
            "convoke: the handler {program} failed: {reason}\n"
        ));
    }
    let jobs = async {
        tokio::select! {
            () = descendants.ended() => return,
            () = discard(&mut lifeline), if !job.is_detached => descendants.kill(),
        }
        descendants.ended().await;
    };
    tokio::join!(
        jobs,
        discard(&mut output.stdout),
        discard(&mut output.stderr)
    );
    Ok(false)
}

/// Explains why a script that exists was reported as not found. The system gives the same error for
/// a missing interpreter as for a missing script.
fn missing_interpreter(program: &str) -> Option<String> {
    let file = if program.contains('/') {
        File::open(program).ok()?
    } else {
        let path = std::env::var_os("PATH")?;
        std::env::split_paths(&path).find_map(|it| File::open(it.join(program)).ok())?
    };
    let mut start = Vec::new();
    file.take(256).read_to_end(&mut start).ok()?;
    let start = String::from_utf8_lossy(&start);
    let line = start.strip_prefix("#!")?.split('\n').next()?;
    Some(if line.ends_with('\r') {
        "its #! line ends with a carriage return: convert the file from CRLF to LF".into()
    } else {
        let interpreter = convoke::excerpt::quoted(line.split_whitespace().next()?);
        format!("its interpreter {interpreter} was not found")
    })
}

/// What ends the wait for a program.
enum Ending {
    Exited(ExitStatus),
    OutputLimit,
    TimeLimit,
}

/// Waits for the program to exit. Kills it at the time limit, and also at the output limit if the
/// job asks for that.
async fn run(
    job: &Job,
    descendants: &mut Descendants,
    output: &mut Output,
) -> Result<Vec<u8>, String> {
    let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
    let (limit, overflow) = (job.output_bytes_max, Notify::new());
    let read_stdout = async {
        keep_start(&mut output.stdout, limit + 1, &mut stdout).await;
        if stdout.len() > limit {
            overflow.notify_one();
        }
        discard(&mut output.stdout).await;
    };
    let reading = async {
        tokio::join!(
            read_stdout,
            keep_end(&mut output.stderr, STDERR_BYTES_MAX, &mut stderr),
        );
    };
    let mut reading = Box::pin(reading.fuse());
    let exit = async {
        tokio::select! {
            status = descendants.leader_exited() => Ending::Exited(status),
            () = overflow.notified(), if job.ends_at_output_limit => Ending::OutputLimit,
            never = async { (&mut reading).await; pending().await } => never,
        }
    };
    let ending = timeout(job.timeout, exit)
        .await
        .unwrap_or(Ending::TimeLimit);
    if !matches!(ending, Ending::Exited(_)) {
        descendants.kill();
    }
    if !reading.is_terminated() {
        let _ = timeout(OUTPUT_LINGER, &mut reading).await;
    }
    drop(reading);
    let mut reason = match ending {
        Ending::Exited(status) if status.success() => return Ok(stdout),
        Ending::Exited(status) => status.to_string(),
        Ending::OutputLimit => "killed".into(),
        Ending::TimeLimit => format!("killed after {:.1?}", job.timeout),
    };
    if stdout.len() > limit {
        reason = format!("{reason}; printed more than {limit} bytes");
    }
    if job.quotes_stdout && stderr.trim_ascii().is_empty() {
        stderr = stdout;
    }
    match String::from_utf8_lossy(&stderr).trim() {
        "" => Err(reason),
        stderr => Err(format!("{reason}: {}", without_arguments(stderr, job))),
    }
}

/// Hides the arguments that a program repeats in its error message, other than paths and the names of
/// long options. Of a script or a URL it may repeat only a part, so the values in those are hidden too.
fn without_arguments(message: &str, job: &Job) -> String {
    let values = job.words[1..]
        .iter()
        .map(|word| match word.strip_prefix("--") {
            Some(option) => option.split_once('=').map_or_default(|(_, value)| value),
            None => word,
        });
    let parts = job.words[1..].iter().flat_map(|word| embedded_values(word));
    escape::hide(
        message,
        values.chain(parts).filter(|it| !it.starts_with(['/', '.'])),
    )
}

/// The `VALUE` of each `NAME=VALUE` and `USER:VALUE@HOST` in an argument.
fn embedded_values(argument: &str) -> impl Iterator<Item = &str> {
    let parts = argument.split(|c: char| c.is_whitespace() || "?&;|()'\"".contains(c));
    parts.filter_map(|part| match part.split_once('=') {
        Some((_, value)) => Some(value),
        None => Some(part.rsplit_once('@')?.0.rsplit_once(':')?.1),
    })
}

struct Output {
    stdout: pipe::Receiver,
    stderr: pipe::Receiver,
}

impl Output {
    /// Takes the child's pipes, and writes its input in the background.
    fn of(child: Child, input: Vec<u8>) -> io::Result<Self> {
        fn piped(pipe: Option<impl Into<OwnedFd>>) -> OwnedFd {
            pipe.expect("the command has three pipes").into()
        }
        let mut stdin = pipe::Sender::from_owned_fd(piped(child.stdin))?;
        // A program need not read its input.
        tokio::spawn(async move { stdin.write_all(&input).await });
        Ok(Self {
            stdout: pipe::Receiver::from_owned_fd(piped(child.stdout))?,
            stderr: pipe::Receiver::from_owned_fd(piped(child.stderr))?,
        })
    }
}

/// Reads a pipe to its end, but no more than `limit` bytes.
async fn keep_start(pipe: &mut pipe::Receiver, limit: usize, kept: &mut Vec<u8>) {
    let mut start = pipe.take(limit as u64);
    while start.read_buf(kept).await.is_ok_and(|read| read > 0) {}
}

/// Reads a pipe to its end, and keeps the last `limit` bytes.
async fn keep_end(pipe: &mut pipe::Receiver, limit: usize, kept: &mut Vec<u8>) {
    kept.reserve(8 * limit);
    while pipe.read_buf(kept).await.is_ok_and(|read| read > 0) {
        kept.drain(..kept.len().saturating_sub(limit));
    }
}

/// Completes when the other end has closed.
async fn discard(input: &mut (impl AsyncRead + Unpin)) {
    let _ = io::copy(input, &mut io::sink()).await;
}

pub(crate) async fn send(socket: &mut UnixStream, message: &impl Serialize) -> io::Result<()> {
    let bytes = postcard::to_vec(message).map_err(io::Error::other)?;
    // One write, so that the failure of a short message leaves no length without a body.
    let length = (bytes.len() as u64).to_be_bytes();
    socket.write_all(&[&length, &bytes[..]].concat()).await
}

pub(crate) async fn receive<T: DeserializeOwned>(socket: &mut UnixStream) -> io::Result<T> {
    let (length, mut bytes) = (socket.read_u64().await?, Vec::new());
    socket.take(length).read_to_end(&mut bytes).await?;
    postcard::from_bytes(&bytes).map_err(io::Error::other)
}
