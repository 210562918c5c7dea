//! Whether recent failures may only be the start or the end of this node's own isolation.
//!
//! A node in a small cluster declares its first failure before it knows that it is cut off, and finds the
//! members one by one when it returns. A load balancer that took such a list would keep it, although it
//! lacks servers that run.
//!
//! [`certainty`](super::certainty) decides whether the node is isolated, which is what the owners of keys
//! follow. Lookups follow the longer period that this module adds around it:
//!
//! ```text
//!   Held ─ isolated, or a failure while all others are suspects ─▶ Lost ─ a member is back ─▶ Returning
//!    ▲                                                                                           │
//!    └────────────────────────── no member is failed, or RETURN_WAIT has passed ─────────────────┘
//! ```

use std::time::Duration;

use crate::model::time::Instant;

/// How long the failed members may take to follow the first one that is back.
const RETURN_WAIT: Duration = Duration::from_secs(3);

/// The local node's contact with the other members.
#[derive(Debug, Default)]
pub(super) struct ContactWatch {
    state: State,
    /// The number of failed members at the last update.
    failed: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Held,
    Lost,
    /// The failed members have until then to follow.
    Returning(Instant),
}

/// The number of other members in each state.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerCounts {
    pub(crate) healthy: usize,
    pub(crate) suspect: usize,
    pub(crate) failed: usize,
}

impl ContactWatch {
    /// Returns whether the state has changed.
    pub(super) fn update(&mut self, now: Instant, peers: PeerCounts, is_isolated: bool) -> bool {
        let suspects_all = peers.suspect > 0 && peers.healthy == 0;
        let has_new_failure = peers.failed > self.failed;
        let before = self.state;
        self.failed = peers.failed;
        self.state = if is_isolated || (suspects_all && has_new_failure) {
            State::Lost
        } else {
            match before {
                State::Lost if suspects_all => before,
                State::Lost if peers.healthy > 0 && peers.failed > 0 => {
                    State::Returning(now + RETURN_WAIT)
                }
                State::Returning(until) if peers.failed > 0 && now < until => before,
                State::Held | State::Lost | State::Returning(_) => State::Held,
            }
        };
        self.state != before
    }

    pub(super) fn is_in_doubt(&self) -> bool {
        self.state != State::Held
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time in seconds, the healthy, suspect and failed peers, and whether the node is isolated.
    type Step = (u64, [usize; 3], bool);

    /// Whether contact is in doubt after each step.
    fn doubts<const N: usize>(steps: [Step; N]) -> [bool; N] {
        let mut watch = ContactWatch::default();
        steps.map(|(seconds, [healthy, suspect, failed], is_isolated)| {
            let peers = PeerCounts {
                healthy,
                suspect,
                failed,
            };
            let now = Instant::ORIGIN + Duration::from_secs(seconds);
            watch.update(now, peers, is_isolated);
            watch.is_in_doubt()
        })
    }

    #[test]
    fn doubt_begins_with_a_failure_while_all_others_are_suspects() {
        let cut_off = [(0, [0, 2, 0], false), (1, [0, 1, 1], false)];
        assert_eq!(doubts(cut_off), [false, true]);
        let earlier_failure = [(0, [1, 0, 1], false), (1, [0, 1, 1], false)];
        assert_eq!(doubts(earlier_failure), [false, false]);
    }

    #[test]
    fn doubt_outlasts_an_isolation_until_all_are_back_or_the_wait_ends() {
        let isolated = (0, [0, 0, 2], true);
        let one_is_back = |seconds| (seconds, [1, 0, 1], false);
        let all_return = [isolated, one_is_back(10), (11, [2, 0, 0], false)];
        assert_eq!(doubts(all_return), [true, true, false]);
        let one_is_gone = [isolated, one_is_back(10), one_is_back(12), one_is_back(13)];
        assert_eq!(doubts(one_is_gone), [true, true, true, false]);
    }
}
