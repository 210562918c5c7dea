//! Conditions of the node's place in its cluster: quorum, partitions, failed members and hazards.

use super::{Kind, name_some};
use crate::model::conditions::Condition;
use crate::model::voting::{Hazard, Voting};
use crate::model::{Cluster, Status};

pub(super) fn conditions(status: &Status) -> Vec<Condition> {
    let cluster = &status.cluster;
    let mut all = Vec::from_iter(waiting(cluster));
    all.extend(cluster.down.as_ref().map(|down| {
        Kind::Downed.with(format!(
            "down since {}: cluster.split_brain = {:?} found {} of {} members on this side",
            down.since, down.policy, down.present, down.all
        ))
    }));
    all.extend(cluster.partition.as_ref().map(|partition| {
        let meaning = match partition.kind.as_str() {
            "one-way" => "packets pass in only one direction",
            "isolated" => "this node receives nothing",
            _ => "these members may still be running",
        };
        Kind::Partition.with(format!(
            "{:.0} % unreachable since {} ({}: {meaning}): {}",
            partition.share * 100.0,
            partition.since,
            partition.kind,
            name_some(&partition.unreachable)
        ))
    }));
    if !status.stopped_nodes.is_empty() {
        let names = name_some(&status.stopped_nodes);
        let mut failed = Kind::MembersFailed.with(format!("declared failed: {names}"));
        if cluster.partition.is_some() {
            failed.remedy = "See the partition first: these members may be running".into();
        }
        all.push(failed);
    }
    all.extend(cluster.hazards.iter().map(hazard));
    all
}

/// What the node waits for. Under a rule other than `majority`, it may have quorum meanwhile.
fn waiting(cluster: &Cluster) -> Option<Condition> {
    let voting = cluster.voting.as_ref();
    let (kind, reason) = match (cluster.quorum, voting.and_then(|it| it.reason.as_deref())) {
        (true, reason) => (Kind::NotReached, reason?),
        (false, reason) => (Kind::NoQuorum, reason.unwrap_or("this node has no quorum")),
    };
    let mut condition = kind.with_advice(reason, ". ");
    // Conditional advice, such as to remove voters that are permanently gone, is a last resort.
    if condition.remedy.starts_with("If ") {
        condition.remedy = format!("{}. {}", kind.remedy(), condition.remedy);
    }
    condition.details = voting.into_iter().flat_map(Voting::seed_lines).collect();
    Some(condition)
}

/// A hazard's kind is its identifier.
fn hazard(Hazard { kind, detail }: &Hazard) -> Condition {
    let separator = if detail.contains(". ") { ". " } else { ": " };
    // The catalogue has every kind of this and earlier releases. Any other is still shown.
    let kind = Kind::named(kind).unwrap_or(Kind::StartupWarning);
    kind.with_advice(detail, separator)
}
