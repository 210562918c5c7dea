//! What the discovery task does in each mode.
//!
//! ```text
//!   Disabled ─ enabled ─▶ Polling ─ allowed to rest ─▶ Resting
//!                            ▲                            │
//!                            └─────────── a pass ─────────┘
//! ```

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// It is not registered, and runs a pass only on request.
    Disabled,
    /// It runs a pass at each interval, and after a change of the source.
    Polling,
    /// It only keeps its registration, because other members look for new nodes.
    Resting,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Input {
    Due,
    /// The node has allowed or forbidden a rest.
    Permission,
    /// The strategy has reported a change. During a rest, that is a lost registration or new settings.
    Change,
}

/// Why a pass is needed. The first reason that holds counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Need {
    /// The node does not allow a rest.
    Node,
    /// The last pass has failed, or the strategy cannot rest.
    Strategy,
    /// No rest is in progress, or it has lasted long enough.
    Routine,
    None,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Wait,
    Pass,
    /// Schedule a pass at once.
    Wake,
    /// Schedule a pass, after a delay that grows with the cluster.
    FollowChange,
    BeginRest,
    /// Register instead of a pass.
    Renew,
    /// Register ahead of the interval.
    Restore,
}

pub(super) fn step(mode: Mode, input: Input, need: Need) -> Action {
    match (mode, input, need) {
        (Mode::Disabled, ..) => Action::Wait,
        (Mode::Resting, Input::Due, Need::None) => Action::Renew,
        (Mode::Resting, Input::Change, Need::None) => Action::Restore,
        (Mode::Resting, Input::Permission, Need::Node) => Action::Wake,
        (Mode::Polling, Input::Permission, Need::Routine | Need::None) => Action::BeginRest,
        (_, Input::Due, _) => Action::Pass,
        (_, Input::Change, _) => Action::FollowChange,
        (_, Input::Permission, _) => Action::Wait,
    }
}

#[cfg(test)]
mod tests {
    use super::Action::*;
    use super::*;

    #[test]
    fn only_a_rest_without_a_need_replaces_a_pass() {
        for (need, polling, resting) in [
            (Need::Node, Wait, [Pass, FollowChange, Wake]),
            (Need::Strategy, Wait, [Pass, FollowChange, Wait]),
            (Need::Routine, BeginRest, [Pass, FollowChange, Wait]),
            (Need::None, BeginRest, [Renew, Restore, Wait]),
        ] {
            let inputs = [Input::Due, Input::Change, Input::Permission];
            let actions = |mode| inputs.map(|input| step(mode, input, need));
            assert_eq!(actions(Mode::Disabled), [Wait; 3]);
            assert_eq!(actions(Mode::Polling), [Pass, FollowChange, polling]);
            assert_eq!(actions(Mode::Resting), resting);
        }
    }
}
