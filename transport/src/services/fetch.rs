//! Times a node's fetch of the cluster's keys, so that it can announce one that does not end.
//!
//! A wait for quorum does not count, or every partition and every restart would be gossiped.

use std::time::Duration;

use convoke_core::Instant;
use convoke_core::services::Phase;

/// A node that has fetched for this long is [`NotServing::Unready`](crate::NotServing::Unready).
const UNREADY_AFTER: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Fetch {
    #[default]
    Idle,
    Running {
        due: Instant,
    },
    Overdue,
}

impl Fetch {
    pub(super) fn follow(&mut self, now: Instant, phase: Phase) {
        *self = match (phase, *self) {
            (Phase::Synchronizing, Self::Idle) => Self::Running {
                due: now + UNREADY_AFTER,
            },
            (Phase::Synchronizing, Self::Running { due }) if now < due => *self,
            (Phase::Synchronizing, _) => Self::Overdue,
            // Only the keys end it. A stopping node announces no change.
            (Phase::Starting | Phase::Draining, Self::Overdue) => Self::Overdue,
            _ => Self::Idle,
        };
    }

    pub(super) fn due(self) -> Option<Instant> {
        match self {
            Self::Running { due } => Some(due),
            Self::Idle | Self::Overdue => None,
        }
    }
}
