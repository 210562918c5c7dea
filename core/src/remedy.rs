//! What to do about a lack of quorum or a hazard.
//!
//! Logs, errors and the agent's conditions all take their advice from here, so they cannot disagree.
//! The more [`Circumstances`] a caller knows, the more specific the advice is. With none, it holds
//! for every node.
//!
//! Every command runs as it is written. `NODE` stands in only where no name is known. A cause that
//! explains the others comes first.

use std::fmt::{self, Display};
use std::net::SocketAddr;

use crate::config::QuorumRule;
use crate::hazard::Hazard;
use crate::name::NodeName;
use crate::setting_names::{Setting, either};
use crate::voting::NoQuorum;

/// The most seeds in a `cluster join`, which tries them in order.
const JOIN_TARGETS_MAX: usize = 3;
/// Room for the names in a `force-leave`. Errors and logs would cut a much longer command short.
const REMOVAL_BYTES_MAX: usize = 640;
const QUORUM: Setting = Setting("cluster.quorum");

/// What is known about the node that needs the advice. The default knows nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Circumstances<'a> {
    /// The node's quorum rule.
    pub rule: Option<QuorumRule>,
    /// The state of its discovery.
    pub discovery: Option<Discovery>,
    /// The number of members that run, including the node.
    pub running: usize,
    /// The members that are declared failed.
    pub failed: &'a [NodeName],
    /// The voters that have reported a failing disk.
    pub unwritable: &'a [NodeName],
    /// The other nodes that discovery has found.
    pub seeds: &'a [String],
    /// A seed that runs, but with other credentials or another name.
    pub mismatched_seed: Option<SocketAddr>,
    /// The node's hazards.
    pub hazards: &'a [Hazard],
}

/// The state of a node's discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Discovery {
    /// The node has no strategy.
    Manual,
    /// An operator, a leave or a removal has turned it off.
    Disabled,
    /// It is running.
    Enabled,
}

impl Display for NoQuorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() {
            return self.observation(f);
        }
        f.write_str(&explain(self, &Circumstances::default()))
    }
}

impl Display for Hazard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.observation(f)?;
        if f.alternate() {
            return Ok(());
        }
        write!(f, ". {}", of_hazard(self, &Circumstances::default()))
    }
}

/// The observation, followed by its remedy. The wait of a first start needs none: it ends by itself,
/// or its observation names what it needs.
pub fn explain(wait: &NoQuorum, known: &Circumstances<'_>) -> String {
    if wait.is_first_start() {
        return format!("{wait:#}");
    }
    format!("{wait:#}. {}", of_wait(wait, known))
}

/// How to gain quorum.
pub fn of_wait(wait: &NoQuorum, known: &Circumstances<'_>) -> String {
    if let Some(cause) = known
        .hazards
        .iter()
        .find(|hazard| matches!(hazard, Hazard::ForeignKeys(_)))
    {
        return of_hazard(cause, known);
    }
    let unless_mismatched = |remedy| known.mismatched_seed.map_or(remedy, of_mismatched_seed);
    let of_missing = |what, names| format!("{}. {}", start(what, names), last_resort(names));
    match wait {
        NoQuorum::Removed => format!(
            "To rejoin, {}. To run it alone, restart it without discovery",
            rejoin(known)
        ),
        NoQuorum::Overloaded => "Check CPU and network saturation: quorum returns by itself".into(),
        NoQuorum::OnlySeed => unless_mismatched("Wait: the node then goes on by itself".into()),
        NoQuorum::Bootstrap { met, needed, .. } if met >= needed => unless_mismatched(format!(
            "Wait for the vote. If this lasts, test the paths with {}",
            diagnose(None::<&str>)
        )),
        NoQuorum::Bootstrap { seeds, .. } if !seeds.is_empty() => {
            unless_mismatched(start("seeds", seeds))
        }
        NoQuorum::Seeds(seeds) if !seeds.is_empty() => unless_mismatched(start("seeds", seeds)),
        NoQuorum::Bootstrap { .. } | NoQuorum::Seeds(_) | NoQuorum::JoinOnly => {
            unless_mismatched(find(known))
        }
        NoQuorum::Unconfirmed(names) if names.is_empty() => unless_mismatched(confirm(known)),
        NoQuorum::Unconfirmed(names) | NoQuorum::VotersUnreachable(names) => {
            unless_mismatched(of_missing("voters", names))
        }
        NoQuorum::NoVoterSet => unless_mismatched(of_missing("members", known.failed)),
        NoQuorum::TooFewMembers => unless_mismatched(match known.rule {
            Some(QuorumRule::Majority) => of_missing("members", known.failed),
            // A removal does not raise the number of running members.
            Some(QuorumRule::Static(_) | QuorumRule::None) => format!(
                "{}. If they are permanently gone, add new members, or {}",
                start("members", known.failed),
                lower_static_quorum(known.running)
            ),
            None => format!(
                "Start more members. If some are permanently gone, lower a static {QUORUM}, or \
                 under the majority rule {}, on this side only",
                remove_all(known.failed)
            ),
        }),
    }
}

/// How to end a hazard.
pub fn of_hazard(hazard: &Hazard, known: &Circumstances<'_>) -> String {
    match hazard {
        Hazard::TwoHistories(_) => format!(
            "Check {} and the work of your leaders, make each leader step down, and {} to prevent a repeat",
            either("`convoke kv conflicts`", "Kv::conflicts"),
            either(
                "set cluster.founder",
                "use Bootstrap::Founder on one node and Bootstrap::JoinOnly on the others"
            )
        ),
        // Both clusters report this, and only the operator knows which has the data. A join would move
        // only one node.
        Hazard::ForeignSeed(seed) => format!(
            "Remove {seed} from the seeds, or give each cluster its own {}. To make them one, stop \
             all nodes of the cluster whose keys you can give up, delete their data directories, \
             and start them again",
            Setting("cluster.name")
        ),
        Hazard::ForeignKeys(seed) => format!(
            "To give up this node's keys and take those of that cluster, {}. Or stop the node, and \
             start it with an empty data directory",
            either(
                format!("run `convoke cluster join {seed}`").as_str(),
                "call Node::join"
            )
        ),
        Hazard::NameInUse(_) => format!("Give each of the two its own {}", Setting("node.name")),
        Hazard::RulesDiffer(_) => format!(
            "Use the same {QUORUM} and {} on all members",
            Setting("cluster.split_brain")
        ),
        Hazard::StaticQuorum { .. } => format!(
            "Raise {QUORUM}, or set it to {}",
            either("\"majority\"", "QuorumRule::Majority")
        ),
        Hazard::VotingSuspended(member) => {
            format!("Upgrade {member}, or {} to remove it", remove(member))
        }
        Hazard::Withdrawn => format!("Stop it, or to rejoin, {}", rejoin(known)),
    }
}

/// What to do about a seed that refuses the node.
pub fn of_mismatched_seed(seed: SocketAddr) -> String {
    format!(
        "The seed {seed} runs, but has another secret, certificate or cluster name than this node, \
         or another node name than the list of seeds. Correct that first: {} tests all but the node \
         name",
        diagnose(Some(seed))
    )
}

/// How a side that counts a majority gives up its missing members.
pub fn last_resort(missing: &[NodeName]) -> String {
    format!(
        "If the missing members are permanently gone, {}, on this side only",
        remove_all(missing)
    )
}

/// The clause that removes these members with one command.
pub fn remove_all(members: &[NodeName]) -> String {
    let mut bytes = 0;
    let fitting = members.iter().take_while(|name| {
        bytes += name.as_str().len() + 1;
        bytes <= REMOVAL_BYTES_MAX
    });
    let (named, rest) = members.split_at(fitting.count());
    let names: Vec<_> = named.iter().map(NodeName::as_str).collect();
    let (targets, then) = match (named, rest.len()) {
        ([only], 0) => return remove(only),
        ([], _) => ("NODE".into(), " with all of their names".into()),
        (_, 0) => (names.join(" "), String::new()),
        (_, more) => (names.join(" "), format!(" with the other {more} added")),
    };
    remove(targets) + &either(then, " for each".into())
}

/// The clause that makes `members` enough for a static quorum.
pub fn lower_static_quorum(members: usize) -> String {
    let rule = either(
        format!("\"static:{members}\""),
        format!("QuorumRule::Static({members})"),
    );
    format!("set {QUORUM} to {rule} on every member and restart them")
}

/// The clause that brings back a node that left or was removed. A join does not turn discovery on.
pub fn rejoin(known: &Circumstances<'_>) -> String {
    let seeds = &known.seeds[..known.seeds.len().min(JOIN_TARGETS_MAX)];
    let targets = match seeds {
        [] => "NODE".into(),
        _ => seeds.join(" "),
    };
    let enable = either("`convoke cluster discovery enable`", "Node::set_discovery");
    let then = match known.discovery {
        Some(Discovery::Manual) => String::new(),
        Some(Discovery::Disabled | Discovery::Enabled) => format!(", and then {enable}"),
        None => format!(", and then {enable} if it has discovery"),
    };
    format!("{} on it{then}", join(&targets))
}

/// The test of the path to a node, or to all of them.
pub fn diagnose(node: Option<impl Display>) -> String {
    let target = node.map_or("--all".into(), |it| it.to_string());
    let command = format!("`convoke diagnose {target}`");
    either(command, "Node::diagnose".into())
}

/// The name to put into a command.
pub fn first(names: &[NodeName]) -> &str {
    names.first().map_or("NODE", NodeName::as_str)
}

/// A voter that has just stopped still appears to be alive, so only a voter's own report blames a disk.
fn confirm(known: &Circumstances<'_>) -> String {
    match known.unwritable {
        [voter] => format!(
            "Repair the disk of {voter}, or stop it and {}",
            remove(voter)
        ),
        voters @ [voter, ..] => format!(
            "Repair the disk of {voter} and of each other voter that cannot write, or stop them and {}",
            remove_all(voters)
        ),
        [] => format!(
            "If this lasts, start the voters that have stopped, and test the paths with {}. For a \
             voter that cannot write, or has the data directory of another cluster, {}",
            diagnose(None::<&str>),
            remove("NODE")
        ),
    }
}

fn start(what: &str, nodes: &[impl Display]) -> String {
    let test = diagnose(nodes.first());
    format!("Start the missing {what}. If they run, test the path with {test}")
}

/// How to reach nodes whose names are not known.
fn find(known: &Circumstances<'_>) -> String {
    let next = match known.discovery {
        Some(Discovery::Enabled) => either(
            "`convoke cluster discovery run` shows why they are not members",
            "check what discovery finds",
        )
        .into(),
        Some(Discovery::Manual | Discovery::Disabled) | None => join("NODE"),
    };
    format!("Start the cluster's other nodes. If they are running, {next}")
}

fn join(targets: &str) -> String {
    let command = format!("run `convoke cluster join {targets}`");
    either(command, "call Node::join".into())
}

fn remove(member: impl Display) -> String {
    let command = format!("run `convoke cluster force-leave {member}`");
    either(command, "call Node::remove_member".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_is_advised_only_under_a_rule_that_it_helps() {
        let advice = |rule| {
            let known = Circumstances {
                rule,
                running: 2,
                ..Circumstances::default()
            };
            of_wait(&NoQuorum::TooFewMembers, &known)
        };
        let removal = "call Node::remove_member";
        assert!(advice(Some(QuorumRule::Majority)).contains(removal));
        assert!(advice(None).contains(&format!("under the majority rule {removal}")));
        let of_static = advice(Some(QuorumRule::Static(3)));
        assert!(of_static.contains("QuorumRule::Static(2)") && !of_static.contains(removal));
    }

    #[test]
    fn a_disk_is_blamed_only_if_its_voter_has_reported_it() {
        let (wait, voter) = (NoQuorum::Unconfirmed(Vec::new()), "c@h".parse().unwrap());
        let plain = of_wait(&wait, &Circumstances::default());
        assert!(plain.contains("start the voters") && !plain.contains("disk"));
        let known = Circumstances {
            unwritable: &[voter],
            ..Circumstances::default()
        };
        assert!(of_wait(&wait, &known).starts_with("Repair the disk of c@h"));
    }
}
