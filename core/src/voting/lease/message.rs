//! Messages about leases. Since 0.1.2.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{ELECTIONS_MAX, ElectionName, LEASE_MAX};
use crate::name::NodeName;
use crate::voting::VOTERS_MAX;

/// A lease that was claimed, and perhaps granted. Its field names are keys of `state.json`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) struct Lease {
    pub(in crate::voting) name: ElectionName,
    /// Random. A campaign gives up each claim before its next, and ends with its only grant.
    pub(in crate::voting) campaign: u64,
    pub(in crate::voting) holder: NodeName,
    pub(in crate::voting) token: u64,
    pub(in crate::voting) term_ms: u32,
    /// A quorum is known to have consented to the claim.
    pub(in crate::voting) granted: bool,
}

/// A claim, or the renewal of a granted lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) struct Request {
    pub(in crate::voting) lease: Lease,
    /// Numbers the requests of a campaign. A retransmission keeps its number.
    pub(in crate::voting) serial: u32,
    /// The highest token that the sender has seen released, or 0. A claim can overtake the release.
    pub(in crate::voting) released: u64,
}

/// Append variants only: their order is the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) enum LeaseMessage {
    Request(Request),
    /// A consent, unless there is a `refusal`.
    Answer {
        campaign: u64,
        serial: u32,
        refusal: Option<Refusal>,
    },
    /// The sender has given up this claim or lease.
    Release(Lease),
    /// Asks a voter for its `Table`, now and after each change in the next seconds.
    Watch,
    Table(Handover),
}

/// Why a voter does not consent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) enum Refusal {
    /// It backs another lease on the name, or cannot rule one out.
    Held,
    /// It has consented to this token.
    Token(u64),
    /// It backs [`ELECTIONS_MAX`] other elections.
    Full,
    /// Its voter set has no token to give, and must be replaced.
    Exhausted,
    /// Its voter set may have been replaced.
    Replaced,
}

/// The leases that a node backs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Handover {
    /// Each with its remaining time in milliseconds.
    pub(super) leases: Vec<(Lease, u32)>,
    /// For how many milliseconds there may be other leases.
    pub(super) unknown_ms: u32,
}

impl Lease {
    pub(in crate::voting) fn term(&self) -> Duration {
        from_millis(self.term_ms)
    }

    /// Whether `other` is this lease, or can no longer be held. A grant rules out every other claim
    /// up to its token, and a claim the earlier ones of its campaign.
    pub(in crate::voting) fn supersedes(&self, other: &Self) -> bool {
        other.name == self.name
            && other.token <= self.token
            && (self.granted || other.campaign == self.campaign)
    }
}

impl Handover {
    /// What to assume of a node that sent none, as version 0.1.1 does.
    pub(in crate::voting) fn unknown() -> Self {
        Self {
            leases: Vec::new(),
            unknown_ms: to_millis(LEASE_MAX),
        }
    }

    /// Whether the voters of one set can back this many leases.
    pub(crate) fn is_plausible(&self) -> bool {
        self.leases.len() <= ELECTIONS_MAX * VOTERS_MAX
    }
}

/// Rounds up, so that a voter never backs a lease for too short a time.
pub(super) fn to_millis(time: Duration) -> u32 {
    time.min(LEASE_MAX).as_micros().div_ceil(1000) as u32
}

pub(super) fn from_millis(millis: u32) -> Duration {
    Duration::from_millis(millis.into()).min(LEASE_MAX)
}
