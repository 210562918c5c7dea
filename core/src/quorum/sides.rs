//! The arithmetic of counting members.
//!
//! Failed members count towards the total, because a side cannot tell a crash from a partition. An even
//! split has no majority, unless the tie goes to the side with the oldest member.

use crate::model::config::{QuorumRule, QuorumTie};

/// The cluster as counted from the local side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sides {
    /// Live members, including the local node.
    pub(crate) present: usize,
    /// Failed and unseen members.
    pub(crate) lost: usize,
    /// Whether the local node reaches nobody, whatever `present` says.
    pub(crate) alone: bool,
}

impl Sides {
    /// Whether this side has quorum. `oldest` tells whether it has the oldest member, and is called
    /// only on a tie.
    pub(crate) fn has_quorum(
        self,
        rule: QuorumRule,
        tie: QuorumTie,
        oldest: impl FnOnce() -> bool,
    ) -> bool {
        match rule {
            QuorumRule::None | QuorumRule::Static(..=1) => true,
            _ if self.alone => false,
            QuorumRule::Majority if self.present == self.lost => {
                tie == QuorumTie::Oldest && oldest()
            }
            QuorumRule::Majority => self.present > self.lost,
            QuorumRule::Static(least) => self.present >= least as usize,
        }
    }
}

/// For a side that has quorum: how many of its members may crash, and whether one may leave.
pub(super) fn margin(rule: QuorumRule, present: usize, lost: usize) -> (usize, bool) {
    let (margin, may_leave) = match rule {
        QuorumRule::Static(least) => (
            present.saturating_sub(least as usize),
            present > least as usize,
        ),
        _ => (present.saturating_sub(lost + 1) / 2, present > lost + 1),
    };
    (margin, may_leave || (present, lost) == (1, 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leave_costs_less_margin_than_a_crash_unless_the_rule_is_static() {
        let majority = |present, lost| margin(QuorumRule::Majority, present, lost);
        assert_eq!([majority(1, 0), majority(2, 0)], [(0, true); 2]);
        assert_eq!([majority(5, 0), majority(3, 2)], [(2, true), (0, false)]);
        assert_eq!(margin(QuorumRule::Static(3), 4, 0), (1, true));
        assert_eq!(margin(QuorumRule::Static(3), 3, 0), (0, false));
    }

    fn has(rule: QuorumRule, present: usize, lost: usize) -> bool {
        let sides = Sides {
            present,
            lost,
            alone: false,
        };
        sides.has_quorum(rule, QuorumTie::None, || true)
    }

    #[test]
    fn neither_half_of_an_even_split_has_a_majority() {
        let majority = |present, lost| has(QuorumRule::Majority, present, lost);
        assert!(majority(1, 0) && majority(2, 1) && majority(5, 4));
        assert!(!majority(1, 1) && !majority(1, 2) && !majority(5, 5));
        assert!(has(QuorumRule::Static(3), 3, 90));
        assert!(!has(QuorumRule::Static(3), 2, 0));
        assert!(has(QuorumRule::None, 1, 99));
    }

    #[test]
    fn the_oldest_decides_an_even_split_and_no_other() {
        let with = |present, lost, oldest| {
            let sides = Sides {
                present,
                lost,
                alone: false,
            };
            sides.has_quorum(QuorumRule::Majority, QuorumTie::Oldest, || oldest)
        };
        assert!(with(5, 5, true) && !with(5, 5, false));
        assert!(!with(4, 5, true) && with(5, 4, false));
    }

    #[test]
    fn an_isolated_node_has_no_quorum_whatever_its_list_says() {
        let alone = Sides {
            present: 10,
            lost: 0,
            alone: true,
        };
        let with = |rule| alone.has_quorum(rule, QuorumTie::Oldest, || true);
        assert!(!with(QuorumRule::Majority) && !with(QuorumRule::Static(2)));
        assert!(with(QuorumRule::None) && with(QuorumRule::Static(1)));
    }
}
