//! The top-level help, with the commands grouped by task. Clap can only list them in one section.

use std::fmt::Write as _;

use clap::error::ErrorKind;
use clap::{Command, CommandFactory as _, Error};

use super::Cli;

#[rustfmt::skip]
pub(super) const GROUPS: [(&str, &[&str]); 7] = [
    ("Membership", &["start", "stop", "cluster", "members", "maintenance"]),
    ("Monitoring and diagnosis", &["health", "top", "dashboard", "monitor", "why", "diagnose", "measure"]),
    ("Services and leaders", &["run", "services", "watch", "tags", "owner", "lead", "leader"]),
    ("Keys and messages", &["kv", "event", "query", "call"]),
    ("Configuration and security", &["config", "secret", "ca", "credentials"]),
    ("Trying it out", &["demo", "simulate"]),
    ("Help", &["help", "man", "completions"]),
];

/// If parsing the process's arguments has asked for help, returns that help with the groups. Only
/// then are they rendered, so that other commands start no slower.
pub(crate) fn with_grouped_help(error: Error) -> Error {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            grouped().try_get_matches().err().unwrap_or(error)
        }
        _ => error,
    }
}

fn grouped() -> Command {
    let cli = Cli::command();
    let listing = cli.clone().help_template("{subcommands}").render_help();
    let listing = listing.to_string();
    let lines = Vec::from_iter(listing.lines().filter(|line| !line.is_empty()));
    // A description that wraps continues on lines that are indented further.
    let entries = Vec::from_iter(lines.chunk_by(|_, next| next.starts_with("   ")));
    let heading = cli.get_styles().get_header();
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    for (title, names) in GROUPS {
        let _ = writeln!(template, "\n{heading}{title}:{heading:#}");
        for name in names {
            let is_named = |entry: &&&[&str]| entry[0].split_whitespace().next() == Some(name);
            for line in entries.iter().filter(is_named).copied().flatten() {
                let _ = writeln!(template, "{line}");
            }
        }
    }
    let _ = write!(
        template,
        "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    cli.help_template(template)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_listed_once_and_membership_comes_first() {
        let help = grouped().render_help().to_string();
        let start = "\n\nMembership:\n  start        Run a node in the foreground\n";
        assert_eq!(
            help.find(start),
            help.find("<COMMAND>").map(|at| at + 9),
            "{help}"
        );
        for command in Cli::command().get_subcommands() {
            let entry = format!("\n  {} ", command.get_name());
            assert_eq!(help.matches(&entry).count(), 1, "{entry}:\n{help}");
        }
        assert!(help.contains("--node <NAME>") && help.contains("Exit codes"));
    }
}
