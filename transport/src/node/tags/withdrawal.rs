//! Why a node's held tags are withdrawn, which it announces together with its tags.

use std::collections::BTreeSet;

use super::table::HolderId;
use crate::view::NotServing;

#[derive(Debug, Default)]
pub(super) struct Withdrawal {
    pub(super) is_in_maintenance: bool,
    /// The holders that are inactive because a check fails.
    pub(super) failing: BTreeSet<HolderId>,
    /// The reason when the drain began. A stopping node announces no change.
    at_drain: Option<Option<NotServing>>,
}

impl Withdrawal {
    pub(super) fn reason(&self) -> Option<NotServing> {
        self.at_drain.unwrap_or(match self.is_in_maintenance {
            true => Some(NotServing::Maintenance),
            false => self.failing.first().map(|_| NotServing::CheckFailing),
        })
    }

    pub(super) fn drain(&mut self) {
        self.at_drain = Some(self.reason());
    }
}
