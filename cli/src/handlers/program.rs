//! Runs a handler's program once, in its own process group.

use std::fmt;
use std::process::Stdio;
use std::str::FromStr;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{self, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::Command;
use tokio::time::timeout;

/// How much of the standard error is kept for the report of a failure.
const STDERR_BYTES_MAX: usize = 512;
/// How long output is still read after the exit. A background process may keep the pipes open.
const OUTPUT_LINGER: Duration = Duration::from_millis(100);

/// A program and its arguments, split like a shell line but with no expansion.
#[derive(Clone, Debug)]
pub(crate) struct Program {
    text: String,
    words: Vec<String>,
}

/// What one run is given.
pub(super) struct Input {
    pub(super) environment: Vec<(&'static str, String)>,
    pub(super) stdin: Vec<u8>,
    /// Output is cut to one byte more than this, so that the excess is noticed.
    pub(super) output_bytes_max: usize,
}

impl Program {
    /// Returns the standard output, or why the run failed. At the time limit, or when the future is
    /// dropped, the program and its children are killed.
    pub(super) async fn run(&self, input: &Input, limit: Duration) -> Result<Vec<u8>, String> {
        let mut command = Command::new(&self.words[0]);
        command
            .args(&self.words[1..])
            .envs(input.environment.iter().cloned())
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .process_group(0);
        let spawned = command.spawn();
        let mut child =
            spawned.map_err(|error| format!("cannot run {}: {error}", self.words[0]))?;
        let mut group = Group(child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)));
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let (stdin, out, err) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
        let feed = async {
            // A program need not read its input.
            let _ = stdin?.write_all(&input.stdin).await;
            Some(())
        };
        let mut pipes = Box::pin(async {
            let out = keep_start(out, input.output_bytes_max + 1, &mut stdout);
            tokio::join!(feed, out, keep_start(err, STDERR_BYTES_MAX, &mut stderr))
        });
        let exit = async {
            tokio::select! {
                _ = &mut pipes => (child.wait().await, true),
                status = child.wait() => (status, false),
            }
        };
        let exited = timeout(limit, exit).await;
        let (status, is_read) = exited.map_err(|_| format!("killed after {limit:.1?}"))?;
        group.0 = None;
        if !is_read {
            let _ = timeout(OUTPUT_LINGER, &mut pipes).await;
        }
        drop(pipes);
        match (status, String::from_utf8_lossy(&stderr).trim()) {
            (Ok(status), _) if status.success() => Ok(stdout),
            (Ok(status), "") => Err(status.to_string()),
            (Ok(status), stderr) => Err(format!("{status}: {stderr}")),
            (Err(error), _) => Err(error.to_string()),
        }
    }
}

/// Reads a pipe to its end, and keeps the first `limit` bytes.
async fn keep_start(
    pipe: Option<impl AsyncRead + Unpin>,
    limit: usize,
    kept: &mut Vec<u8>,
) -> Option<u64> {
    let mut start = pipe?.take(limit as u64);
    while start.read_buf(kept).await.ok()? > 0 {}
    io::copy(start.get_mut(), &mut io::sink()).await.ok()
}

/// Kills a process group whose leader has not been reaped.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // An error means that the group has ended.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

impl FromStr for Program {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words = shlex::split(text).ok_or("the command has an unclosed quote")?;
        if words.first().is_none_or(String::is_empty) {
            return Err("the command is empty".into());
        }
        let text = text.trim().to_owned();
        Ok(Self { text, words })
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
