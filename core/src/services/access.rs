//! Decides whether a node may answer a request.
//!
//! Without quorum, a node changes nothing for the cluster. Without the cluster's keys, it cannot tell a key
//! that does not exist from one that it has not received. Each request has a [`Need`] for either, both or
//! neither. Both are usually met within seconds, so the driver lets a request wait before it fails.

use super::output::Rejected;
use crate::model::uncertainty::Uncertainty;

/// What a request needs before the node may carry it out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// A stale read, a write of the node's own key, a read of such a key that it has stored, or an event that
    /// the caller sends without quorum.
    Nothing,
    /// Any other read, unless [`Need::StoredKey`] applies. The node must have the cluster's keys.
    Keys,
    /// A read of a key that the node has stored.
    StoredKey,
    /// An event.
    Quorum,
    /// A write of a cluster-wide key.
    KeysAndQuorum,
    /// A write of a cluster-wide key, for which the caller does not require quorum.
    LastKnownKeys,
}

/// What a node lacks to meet a [`Need`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// It cannot tell which keys exist.
    Keys,
    /// It has no quorum.
    Quorum,
    /// It has quorum, but the split-brain policy has taken it down.
    Down,
}

/// Why a node has not carried out a request. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// Repeat the request once [`Access::check`] passes.
    Wait(Lack),
    /// The node was removed from its cluster.
    Removed,
    /// The answer would leave out a node-owned key whose owner may be running.
    Uncertain(Uncertainty),
    /// The request is invalid, or exceeds a limit.
    Rejected(Rejected),
}

/// The needs that a node meets at one moment. A driver publishes it for the requests that wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether the node has the cluster's keys, or has concluded that it lacks none.
    pub(super) is_synchronized: bool,
    /// Whether the node has reached its cluster, and so knows which owners of keys are running.
    pub(super) has_reached: bool,
    pub(super) has_quorum: bool,
    pub(super) is_down: bool,
    /// Whether a member has lacked quorum long enough to [serve without the keys](super::waivers).
    pub(super) are_keys_waived: bool,
    /// Whether the node has lacked quorum long enough to answer reads of its stored keys.
    pub(super) are_reads_waived: bool,
    /// Whether there is any [evidence](super::evidence) of missing keys, and whether a file is part of it.
    pub(super) has_evidence: bool,
    pub(super) has_files: bool,
}

impl Need {
    /// The need of a write. A node-owned key has only one writer, so it cannot conflict.
    pub fn of_write(is_cluster_wide: bool, needs_quorum: bool) -> Self {
        match (is_cluster_wide, needs_quorum) {
            (true, true) => Self::KeysAndQuorum,
            (true, false) => Self::LastKnownKeys,
            (false, _) => Self::Nothing,
        }
    }
}

impl Access {
    /// Whether the node meets a need.
    ///
    /// # Errors
    /// With what it lacks.
    pub fn check(self, need: Need) -> Result<(), Lack> {
        match need {
            Need::Nothing => Ok(()),
            // Before the node has reached its cluster, it hides the keys of owners that it has yet to list.
            Need::Keys => (self.is_synchronized && self.has_reached).ok_or(Lack::Keys),
            Need::Quorum if !self.has_quorum => Err(Lack::Quorum),
            Need::Quorum => (!self.is_down).ok_or(Lack::Down),
            // A member without quorum cannot learn whether its keys are current, so it is enough that it
            // knows of none that it lacks.
            Need::LastKnownKeys if self.are_keys_waived && !self.has_evidence => Ok(()),
            // A node without quorum may be unable to learn of a later value, so it returns the stored one,
            // unless a file is among its evidence: a damaged log may have restored an overwritten value.
            Need::StoredKey if self.are_reads_waived && !self.has_files => Ok(()),
            Need::LastKnownKeys | Need::StoredKey => self.check(Need::Keys),
            Need::KeysAndQuorum => {
                // In this order, quorum is blamed only where a write without quorum would succeed.
                self.check(Need::LastKnownKeys)?;
                self.check(Need::Quorum)?;
                self.check(Need::Keys)
            }
        }
    }

    /// Whether the node may hold tags, and so attract an application's traffic.
    pub fn may_serve(self) -> bool {
        self.is_synchronized || self.are_keys_waived
    }
}

impl From<Lack> for Denial {
    fn from(lack: Lack) -> Self {
        Self::Wait(lack)
    }
}

impl From<Rejected> for Denial {
    fn from(rejected: Rejected) -> Self {
        Self::Rejected(rejected)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn every_access() -> impl Iterator<Item = Access> {
        (0..1 << 8).map(|bits: u32| {
            let bit = |at: u32| (bits >> at) & 1 == 1;
            Access {
                is_synchronized: bit(0),
                has_reached: bit(1),
                has_quorum: bit(2),
                is_down: bit(3),
                are_keys_waived: bit(4),
                are_reads_waived: bit(5),
                has_evidence: bit(6),
                has_files: bit(7),
            }
        })
    }

    #[test]
    fn no_waiver_lets_an_ordinary_write_or_a_listing_through() {
        for access in every_access() {
            let meets = |need| access.check(need).is_ok();
            assert_eq!(
                meets(Need::Keys),
                access.is_synchronized && access.has_reached
            );
            assert_eq!(meets(Need::Quorum), access.has_quorum && !access.is_down);
            let meets_both = meets(Need::Keys) && meets(Need::Quorum);
            assert_eq!(meets(Need::KeysAndQuorum), meets_both, "{access:?}");
        }
    }

    #[test]
    fn a_write_blames_quorum_only_if_it_would_succeed_without() {
        for access in every_access() {
            let blames_quorum = matches!(
                access.check(Need::KeysAndQuorum),
                Err(Lack::Quorum | Lack::Down)
            );
            let would_help =
                access.check(Need::LastKnownKeys).is_ok() && access.check(Need::Quorum).is_err();
            assert_eq!(blames_quorum, would_help, "{access:?}");
        }
    }
}
