//! The join to advise for a node that is reachable, but is not a member.

use convoke_core::remedy::{Step, THIS_NODE};

use crate::agent::conditions::Kind;
use crate::model::Status;

/// `local` is the status of the node that ran the checks, if one runs.
pub(super) fn advice(stranger: &str, local: Option<&Status>) -> String {
    let is_withdrawn = |status: &Status| {
        let mut hazards = status.cluster.hazards.iter();
        hazards.any(|hazard| hazard.kind == Kind::Withdrawn.id())
    };
    match local {
        // The stranger may have been removed too.
        Some(status) if is_withdrawn(status) && status.members.len() <= 1 => {
            one_join(THIS_NODE, None)
        }
        // Only the operator knows whether the missing members will return.
        Some(status) if !status.cluster.quorum => both_joins(stranger, status.local.as_str()),
        // A join here would take a member out of its cluster.
        Some(status) if status.members.len() > 1 => one_join(stranger, Some(status.local.as_str())),
        _ => one_join(THIS_NODE, Some(stranger)),
    }
}

fn one_join(on: &str, target: Option<&str>) -> String {
    with_cautions(&Step::Join { on, target }.sentence(), on)
}

fn both_joins(stranger: &str, local: &str) -> String {
    let here = Step::Join {
        on: THIS_NODE,
        target: Some(stranger),
    };
    let there = Step::Join {
        on: stranger,
        target: Some(local),
    };
    let joins = format!(
        "This node has no quorum, so choose one of two joins. If it is new or its cluster is gone, \
         {here}. If its cluster only lacks quorum for now, {there}"
    );
    with_cautions(&joins, "the node that moves")
}

fn with_cautions(joins: &str, on: &str) -> String {
    let erase = Step::Erase { on, dir: None };
    format!(
        "A join moves the node that runs it. {joins}. With the same cluster ID, the keys may merge \
         instead: to prevent that, first stop {on}, and {erase}. Then start it again."
    )
}
