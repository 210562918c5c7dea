//! Whether recent failures may only be the start or the end of this node's own isolation.
//!
//! A node in a small cluster declares its first failure before it knows that it is cut off, and finds the
//! members one by one when it returns. A balancer that took such a list would keep it, without servers that run.

use std::time::Duration;

use convoke_core::Instant;

/// How long the failed members may take to follow the first one that is back.
const RETURN_WAIT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Doubt {
    #[default]
    None,
    /// The node is isolated, or has declared a failure while it suspected every other member.
    OutOfContact,
    /// Contact is back, and the failed members have until then to follow.
    Returning(Instant),
}

/// What the node knows of the other members.
#[derive(Clone, Copy, Debug)]
pub(super) struct Contact {
    pub(super) is_isolated: bool,
    pub(super) has_alive: bool,
    pub(super) has_suspect: bool,
    pub(super) has_failed: bool,
    /// More members are failed than in the last view.
    pub(super) has_new_failure: bool,
}

impl Doubt {
    pub(super) fn next(self, contact: Contact, now: Instant) -> Self {
        let suspects_all = contact.has_suspect && !contact.has_alive;
        if contact.is_isolated || (suspects_all && contact.has_new_failure) {
            return Self::OutOfContact;
        }
        match self {
            Self::OutOfContact if suspects_all => self,
            Self::OutOfContact if contact.has_alive && contact.has_failed => {
                Self::Returning(now + RETURN_WAIT)
            }
            Self::Returning(until) if contact.has_failed && now < until => self,
            Self::None | Self::OutOfContact | Self::Returning(_) => Self::None,
        }
    }
}
