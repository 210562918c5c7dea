//! Whether the cluster is smaller than it is meant to be.
//!
//! The member list cannot tell: a graceful stop and autoclean both shrink it. The evidence that
//! lasts is the configuration, and the record of members that went away without being removed.

use std::collections::BTreeSet;

use super::{Facts, Kind, name_some};
use crate::config::{Discovery, Settings};
use crate::model::conditions::Condition;
use crate::model::{Cluster, Status};

/// A smaller cluster never has a margin, so its lack of one is no problem.
const SIZE_WITH_MARGIN_MIN: usize = 3;
/// In a larger cluster, absent members are not named, because listing them takes the engine's time.
const SIZE_WITH_NAMES_MAX: usize = 128;

/// The number of members that the configuration implies.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Expected {
    #[default]
    Unknown,
    /// The number of static seeds. The cluster may be meant to have further members.
    Seeds(usize),
    /// `cluster.expect`.
    Stated(usize),
}

impl Expected {
    pub(crate) fn of(settings: &Settings) -> Self {
        let cluster = &settings.cluster;
        match (cluster.expect, cluster.discovery) {
            (Some(nodes), _) => Self::Stated(nodes as usize),
            (None, Discovery::Static) => {
                let seeds = cluster.seeds.iter().map(|seed| seed.bootstrap_seed());
                Self::Seeds(BTreeSet::from_iter(seeds).len())
            }
            (None, _) => Self::Unknown,
        }
    }

    fn count(self) -> usize {
        match self {
            Self::Unknown => 0,
            Self::Seeds(count) | Self::Stated(count) => count,
        }
    }
}

/// Whether the conditions of this cluster depend on [`Facts::absent`].
pub(crate) fn needs_absent_members(cluster: &Cluster, expected: Expected) -> bool {
    let margin = cluster.voting.as_ref().and_then(|voting| voting.margin);
    cluster.quorum
        && cluster.size <= SIZE_WITH_NAMES_MAX
        && (margin == Some(0) || cluster.size < expected.count())
}

pub(super) fn conditions(status: &Status, facts: &Facts) -> Vec<Condition> {
    let cluster = &status.cluster;
    // A node that is not part of a working cluster cannot judge its size, and has a condition that
    // says why.
    let is_withdrawn = (cluster.hazards.iter()).any(|it| it.kind == Kind::Withdrawn.id());
    let voting = cluster.voting.as_ref();
    let Some(voting) = voting.filter(|it| cluster.quorum && it.reason.is_none() && !is_withdrawn)
    else {
        return Vec::new();
    };
    let running = cluster.size;
    let meant = match facts.expected {
        Expected::Stated(nodes) if nodes >= running => nodes,
        // The cluster has outgrown `cluster.expect`, or none is set.
        expected => expected.count().max(running + facts.absent.len()),
    };
    let details = [
        ("not running", &facts.absent),
        ("cannot write", &voting.unwritable),
    ];
    let details = details.into_iter().filter(|(_, names)| !names.is_empty());
    let details =
        Vec::from_iter(details.map(|(what, names)| format!("{what}: {}", name_some(names))));

    let has_no_margin =
        voting.margin == Some(0) && meant.max(voting.voters) >= SIZE_WITH_MARGIN_MIN;
    let no_margin = has_no_margin.then(|| {
        let message = format!("with {running} running, the cluster cannot lose another member");
        Kind::NoMargin.with(message)
    });
    let shortfall = match facts.expected {
        Expected::Stated(nodes) if running < nodes => Some(format!("cluster.expect is {nodes}")),
        Expected::Seeds(seeds) if running < seeds => Some(format!("there are {seeds} seeds")),
        _ => None,
    };
    let missing =
        shortfall.map(|it| Kind::MembersMissing.with(format!("{running} running, but {it}")));
    let detailed = |condition| Condition {
        details: details.clone(),
        ..condition
    };
    no_margin.into_iter().chain(missing).map(detailed).collect()
}
