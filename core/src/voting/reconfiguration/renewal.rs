//! A deadline for replacing a voter set whose tally can no longer be trusted.
//!
//! A voter may have accepted a successor set, or may have lost its record and forgotten that it did.
//! The tally still counts such a voter. If the other side of a partition chose that successor, this
//! side's quorum is that of a replaced set. The next vote settles the question, normally within
//! milliseconds. A side that cannot complete a vote within `suspicion_max` gives up quorum. A node
//! also asks for such a vote if nearly all of its probes go unanswered.

use crate::model::time::Instant;
use crate::voting::fleet::Fleet;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::voting) enum Renewal {
    #[default]
    Unneeded,
    /// Needed since this moment.
    Needed(Instant),
    /// Still needed after `suspicion_min`. The node tells its neighbours, and they tell theirs.
    Overdue(Instant),
    Expired,
}

impl Renewal {
    pub(in crate::voting) fn require(&mut self, since: Instant) {
        if *self == Self::Unneeded {
            *self = Self::Needed(since);
        }
    }

    pub(in crate::voting) fn is_overdue(self) -> bool {
        matches!(self, Self::Overdue(_) | Self::Expired)
    }

    pub(in crate::voting) fn deadline(self, fleet: Fleet<'_>) -> Option<Instant> {
        match self {
            Self::Needed(since) => Some(since + fleet.config.suspicion_min),
            Self::Overdue(since) => Some(since + fleet.config.suspicion_max),
            Self::Unneeded | Self::Expired => None,
        }
    }

    /// Call at the deadline.
    pub(in crate::voting) fn escalate(&mut self) {
        *self = match *self {
            Self::Needed(since) => Self::Overdue(since),
            _ => Self::Expired,
        };
    }
}
