//! Why a node's held tags are withdrawn, and which instances that takes out of service. The node announces
//! both together with its tags.

use std::collections::BTreeSet;
use std::sync::Arc;

use convoke_core::release::Instances;

use super::table::{HolderId, Table, Tags};
use crate::view::ports::declared;
use crate::view::serving::InstancesWord;
use crate::view::withheld::HeldInstances;
use crate::view::{InstanceState, NotServing};

#[derive(Debug, Default)]
pub(super) struct Withdrawal {
    pub(super) is_in_maintenance: bool,
    /// The holders that are inactive because a check fails.
    pub(super) failing: BTreeSet<HolderId>,
    /// The tags of the holders that have crashed. They reserve nothing.
    pub(super) crashed: Vec<Tags>,
    pub(super) is_restoring: bool,
    /// The reason when the drain began. A stopping node announces no change.
    at_drain: Option<Option<NotServing>>,
    /// The last results of [`Self::instances`].
    word: InstancesWord,
    held: Arc<HeldInstances>,
}

impl Withdrawal {
    pub(super) fn new(word: Instances) -> Self {
        Self {
            is_restoring: word == Instances::Restoring,
            ..Self::default()
        }
    }

    pub(super) fn reason(&self) -> Option<NotServing> {
        self.at_drain.unwrap_or(match self.is_in_maintenance {
            true => Some(NotServing::Maintenance),
            false => self.failing.first().map(|_| NotServing::CheckFailing),
        })
    }

    pub(super) fn drain(&mut self) {
        self.at_drain = Some(self.reason());
    }

    /// The word to announce, and the list for the members that ask.
    pub(super) fn instances(&mut self, table: &Table) -> (InstancesWord, Arc<HeldInstances>) {
        if self.at_drain.is_some() {
            return (self.word, Arc::default());
        }
        let held = self.held_instances(table);
        let out = || (held.states.values()).filter(|it| **it != InstanceState::Passing);
        let word = if self.is_restoring {
            Instances::Restoring
        } else if out().next().is_none() {
            Instances::Tagged
        } else {
            let flag = self.word.word == Instances::Withheld(true);
            Instances::Withheld(flag != (held != *self.held))
        };
        let is_early = !self.is_restoring && out().all(|it| *it == InstanceState::Unready);
        self.word = InstancesWord { word, is_early };
        self.held = Arc::new(held);
        (self.word, self.held.clone())
    }

    /// A holder that is inactive without a failure, as before its first probe, has no instance.
    fn held_instances(&self, table: &Table) -> HeldInstances {
        let of_active = if table.is_early() {
            InstanceState::Unready
        } else {
            InstanceState::Passing
        };
        let active = table.holders().filter(|it| it.2);
        let failing = table.holders().filter(|it| self.failing.contains(&it.0));
        let holders = (active.map(|it| (it.1, of_active)))
            .chain(failing.map(|it| (it.1, InstanceState::CheckFailing)))
            .chain(self.crashed.iter().map(|it| (it, InstanceState::Crashed)));
        let holders: Vec<_> = holders.collect();
        let mut held = HeldInstances::default();
        for &(tags, mut state) in &holders {
            if self.is_in_maintenance {
                state = InstanceState::Maintenance;
            }
            // Of several holders of one port, the first decides.
            for (service, port) in tags.iter().filter_map(|it| declared(it.0, it.1)) {
                let instance = (service.to_ascii_lowercase(), port);
                held.states.entry(instance).or_insert(state);
            }
        }
        if !held.states.is_empty() {
            held.tags = table.published_with(holders.iter().map(|it| it.0)).into();
        }
        held
    }
}
