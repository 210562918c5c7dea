//! Decides when a node serves although it lacks the cluster's keys, and when that lack takes it out of service.
//!
//! A node that serves without the keys may use outdated settings. Two rules prevent that: it holds no tags
//! until it has the keys, and it announces that it is unready if the fetch takes [`UNREADY_AFTER`].
//!
//! On a side without quorum, possibly no member can tell which keys exist, and the rules would take all of
//! them out of service. So both are waived for a member that has lacked quorum for [`WAIVED_AFTER`]. After
//! [`READS_WAIVED_AFTER`] without quorum, a node also answers reads of the keys that it has stored.

use std::time::Duration;

use super::lifecycle::Phase;
use crate::model::time::Instant;

/// A node that has fetched the keys for this long announces that it is unready.
const UNREADY_AFTER: Duration = Duration::from_secs(30);
/// How long a member lacks quorum before the rules are waived. Every restart begins without quorum, for a
/// few round trips. This is shorter than the default `suspicion_min`, after which a restarted node answers
/// lookups without quorum, so that its first answer has the tags of those that restarted with it.
const WAIVED_AFTER: Duration = Duration::from_secs(2);
/// How long a node lacks quorum before it gives the values that it has stored. At boot, the network can be
/// several seconds late.
const READS_WAIVED_AFTER: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Waivers {
    /// Runs while the node synchronizes.
    keys: Wait,
    /// Runs while the node is a member without quorum.
    quorum: Wait,
    /// Runs while the node has no quorum.
    reads: Wait,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Wait {
    #[default]
    Idle,
    Running {
        due: Instant,
    },
    Overdue,
}

impl Waivers {
    /// `is_member` is false for a node that has yet to enter its first cluster. Such a node lacks quorum for
    /// as long as its join takes, which says nothing about its side.
    pub(super) fn follow(&mut self, now: Instant, phase: Phase, has_quorum: bool, is_member: bool) {
        // A stopping node announces no change.
        if phase == Phase::Draining {
            *self = Self {
                keys: self.keys.stopped(),
                quorum: self.quorum.stopped(),
                reads: self.reads.stopped(),
            };
            return;
        }
        self.quorum = if is_member && !has_quorum {
            self.quorum.advanced(now, WAIVED_AFTER)
        } else {
            Wait::Idle
        };
        self.reads = if has_quorum {
            Wait::Idle
        } else {
            self.reads.advanced(now, READS_WAIVED_AFTER)
        };
        self.keys = match phase {
            Phase::Synchronizing if !self.is_waived() => self.keys.advanced(now, UNREADY_AFTER),
            // Only the keys end an overdue fetch, so it counts again as soon as quorum is back.
            Phase::Synchronizing | Phase::Starting => self.keys.stopped(),
            Phase::Ready | Phase::Draining | Phase::Stopped => Wait::Idle,
        };
    }

    /// Whether the node serves even if it lacks the keys.
    pub(super) fn is_waived(self) -> bool {
        self.quorum == Wait::Overdue
    }

    pub(super) fn are_reads_waived(self) -> bool {
        self.reads == Wait::Overdue
    }

    pub(super) fn is_unready(self) -> bool {
        self.keys == Wait::Overdue && !self.is_waived()
    }

    pub(super) fn due(self) -> Option<Instant> {
        let waits = [self.keys, self.quorum, self.reads];
        waits.into_iter().filter_map(Wait::due).min()
    }
}

impl Wait {
    fn advanced(self, now: Instant, limit: Duration) -> Self {
        match self {
            Self::Idle => Self::Running { due: now + limit },
            Self::Running { due } if now < due => self,
            Self::Running { .. } | Self::Overdue => Self::Overdue,
        }
    }

    /// Ends a wait that is not overdue yet.
    fn stopped(self) -> Self {
        match self {
            Self::Idle | Self::Running { .. } => Self::Idle,
            Self::Overdue => Self::Overdue,
        }
    }

    fn due(self) -> Option<Instant> {
        match self {
            Self::Running { due } => Some(due),
            Self::Idle | Self::Overdue => None,
        }
    }
}
