//! The one word by which a member tells the others that it is not serving.
//!
//! It travels as build metadata in the profile's version, as in `0.1.5+maintenance+keys`. A profile
//! has no room for a new field, and a tag would run `member-update` handlers on every node. Earlier
//! releases relay the version intact, and need `+keys` to stay at its end.

use std::fmt;

use convoke_core::services::{NONVOTER, announced_version};

/// Why a running member is not serving, by its own account. If several reasons hold, it announces the
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum NotServing {
    /// It is in [maintenance](crate::Node::enable_maintenance).
    Maintenance,
    /// It has been fetching the cluster's keys for 30 s, for example because its RPC port is blocked.
    Unready,
    /// It has withdrawn tags because their [check fails](crate::HeldTags::set_failing).
    CheckFailing,
}

impl NotServing {
    /// Every reason, in the order of precedence.
    pub const ALL: &[Self] = &[Self::Maintenance, Self::Unready, Self::CheckFailing];

    /// The word, as in the HTTP API and the metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Maintenance => "maintenance",
            Self::Unready => "unready",
            Self::CheckFailing => "check-failing",
        }
    }

    /// The word in a profile's version. Words of later releases are ignored.
    pub(super) fn in_version(version: &str) -> Option<Self> {
        let named = |word| Self::ALL.iter().copied().find(|it| it.as_str() == word);
        version.split('+').skip(1).find_map(named)
    }
}

impl fmt::Display for NotServing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// What the local node says in its profile's version.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Announcement {
    pub(crate) keys: KeyState,
    /// The reason that its held tags are withdrawn.
    pub(crate) withdrawal: Option<NotServing>,
    /// The opposite of [`Options::voter`](crate::Options::voter).
    pub(crate) is_nonvoter: bool,
}

/// The part of an [`Announcement`] that the services decide.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeyState {
    pub(crate) holds_keys: bool,
    pub(crate) is_unready: bool,
}

impl Announcement {
    pub(crate) fn version(self) -> String {
        let unready = self.keys.is_unready.then_some(NotServing::Unready);
        let word = self.withdrawal.into_iter().chain(unready).min();
        let word = word.map(|it| format!("+{it}")).unwrap_or_default();
        let role = if self.is_nonvoter { NONVOTER } else { "" };
        let release = [env!("CARGO_PKG_VERSION"), &word, role].concat();
        announced_version(&release, self.keys.holds_keys)
    }
}

#[cfg(test)]
mod tests {
    use convoke_core::services::{may_hold_keys, release_of};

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
                    is_unready,
                };
                let version = Announcement {
                    keys,
                    withdrawal,
                    is_nonvoter: nonvoter,
                }
                .version();
                assert_eq!(convoke_core::services::is_nonvoter(&version), nonvoter);
                assert_eq!(NotServing::in_version(&version), expected);
                assert_eq!(release_of(&version), env!("CARGO_PKG_VERSION"));
                assert_eq!(may_hold_keys(&version), holds_keys);
                // This is how releases 0.1.2 to 0.1.4 read it.
                assert_eq!(version.ends_with("+keys"), holds_keys);
            }
        }
        assert_eq!(NotServing::in_version("0.2.0+resting+keys"), None);
    }
}
