//! Runs a program once, for a handler, a check or discovery, under a
//! [supervisor](super::supervisor).

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::str::FromStr;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use convoke::shortage::Shortage;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::net::UnixStream;
use tokio::process::Command;

use super::supervisor::{self, Job, Progress};

/// The most supervisors that wait for another job.
const IDLE_MAX: usize = 4;

/// Their sockets, the latest last. They belong to no runtime.
static IDLE: Mutex<VecDeque<std::os::unix::net::UnixStream>> = Mutex::new(VecDeque::new());

/// A program and its arguments, split like a shell line but with no expansion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Program {
    text: String,
    words: Vec<String>,
}

/// What one run is given.
pub(crate) struct Input {
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) stdin: Vec<u8>,
    /// Output is cut to one byte more than this, so that the excess is noticed.
    pub(crate) output_bytes_max: usize,
    /// Whether exceeding `output_bytes_max` kills the program at once.
    pub(crate) ends_at_output_limit: bool,
    /// Whether the report of a failure quotes the standard output if the standard error is empty.
    pub(crate) quotes_stdout: bool,
    pub(crate) timeout: Duration,
    pub(crate) is_detached: bool,
}

/// Why an [attempt](Program::attempt) has failed.
pub(crate) enum Failure {
    /// The program has not started, and another attempt may succeed.
    Temporary(String),
    /// It may have run, or can never run.
    Final(String),
}

impl Program {
    /// A script for `/bin/sh`.
    pub(crate) fn shell(script: &str) -> Self {
        Self {
            text: script.to_owned(),
            words: ["/bin/sh", "-c", script].map(Into::into).into(),
        }
    }

    /// The first word.
    pub(crate) fn name(&self) -> &str {
        &self.words[0]
    }

    /// A warning if the command has an unquoted `&&`, `|` or `;`, which only a shell understands.
    pub(crate) fn shell_warning(&self) -> Option<String> {
        if *self == Self::shell(&self.text) {
            return None;
        }
        let (mut characters, mut quote) = (self.text.chars().peekable(), None);
        let operator = loop {
            match (characters.next()?, quote) {
                ('\\', None | Some('"')) => _ = characters.next(),
                (mark @ ('"' | '\''), None) => quote = Some(mark),
                (mark, Some(open)) if mark == open => quote = None,
                ('&', None) if characters.peek() == Some(&'&') => break "&&",
                ('|', None) if characters.peek() == Some(&'|') => break "||",
                ('|', None) => break "|",
                (';', None) => break ";",
                _ => {}
            }
        };
        Some(format!(
            "no shell is involved, so {} gets `{operator}` and what follows as arguments: write \
             sh -c '...' to use a shell, or quote the `{operator}`",
            convoke::excerpt::quoted(self.name())
        ))
    }

    /// Runs the program, and returns its standard output or why it failed. The program and its
    /// descendants are killed at the time limit. Unless the run is detached, they are also killed
    /// when the future is dropped or this process ends.
    pub(crate) async fn run(&self, input: Input, started: impl Fn()) -> Result<Vec<u8>, String> {
        let outcome = self.attempt(input, started).await;
        outcome.map_err(|(Failure::Temporary(reason) | Failure::Final(reason))| reason)
    }

    /// Like [`Self::run`], for a caller that tries again after a shortage.
    pub(crate) async fn attempt(
        &self,
        input: Input,
        started: impl Fn(),
    ) -> Result<Vec<u8>, Failure> {
        let job = Job {
            words: self.words.clone(),
            environment: input.environment,
            stdin: input.stdin,
            output_bytes_max: input.output_bytes_max,
            ends_at_output_limit: input.ends_at_output_limit,
            quotes_stdout: input.quotes_stdout,
            runner: std::process::id(),
            timeout: input.timeout,
            is_detached: input.is_detached,
        };
        while !job.is_detached
            && let Some(socket) = take_idle()
        {
            match assign(socket, &job, &started).await {
                // It has given up waiting, or has met a shortage that the new one will report.
                Err(Failure::Temporary(_)) => {}
                outcome => return outcome,
            }
        }
        let socket = start_supervisor(job.is_detached).map_err(|error| {
            let reason = format!("cannot start its supervisor process: {error}");
            if Shortage::of(&error).is_some() {
                Failure::Temporary(reason)
            } else {
                Failure::Final(reason)
            }
        })?;
        assign(socket, &job, &started).await
    }
}

/// The supervisor that has waited least, so that the others can end.
fn take_idle() -> Option<UnixStream> {
    let mut idle = IDLE.lock().unwrap_or_else(PoisonError::into_inner);
    UnixStream::from_std(idle.pop_back()?).ok()
}

/// A supervisor ends when its socket is dropped.
fn keep_idle(socket: UnixStream) {
    let mut idle = IDLE.lock().unwrap_or_else(PoisonError::into_inner);
    idle.extend(socket.into_std());
    if idle.len() > IDLE_MAX {
        idle.pop_front();
    }
}

/// Sends a job, and reads the supervisor's reports up to the outcome.
async fn assign(mut socket: UnixStream, job: &Job, started: impl Fn()) -> Result<Vec<u8>, Failure> {
    // A supervisor starts nothing until it has the whole job.
    supervisor::send(&mut socket, job).await.map_err(|error| {
        Failure::Temporary(format!("cannot reach its supervisor process: {error}"))
    })?;
    let mut group = None;
    let mut is_accepted = false;
    let error = loop {
        match supervisor::receive(&mut socket).await {
            Ok(Progress::Accepted) => is_accepted = true,
            Ok(Progress::Postponed(reason)) => return Err(Failure::Temporary(reason)),
            Ok(Progress::Started(leader)) => {
                group = Pid::from_raw(leader);
                started();
            }
            Ok(Progress::Finished(outcome)) => return outcome.map_err(Failure::Final),
            Ok(Progress::Vacated(outcome)) => {
                keep_idle(socket);
                return outcome.map_err(Failure::Final);
            }
            Err(error) => break error,
        }
    };
    if let Some(leader) = group {
        // An error means that the group has ended.
        let _ = kill_process_group(leader, Signal::KILL);
    }
    let reason = "its supervisor process ended unexpectedly".into();
    match error.kind() {
        // After any other error, a report may be unread.
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset if !is_accepted => {
            Err(Failure::Temporary(reason))
        }
        _ => Err(Failure::Final(reason)),
    }
}

/// Starts a supervisor and returns the socket to it. Tokio reaps the process when it ends.
fn start_supervisor(is_detached: bool) -> io::Result<UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    // A detached handler may fail after its runner has ended. The supervisor then reports the
    // failure on the inherited stderr.
    let stderr = if is_detached {
        Stdio::inherit()
    } else {
        Stdio::null()
    };
    Command::new(this_program()?)
        // `pkill -9 -f convoke` must not match the supervisor, or nothing would end the handler.
        .arg0("supervisor")
        .arg(supervisor::ARGUMENT)
        .env_remove("NOTIFY_SOCKET")
        .stdin(lifeline()?)
        .stdout(OwnedFd::from(theirs.into_std()?))
        .stderr(stderr)
        .process_group(0)
        .spawn()?;
    Ok(ours)
}

/// The path of this executable. Prefers the link in `/proc`, which still leads to this version
/// after an upgrade has replaced the file.
pub(crate) fn this_program() -> io::Result<PathBuf> {
    match Path::new("/proc/self/exe") {
        link if link.exists() => Ok(link.into()),
        _ => std::env::current_exe(),
    }
}

/// A pipe that the kernel closes when this process ends, however it ends.
fn lifeline() -> io::Result<PipeReader> {
    static PIPE: OnceLock<(PipeReader, PipeWriter)> = OnceLock::new();
    let (reader, _) = match PIPE.get() {
        Some(pipe) => pipe,
        None => {
            let pipe = io::pipe()?;
            PIPE.get_or_init(|| pipe)
        }
    };
    reader.try_clone()
}

impl FromStr for Program {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim().to_owned();
        let words = shlex::split(&text).ok_or("the command has an unclosed quote")?;
        let name = words.first().filter(|name| !name.is_empty());
        let name = name.ok_or("the command is empty")?;
        // Logs have the first word, so it must be no more than a program.
        let is_assignment = name.split('/').next().is_some_and(|it| it.contains('='));
        if text.starts_with(['"', '\'']) && (is_assignment || has_arguments(name)) {
            return Err(
                "the quotes make the whole command the name of a program: remove them".into(),
            );
        }
        if is_assignment {
            return Err("no shell is involved, so a command cannot begin with NAME=VALUE: put `env` before it".into());
        }
        Ok(Self { text, words })
    }
}

/// Whether a word with spaces is a program with arguments, rather than a path.
fn has_arguments(word: &str) -> bool {
    let is_program = |first: &str| !first.contains('/') || Path::new(first).is_file();
    let first = word.split_once(' ').map(|(first, _)| first);
    (first.is_some_and(is_program) || word.contains(" -")) && !Path::new(word).is_file()
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unquoted_shell_operator_gets_a_warning() {
        let warning = |text: &str| text.parse::<Program>().unwrap().shell_warning();
        for (text, operator) in [("a && b", "&&"), ("a|b", "|"), ("a 'x'; b", ";")] {
            assert!(warning(text).unwrap().contains(&format!("`{operator}`")));
        }
        for text in ["sh -c 'a && b'", r"find -exec a \;", r#"a "\"|" h?x&y"#] {
            assert_eq!(warning(text), None, "{text}");
        }
        assert_eq!(Program::shell("a | b").shell_warning(), None);
    }
}
