//! Usage errors: suggestions for a subcommand that was typed without its group, such as
//! `convoke status`, or under its name in Serf or Consul, and safe quoting of the arguments.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue};
use clap::{Command, CommandFactory, Error};

use super::Cli;
use crate::host::logging;
use crate::text::escape;

/// Commands of Serf and Consul, and common synonyms, with their equivalents.
const EQUIVALENTS: &[(&str, &[&str])] = &[
    ("agent", &["start"]),
    ("catalog", &["members"]),
    ("exec", &["query"]),
    ("info", &["cluster status"]),
    ("keygen", &["secret generate"]),
    ("keyring", &["secret rotate", "credentials"]),
    ("keys", &["secret rotate", "credentials"]),
    ("kv del", &["kv delete"]),
    ("kv export", &["kv list --json"]),
    ("kv set", &["kv put"]),
    ("leave", &["stop", "cluster leave"]),
    ("lock", &["lead"]),
    ("operator", &["cluster status"]),
    ("reachability", &["diagnose --all"]),
    ("rtt", &["members"]),
    ("snapshot", &["kv list --json", "kv import"]),
    ("tls", &["ca"]),
    ("validate", &["config check"]),
    ("version", &["--version"]),
    ("watch", &["monitor", "kv watch"]),
];

/// What to do instead of `reload`, which is a signal and not a command.
const RELOAD: &str = "to reload the configuration, send SIGHUP to the agent: run \
    `systemctl reload convoke`, or `kill -HUP PID` without systemd";

/// Replaces clap's spelling-based suggestion when the unknown subcommand has an equivalent, or a
/// group has a subcommand of exactly that name. `arguments` are those after the program's name.
pub(crate) fn suggest_command(
    mut error: Error,
    arguments: impl Iterator<Item = OsString>,
) -> Error {
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if typed == "reload" {
        error.remove(ContextKind::SuggestedSubcommand);
        let tips = ContextValue::StyledStrs(vec![RELOAD.into()]);
        error.insert(ContextKind::Suggested, tips);
        return error;
    }
    let cli = Cli::command();
    let mut before = arguments.take_while(|argument| argument != typed.as_str());
    let group = before.find_map(|argument| cli.find_subcommand(argument));
    let line = group.map_or(typed.clone(), |group| in_group(group, typed));
    let commands: Vec<_> = match EQUIVALENTS.iter().find(|(foreign, _)| *foreign == line) {
        Some((_, commands)) => commands.iter().map(ToString::to_string).collect(),
        None => cli
            .get_subcommands()
            .filter(|group| group.find_subcommand(typed).is_some())
            .map(|group| in_group(group, typed))
            .collect(),
    };
    if !commands.is_empty() {
        error.insert(
            ContextKind::SuggestedSubcommand,
            ContextValue::Strings(commands),
        );
    }
    error
}

fn in_group(group: &Command, subcommand: &str) -> String {
    format!("{} {subcommand}", group.get_name())
}

/// Prints clap's error, without colours if an argument in it had to be escaped or shortened.
pub(crate) fn print_usage_error(mut error: Error) {
    let unsafe_values = error.context().filter_map(|(kind, value)| match value {
        ContextValue::String(text) if escape::message(text) != *text => {
            Some((kind, ContextValue::String(escape::message(text))))
        }
        _ => None,
    });
    let replacements: Vec<_> = unsafe_values.collect();
    if replacements.is_empty() && !logging::is_journal() {
        // If stderr is closed, the write error cannot be reported anywhere.
        return drop(error.print());
    }
    for (kind, value) in replacements {
        error.insert(kind, value);
        // Remove clap's tips, which repeat the argument unescaped.
        error.remove(ContextKind::Suggested);
    }
    logging::print_failure(&error.render().to_string());
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use clap::error::ErrorKind;

    use super::*;

    fn error(line: &str) -> Option<Error> {
        let error = Cli::try_parse_from(["convoke"].into_iter().chain(line.split(' '))).err()?;
        Some(suggest_command(error, line.split(' ').map(Into::into)))
    }

    #[test]
    fn the_commands_of_serf_and_consul_suggest_existing_ones() {
        for (foreign, commands) in EQUIVALENTS {
            let text = error(&format!("--node a {foreign} x")).unwrap().to_string();
            for command in *commands {
                assert!(text.contains(&format!("'{command}'")), "{text}");
                let kind = error(command).map(|error| error.kind());
                let unknown = [ErrorKind::InvalidSubcommand, ErrorKind::UnknownArgument];
                assert!(
                    kind.is_none_or(|kind| !unknown.contains(&kind)),
                    "{command}"
                );
            }
        }
        let text = error("force-leave a").unwrap().to_string();
        assert!(text.contains("'cluster force-leave'"), "{text}");
    }
}
