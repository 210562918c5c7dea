//! The remedies that depend on the cause, and name the node to act on.
//!
//! Those for a lack of quorum and for hazards belong to [`convoke_core::remedy`], because embedded
//! nodes give them too. This module supplies their [`circumstances`], and follows the same rules.

use convoke::{BootstrapSeed, Hazard};
use convoke_core::NodeName;
use convoke_core::config::QuorumRule;
use convoke_core::remedy::{
    Circumstances, Discovery, diagnose, first, last_resort, lower_static_quorum,
    of_mismatched_seed, remove_all,
};

use super::size::SIZE_WITH_MARGIN_MIN;
use super::{Facts, losses};
use crate::model::{DiscoveryState, Status};

pub(super) fn circumstances<'a>(status: &'a Status, facts: &'a Facts) -> Circumstances<'a> {
    let discovery = |state: &DiscoveryState| match (state.strategy.as_str(), state.enabled) {
        ("manual", _) => Discovery::Manual,
        (_, false) => Discovery::Disabled,
        (_, true) => Discovery::Enabled,
    };
    let voting = status.cluster.voting.as_ref();
    Circumstances {
        rule: facts.quorum_rule,
        discovery: facts.discovery.as_ref().map(discovery),
        running: status.cluster.size,
        failed: &status.stopped_nodes,
        unwritable: voting.map_or(&[], |it| &it.unwritable),
        seeds: &facts.seeds,
        mismatched_seed: facts.mismatched_seeds.first().copied(),
        hazards: &facts.hazards,
    }
}

pub(super) fn of_partition(status: &Status, facts: &Facts) -> String {
    format!(
        "Check that those hosts run, and test the path with {}. {}",
        diagnose(unreachable(status, facts).first()),
        merge(status, facts)
    )
}

pub(super) fn of_down(status: &Status, facts: &Facts) -> String {
    let quorum = match facts.quorum_rule {
        Some(QuorumRule::Static(_)) if !status.cluster.quorum => {
            ". That does not restore a static quorum, so then see no_quorum"
        }
        _ => "",
    };
    format!(
        "Route no traffic to this node until the partition heals. {}. {}{quorum}",
        merge(status, facts),
        last_resort(&unreachable(status, facts))
    )
}

pub(super) fn of_failed(failed: &[NodeName], status: &Status, facts: &Facts) -> String {
    if losses::partition(status, facts).is_some() {
        return "See the partition first: these members may be running".into();
    }
    let (name, likewise) = (first(failed), likewise(failed));
    let are_workers = failed.iter().all(|name| losses::is_worker(name, facts));
    if status.cluster.partition.is_some() && are_workers {
        return format!(
            "Some workers went silent together. If their hosts still run, test the paths with \
             `convoke diagnose --all`. Otherwise see `convoke why {name}`{likewise}"
        );
    }
    if failed.len() > 1 {
        return format!(
            "See `convoke why {name}`, and likewise for the others. Restart them, or if all are \
             permanently gone, {}",
            remove_all(failed)
        );
    }
    format!(
        "See `convoke why {name}`. Restart it, or remove it with `convoke cluster force-leave \
         {name}`"
    )
}

pub(super) fn of_unready(names: &[NodeName]) -> String {
    let (name, likewise) = (first(names), likewise(names));
    format!(
        "Test its RPC port with `convoke diagnose {name}`, and see `convoke why {name}`{likewise}"
    )
}

/// `None` if the general remedy fits.
pub(super) fn of_no_margin(running: usize, facts: &Facts) -> Option<String> {
    // A static quorum of all running members leaves no margin, whichever others are removed.
    if matches!(facts.quorum_rule, Some(QuorumRule::Static(_))) && running >= SIZE_WITH_MARGIN_MIN {
        return Some(format!(
            "Start the missing members, or add one. If the cluster is meant to be this small, {}",
            lower_static_quorum(running / 2 + 1)
        ));
    }
    let is_enough = facts.expected.count() < SIZE_WITH_MARGIN_MIN;
    (!facts.absent.is_empty()).then(|| of_absent(&facts.absent, is_enough))
}

/// `is_enough`: the configuration asks for no margin, so that removing these members ends the condition.
fn of_absent(absent: &[NodeName], is_enough: bool) -> String {
    let resize = match is_enough {
        true => "",
        false => ". If the cluster is meant to be this small, also set cluster.expect and reload",
    };
    format!(
        "Bring the missing members back, or add one. A member that is permanently gone counts, \
         also after `cluster leave`, until you {}{resize}",
        remove_all(absent)
    )
}

pub(super) fn of_missing_seeds(facts: &Facts) -> String {
    if let Some(seed) = facts.mismatched_seeds.first() {
        return of_mismatched_seed(*seed);
    }
    if (facts.hazards.iter())
        .any(|it| matches!(it, Hazard::ForeignSeed(_) | Hazard::ForeignKeys(_)))
    {
        return "See foreign_seed first: a seed runs, but in another cluster".into();
    }
    let Some(seed) = facts.missing_seeds.first() else {
        return "Start the missing seeds. If they are permanently gone, delete them from \
                cluster.static.seeds on every node, and reload"
            .into();
    };
    let member = |seed: &BootstrapSeed| match seed {
        BootstrapSeed::Name(name) if facts.absent.contains(name) => Some(name.clone()),
        _ => None,
    };
    let members: Vec<_> = facts.missing_seeds.iter().filter_map(member).collect();
    let removal = match members.as_slice() {
        [] => String::new(),
        members => format!("{}, ", remove_all(members)),
    };
    let (subject, object) = match facts.missing_seeds.len() {
        1 => ("it is", "it"),
        _ => ("all are", "them"),
    };
    format!(
        "Start {seed}, or test the path with `convoke diagnose {seed}`{}. If {subject} permanently \
         gone, {removal}delete {object} from cluster.static.seeds on every node, and reload",
        likewise(&facts.missing_seeds)
    )
}

fn merge(status: &Status, facts: &Facts) -> String {
    match (facts.is_autoheal_off, status.cluster.quorum) {
        (false, _) => "The sides merge by themselves, so restart nothing that runs".into(),
        (true, has_quorum) => {
            let lost = unreachable(status, facts);
            let (target, place) = match has_quorum {
                true => (status.local.as_str(), "a node of the other side"),
                false => (first(&lost), "this node"),
            };
            format!(
                "With cluster.autoheal off, the sides stay apart: once the network works, run \
                 `convoke cluster join {target}` on {place}"
            )
        }
    }
}

fn unreachable(status: &Status, facts: &Facts) -> Vec<NodeName> {
    let partition = status.cluster.partition.as_ref();
    let lost = partition.map_or(&status.stopped_nodes, |it| &it.unreachable);
    losses::voters_first(lost, status, facts)
}

fn likewise<T>(all: &[T]) -> &'static str {
    if all.len() > 1 {
        ". Do the same for the others"
    } else {
        ""
    }
}
