//! The remedies that depend on the cause, and name the node to act on.
//!
//! Every command in them runs as it is written. `NODE` stands in only where no name is known. A cause
//! that explains the others comes first.

use std::fmt::Display;
use std::net::SocketAddr;

use convoke::{BootstrapSeed, Hazard, NoQuorum};
use convoke_core::NodeName;

use super::Facts;
use crate::model::Status;

/// The most seeds in a `cluster join`, which tries them in order.
const JOIN_TARGETS_MAX: usize = 3;

pub(super) fn of_wait(wait: &NoQuorum, status: &Status, facts: &Facts) -> String {
    match (wait, facts.mismatched_seeds.first()) {
        (NoQuorum::Removed, _) => format!(
            "To rejoin, run `{}` on this node. To run it alone, restart it without discovery",
            join(facts)
        ),
        (NoQuorum::Overloaded, _) => {
            "Check CPU and network saturation: quorum returns by itself".into()
        }
        (_, Some(seed)) => mismatch(seed),
        (NoQuorum::OnlySeed, _) => "Wait: the node then goes on by itself".into(),
        (NoQuorum::Bootstrap { met, needed, .. }, _) if met >= needed => format!(
            "Wait for the vote. If this lasts, test the paths with {}",
            diagnose(None::<&str>)
        ),
        (NoQuorum::Bootstrap { seeds, .. }, _) if !seeds.is_empty() => start("seeds", seeds),
        (NoQuorum::Seeds(seeds), _) if !seeds.is_empty() => start("seeds", seeds),
        (NoQuorum::Bootstrap { .. } | NoQuorum::Seeds(_) | NoQuorum::JoinOnly, _) => find(facts),
        (NoQuorum::VotersUnreachable(names) | NoQuorum::Unconfirmed(names), _)
            if !names.is_empty() =>
        {
            format!("{}. {}", start("voters", names), last_resort(names))
        }
        (NoQuorum::Unconfirmed(_), _) => {
            let voting = status.cluster.voting.as_ref();
            format!(
                "If this lasts, repair the voters' disks. Remove a voter that cannot write, or has \
                 the data directory of another cluster, with `convoke cluster force-leave {}`",
                first(voting.map_or(&[], |it| &it.unwritable))
            )
        }
        _ => {
            let missing = &status.stopped_nodes;
            format!("{}. {}", start("members", missing), last_resort(missing))
        }
    }
}

pub(super) fn of_hazard(hazard: &Hazard, facts: &Facts) -> Option<String> {
    Some(match hazard {
        // Both clusters report this, and only the operator knows which has the data. A `cluster join`
        // would mix their keys if they have the same ID.
        Hazard::ForeignSeed(seed) => format!(
            "Remove {seed} from the seeds, or give each cluster its own cluster.name. To make them \
             one, stop all nodes of the cluster whose keys you can give up, delete their data \
             directories, and start them again"
        ),
        Hazard::Withdrawn => format!("Run `{}` on this node, or stop it", join(facts)),
        Hazard::VotingSuspended(member) => {
            format!("Upgrade {member}, or remove it with `convoke cluster force-leave {member}`")
        }
        _ => return None,
    })
}

pub(super) fn of_partition(status: &Status, facts: &Facts) -> String {
    format!(
        "Check that those hosts run, and test the path with {}. {}",
        diagnose(unreachable(status).first()),
        merge(status, facts)
    )
}

pub(super) fn of_down(status: &Status, facts: &Facts) -> String {
    format!(
        "Route no traffic to this node until the partition heals. {}. {}",
        merge(status, facts),
        last_resort(unreachable(status))
    )
}

pub(super) fn of_failed(status: &Status) -> String {
    if status.cluster.partition.is_some() {
        return "See the partition first: these members may be running".into();
    }
    let (name, likewise) = (
        first(&status.stopped_nodes),
        likewise(&status.stopped_nodes),
    );
    format!(
        "See `convoke why {name}`. Restart it, or remove it with `convoke cluster force-leave \
         {name}`{likewise}"
    )
}

pub(super) fn of_unready(names: &[NodeName]) -> String {
    let (name, likewise) = (first(names), likewise(names));
    format!(
        "Test its RPC port with `convoke diagnose {name}`, and see `convoke why {name}`{likewise}"
    )
}

/// `is_enough`: the configuration asks for no margin, so that removing these members ends the condition.
pub(super) fn of_absent(absent: &[NodeName], is_enough: bool) -> String {
    let (name, likewise) = (first(absent), likewise(absent));
    let resize = match is_enough {
        true => "",
        false => ". If the cluster is meant to be this small, also set cluster.expect and reload",
    };
    format!(
        "Bring the missing members back, or add one. A member that is permanently gone counts, \
         also after `cluster leave`, until you run `convoke cluster force-leave {name}`\
         {likewise}{resize}"
    )
}

pub(super) fn of_missing_seeds(facts: &Facts) -> String {
    if let Some(seed) = facts.mismatched_seeds.first() {
        return mismatch(seed);
    }
    if (facts.hazards.iter()).any(|it| matches!(it, Hazard::ForeignSeed(_))) {
        return "See foreign_seed first: a seed runs, but in another cluster".into();
    }
    let Some(seed) = facts.missing_seeds.first() else {
        return "Start the missing seeds. If they are permanently gone, delete them from \
                cluster.static.seeds on every node, and reload"
            .into();
    };
    let removal = match seed {
        BootstrapSeed::Name(name) if facts.absent.contains(name) => {
            format!("run `convoke cluster force-leave {name}`, ")
        }
        _ => String::new(),
    };
    format!(
        "Start {seed}, or test the path with `convoke diagnose {seed}`. If it is permanently gone, \
         {removal}delete it from cluster.static.seeds on every node, and reload{}",
        likewise(&facts.missing_seeds)
    )
}

fn mismatch(seed: &SocketAddr) -> String {
    format!(
        "The seed {seed} runs, but has another secret, certificate or cluster name than this node, \
         or another node name than the list of seeds. Correct that first: `convoke diagnose {seed}` \
         tests all but the node name"
    )
}

fn start(what: &str, nodes: &[impl Display]) -> String {
    let test = diagnose(nodes.first());
    format!("Start the missing {what}. If they run, test the path with {test}")
}

/// How to reach nodes whose names are not known.
fn find(facts: &Facts) -> String {
    let next = match facts.discovery.as_ref().is_some_and(|it| it.enabled) {
        true => "`convoke cluster discovery run` shows why they are not members",
        false => "join one with `convoke cluster join NODE`",
    };
    format!("Start the cluster's other nodes. If they run, {next}")
}

fn merge(status: &Status, facts: &Facts) -> String {
    match (facts.is_autoheal_off, status.cluster.quorum) {
        (false, _) => "The sides merge by themselves, so restart nothing that runs".into(),
        (true, has_quorum) => {
            let (target, place) = match has_quorum {
                true => (status.local.as_str(), "a node of the other side"),
                false => (first(unreachable(status)), "this node"),
            };
            format!(
                "With cluster.autoheal off, the sides stay apart: once the network works, run \
                 `convoke cluster join {target}` on {place}"
            )
        }
    }
}

fn last_resort(names: &[NodeName]) -> String {
    let rest = if names.len() > 1 {
        " and the same for each other"
    } else {
        ""
    };
    format!(
        "If the missing members are permanently gone, run `convoke cluster force-leave {}`{rest}, on \
         this side only",
        first(names)
    )
}

fn join(facts: &Facts) -> String {
    let seeds = Vec::from_iter(facts.seeds.iter().take(JOIN_TARGETS_MAX).cloned());
    match seeds.is_empty() {
        true => "convoke cluster join NODE".into(),
        false => format!("convoke cluster join {}", seeds.join(" ")),
    }
}

fn diagnose(node: Option<impl Display>) -> String {
    let target = node.map_or("--all".into(), |it| it.to_string());
    format!("`convoke diagnose {target}`")
}

fn unreachable(status: &Status) -> &[NodeName] {
    let partition = status.cluster.partition.as_ref();
    partition.map_or(&status.stopped_nodes, |it| &it.unreachable)
}

fn first(names: &[NodeName]) -> &str {
    names.first().map_or("NODE", NodeName::as_str)
}

fn likewise<T>(all: &[T]) -> &'static str {
    if all.len() > 1 {
        ". Do the same for the others"
    } else {
        ""
    }
}
