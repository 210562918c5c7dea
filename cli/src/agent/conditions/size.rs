//! Whether the cluster is smaller than it is meant to be.
//!
//! The member list cannot tell: a graceful stop and autoclean both shrink it. The evidence that
//! lasts is the configuration, and the record of members that went away without being removed.
//!
//! Added hosts do not make up for a static seed. Every member that may vote counts until it is removed. Only a value of `cluster.expect` that the cluster has
//! not outgrown since it was set overrides that.

use std::fmt::Display;

use convoke_core::config::QuorumRule;

use super::{Facts, Kind, name_some, remedy};
use crate::model::conditions::Condition;
use crate::model::{Cluster, Status};

/// A smaller cluster never has a margin, so its lack of one is no problem.
pub(super) const SIZE_WITH_MARGIN_MIN: usize = 3;
/// If more members may vote, reaped ones are not named, because listing them takes the engine's time.
const SIZE_WITH_NAMES_MAX: usize = 128;

/// The number of members that the configuration implies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Expected {
    #[default]
    Unknown,
    /// The number of distinct nodes among the static seeds. The cluster may be meant to have further members.
    Seeds(usize),
    /// `cluster.expect`.
    Stated(usize),
}

impl Expected {
    pub(super) fn count(self) -> usize {
        match self {
            Self::Unknown => 0,
            Self::Seeds(count) | Self::Stated(count) => count,
        }
    }
}

/// Whether the conditions of this cluster depend on [`Facts::absent`].
pub(crate) fn needs_absent_members(cluster: &Cluster, facts: &Facts) -> bool {
    let is_short =
        counted(cluster, facts) < facts.expected.count() || !facts.missing_seeds.is_empty();
    let margin = cluster.voting.margin;
    cluster.quorum
        && may_vote(cluster, facts) <= SIZE_WITH_NAMES_MAX
        && (margin == Some(0) || is_short)
}

/// Whether they depend on the static seeds that are not running.
pub(crate) fn needs_absent_seeds(cluster: &Cluster, facts: &Facts) -> bool {
    matches!(facts.expected, Expected::Seeds(_)) || counted(cluster, facts) < facts.expected.count()
}

/// A static quorum counts members, and the other rules count voters.
pub(crate) fn workers_add_margin(rule: Option<QuorumRule>) -> bool {
    matches!(rule, Some(QuorumRule::Static(_)))
}

fn may_vote(cluster: &Cluster, facts: &Facts) -> usize {
    cluster.size.saturating_sub(facts.workers)
}

/// The running members, without those that may not vote. Static seeds count either way.
fn counted(cluster: &Cluster, facts: &Facts) -> usize {
    match facts.expected {
        Expected::Seeds(_) => cluster.size,
        Expected::Stated(_) | Expected::Unknown => may_vote(cluster, facts),
    }
}

pub(super) fn conditions(status: &Status, facts: &Facts) -> Vec<Condition> {
    let cluster = &status.cluster;
    // A node that is not part of a working cluster cannot judge its size, and has a condition that
    // says why.
    let is_withdrawn = (cluster.hazards.iter()).any(|it| it.kind == Kind::Withdrawn.id());
    let voting = &cluster.voting;
    if !cluster.quorum || voting.reason.is_some() || is_withdrawn {
        return Vec::new();
    }
    let running = counted(cluster, facts);
    let weighed = if workers_add_margin(facts.quorum_rule) {
        cluster.size
    } else {
        may_vote(cluster, facts)
    };
    let meant = match facts.expected {
        Expected::Stated(nodes) if nodes >= running && !facts.is_outgrown => nodes,
        expected => expected.count().max(weighed + facts.absent.len()),
    };
    let details = lines(&[
        // Members cannot tell `cluster leave` from a stop.
        ("stopped, failed or left", &facts.absent),
        ("cannot write", &voting.unwritable),
    ]);

    // An absent voter keeps its seat even if the cluster is meant to do without it.
    let reachable = voting.voters.saturating_sub(voting.unreachable.len());
    let has_no_margin = voting.margin == Some(0) && meant.max(reachable) >= SIZE_WITH_MARGIN_MIN;
    let no_margin = has_no_margin.then(|| {
        let message = match facts.workers {
            0 => format!("with {running} running, the cluster cannot lose another member"),
            _ => "the cluster cannot lose another voter".to_owned(),
        };
        match remedy::of_no_margin(running, facts) {
            Some(remedy) => Kind::NoMargin.advising(message, remedy),
            None => Kind::NoMargin.with(message),
        }
    });
    let no_margin = no_margin.map(|condition| Condition {
        details: details.clone(),
        ..condition
    });
    let seeds = lines(&[
        ("missing seeds", &facts.missing_seeds),
        ("removed seeds", &facts.removed_seeds),
        ("missing or removed seeds", &facts.unidentified_seeds),
    ]);
    let missing = shortfall(running, facts).map(|condition| Condition {
        details: [details, seeds].concat(),
        ..condition
    });
    no_margin.into_iter().chain(missing).collect()
}

/// A line for each group that has members.
fn lines<T: Display>(groups: &[(&str, &Vec<T>)]) -> Vec<String> {
    let groups = groups.iter().filter(|(_, names)| !names.is_empty());
    groups
        .map(|(what, names)| format!("{what}: {}", name_some(names)))
        .collect()
}

fn shortfall(running: usize, facts: &Facts) -> Option<Condition> {
    let of_seeds =
        |message: String| Kind::MembersMissing.advising(message, remedy::of_missing_seeds(facts));
    match facts.expected {
        Expected::Stated(nodes) if running < nodes => {
            let who = if facts.workers > 0 {
                " that may vote"
            } else {
                ""
            };
            let message = format!("{running} running{who}, but cluster.expect is {nodes}");
            Some(Kind::MembersMissing.with(message))
        }
        Expected::Seeds(seeds) if running < seeds => Some(of_seeds(format!(
            "{running} running, but there are {seeds} seeds"
        ))),
        Expected::Seeds(_) if !facts.missing_seeds.is_empty() => Some(of_seeds(format!(
            "{running} running, but not these seeds: {}",
            name_some(&facts.missing_seeds)
        ))),
        _ => None,
    }
}
