//! Scans: probing the whole cluster quickly when most neighbors are silent.
//!
//! On the small side of a partition most members have no observer that can report them, and the
//! normal schedule would reach them only one by one.

use std::time::Duration;

use super::history::History;
use crate::context::{Context, Timer};
use crate::model::name::NodeId;

/// Members probed per [`STEP_INTERVAL`]: 50 per second.
const STEP_SIZE: usize = 5;
const STEP_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Debug)]
pub(super) struct Scan {
    remaining: Vec<NodeId>,
    acked: usize,
    failed: usize,
}

impl Scan {
    /// Starts a scan of all members but `subjects`, which the caller probes at once.
    pub(super) fn start(cx: &mut Context<'_>, history: &History, subjects: &[NodeId]) -> Self {
        let others = cx.roster.present_ids();
        let others = others.filter(|id| *id != cx.me && !subjects.contains(id));
        let mut remaining: Vec<_> = others.collect();
        cx.rng.shuffle(&mut remaining);
        cx.timers.set(Timer::Scan, cx.now + STEP_INTERVAL);
        let acked = |id: &&NodeId| history.acked_within(**id, cx.config.probe_interval, cx.now);
        Self {
            remaining,
            acked: subjects.iter().filter(acked).count(),
            failed: 0,
        }
    }

    pub(super) fn on_outcome(&mut self, acked: bool) {
        self.acked += usize::from(acked);
        self.failed += usize::from(!acked);
    }

    /// The next members to probe, or `None` to end the scan. The scan ends once more than a quarter of
    /// the probed members ack, because the failed members then have observers that will report them.
    pub(super) fn step(&mut self, cx: &mut Context<'_>) -> Option<Vec<NodeId>> {
        let is_over = self.remaining.is_empty() || self.failed < self.acked * 3;
        // Rule: fewer-probes
        if is_over || cx.local.is_leaving() || cx.overload.is_slowed() {
            return None;
        }
        cx.timers.set(Timer::Scan, cx.now + STEP_INTERVAL);
        let keep = self.remaining.len().saturating_sub(STEP_SIZE);
        Some(self.remaining.split_off(keep))
    }

    #[cfg(feature = "sim")]
    pub(super) fn len(&self) -> usize {
        self.remaining.len()
    }
}
