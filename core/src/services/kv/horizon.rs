//! How far back a replica can tell a deleted value from one that it has never seen.
//!
//! A replica forgets a run only once it has `writers_max` newer ones, and a deletion only by raising its
//! floor. A value that is older than both may have been deleted. A replica refuses such a value unless it
//! knows the run, and the node that has brought the value back drops it and keeps a backup.

use std::collections::BTreeMap;

use super::clock::Stamp;
use super::entry::Entry;
use super::store::Progress;
use crate::services::config::ServicesConfig;
use crate::services::context::RunId;

#[derive(Clone, Copy, Debug)]
pub(super) struct Horizon {
    /// Only older runs can have been forgotten.
    run: RunId,
    floor: Stamp,
}

impl Horizon {
    /// `None` if a replica with these runs has forgotten none.
    pub(super) fn of(
        runs: &BTreeMap<RunId, Progress>,
        floor: Stamp,
        config: &ServicesConfig,
    ) -> Option<Self> {
        let older = runs.len().checked_sub(config.writers_max)?;
        let run = *runs.keys().nth(older)?;
        Some(Self { run, floor })
    }

    pub(super) fn is_after(self, run: RunId) -> bool {
        run < self.run
    }

    pub(super) fn hides(self, entry: &Entry) -> bool {
        self.is_after(entry.dot.run) && entry.stamp <= self.floor
    }
}
