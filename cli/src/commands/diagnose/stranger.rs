//! The join to advise for a node that is reachable, but is not a member.

use convoke_core::remedy::{Circumstances, Step, THIS_NODE, choose_a_cluster};

use crate::agent::conditions::Kind;
use crate::model::Status;

/// `local` is the status of the node that ran the checks, if one runs.
pub(super) fn advice(stranger: &str, local: Option<&Status>) -> String {
    let mut conditions = local.into_iter().flat_map(|it| &it.conditions);
    // The stranger may have been removed too, so the node's own remedy has the better target.
    if let Some(withdrawn) = conditions.find(|it| it.id == Kind::Withdrawn.id()) {
        return format!(
            "The path works, but {}. {}.",
            withdrawn.message, withdrawn.remedy
        );
    }
    let joins = match local {
        // Only the operator knows whether the missing members will return.
        Some(status) if !status.cluster.quorum => {
            let known = Circumstances {
                name: Some(&status.local),
                ..Circumstances::default()
            };
            choose_a_cluster(stranger, &known)
        }
        // A join here would take a member out of its cluster.
        Some(status) if status.members.len() > 1 => join(stranger, status.local.as_str()),
        Some(_) | None => join(THIS_NODE, stranger),
    };
    format!("A join moves the node that runs it. {joins}.")
}

fn join(on: &str, target: &str) -> String {
    let step = Step::Join {
        on,
        target: Some(target),
        keys: None,
    };
    step.sentence()
}
