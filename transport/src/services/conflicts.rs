//! Keeps and logs the values that concurrent writes overwrote.

use std::collections::VecDeque;
use std::time::{Duration, SystemTime};

use convoke_core::services::Conflict;
use convoke_core::{Instant, NodeName};

const KEPT_MAX: usize = 1024;
const KEPT_BYTES_MAX: usize = 16 << 20;
/// A contended key can conflict on every write, so only this many are logged per interval.
const LOGGED_MAX: u32 = 20;
const LOG_INTERVAL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct Conflicts {
    kept: VecDeque<(SystemTime, Conflict)>,
    bytes: usize,
    interval_end: Instant,
    logged: u32,
}

impl Conflicts {
    pub(super) fn push(
        &mut self,
        node: &NodeName,
        now: Instant,
        wall: SystemTime,
        conflict: Conflict,
    ) {
        if now >= self.interval_end {
            (self.interval_end, self.logged) = (now + LOG_INTERVAL, 0);
        }
        if self.logged < LOGGED_MAX {
            self.logged += 1;
            let Conflict { lost, kept, .. } = &conflict;
            tracing::warn!(%node, key = %lost.key(), lost = %lost.writer(), kept = %kept.writer(), "a concurrent write overwrote a value");
        }
        self.bytes += bytes(&conflict);
        self.kept.push_back((wall, conflict));
        while (self.kept.len() > KEPT_MAX || self.bytes > KEPT_BYTES_MAX)
            && let Some((_, oldest)) = self.kept.pop_front()
        {
            self.bytes -= bytes(&oldest);
        }
    }

    pub(super) fn to_vec(&self) -> Vec<(SystemTime, Conflict)> {
        self.kept.iter().cloned().collect()
    }
}

pub(super) fn bytes(conflict: &Conflict) -> usize {
    conflict.lost.bytes() + conflict.kept.bytes()
}
