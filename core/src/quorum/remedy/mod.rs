//! What to do about a lack of quorum or a hazard.
//!
//! Logs, errors and the agent's conditions all take their advice from here, so they cannot disagree.
//! The more [`Circumstances`] a caller knows, the more specific the advice is. With none, it holds
//! for every node.
//!
//! Every command runs as it is written. `NODE` stands in only where no name is known. A cause that
//! explains the others comes first. Whatever can lose data or split a cluster is a [`Step`].

mod outside;
mod step;

use std::fmt::{self, Display};
use std::net::SocketAddr;

pub use self::outside::{choose_a_cluster, rejoin};
pub use self::step::{Source, Step, THIS_NODE, quoted};
use crate::members::membership::Withdrawal;
use crate::model::config::QuorumRule;
use crate::model::hazard::Hazard;
use crate::model::name::NodeName;
use crate::model::seed::{OMISSIONS, OMISSIONS_MAX};
use crate::model::setting_names::{Setting, either};
use crate::voting::{NoQuorum, UnsafeStop, list};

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
    /// A seed that runs, but with other credentials or another name.
    pub mismatched_seed: Option<SocketAddr>,
    /// The seeds whose lookup fails.
    pub unresolved_seeds: &'a [String],
    /// The source of the seeds, if it fails.
    pub failing_source: Option<&'a str>,
    /// The node's hazards.
    pub hazards: &'a [Hazard],
    /// The node's name.
    pub name: Option<&'a NodeName>,
    /// How many keys it stores.
    pub keys: Option<u64>,
    /// Whether it has no voter set.
    pub is_forming: bool,
    /// How it came to be outside its cluster.
    pub withdrawal: Option<&'a Withdrawal>,
    /// A seed other than the node itself, if the seeds are static.
    pub static_seed: Option<&'a str>,
}

impl<'a> Circumstances<'a> {
    /// A seed that runs in another cluster.
    pub fn foreign_seed(&self) -> Option<&'a NodeName> {
        self.hazards.iter().find_map(|hazard| {
            let Hazard::ForeignSeed(seed) = hazard else {
                return None;
            };
            Some(seed)
        })
    }

    /// The member that the node waits for, and that runs in another cluster. A removal would then leave two
    /// clusters with quorum. A seed that has never been a member says nothing about the missing ones.
    pub fn successor(&self, wait: &NoQuorum) -> Option<&'a NodeName> {
        let seed = self.foreign_seed()?;
        let is_missed = match wait {
            NoQuorum::Unconfirmed(names) | NoQuorum::VotersUnreachable(names) => {
                names.contains(seed)
            }
            // A member that has answered from another cluster is not listed as failed.
            NoQuorum::NoVoterSet | NoQuorum::TooFewMembers => {
                self.failed.is_empty() || self.failed.contains(seed)
            }
            NoQuorum::Bootstrap { .. }
            | NoQuorum::Seeds(_)
            | NoQuorum::JoinOnly
            | NoQuorum::OnlySeed
            | NoQuorum::Overloaded
            | NoQuorum::Removed
            | NoQuorum::Unanswered(_) => false,
        };
        is_missed.then_some(seed)
    }

    /// The conflict that keeps a new node out of the cluster of its seeds.
    fn name_conflict(&self, wait: &NoQuorum) -> Option<&'a Hazard> {
        let conflict = self
            .hazards
            .iter()
            .find(|it| matches!(it, Hazard::NameInUse(_)));
        conflict.filter(|_| wait.is_first_start())
    }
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
        if f.alternate() {
            return self.observation(f);
        }
        f.write_str(&explain_hazard(self, &Circumstances::default()))
    }
}

impl Display for UnsafeStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.observation(f)?;
        match self {
            Self::NoMargin(voters) if !voters.is_empty() => {
                let removal = Step::Remove {
                    members: voters,
                    has_quorum: true,
                };
                write!(f, ". Under the majority rule, you can instead {removal}")
            }
            Self::NoMargin(_) | Self::NoQuorum => Ok(()),
        }
    }
}

/// What the node waits for. The engine knows a seed only by its address, and nothing of the source.
pub fn observe(wait: &NoQuorum, known: &Circumstances<'_>) -> String {
    if let Some(seed) = known.successor(wait) {
        return format!(
            "{seed} runs in another cluster, and too few voters remain in this node's own"
        );
    }
    match wait {
        _ if let Some(conflict) = known.name_conflict(wait) => observe_hazard(conflict, known),
        NoQuorum::Removed => outside::observe_withdrawal(known),
        NoQuorum::Seeds(seeds)
            if seeds.is_empty()
                && let Some(source) = known.failing_source =>
        {
            format!("waiting for discovery, which fails and may list a running cluster: {source}")
        }
        NoQuorum::Seeds(seeds) if seeds.is_empty() && !known.unresolved_seeds.is_empty() => {
            format!(
                "waiting for these seeds, whose lookup fails and which may belong to a running cluster: {}",
                list(known.unresolved_seeds)
            )
        }
        NoQuorum::VotersUnreachable(names) if known.is_forming => format!(
            "the cluster has not formed yet, and waits for these nodes, which failed after they had met: {}",
            list(names)
        ),
        // Such a voter may answer, and refuse this node.
        NoQuorum::VotersUnreachable(names) if known.mismatched_seed.is_some() => {
            format!("waiting for missing voters: {}", list(names))
        }
        _ => format!("{wait:#}"),
    }
}

/// What the node has observed of a hazard.
pub fn observe_hazard(hazard: &Hazard, known: &Circumstances<'_>) -> String {
    if *hazard == Hazard::Withdrawn {
        outside::observe_withdrawal(known)
    } else {
        format!("{hazard:#}")
    }
}

/// A hazard's observation, followed by its remedy.
pub fn explain_hazard(hazard: &Hazard, known: &Circumstances<'_>) -> String {
    format!(
        "{}. {}",
        observe_hazard(hazard, known),
        of_hazard(hazard, known)
    )
}

/// The observation, followed by its remedy. Most waits of a first start need none: they end by themselves,
/// or the observation names what they need.
pub fn explain(wait: &NoQuorum, known: &Circumstances<'_>) -> String {
    let observation = observe(wait, known);
    let needs_remedy = match wait {
        _ if known.failing_source.is_some() || known.name_conflict(wait).is_some() => true,
        NoQuorum::Seeds(seeds) => !seeds.is_empty() || !known.unresolved_seeds.is_empty(),
        _ => !wait.is_first_start(),
    };
    if needs_remedy {
        format!("{observation}. {}", of_wait(wait, known))
    } else {
        observation
    }
}

/// How to gain quorum.
pub fn of_wait(wait: &NoQuorum, known: &Circumstances<'_>) -> String {
    let unless_mismatched = |remedy| known.mismatched_seed.map_or(remedy, of_mismatched_seed);
    let unless_replaced = known.foreign_seed().map_or_default(|seed| {
        format!("If the cluster of {seed} has replaced them, see foreign_seed instead. ")
    });
    let of_missing = |what, names| {
        format!(
            "{}. {unless_replaced}{}",
            start(what, names),
            last_resort(names)
        )
    };
    if let Some(seed) = known.successor(wait) {
        return format!(
            "{}, and then see \"The voters are gone for good\" in the manual",
            of_foreign_seed(seed, known)
        );
    }
    match wait {
        _ if let Some(conflict) = known.name_conflict(wait) => of_hazard(conflict, known),
        NoQuorum::Removed => outside::of_withdrawal(known),
        NoQuorum::Overloaded => "Check CPU and network saturation: quorum returns by itself".into(),
        _ if wait.is_first_start()
            && let Some(source) = known.failing_source =>
        {
            format!(
                "Repair the source of the seeds: {source}. {}. To form a new cluster without it, {}",
                either(
                    "`convoke cluster discovery run` tries again, and shows the error",
                    "The log has the error"
                ),
                name_a_founder()
            )
        }
        NoQuorum::OnlySeed => unless_mismatched("Wait: the node then goes on by itself".into()),
        NoQuorum::Bootstrap { met, needed, .. } if met >= needed => unless_mismatched(format!(
            "Wait for the vote. If this lasts, test the paths with {}",
            diagnose(None::<&str>)
        )),
        NoQuorum::Bootstrap { .. } if !wait.unmet().is_empty() => {
            unless_mismatched(start("seeds", &wait.unmet()))
        }
        NoQuorum::Seeds(seeds) if !seeds.is_empty() => unless_mismatched(format!(
            "{}. If they are gone for good, {}",
            start("seeds", seeds),
            do_without_seeds(known)
        )),
        NoQuorum::Seeds(_) if !known.unresolved_seeds.is_empty() => unless_mismatched(format!(
            "Start those hosts, or correct their names or DNS records. If they are gone for good, {}",
            do_without_seeds(known)
        )),
        NoQuorum::Bootstrap { needed: 2, .. } => unless_mismatched(format!(
            "{}. If this node is meant to be the only one, {}",
            find(known),
            either("set cluster.expect = 1", "use Bootstrap::Expect(1)")
        )),
        NoQuorum::Seeds(_) | NoQuorum::Bootstrap { .. } | NoQuorum::JoinOnly => {
            unless_mismatched(find(known))
        }
        NoQuorum::Unconfirmed(names) if names.is_empty() => unless_mismatched(confirm(known)),
        NoQuorum::Unconfirmed(names) | NoQuorum::VotersUnreachable(names) => {
            let what = if known.is_forming { "nodes" } else { "voters" };
            unless_mismatched(of_missing(what, names))
        }
        // These voters are listed as running, so a removal is no remedy.
        NoQuorum::Unanswered(names) => format!(
            "Quorum returns when they answer. If this lasts, test the paths with {}. On slow links, raise {}",
            diagnose(names.first()),
            Setting("detector.suspicion_max")
        ),
        NoQuorum::NoVoterSet => unless_mismatched(of_missing("members", known.failed)),
        NoQuorum::TooFewMembers => unless_mismatched(match known.rule {
            Some(QuorumRule::Majority) => of_missing("members", known.failed),
            // A removal does not raise the number of running members.
            Some(QuorumRule::Static(_) | QuorumRule::None) => format!(
                "{}. {}. In that case, you can add new members instead",
                start("members", known.failed),
                Step::LowerQuorum(Some(known.running)).sentence()
            ),
            None => format!(
                "Start the missing members. Otherwise, under the majority rule {}. Under a static rule, {}",
                Step::Remove {
                    members: known.failed,
                    has_quorum: false
                },
                Step::LowerQuorum(None)
            ),
        }),
    }
}

/// How to end a hazard.
pub fn of_hazard(hazard: &Hazard, known: &Circumstances<'_>) -> String {
    match hazard {
        Hazard::ForeignSeed(seed) => of_foreign_seed(seed, known),
        Hazard::NameInUse(_) => format!("Give each of the two its own {}", Setting("node.name")),
        Hazard::RulesDiffer(_) => format!(
            "Use the same {QUORUM} and {} on all members",
            Setting("cluster.split_brain")
        ),
        Hazard::StaticQuorum { .. } => format!(
            "Raise {QUORUM}, or set it to {}",
            either("\"majority\"", "QuorumRule::Majority")
        ),
        Hazard::Withdrawn => outside::of_withdrawal(known),
    }
}

fn of_foreign_seed(seed: &NodeName, known: &Circumstances<'_>) -> String {
    format!(
        "{}. To keep both clusters, remove {seed} from this node's seeds",
        choose_a_cluster(seed.as_str(), known)
    )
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
    let removal = Step::Remove {
        members: missing,
        has_quorum: false,
    };
    removal.sentence()
}

/// The test of the path to a node, or to all of them.
pub fn diagnose(node: Option<impl Display>) -> String {
    let target = node.map_or("--all".into(), |it| step::operands(&[&it.to_string()]));
    let command = format!("`convoke diagnose {target}`");
    either(command, "Node::diagnose".into())
}

/// The name to put into a command.
pub fn first(names: &[NodeName]) -> &str {
    names.first().map_or("NODE", NodeName::as_str)
}

/// A voter that has just stopped still appears to be alive, so only a voter's own report blames a disk.
fn confirm(known: &Circumstances<'_>) -> String {
    let repair = match known.unwritable {
        [voter] => format!("Repair the disk of {voter}, or stop it"),
        [voter, ..] => format!(
            "Repair the disk of {voter} and of each other voter that cannot write, or stop them"
        ),
        [] => format!(
            "If this lasts, start the voters that have stopped, and test the paths with {}. Stop a \
             voter that cannot write, or has the data directory of another cluster",
            diagnose(None::<&str>)
        ),
    };
    format!("{repair}. {}", last_resort(known.unwritable))
}

fn start(what: &str, nodes: &[impl Display]) -> String {
    let test = diagnose(nodes.first());
    format!("Start the missing {what}, or test the path with {test}")
}

/// A source other than a static list may answer in part, so one omission does not end the wait.
fn do_without_seeds(known: &Circumstances<'_>) -> String {
    let founder = name_a_founder();
    if known.static_seed.is_some() {
        format!(
            "remove them from the seeds, or {founder}. A reload of the seeds ends the wait at once"
        )
    } else {
        format!(
            "remove them from discovery's source, or {founder}. The wait ends when discovery has omitted them in {OMISSIONS} passes, or in {OMISSIONS_MAX} if \
             its answers have varied{}",
            either(": `convoke cluster discovery run` makes a pass", "")
        )
    }
}

fn name_a_founder() -> &'static str {
    either(
        "name one node as cluster.founder on all nodes",
        "use Bootstrap::Founder on one node and Bootstrap::JoinOnly on the others",
    )
}

/// How to reach nodes whose names are not known.
fn find(known: &Circumstances<'_>) -> String {
    let next = match known.discovery {
        Some(Discovery::Enabled) => either(
            "`convoke cluster discovery run` shows why they are not members",
            "check what discovery finds",
        )
        .into(),
        Some(Discovery::Manual | Discovery::Disabled) | None => {
            outside::join_a_member(known).to_string()
        }
    };
    format!("Start the cluster's other nodes. If they are running, {next}")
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
        let removal = "call Node::remove_member_without_quorum";
        assert!(advice(Some(QuorumRule::Majority)).contains(removal));
        assert!(advice(None).contains(&format!("under the majority rule {removal}")));
        let of_static = advice(Some(QuorumRule::Static(3)));
        assert!(of_static.contains("QuorumRule::Static(2)") && !of_static.contains(removal));
    }

    #[test]
    fn no_wait_advises_a_removal_while_a_seed_runs_in_another_cluster() {
        let names = vec!["c@h".parse::<NodeName>().unwrap()];
        let known = Circumstances {
            hazards: &[Hazard::ForeignSeed(names[0].clone())],
            keys: Some(12),
            ..Circumstances::default()
        };
        for wait in [
            NoQuorum::VotersUnreachable(names.clone()),
            NoQuorum::Unconfirmed(names),
            NoQuorum::NoVoterSet,
            NoQuorum::TooFewMembers,
        ] {
            let text = explain(&wait, &known);
            assert!(text.contains("another cluster") && text.contains("keys (up to 12)"));
            assert!(!text.contains("remove_member") && !text.contains("unreachable"));
        }
    }

    #[test]
    fn a_stray_seed_does_not_hide_the_remedy_for_missing_voters() {
        let failed = vec!["c@h".parse::<NodeName>().unwrap()];
        let known = Circumstances {
            hazards: &[Hazard::ForeignSeed("stray@h".parse().unwrap())],
            rule: Some(QuorumRule::Majority),
            failed: &failed,
            ..Circumstances::default()
        };
        for wait in [
            NoQuorum::VotersUnreachable(failed.clone()),
            NoQuorum::TooFewMembers,
        ] {
            let remedy = of_wait(&wait, &known);
            assert!(remedy.starts_with("Start the missing"), "{remedy}");
            assert!(remedy.contains("If the cluster of stray@h has replaced them"));
        }
    }

    #[test]
    fn a_new_node_with_a_copied_name_is_not_told_to_start_its_seeds() {
        let seed = "10.0.0.1:4370".parse().unwrap();
        let known = Circumstances {
            hazards: &[Hazard::NameInUse(seed)],
            ..Circumstances::default()
        };
        let text = explain(&NoQuorum::Seeds(vec![seed]), &known);
        assert!(
            text.contains("has this node's name") && text.contains("Give each"),
            "{text}"
        );
        assert!(!text.contains("Start"), "{text}");
    }

    #[test]
    fn a_node_that_is_forming_does_not_speak_of_voters() {
        let wait = NoQuorum::VotersUnreachable(vec!["c@h".parse().unwrap()]);
        let known = Circumstances {
            is_forming: true,
            ..Circumstances::default()
        };
        let text = explain(&wait, &known);
        assert!(
            text.contains("has not formed") && !text.contains("voters"),
            "{text}"
        );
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
