//! Detects from voting messages that an assumption of quorum is violated: a peer has a different
//! history or different rules.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{Config, QuorumRule, SplitBrain};
use crate::hazard::Hazard;
use crate::member::Instance;
use crate::name::{NodeId, NodeName};
use crate::time::Instant;
use crate::voting::fleet::Fleet;

/// How long the hazard is reported after a node of another history was last seen.
const REPORT_FOR: Duration = Duration::from_secs(3600);
/// Maximum number of members with other rules that are remembered.
const DIFFERING_MAX: usize = 16;

/// The quorum rule and the split-brain policy, as numbers that are only compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rules(u64, u64);

#[derive(Debug, Default)]
pub(in crate::voting) struct Disputes {
    /// The first node that was seen in another history, and when such a node was last seen.
    history: Option<(NodeName, Instant)>,
    /// The members with other rules, and their processes.
    differing: BTreeMap<NodeId, Instance>,
}

impl Rules {
    pub(in crate::voting) fn of(config: &Config) -> Self {
        let quorum = match config.quorum {
            QuorumRule::Majority => 0,
            QuorumRule::None => 1,
            QuorumRule::Static(least) => 2 + u64::from(least),
        };
        let policy = match config.split_brain {
            SplitBrain::Off => 0,
            SplitBrain::KeepMajority => 1,
            SplitBrain::KeepOldest => 2,
            SplitBrain::DownAll => 3,
            SplitBrain::StaticQuorum(least) => 4 + u64::from(least),
        };
        Self(quorum, policy)
    }
}

impl Disputes {
    pub(in crate::voting) fn on_other_history(&mut self, now: Instant, peer: &NodeName) {
        self.history.get_or_insert_with(|| (peer.clone(), now)).1 = now;
    }

    pub(in crate::voting) fn on_rules(&mut self, fleet: Fleet<'_>, from: NodeId, theirs: Rules) {
        if theirs == Rules::of(fleet.config) {
            self.differing.remove(&from);
        } else if let Some(member) = fleet.roster.member(from)
            && self.differing.len() < DIFFERING_MAX
        {
            self.differing.insert(from, member.profile.instance);
        }
    }

    /// Drops the report of another history once it is old. Also forgets each member with other rules
    /// once its process has ended.
    pub(in crate::voting) fn sweep(&mut self, fleet: Fleet<'_>) {
        self.history
            .take_if(|(_, at)| fleet.now.since(*at) >= REPORT_FOR);
        self.differing.retain(|&id, instance| {
            let member = fleet.roster.member(id).filter(|it| it.is_present());
            member.is_some_and(|member| member.profile.instance == *instance)
        });
    }

    pub(in crate::voting) fn hazards(&self, fleet: Fleet<'_>) -> impl Iterator<Item = Hazard> {
        let history = self.history.clone().map(|(peer, _)| peer);
        let differing = self.differing.keys().find_map(|&id| fleet.name(id));
        let history = history.map(Hazard::TwoHistories).into_iter();
        history.chain(differing.map(Hazard::RulesDiffer))
    }
}
