//! Why a member is not serving, and the [`AnnouncedState`] in which the local node says so.

use std::fmt;

use convoke_core::Profile;
use convoke_core::release::{AnnouncedState, Instances, Pause, Status, Version};
use strum::VariantArray;

/// Why a running member is not serving, by its own account. If several reasons hold, it announces the
/// first. In maintenance and while unready, it [serves](crate::MemberView::is_serving) nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, VariantArray)]
#[non_exhaustive]
pub enum NotServing {
    /// It is in [maintenance](crate::Node::enable_maintenance).
    Maintenance,
    /// It has lacked the cluster's keys for 30 s, for example because its RPC port is blocked. A member
    /// without quorum does not announce this.
    Unready,
    /// It has withdrawn tags because their [check fails](crate::HeldTags::set_failing).
    CheckFailing,
}

impl NotServing {
    /// Every reason, in the order of precedence.
    pub const ALL: &[Self] = Self::VARIANTS;

    /// The word, as in the HTTP API and the metrics.
    pub fn as_str(self) -> &'static str {
        self.status().as_str()
    }

    fn status(self) -> Status {
        match self {
            Self::Maintenance => Status::Maintenance,
            Self::Unready => Status::Unready,
            Self::CheckFailing => Status::CheckFailing,
        }
    }

    pub(super) fn of(member: AnnouncedState) -> Option<Self> {
        let status = member.status?;
        Self::ALL
            .iter()
            .copied()
            .find(|reason| reason.status() == status)
    }
}

/// Whether a running member with this profile serves. Owners and every answer by tag or service follow this.
#[doc(hidden)]
pub fn serves(profile: &Profile) -> bool {
    profile.version.state().is_serving()
}

impl fmt::Display for NotServing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// What decides the state that the local node announces.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LocalState {
    pub(crate) keys: KeyState,
    /// The reason that its held tags are withdrawn.
    pub(crate) withdrawal: Option<NotServing>,
    pub(crate) instances: InstancesWord,
    /// The opposite of [`Options::voter`](crate::Options::voter).
    pub(crate) is_worker: bool,
    pub(crate) pause: Pause,
    /// See [`AnnouncedState::is_new`].
    pub(crate) is_new: bool,
}

/// What the local node says about the instances that its tags do not show.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct InstancesWord {
    pub(crate) word: Instances,
    /// They only wait for the node to be ready. Every start has that moment, so the word is left out
    /// until the node announces that it is unready.
    pub(crate) is_early: bool,
}

/// The part of a [`LocalState`] that the services decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyState {
    pub(crate) holds_keys: bool,
    /// See [`AnnouncedState::lacks_keys`].
    pub(crate) lacks_keys: bool,
    pub(crate) is_unready: bool,
}

impl LocalState {
    pub(crate) fn version(self) -> Version {
        let unready = self.keys.is_unready.then_some(NotServing::Unready);
        let reason = self.withdrawal.into_iter().chain(unready).min();
        let is_left_out = self.instances.is_early && !self.keys.is_unready;
        let state = AnnouncedState {
            instances: if is_left_out {
                Instances::Tagged
            } else {
                self.instances.word
            },
            status: reason.map(NotServing::status),
            is_worker: self.is_worker,
            pause: self.pause,
            is_new: self.is_new,
            lacks_keys: self.keys.lacks_keys,
            holds_keys: self.keys.holds_keys,
        };
        Version::local(state)
    }
}

#[cfg(test)]
mod tests {
    use convoke_core::Config;

    use super::NotServing::{CheckFailing, Maintenance, Unready};
    use super::*;

    #[test]
    fn the_first_reason_is_announced_and_hides_neither_the_release_nor_the_keys() {
        for (withdrawal, is_unready, expected) in [
            (None, false, None),
            (None, true, Some(Unready)),
            (Some(CheckFailing), false, Some(CheckFailing)),
            (Some(CheckFailing), true, Some(Unready)),
            (Some(Maintenance), true, Some(Maintenance)),
        ] {
            for (holds_keys, nonvoter) in
                [(false, false), (true, false), (false, true), (true, true)]
            {
                let keys = KeyState {
                    holds_keys,
                    lacks_keys: !holds_keys,
                    is_unready,
                };
                let version = LocalState {
                    keys,
                    withdrawal,
                    is_worker: nonvoter,
                    pause: Pause::of(&Config::wan()),
                    is_new: is_unready,
                    ..LocalState::default()
                }
                .version();
                assert_eq!(version.state().is_worker, nonvoter);
                assert_eq!(NotServing::of(version.state()), expected);
                assert_eq!(version.release(), env!("CARGO_PKG_VERSION"));
                assert_eq!(version.state().holds_keys, holds_keys);
                // Peers find this word only at the end.
                assert_eq!(version.as_str().ends_with("+keys"), holds_keys);
            }
        }
        assert_eq!(
            NotServing::of(Version::from("0.2.0+resting+keys").state()),
            None
        );
    }
}
