//! The remedies for a node that runs outside the cluster in which it may belong.
//!
//! Its former peers may be well, so nothing here advises starting or removing them.

use super::step::enable_discovery;
use super::{Circumstances, Discovery, Step, THIS_NODE};
use crate::members::membership::WithdrawalCause;
use crate::model::hazard::Hazard;
use crate::model::setting_names::Setting;

/// What has put the node outside its cluster.
pub(super) fn observe_withdrawal(known: &Circumstances<'_>) -> String {
    match known.withdrawal.map(|it| it.cause) {
        Some(WithdrawalCause::Left) => "this node has left its cluster".into(),
        Some(WithdrawalCause::Removed) => {
            "this node was removed from its cluster by force-leave".into()
        }
        Some(WithdrawalCause::NameConflict(winner)) => format!(
            "this node lost its name to another process at {winner}, and has left its cluster"
        ),
        None => format!("{:#}", Hazard::Withdrawn),
    }
}

pub(super) fn of_withdrawal(known: &Circumstances<'_>) -> String {
    match known.withdrawal.map(|it| it.cause) {
        Some(WithdrawalCause::NameConflict(_)) => format!(
            "Stop it, or give it its own {}. To replace the other host instead, switch that off, and {}",
            Setting("node.name"),
            rejoin(known)
        ),
        Some(WithdrawalCause::Left | WithdrawalCause::Removed) | None => {
            format!("Stop it, or to rejoin, {}", rejoin(known))
        }
    }
}

/// The clause that brings back a node that left or was removed. A join does not turn discovery on.
pub fn rejoin(known: &Circumstances<'_>) -> String {
    let join = join_a_member(known);
    let when = match known.discovery {
        Some(Discovery::Manual) => return join.to_string(),
        Some(Discovery::Disabled | Discovery::Enabled) => "Once it has joined",
        None => "Once it has joined, and if it has discovery",
    };
    format!("{join}. {when}, {}", enable_discovery())
}

/// A member that the node has seen running is a better target than a seed, which may be outside too.
pub(super) fn join_a_member<'a>(known: &Circumstances<'a>) -> Step<'a> {
    let member = known.withdrawal.and_then(|it| it.member.as_ref());
    Step::Join {
        on: THIS_NODE,
        target: member.map(|it| it.as_str()).or(known.static_seed),
        keys: known.keys,
    }
}

/// The joins that make one cluster of this node's and that of `other`. Both clusters may give this advice,
/// and only the operator knows which has the keys that matter.
pub fn choose_a_cluster(other: &str, known: &Circumstances<'_>) -> String {
    let here = Step::Join {
        on: THIS_NODE,
        target: Some(other),
        keys: known.keys,
    };
    let there = Step::Join {
        on: other,
        target: known.name.map(|it| it.as_str()),
        keys: None,
    };
    format!(
        "{}. {}. Repeat the join on every node of the cluster that you give up",
        here.sentence(),
        there.sentence()
    )
}
