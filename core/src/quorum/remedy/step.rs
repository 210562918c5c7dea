//! The steps that can lose data or split a cluster.
//!
//! A node cannot tell a dead member from one that is cut off, or the only copy of a key from an outdated
//! one. The operator can. So a step is never printed without its host, the caution under which it is
//! safe, and what it loses.

use std::fmt::{self, Display};
use std::path::Path;

use super::QUORUM;
use crate::model::name::NodeName;
use crate::model::setting_names::either;

/// The host of a step for the node that gives the advice.
pub const THIS_NODE: &str = "this node";
/// Room for the names in a `force-leave`. Errors and logs would cut a much longer command short.
const REMOVAL_BYTES_MAX: usize = 640;
/// Members that are gone may have successors, which this node has never met.
const NOWHERE_ELSE: &str = "and the cluster runs nowhere else";
const SAVES_THEM: &str = "and saves the old ones to a file";

/// A risky step. It displays as the end of a sentence: `ACTION on HOST, but only if CAUTION`.
#[derive(Clone, Copy, Debug)]
pub enum Step<'a> {
    /// Moves a node into another cluster, which replaces its keys.
    Join {
        /// The node that moves.
        on: &'a str,
        /// A node that is thought to be in that cluster. The caution asks the operator to confirm that.
        target: Option<&'a str>,
        /// How many keys the moving node stores, if that is known. It keeps its node-owned ones.
        keys: Option<u64>,
    },
    /// Merges the sides of a partition with a join.
    Reunite {
        /// A node of one side.
        on: &'a str,
        /// A node of the other.
        target: &'a str,
    },
    /// Turns discovery on, which merges this node's keys with those of its seeds.
    EnableDiscovery,
    /// Removes members.
    Remove {
        /// Empty if their names are not known.
        members: &'a [NodeName],
        /// Whether this node is known to have quorum, so that a vote checks the removal.
        has_quorum: bool,
    },
    /// Writes a copy of keys over those of the cluster.
    Import {
        /// The copy.
        source: Source<'a>,
        /// This node, if the command has to select it.
        node: Option<&'a NodeName>,
    },
    /// Gives stopped nodes an empty state.
    Erase {
        /// Their hosts.
        on: &'a str,
        /// The data directory, if it is known.
        dir: Option<&'a Path>,
    },
    /// Lowers a static quorum to this number of members, if it is known.
    LowerQuorum(Option<usize>),
}

/// Where the keys of an import are.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// In a backup.
    File(&'a Path),
    /// In the data directory of a stopped agent on this host.
    Agent {
        /// Its name.
        name: &'a NodeName,
        /// Its cluster's name.
        cluster: &'a str,
        /// The directory.
        dir: &'a Path,
    },
}

impl Step<'_> {
    /// Brings this node into a cluster whose members it does not know.
    pub const JOIN_A_MEMBER: Self = Self::Join {
        on: THIS_NODE,
        target: None,
        keys: None,
    };

    /// The step as a sentence of its own, without the final period: `If CAUTION, ACTION on HOST`.
    pub fn sentence(&self) -> String {
        format!(
            "If {}, {} on {}{}",
            self.caution(),
            self.action(),
            self.host(),
            self.remark()
        )
    }

    fn action(&self) -> String {
        match *self {
            Self::Join { target, .. } => join(target.unwrap_or("NODE")),
            Self::Reunite { target, .. } => join(target),
            Self::EnableDiscovery => enable_discovery().into(),
            Self::Remove {
                members,
                has_quorum,
            } => remove(members, has_quorum),
            Self::Import { source, node } => import(source, node),
            Self::Erase { dir: Some(dir), .. } => {
                format!("move aside everything in {}", dir.display())
            }
            Self::Erase { dir: None, .. } => "move aside everything in the data directory".into(),
            Self::LowerQuorum(Some(members)) => {
                let rule = either(
                    format!("\"static:{members}\""),
                    format!("QuorumRule::Static({members})"),
                );
                format!("set {QUORUM} to {rule}")
            }
            Self::LowerQuorum(None) => format!("lower {QUORUM}"),
        }
    }

    fn host(&self) -> &str {
        match self {
            Self::Join { on, .. } | Self::Reunite { on, .. } | Self::Erase { on, .. } => on,
            Self::EnableDiscovery | Self::Remove { .. } | Self::Import { .. } => THIS_NODE,
            Self::LowerQuorum(_) => "every running member",
        }
    }

    fn caution(&self) -> String {
        match *self {
            Self::Join { target, .. } => format!(
                "{} is in the cluster that you keep",
                target.unwrap_or(either("NODE", "the target"))
            ),
            Self::Reunite { .. } => "the network works again".into(),
            Self::EnableDiscovery => {
                "this node has joined the cluster of its seeds or has no keys".into()
            }
            Self::Remove {
                members,
                has_quorum: true,
            } => gone(members),
            Self::Remove {
                members,
                has_quorum: false,
            } => format!("{} {NOWHERE_ELSE}", gone(members)),
            Self::Import { .. } => "the cluster has never had these keys".into(),
            Self::Erase { .. } => "the keys and tags there can be given up".into(),
            Self::LowerQuorum(_) => format!("{} {NOWHERE_ELSE}", gone(&[])),
        }
    }

    /// A further sentence, with the period that precedes it.
    fn remark(&self) -> String {
        match *self {
            Self::Join { on, keys, .. } => replaced_keys(on, keys),
            Self::Remove {
                members: [_],
                has_quorum: false,
            } => ". That loses writes that only it had. If it carried on without this node, that \
                  splits the cluster, and later evicts it"
                .into(),
            Self::Remove {
                has_quorum: false, ..
            } => ". That loses writes that only they had. If they carried on without this node, \
                  that splits the cluster, and later evicts them"
                .into(),
            Self::Import { .. } => {
                ". The copy may be outdated: an import overwrites newer values, and restores deleted keys".into()
            }
            Self::Erase { .. } => {
                ". Keep the files, which may be the only copy of the keys, and put back any secret, \
                 token or certificate".into()
            }
            Self::LowerQuorum(_) => ". Do that on one side only, and restart its members".into(),
            Self::Reunite { .. } | Self::EnableDiscovery | Self::Remove { .. } => String::new(),
        }
    }
}

impl Display for Step<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} on {}, but only if {}{}",
            self.action(),
            self.host(),
            self.caution(),
            self.remark()
        )
    }
}

/// Quotes a word for the shell, if necessary.
pub fn quoted(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "=.,:_-/%+@".contains(c);
    if word.chars().all(plain) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// A node's name may begin with a hyphen.
pub(super) fn operands(words: &[&str]) -> String {
    let end_of_options = words
        .iter()
        .any(|word| word.starts_with('-'))
        .then_some(&"--");
    let words: Vec<_> = end_of_options
        .into_iter()
        .chain(words)
        .map(|word| quoted(word))
        .collect();
    words.join(" ")
}

pub(super) fn enable_discovery() -> &'static str {
    either(
        "run `convoke cluster discovery enable`",
        "call Node::set_discovery",
    )
}

fn gone(members: &[NodeName]) -> String {
    match members {
        [only] => format!("{only} is permanently gone"),
        _ => "the missing members are permanently gone".into(),
    }
}

fn replaced_keys(on: &str, keys: Option<u64>) -> String {
    match keys {
        Some(0) => format!(". That loses nothing, because {on} has no keys"),
        Some(keys) => format!(". That replaces {on}'s keys (up to {keys}), {SAVES_THEM}"),
        None => format!(". That replaces {on}'s keys, {SAVES_THEM}"),
    }
}

fn join(target: &str) -> String {
    let command = format!("run `convoke cluster join {}`", operands(&[target]));
    either(command, "call Node::join".into())
}

fn remove(members: &[NodeName], has_quorum: bool) -> String {
    let (verb, method) = if has_quorum {
        ("force-leave", "remove_member")
    } else {
        (
            "force-leave --without-quorum",
            "remove_member_without_quorum",
        )
    };
    let mut bytes = 0;
    let fits = |name: &&str| {
        bytes += name.len() + 1;
        bytes <= REMOVAL_BYTES_MAX
    };
    let named: Vec<_> = members
        .iter()
        .map(NodeName::as_str)
        .take_while(fits)
        .collect();
    let command = |names| format!("run `convoke cluster {verb} {}`", operands(names));
    let for_agent = match (named.len(), members.len() - named.len()) {
        (0, _) => format!("{} with all of their names", command(&["NODE"])),
        (_, 0) => command(&named),
        (_, more) => format!("{} with the other {more} added", command(&named)),
    };
    let each = if members.len() == 1 { "" } else { " for each" };
    either(for_agent, format!("call Node::{method}{each}"))
}

fn import(source: Source<'_>, node: Option<&NodeName>) -> String {
    let select = |node: &NodeName| format!("convoke --node {}", quoted(node.as_str()));
    let program = node.map_or("convoke".into(), select);
    match source {
        Source::File(file) => {
            let file = quoted(&file.to_string_lossy());
            either(
                format!("run `{program} kv import {file}`"),
                format!("write the entries of {file} again"),
            )
        }
        Source::Agent { name, cluster, dir } => {
            let agent = select(name);
            let name = quoted(name.as_str());
            let cluster = quoted(cluster);
            let dir = dir.to_string_lossy();
            let moved = quoted(&format!("{dir}.old"));
            let dir = quoted(&dir);
            // The host's file has the running node's ports, certificate, checks and handlers. The
            // listeners are also given as flags, because the environment may set them.
            let for_agent = format!(
                "start the old node with `convoke start --config /dev/null --node-name {name} \
                 --cluster-name={cluster} --data-dir {dir} --listen 127.0.0.1:0 --discovery manual \
                 --rpc-listen 127.0.0.1:0 --http-listen off --set dns.listen=off`, run \
                 `{agent} kv list --json --stale > keys.json`, stop the old node, and run \
                 `mv {dir} {moved}` and `{program} kv import keys.json`"
            );
            let for_library = format!(
                "list the keys with a node named {name} on {dir}, move that directory away, and \
                 write the keys again"
            );
            either(for_agent, for_library)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operand_is_neither_an_option_nor_shell_syntax() {
        assert_eq!(operands(&["a@h", "b@h"]), "a@h b@h");
        assert_eq!(operands(&["[::1]:4370", "-b@h"]), "-- '[::1]:4370' -b@h");
    }
}
