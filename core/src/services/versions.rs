//! What a member's version says about its services, for drivers.

use crate::release::{self, Announcement, Capability, Words};

/// Whether a member with this [`Profile::version`](crate::Profile::version) runs the services.
/// Release 0.1.0 does not, and an unknown version is assumed not to.
pub fn is_supported_by(version: &str) -> bool {
    Announcement::parse(version)
        .supports(Capability::Services)
        .is_yes()
}

/// Whether a member with this version announces keys, or runs release 0.1.1, which has no such
/// announcement.
pub fn may_hold_keys(version: &str) -> bool {
    let member = Announcement::parse(version);
    member.supports(Capability::Services).is_yes()
        && (member.words.holds_keys || member.supports(Capability::ExtendedServices).is_no())
}

/// Whether a member with this version is a worker.
#[doc(hidden)]
pub fn is_nonvoter(version: &str) -> bool {
    Announcement::parse(version).words.is_worker
}

/// Whether a member with this version leaves workers out of the voter sets that it proposes.
#[doc(hidden)]
pub fn knows_nonvoters(version: &str) -> bool {
    Announcement::parse(version)
        .supports(Capability::Workers)
        .is_yes()
}

/// The [`Profile::version`](crate::Profile::version) of a node that runs `release`, given
/// [`Services::holds_keys`](super::Services::holds_keys).
pub fn announced_version(release: &str, holds_keys: bool) -> String {
    let words = Words {
        holds_keys,
        ..Words::default()
    };
    format!("{release}{words}")
}

/// The release in an [announced version](announced_version): the text before its build metadata.
pub fn release_of(version: &str) -> &str {
    release::split(version).0
}
