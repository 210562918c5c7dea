//! Detects from voting messages that an assumption of quorum is violated: a peer has different rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::config::{Config, QuorumRule, SplitBrain};
use crate::model::hazard::Hazard;
use crate::model::member::Instance;
use crate::model::name::NodeId;
use crate::voting::fleet::Fleet;

/// Maximum number of members with other rules that are remembered.
const DIFFERING_MAX: usize = 16;

/// The quorum rule and the split-brain policy, as numbers that are only compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rules(u64, u64);

#[derive(Debug, Default)]
pub(in crate::voting) struct Disputes {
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
    pub(in crate::voting) fn on_rules(&mut self, fleet: Fleet<'_>, from: NodeId, theirs: Rules) {
        if theirs == Rules::of(fleet.config) {
            self.differing.remove(&from);
        } else if let Some(member) = fleet.roster.member(from)
            && self.differing.len() < DIFFERING_MAX
        {
            self.differing.insert(from, member.profile.instance);
        }
    }

    /// Forgets each member with other rules once its process has ended.
    pub(in crate::voting) fn sweep(&mut self, fleet: Fleet<'_>) {
        self.differing.retain(|&id, instance| {
            let member = fleet.roster.member(id).filter(|it| it.is_present());
            member.is_some_and(|member| member.profile.instance == *instance)
        });
    }

    pub(in crate::voting) fn hazards(&self, fleet: Fleet<'_>) -> impl Iterator<Item = Hazard> {
        let differing = self.differing.keys().find_map(|&id| fleet.name(id));
        differing.map(Hazard::RulesDiffer).into_iter()
    }
}
