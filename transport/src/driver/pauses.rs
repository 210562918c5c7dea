//! Logs the times in which the driver did not run. To other members, they look like a fault of the network.

use std::time::Duration;

use convoke_core::{Instant, NodeName};

/// A pause of this length is logged even if the failure detector tolerates it.
const NOTABLE: Duration = Duration::from_secs(3);
/// Minimum time between two lines. The next line sums up the pauses in between.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct PauseLog {
    node: NodeName,
    /// When the driver should run next. A pause may have begun while it slept, and so have been longer.
    due: Instant,
    /// The number of pauses since the last line.
    count: u32,
    /// Their total length.
    length: Duration,
    quiet_until: Instant,
}

impl PauseLog {
    pub(super) fn new(node: NodeName, now: Instant) -> Self {
        Self {
            node,
            due: now,
            count: 0,
            length: Duration::ZERO,
            quiet_until: now,
        }
    }

    pub(super) fn on_sleep(&mut self, until: Instant) {
        self.due = until;
    }

    /// `has_stalled` means that the node was away for long enough to have been declared failed.
    pub(super) fn on_running(&mut self, now: Instant, has_stalled: bool) {
        if now > self.due {
            let late = now - std::mem::replace(&mut self.due, now);
            if has_stalled || late >= NOTABLE {
                self.count += 1;
                self.length += late;
            }
        }
        if self.count > 0 && now >= self.quiet_until {
            self.quiet_until = now + LOG_INTERVAL;
            self.write();
        }
    }

    fn write(&mut self) {
        let pauses = std::mem::take(&mut self.count);
        let length = std::mem::take(&mut self.length);
        tracing::warn!(node = %self.node, pauses, "this node was paused for at least {length:.1?}: its process was frozen, blocked, or starved of CPU or memory");
    }
}

impl Drop for PauseLog {
    fn drop(&mut self) {
        if self.count > 0 {
            self.write();
        }
    }
}
