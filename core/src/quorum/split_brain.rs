//! The split-brain policies while [`crate::voting`] is suspended or not enabled.
//!
//! All nodes of a side have the same member list, so each reaches the same decision by itself.
//!
//! Source: the strategies of Akka's Split Brain Resolver. There a side removes the other one. Here the
//! losing side goes down and membership is unchanged, so that the partition can heal.

use super::sides::Sides;
use crate::model::config::{QuorumRule, QuorumTie, SplitBrain};

impl SplitBrain {
    /// Whether a side stays up. `parted` means that more than one member is still behind the
    /// partition. `oldest` tells whether this side has the oldest member of a group.
    pub(crate) fn keeps(
        self,
        sides: Sides,
        tie: QuorumTie,
        parted: bool,
        oldest: impl FnOnce(Among) -> bool,
    ) -> bool {
        match self {
            Self::Off => true,
            Self::KeepMajority => {
                sides.has_quorum(QuorumRule::Majority, tie, || oldest(Among::All))
            }
            Self::StaticQuorum(least) => !sides.alone && sides.present >= least as usize,
            Self::KeepOldest => !sides.alone && (!parted || oldest(Among::Parted)),
            Self::DownAll => !sides.alone && !parted,
        }
    }
}

/// The members whose ages are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Among {
    /// All that have not left or been removed.
    All,
    /// The live members and those lost to the partition.
    Parted,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keeps(policy: SplitBrain, present: usize, lost: usize, oldest: bool) -> bool {
        let sides = Sides {
            present,
            lost,
            alone: false,
        };
        policy.keeps(sides, QuorumTie::None, true, |_| oldest)
    }

    #[test]
    fn each_policy_keeps_the_side_that_it_is_named_for() {
        use SplitBrain::*;
        for oldest in [true, false] {
            assert!(keeps(Off, 1, 9, oldest) && !keeps(DownAll, 9, 1, oldest));
            assert!(keeps(KeepMajority, 3, 2, oldest) && !keeps(KeepMajority, 2, 2, oldest));
            assert!(keeps(StaticQuorum(3), 3, 9, oldest) && !keeps(StaticQuorum(3), 2, 0, oldest));
            assert_eq!(keeps(KeepOldest, 2, 9, oldest), oldest);
        }
    }

    #[test]
    fn the_oldest_member_breaks_a_tie_if_configured() {
        let sides = Sides {
            present: 4,
            lost: 4,
            alone: false,
        };
        let oldest = |among| among == Among::All;
        assert!(SplitBrain::KeepMajority.keeps(sides, QuorumTie::Oldest, true, oldest));
        assert!(!SplitBrain::KeepMajority.keeps(sides, QuorumTie::None, true, oldest));
        assert!(!SplitBrain::KeepOldest.keeps(sides, QuorumTie::Oldest, true, oldest));
    }

    #[test]
    fn no_policy_keeps_an_isolated_node_up() {
        let alone = Sides {
            present: 9,
            lost: 0,
            alone: true,
        };
        for policy in [
            SplitBrain::KeepMajority,
            SplitBrain::StaticQuorum(1),
            SplitBrain::KeepOldest,
            SplitBrain::DownAll,
        ] {
            assert!(
                !policy.keeps(alone, QuorumTie::Oldest, false, |_| true),
                "{policy:?}"
            );
        }
    }
}
