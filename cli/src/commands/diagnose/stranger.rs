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
    let (on, target) = match local {
        // A join here would take a member out of its cluster.
        Some(status) if status.members.len() > 1 => (stranger, Some(status.local.as_str())),
        // The stranger may have been removed too.
        Some(status) if is_withdrawn(status) => (THIS_NODE, None),
        _ => (THIS_NODE, Some(stranger)),
    };
    let join = Step::Join { on, target }.sentence();
    let erase = Step::Erase { on, dir: None };
    format!(
        "A join moves the node that runs it. {join}. With the same cluster ID, the keys may merge \
         instead: to prevent that, first stop {on}, and {erase}. Then start it again."
    )
}
