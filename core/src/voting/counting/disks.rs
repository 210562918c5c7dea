//! Which members cannot write, and so cannot vote although they look healthy.
//!
//! Each member counts how often its disk has failed or recovered. Voting messages carry the counts,
//! and the highest one wins. Safety never depends on them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::name::NodeId;
use crate::voting::fleet::Fleet;

/// Maximum number of members in the reports, so that a message fits a datagram. Those with the
/// lowest ids are kept.
const REPORTS_MAX: usize = 48;

/// A count per live member whose disk has ever failed. It is odd while the disk fails.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskReports(BTreeMap<NodeId, u32>);

impl DiskReports {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[derive(Debug, Default)]
pub(in crate::voting) struct Disks {
    reports: DiskReports,
    local_fails: bool,
}

impl Disks {
    pub(in crate::voting) fn reports(&self) -> &DiskReports {
        &self.reports
    }

    pub(in crate::voting) fn fails(&self, id: NodeId) -> bool {
        self.reports.0.get(&id).is_some_and(|count| count % 2 == 1)
    }

    pub(in crate::voting) fn failing(&self) -> impl Iterator<Item = NodeId> {
        self.reports.0.keys().copied().filter(|&id| self.fails(id))
    }

    /// Returns whether the reports changed.
    pub(in crate::voting) fn set_local(&mut self, fleet: Fleet<'_>, fails: bool) -> bool {
        self.local_fails = fails;
        self.merge(fleet, &DiskReports::default())
    }

    /// Merges a peer's reports, drops the reports about absent members, and corrects the report
    /// about this node. Returns whether the reports changed.
    pub(in crate::voting) fn merge(&mut self, fleet: Fleet<'_>, theirs: &DiskReports) -> bool {
        let mut merged = BTreeMap::<NodeId, u32>::new();
        for (&id, &count) in self.reports.0.iter().chain(&theirs.0) {
            if id == fleet.me() || fleet.roster.is_present(id) {
                let highest = merged.entry(id).or_default();
                *highest = count.max(*highest);
            }
        }
        let own = merged.get(&fleet.me()).copied().unwrap_or(0);
        if (own % 2 == 1) != self.local_fails {
            merged.insert(fleet.me(), own.saturating_add(1));
        }
        let merged = DiskReports(merged.into_iter().take(REPORTS_MAX).collect());
        std::mem::replace(&mut self.reports, merged) != self.reports
    }
}
