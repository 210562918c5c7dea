//! An event handler as it is configured, and the limits of its runs.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::host::supervision::Program;
use crate::model::{EventFilter, serf_events};
use crate::text::shell;

const DETACHED: &str = "detached:";
const SERF: &str = "serf:";

/// `[detached:][serf:][FILTER=]COMMAND`.
#[derive(Clone, Debug)]
pub(crate) struct Handler {
    pub(crate) filter: EventFilter,
    pub(crate) program: Program,
    /// Whether a run continues after the process that started it has ended.
    pub(crate) is_detached: bool,
    pub(crate) style: Style,
}

/// Whose conventions a handler follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Style {
    Convoke,
    /// Serf's conventions. Holds the filter as the user wrote it.
    Serf(String),
}

impl Handler {
    pub(crate) fn is_serf(&self) -> bool {
        self.style != Style::Convoke
    }

    /// The program without its arguments, which may hold credentials.
    pub(crate) fn name(&self) -> String {
        let words = shlex::split(&self.program.to_string()).unwrap_or_default();
        // A script may begin with assignments to variables.
        let program = words.into_iter().find(|word| !word.contains('='));
        (program.filter(|_| self.is_serf())).unwrap_or_else(|| self.program.name().to_owned())
    }

    /// The handler as it is configured, without its arguments.
    pub(super) fn redacted(&self) -> String {
        self.prefix() + &redacted(&self.name(), &self.program)
    }

    /// What precedes the command.
    fn prefix(&self) -> String {
        let detached = if self.is_detached { DETACHED } else { "" };
        match &self.style {
            Style::Convoke => format!("{detached}{}=", self.filter),
            Style::Serf(filter) => format!("{detached}{SERF}{filter}="),
        }
    }

    /// Parses a handler in Serf's style. As in Serf, the first `=` ends the filter.
    fn of_serf(text: &str, is_detached: bool) -> Result<Self, String> {
        let (filter, script) = text.split_once('=').unwrap_or(("", text));
        let filter = Some(filter.trim())
            .filter(|it| !it.is_empty())
            .unwrap_or("*");
        if script.trim().is_empty() {
            return Err("the command is empty".into());
        }
        // A filter with spaces is probably the start of a command, which an error must not quote.
        let explain = |reason| {
            if filter.split(',').any(|term| term.trim().contains(' ')) {
                "the text before the first `=` is not a filter: put `*=` before the command".into()
            } else {
                reason
            }
        };
        Ok(Self {
            filter: serf_events::filter(filter).map_err(explain)?,
            program: Program::shell(script.trim()),
            is_detached,
            style: Style::Serf(filter.to_owned()),
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// How long one run may take.
    pub(crate) timeout: Duration,
    /// Maximum number of programs that run at a time.
    pub(crate) concurrency: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            timeout: Duration::from_secs(30),
            concurrency: 8,
        }
    }
}

impl FromStr for Handler {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let detached = text.trim_start().strip_prefix(DETACHED);
        let text = detached.map_or(text, str::trim_start);
        if let Some(text) = text.trim_start().strip_prefix(SERF) {
            return Self::of_serf(text, detached.is_some());
        }
        let quoted = text
            .trim_start()
            .strip_prefix(['"', '\''])
            .unwrap_or_default();
        if quoted.starts_with(SERF) || quoted.starts_with(DETACHED) {
            return Err(
                "the quotes make the prefix a part of the program's name: remove them".into(),
            );
        }
        // In `/bin/notify --to=ops`, what precedes the `=` is not a filter.
        let is_filter = |prefix: &str| {
            !prefix.starts_with(['/', '.', '"', '\''])
                && !prefix.split(',').any(|term| term.trim().contains(' '))
        };
        let split = text.split_once('=').filter(|(prefix, _)| is_filter(prefix));
        let (filter, command) = split.unwrap_or(("*", text));
        Ok(Self {
            filter: filter.parse()?,
            program: command.parse()?,
            is_detached: detached.is_some(),
            style: Style::Convoke,
        })
    }
}

impl fmt::Display for Handler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.prefix(), self.program)
    }
}

/// A command that runs the program `name`, with a mark in place of everything else.
pub(super) fn redacted(name: &str, command: &Program) -> String {
    let text = command.to_string();
    if shlex::split(&text).is_some_and(|words| words == [name]) {
        text
    } else {
        format!("{} (hidden)", shell::quoted(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_is_optional_and_mistakes_are_named() {
        let read = |text: &str| text.parse::<Handler>().map(|handler| handler.to_string());
        for (text, expected) in [
            ("/bin/notify --to=ops", "*=/bin/notify --to=ops"),
            ("detached:user:up=x", "detached:user:up=x"),
            ("detached: /bin/x --y=z", "detached:*=/bin/x --y=z"),
            ("serf:a.sh | b", "serf:*=a.sh | b"),
            (
                "detached:serf:member-join,user:a=b=c",
                "detached:serf:member-join,user:a=b=c",
            ),
            ("user:detached=x", "user:detached=x"),
            ("notify --to=ops", "*=notify --to=ops"),
            (
                "user:a/b, member-failed = x 'y z'",
                "user:a/b,member_failed=x 'y z'",
            ),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected));
        }
        for (text, expected) in [
            ("member_faild=x", "member_failed"),
            ("user=", "empty"),
            ("serf:user= ", "empty"),
            ("serf:member_joined=x", "member-join"),
            ("user=x 'y", "quote"),
            ("call=x", "call:NAME"),
            ("user:=x", "name"),
        ] {
            assert!(read(text).unwrap_err().contains(expected), "{text}");
        }
    }
}
