//! The program's exit codes, and the one place that maps errors to them.

use std::error::Error;
use std::fmt;
use std::io;
use std::process::ExitCode;

use convoke::shortage::Shortage;

use crate::config::ConfigError;
use crate::host::logging;
use crate::text::escape;

/// The exit codes. Scripts and service managers depend on these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Code {
    /// Refused or failed; the reason is on stderr.
    Refused = 1,
    /// The command line is invalid.
    Usage = 2,
    /// No node is running on this host, or the named node is not running.
    NoNode = 3,
    /// A wait timed out, or a write is unconfirmed but may have taken effect.
    Timeout = 4,
    /// Ctrl-C stopped the command before it finished.
    Interrupted = 130,
    /// The node has no address yet, or the host is short of a resource: starting again may help. Also a lookup
    /// that cannot tell whether its subject exists, and a write that has had no effect for now.
    Temporary = 75,
    /// The configuration or the environment is invalid: starting again will not help.
    Configuration = 78,
    /// The node was downed by `cluster.split_brain`, with `cluster.on_down = "exit"`.
    Downed = 79,
}

/// An error with its exit code. Errors of other types exit with [`Code::Refused`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    pub(crate) code: Code,
    /// What failed, why, and what to do.
    pub(crate) message: String,
    /// If this error is an API response, the last part of its RFC 9457 problem type, such as `malformed`.
    /// `permission-denied` is for a local node that this user may not reach.
    pub(crate) problem: Option<String>,
    /// The `cause` of that response.
    pub(crate) cause: Option<Box<str>>,
}

impl Exit {
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
            problem: None,
            cause: None,
        }
    }

    /// `failure` says what failed and why, without advice.
    pub(crate) fn of_shortage(shortage: Shortage, failure: impl fmt::Display) -> Self {
        Self::new(Code::Temporary, format!("{failure}: {}", shortage.remedy()))
    }

    /// As [`Exit::new`], wrapped in an [`anyhow::Error`].
    pub(crate) fn error(code: Code, message: impl Into<String>) -> anyhow::Error {
        Self::new(code, message).into()
    }
}

impl fmt::Display for Exit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for Exit {}

/// Gives [`Code::Temporary`] to an error whose cause is an [`io::Error`] in which `recognize` finds a shortage.
pub(crate) fn blame_shortage(
    error: anyhow::Error,
    recognize: fn(&io::Error) -> Option<Shortage>,
) -> anyhow::Error {
    let cause = error
        .chain()
        .find_map(|cause| cause.downcast_ref::<io::Error>());
    match cause.and_then(recognize) {
        Some(shortage) => Exit::of_shortage(shortage, describe(&error)).into(),
        None => error,
    }
}

/// Keeps [`Code::Refused`] for the problem type `absence`, and gives other failures [`Code::Temporary`].
/// A script then cannot take "cannot tell" for "there is none".
pub(crate) fn reserve_refusal(absence: &str, error: anyhow::Error) -> anyhow::Error {
    if code(&error) != Code::Refused || problem(&error) == Some(absence) || is_closed_pipe(&error) {
        return error;
    }
    temporary(&error)
}

/// The same failure with [`Code::Temporary`].
pub(crate) fn temporary(error: &anyhow::Error) -> anyhow::Error {
    with_code(Code::Temporary, error)
}

/// The same failure with another code.
pub(crate) fn with_code(code: Code, error: &anyhow::Error) -> anyhow::Error {
    let exit = Exit {
        problem: problem(error).map(Into::into),
        ..Exit::new(code, message(error))
    };
    exit.into()
}

/// The [`Exit::problem`] of an error.
pub(crate) fn problem(error: &anyhow::Error) -> Option<&str> {
    error.downcast_ref::<Exit>()?.problem.as_deref()
}

/// The exit code of another program, which is passed on without a message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Status(u8);

impl Status {
    pub(crate) fn result(code: u8) -> anyhow::Result<()> {
        match code {
            0 => Ok(()),
            _ => Err(Self(code).into()),
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "exit code {}", self.0)
    }
}

impl Error for Status {}

impl From<ConfigError> for Exit {
    fn from(error: ConfigError) -> Self {
        match error.shortage {
            Some(shortage) => Self::of_shortage(shortage, error),
            None => Self::new(Code::Configuration, error.to_string()),
        }
    }
}

/// Prints the error, if any, on stderr and returns the exit code. A closed stdout, as in `convoke
/// members | head`, is not an error.
pub(crate) fn report(result: anyhow::Result<()>) -> ExitCode {
    let Err(error) = result else {
        return ExitCode::SUCCESS;
    };
    if let Some(Status(code)) = error.downcast_ref() {
        return ExitCode::from(*code);
    }
    if is_closed_pipe(&error) {
        return ExitCode::SUCCESS;
    }
    logging::print_failure(&format!("convoke: {}\n", message(&error)));
    ExitCode::from(code(&error) as u8)
}

fn message(error: &anyhow::Error) -> String {
    if is_of_stdout(error) {
        format!("cannot write to stdout: {}", describe(error))
    } else {
        describe(error)
    }
}

/// Formats an error with its causes. Line breaks are kept only in a root cause that this program wrote.
/// Elsewhere they are escaped, because contexts and library errors quote file names and arguments.
pub(crate) fn describe(error: &anyhow::Error) -> String {
    let (root, text) = (error.root_cause(), error.root_cause().to_string());
    let is_report = root.is::<Exit>() || error.downcast_ref::<String>() == Some(&text);
    let mut causes: Vec<_> = error
        .chain()
        .map(|cause| escape::message(&cause.to_string()))
        .collect();
    if is_report {
        causes.pop();
        causes.push(text);
    }
    causes.join(": ")
}

pub(crate) fn code(error: &anyhow::Error) -> Code {
    error
        .chain()
        .find_map(|cause| cause.downcast_ref::<Exit>())
        .map_or(Code::Refused, |exit| exit.code)
}

/// Only a write to stdout returns a bare [`io::Error`]. All other I/O errors have context added.
fn is_of_stdout(error: &anyhow::Error) -> bool {
    error.is::<io::Error>() && error.chain().count() == 1
}

fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<io::Error>().map(io::Error::kind);
    kind == Some(io::ErrorKind::BrokenPipe) && is_of_stdout(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::Context as _;
    use rustix::io::Errno;

    #[test]
    fn an_exit_code_survives_added_context() {
        let error = Err::<(), _>(Exit::error(Code::Timeout, "too late"))
            .context("waiting")
            .unwrap_err();
        assert_eq!(code(&error), Code::Timeout);
        assert_eq!(format!("{error:#}"), "waiting: too late");
    }

    #[test]
    fn an_error_without_a_code_is_a_refusal() {
        assert_eq!(code(&anyhow::anyhow!("no")), Code::Refused);
    }

    #[test]
    fn a_shortage_is_recognized_by_the_cause_and_not_by_the_message() {
        let blamed = |error| code(&blame_shortage(error, Shortage::of));
        let failed =
            |number: Errno| anyhow::Error::from(io::Error::from(number)).context("cannot listen");
        assert_eq!(blamed(failed(Errno::MFILE)), Code::Temporary);
        assert_eq!(blamed(failed(Errno::TIMEDOUT)), Code::Refused);
        let quoting = format!("invalid value: {:#}", failed(Errno::MFILE));
        assert_eq!(
            blamed(Exit::error(Code::Configuration, quoting)),
            Code::Configuration
        );
    }

    #[test]
    fn only_a_closed_stdout_ends_quietly() {
        let closed = || io::Error::from(io::ErrorKind::BrokenPipe);
        assert!(is_closed_pipe(&closed().into()));
        let of_the_node = anyhow::Error::from(closed()).context("the node went away");
        let other: anyhow::Error = io::Error::from(io::ErrorKind::NotFound).into();
        assert!(!is_closed_pipe(&other));
        assert!(!is_closed_pipe(&of_the_node));
    }

    #[test]
    fn the_exit_codes_keep_their_numbers() {
        let codes = [
            Code::Refused,
            Code::Usage,
            Code::NoNode,
            Code::Timeout,
            Code::Temporary,
            Code::Configuration,
            Code::Downed,
            Code::Interrupted,
        ];
        assert_eq!(codes.map(|code| code as u8), [1, 2, 3, 4, 75, 78, 79, 130]);
    }
}
