//! A granted join request, on its way from the packet to the join.

use std::time::Duration;

use crate::context::output::Keys;
use crate::model::identity::Rank;
use crate::model::member::Fingerprint;
use crate::model::time::Instant;
use crate::wire::message::{Contact, JoinGranted};

#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) message: JoinGranted,
    pub(crate) seed: Contact,
    /// How long the seed took to answer.
    pub(crate) latency: Duration,
    /// The seed's fingerprint when it answered.
    pub(crate) fingerprint: Fingerprint,
    /// The deadline of an explicit join.
    pub(crate) deadline: Option<Instant>,
    /// What becomes of the local keys. It is set when the node decides to use the grant.
    pub(crate) keys: Keys,
}

impl Grant {
    /// Whether an operator or the application asked for it.
    pub(crate) fn is_explicit(&self) -> bool {
        self.deadline.is_some()
    }

    /// Whether the seed's side is a cluster that has keys to lose.
    pub(crate) fn has_keys(&self) -> bool {
        self.message.side.rank > Rank::New && self.announces_keys()
    }

    /// Whether the seed's side may have keys. A node that has never had quorum does not announce its own.
    pub(super) fn may_have_keys(&self) -> bool {
        !self.message.quorum || self.announces_keys()
    }

    fn announces_keys(&self) -> bool {
        let mut members = self.message.members.iter();
        members.any(|member| member.version.state().holds_keys)
    }
}
