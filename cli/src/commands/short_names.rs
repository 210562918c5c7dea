//! Helps with a *short name*: the host of a member, or the part of its name before the `@`.
//!
//! Such a word already means a node on loopback, or whichever node answers at a host. A command
//! therefore runs as it was typed. If it fails, its error repeats it with the member's full name.

use std::time::Duration;

use clap::Parser as _;
use convoke::Peer;
use convoke_core::NodeName;
use convoke_core::name::GOSSIP_PORT_BASE;
use serde::Deserialize;
use tokio::time::timeout;

use super::{Wanted, join, one_thread};
use crate::agent::conditions::name_some;
use crate::args::{Cli, ClusterCommand, Command, KvCommand, MemberArg};
use crate::client::{self, Channel};
use crate::exit::{self, Code, Exit};
use crate::model::DID_YOU_MEAN;
use crate::text::escape;
use crate::text::target::{Target, has_short_name, local_name};

/// How long a command that has already failed waits for the member list.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

/// The names that a short name may stand for.
#[derive(Debug, Default)]
pub(super) struct Names {
    current: Vec<NodeName>,
    reaped: Vec<NodeName>,
}

impl Names {
    pub(super) async fn of_members(node: &Channel) -> anyhow::Result<Self> {
        #[derive(Deserialize)]
        struct Named {
            name: NodeName,
        }
        let list = async |path: &str| {
            let members: Vec<Named> = node.get(path).await?;
            anyhow::Ok(
                members
                    .into_iter()
                    .map(|member| member.name)
                    .collect::<Vec<_>>(),
            )
        };
        Ok(Self {
            current: list("/v1/members").await?,
            reaped: list("/v1/members?forgotten=true").await?,
        })
    }

    /// The members that `word` is short for. Reaped ones count only if no other does. There are
    /// none if `word@127.0.0.1` is a member, because the word then means that one.
    pub(super) fn matching(&self, word: &str) -> Vec<NodeName> {
        let matches = &has_short_name(word);
        let mut found: Vec<_> = self.current.iter().filter(matches).cloned().collect();
        if found.is_empty() {
            found.extend(self.reaped.iter().filter(matches).cloned());
        }
        if local_name(word).is_ok_and(|local| found.contains(&local)) {
            found.clear();
        }
        found
    }
}

/// Adds the full names to the error of this process's command. The exit code stays.
pub(super) fn explain(error: anyhow::Error, cli: &Cli, wanted: &Wanted) -> anyhow::Error {
    // These pass on an exit code, or mean that stdout is closed.
    let is_silent = error.is::<exit::Status>() || error.is::<std::io::Error>();
    let has_short_names = !members(cli).is_empty() || !selector(cli).is_empty();
    if is_silent || !has_short_names || join::is_already_member(&error) {
        return error;
    }
    let Ok(runtime) = one_thread() else {
        return error;
    };
    let failure = Exit::new(exit::code(&error), exit::describe(&error));
    let hint =
        runtime.block_on(async { timeout(LOOKUP_TIMEOUT, hint(&failure, cli, wanted)).await });
    runtime.shutdown_background();
    let Ok(Some(hint)) = hint else {
        return error;
    };
    // The node's own guess would repeat the hint.
    let message = match failure.message.split_once(DID_YOU_MEAN) {
        Some((fact, _)) if !failure.message.contains('\n') => fact,
        _ => &failure.message,
    };
    Exit::error(failure.code, format!("{message}\n{hint}"))
}

async fn hint(failure: &Exit, cli: &Cli, wanted: &Wanted) -> Option<String> {
    let arguments = std::env::args_os().skip(1).map(|it| it.into_string().ok());
    let line = Line(arguments.collect::<Option<_>>()?);
    let Ok(node) = wanted.channel().await else {
        let mut words = selector(cli);
        let mut local = Names::default();
        local.current.extend(client::running_names().await);
        // `--node` accepts the first part of a name, and has its own error if that is ambiguous.
        words.retain(|word| local.current.iter().all(|name| name.local_part() != word));
        return line.hint(&words, &local, selector);
    };
    let mut words = members(cli);
    words.retain(|word| may_have_caused(failure, &cli.command, word));
    if words.is_empty() {
        return None;
    }
    line.hint(&words, &Names::of_members(&node).await.ok()?, members)
}

fn may_have_caused(failure: &Exit, command: &Command, word: &str) -> bool {
    match command {
        // A word that the error does not name has removed its member. Another must not take its place.
        Command::Cluster(ClusterCommand::ForceLeave { .. }) if failure.code != Code::Usage => {
            local_name(word).is_ok_and(|name| failure.message.contains(name.as_str()))
        }
        _ => true,
    }
}

/// The value of `--node`, if it is a short name.
fn selector(cli: &Cli) -> Vec<String> {
    let node = cli.local.node.iter();
    node.filter(|name| !name.contains('@')).cloned().collect()
}

/// The short names among the arguments that name members.
fn members(cli: &Cli) -> Vec<String> {
    let of_member = |member: &MemberArg| member.short().map(str::to_owned);
    match &cli.command {
        Command::Why(args) => of_member(&args.target).into_iter().collect(),
        Command::Call(args) => of_member(&args.target).into_iter().collect(),
        Command::Kv(KvCommand::Get { owner, .. } | KvCommand::List { owner, .. }) => {
            owner.iter().filter_map(of_member).collect()
        }
        Command::Cluster(ClusterCommand::ForceLeave { targets, .. }) => {
            targets.iter().filter_map(of_member).collect()
        }
        Command::Cluster(ClusterCommand::Join { targets, .. }) => {
            targets.iter().filter_map(of_target).collect()
        }
        Command::Maintenance(command) => command
            .target()
            .members
            .iter()
            .filter_map(of_member)
            .collect(),
        Command::Health(args) => args.members.iter().filter_map(of_member).collect(),
        Command::Diagnose(args) => args.target.iter().filter_map(of_target).collect(),
        _ => Vec::new(),
    }
}

fn of_target(target: &Target) -> Option<String> {
    match target {
        Target::Word(name) => Some(name.local_part().to_owned()),
        Target::Peer(Peer::Name(_)) | Target::NameAt(..) => None,
        _ => {
            let address = target.to_string();
            let host = address.strip_suffix(&format!(":{GOSSIP_PORT_BASE}"))?;
            Some(host.trim_matches(['[', ']']).to_owned())
        }
    }
}

/// Finds the short names in one role of a command line: [`selector`] or [`members`].
type Role = fn(&Cli) -> Vec<String>;

/// The arguments after the program's name.
#[derive(Clone, Debug)]
struct Line(Vec<String>);

impl Line {
    /// The command with full names, or the choices for the first word that is ambiguous.
    fn hint(mut self, words: &[String], names: &Names, role: Role) -> Option<String> {
        let mut is_changed = false;
        for word in words {
            match names.matching(word).as_slice() {
                [] => {}
                [name] => is_changed |= self.replace(word, name, role),
                several => {
                    let several = name_some(several);
                    return Some(format!(
                        "{word} matches several members, so use a full name: {several}"
                    ));
                }
            }
        }
        let command = shlex::try_join(self.0.iter().map(String::as_str)).ok()?;
        is_changed.then(|| format!("With the full name: convoke {}", escape::line(&command)))
    }

    /// Replaces one use of `word`. The same word may also be a key, a handler or a payload, so the
    /// parser decides between several uses.
    fn replace(&mut self, word: &str, name: &NodeName, role: Role) -> bool {
        let with_name = |(index, argument): (usize, &String)| {
            let argument = replace_value(argument, word, name)?;
            let mut line = self.clone();
            line.0[index] = argument;
            Some(line)
        };
        let mut lines: Vec<_> = self.0.iter().enumerate().filter_map(with_name).collect();
        if lines.len() > 1 {
            let before = self.count(role);
            lines.retain(|line| line.count(role).is_some_and(|after| Some(after) < before));
        }
        lines.pop().map(|line| *self = line).is_some()
    }

    fn count(&self, role: Role) -> Option<usize> {
        let arguments = self.0.iter().map(String::as_str);
        let cli = Cli::try_parse_from(["convoke"].into_iter().chain(arguments));
        Some(role(&cli.ok()?).len())
    }
}

/// Replaces `word` in an argument of the form `word`, `--flag=word` or `other,word`.
fn replace_value(argument: &str, word: &str, name: &NodeName) -> Option<String> {
    let mut start = 0;
    for part in argument.split(['=', ',']) {
        let end = start + part.len();
        if part.eq_ignore_ascii_case(word) {
            return Some(format!("{}{name}{}", &argument[..start], &argument[end..]));
        }
        start = end + 1;
    }
    None
}
