//! Says whose advice a command has printed, if `--url` has selected the node.
//!
//! Typed as it is printed, a command would act on this host's node, which may be on another side of a
//! partition.

use std::fmt::Display;
use std::io::{self, Write};

use crate::args::{Cli, ClusterCommand, Command};
use crate::client::Channel;
use crate::config;
use crate::exit::{self, Code, Exit};
use crate::text::escape;

/// Ends output that may have advice from the node `name`.
pub(super) fn write(out: &mut dyn Write, channel: &Channel, name: impl Display) -> io::Result<()> {
    match channel {
        Channel::Local { .. } => Ok(()),
        Channel::Remote(_) => writeln!(out, "{}", text(name)),
    }
}

/// Ends an error that may have advice. With `CONVOKE_URL`, the next command reaches the same node.
pub(super) fn append(error: anyhow::Error, cli: &Cli) -> anyhow::Error {
    let Some(url) = &cli.remote.url else {
        return error;
    };
    let description = exit::describe(&error);
    if !may_advise(&error, &cli.command) || !has_remedy(&description) {
        return error;
    }
    let message = format!("{description}\n{}", text(escape::line(url)));
    Exit::error(exit::code(&error), message)
}

fn may_advise(error: &anyhow::Error, command: &Command) -> bool {
    let is_from_node = matches!(exit::code(error), Code::Refused | Code::Timeout)
        && !error.root_cause().is::<io::Error>();
    match (exit::problem(error), command) {
        (Some("removed"), _) => true,
        (Some("missing-token" | "wrong-token" | "read-only-token" | "service-token"), _)
        | (_, Command::Cluster(ClusterCommand::Status(_))) => false,
        (
            _,
            Command::Health(_) | Command::Cluster(_) | Command::Secret(_) | Command::Stop { .. },
        ) => is_from_node,
        _ => false,
    }
}

/// Whether a message has a step that acts on one host: a command, a setting, a restart, or the fix of a
/// diagnosis. Agents send their remedies as text.
fn has_remedy(message: &str) -> bool {
    let message = message.to_lowercase();
    ["`", "restart ", "check failed:"]
        .iter()
        .any(|sign| message.contains(sign))
        || config::paths().any(|key| message.contains(&format!("set {key}")))
}

fn text(node: impl Display) -> String {
    format!(
        "The remedies are for {node}: unless they name another host, run them on its host, or with \
         the same --url."
    )
}
