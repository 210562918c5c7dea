//! Usage errors: suggestions for a subcommand that was typed without its group, such as
//! `convoke status`, or under its name in Serf or Consul, and safe quoting of the arguments.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, CommandFactory, Error};

use super::{Cli, MemberArg};
use crate::host::logging;
use crate::text::{escape, shell};

/// Commands of Serf and Consul, and common synonyms, with their equivalents.
const EQUIVALENTS: &[(&str, &[&str])] = &[
    ("agent", &["start"]),
    ("catalog", &["services", "members"]),
    ("events", &["monitor"]),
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
];

/// Words for `force-leave`. By spelling, some are closer to `leave`, which takes out the local node.
const REMOVALS: &[&str] = &["evict", "forget", "kick", "remove-node", "remove-peer"];
/// Words that mean `force-leave` only after `cluster` or before a full node name, and else `delete`.
const DELETIONS: &[&str] = &["del", "delete", "drop", "remove", "rm"];

/// Options that are common elsewhere, with their equivalents in the commands that have these.
const OPTIONS: &[(&str, &str)] = &[("--format", "json"), ("--seed", "first-seed")];

/// Options whose values may hold a credential, so that errors must not repeat them.
const CONFIDENTIAL: &[&str] = &[
    "--check-command",
    "--check-header",
    "--check-http",
    "--check-tcp",
    "--exec",
    "--set",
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
    let arguments: Vec<_> = arguments.collect();
    if let Some(tip) = removal_tip(&error, &arguments) {
        return with_only_tip(error, tip);
    }
    if let Some(option) = equivalent_option(&error, &arguments) {
        error.remove(ContextKind::SuggestedArg);
        // Clap's usage line has the option that it would have suggested.
        error.remove(ContextKind::Usage);
        return with_only_tip(error, format!("use '--{option}'"));
    }
    let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if typed == "reload" {
        return with_only_tip(error, RELOAD.into());
    }
    let cli = Cli::command();
    let mut before = arguments
        .iter()
        .take_while(|argument| *argument != typed.as_str());
    let group = before.find_map(|argument| cli.find_subcommand(argument));
    // Clap's tip would seem to offer the very word that it has rejected.
    if group.is_some_and(|group| group.get_name() == "cluster")
        && cli.find_subcommand(typed).is_some()
    {
        let tip = format!("use 'convoke {typed}'");
        return with_only_tip(error, tip);
    }
    let line = group.map_or(typed.clone(), |group| in_group(group, typed));
    let typed = if DELETIONS.contains(&line.as_str()) {
        "delete"
    } else {
        typed
    };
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

fn with_only_tip(mut error: Error, tip: String) -> Error {
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(
        ContextKind::Suggested,
        ContextValue::StyledStrs(vec![tip.into()]),
    );
    error
}

/// The `force-leave` that a line such as `cluster remove NODE` or `cluster leave NODE` was meant to be.
fn removal_tip(error: &Error, arguments: &[OsString]) -> Option<String> {
    let rejected = error.get(ContextKind::InvalidSubcommand);
    let rejected = rejected.or(error.get(ContextKind::InvalidArg))?.to_string();
    let words = without_options(arguments);
    let command = words.trim_prefix(&["cluster"]);
    let (verb, nodes) = command.split_first()?;
    let is_about_nodes = words[0] == "cluster" || nodes.iter().any(|node| node.contains('@'));
    let is_removal = REMOVALS.contains(verb)
        || (DELETIONS.contains(verb) && is_about_nodes)
        || (*verb == "leave" && !nodes.is_empty());
    if !is_removal || !command.contains(&rejected.as_str()) {
        return None;
    }
    let are_names = nodes.iter().all(|node| node.parse::<MemberArg>().is_ok());
    let nodes: Vec<_> = if are_names && !nodes.is_empty() {
        nodes.iter().map(|node| shell::quoted(node)).collect()
    } else {
        vec!["NODE".into()]
    };
    let nodes = escape::message(&nodes.join(" "));
    Some(format!(
        "to remove another node permanently, run `convoke cluster force-leave {nodes}` on a member that has quorum"
    ))
}

/// The option of the typed command that does what the rejected one was meant to.
fn equivalent_option(error: &Error, arguments: &[OsString]) -> Option<&'static str> {
    let rejected = error.get(ContextKind::InvalidArg)?.to_string();
    let &(_, equivalent) = OPTIONS.iter().find(|(foreign, _)| *foreign == rejected)?;
    let cli = Cli::command();
    let command = without_options(arguments)
        .into_iter()
        .fold(&cli, |group, word| {
            group.find_subcommand(word).unwrap_or(group)
        });
    let exists = command
        .get_arguments()
        .any(|option| option.get_long() == Some(equivalent));
    exists.then_some(equivalent)
}

/// The arguments that are neither options nor the values of global options.
fn without_options(arguments: &[OsString]) -> Vec<&str> {
    let cli = Cli::command();
    let takes_value = |name| {
        let mut options = cli.get_arguments();
        options.any(|option| option.get_long() == Some(name) && option.get_action().takes_values())
    };
    let mut arguments = arguments
        .iter()
        .map(|word| word.to_str().unwrap_or_default());
    let mut words = Vec::new();
    while let Some(argument) = arguments.next() {
        if !argument.starts_with('-') {
            words.push(argument);
        } else if argument.strip_prefix("--").is_some_and(takes_value) {
            arguments.next();
        }
    }
    words
}

fn in_group(group: &Command, subcommand: &str) -> String {
    format!("{} {subcommand}", group.get_name())
}

/// Prints clap's error, without colours if an argument in it had to be escaped or shortened.
pub(crate) fn print_usage_error(mut error: Error) {
    let option = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let name = option.as_deref().and_then(|it| it.split(' ').next());
    if error.kind() == ErrorKind::ValueValidation
        && name.is_some_and(|it| CONFIDENTIAL.contains(&it))
    {
        let hidden = ContextValue::String("(hidden)".into());
        error.insert(ContextKind::InvalidValue, hidden);
    }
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

    use super::*;

    fn error(line: &str) -> Option<Error> {
        let error = Cli::try_parse_from(["convoke"].into_iter().chain(line.split(' '))).err()?;
        Some(suggest_command(error, line.split(' ').map(Into::into)))
    }

    #[test]
    fn attempts_to_remove_another_node_suggest_only_force_leave() {
        for (line, nodes) in [
            ("cluster remove b@h", "b@h"),
            ("cluster leave b@h", "b@h"),
            ("--node a cluster leave b@h c@h", "b@h c@h"),
            ("cluster leave --node a b", "b"),
            ("cluster delete --force b --node=a", "b"),
            ("leave b@h", "b@h"),
            ("remove b@h", "b@h"),
            ("cluster remove", "NODE"),
            ("cluster remove $(b)\x1b", "NODE"),
        ] {
            let text = error(line).unwrap().to_string();
            let command = format!("cluster force-leave {nodes}");
            assert!(text.contains(&format!("`convoke {command}`")), "{text}");
            assert_eq!(text.matches("tip:").count(), 1, "{text}");
            assert!(error(&command).is_none(), "{command}");
        }
        for line in ["kv remove k", "cluster leave --nod a", "leave --node a"] {
            let text = error(line).unwrap().to_string();
            assert!(!text.contains("force-leave"), "{text}");
        }
    }

    #[test]
    fn a_slip_gets_one_tip_for_what_was_meant() {
        for (line, meant) in [
            ("cluster members", "'convoke members'"),
            ("--node a cluster health", "'convoke health'"),
            ("events", "'monitor'"),
            ("delete db", "'kv delete'"),
            ("--node a@h rm db", "'kv delete'"),
            ("members --format json", "'--json'"),
            ("cluster status --format=json", "'--json'"),
            ("simulate crash --seed 7", "'--first-seed'"),
        ] {
            let text = error(line).unwrap().to_string();
            assert!(
                text.contains(meant) && !text.contains("force-leave"),
                "{text}"
            );
            assert_eq!(text.matches("tip:").count(), 1, "{text}");
        }
        let text = error("top --format json").unwrap().to_string();
        assert!(!text.contains("--json"), "{text}");
    }

    #[test]
    fn the_commands_of_serf_and_consul_suggest_existing_ones() {
        for (foreign, commands) in EQUIVALENTS {
            // With a node, `leave` means `force-leave`.
            let argument = if *foreign == "leave" { "" } else { " x" };
            let text = error(&format!("--node a {foreign}{argument}"))
                .unwrap()
                .to_string();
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
