//! The JSON types of leader elections.

use convoke::elections::{self, ElectionName, Elections};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Values of `EventObject::event`.
pub(crate) const LEADER_ELECTED: &str = "leader_elected";
pub(crate) const LEADER_ENDED: &str = "leader_ended";

/// The holder of an election. It may be out of date by one lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Leader {
    /// The election.
    #[schema(value_type = String)]
    pub(crate) name: ElectionName,
    #[schema(value_type = String)]
    pub(crate) holder: NodeName,
    /// The fencing token of its grant.
    pub(crate) token: u64,
}

impl Leader {
    pub(crate) fn of(leader: &elections::Leader) -> Self {
        Self {
            name: leader.name.clone(),
            holder: leader.holder.clone(),
            token: leader.token,
        }
    }

    pub(crate) fn all(leaders: &[elections::Leader]) -> Vec<Self> {
        leaders.iter().map(Self::of).collect()
    }
}

/// One item of a watch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Leaders {
    /// Sorted by name.
    pub(crate) leaders: Vec<Leader>,
    /// False while the node has no quorum or reaches no voter. Leaders may be missing then.
    pub(crate) complete: bool,
}

impl Leaders {
    pub(crate) fn of(elections: &Elections) -> Self {
        Self {
            leaders: Leader::all(&elections.leaders),
            complete: elections.is_complete,
        }
    }
}

/// The progress of a campaign. `lost` and `refused` end the stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum CampaignEvent {
    /// Sent when the reason changes, and every 5 s.
    Waiting {
        reason: String,
        /// Whether the reason is that another client leads.
        #[serde(default)]
        held: bool,
    },
    /// The node holds the lease. Renew it before starting to work.
    Elected {
        /// The fencing token, which every member publishes.
        token: u64,
        /// Known only to this client, which passes it to renew and to resign.
        id: String,
    },
    /// The voters have extended the lease. Renew it now to get the most time.
    Renewed,
    /// A handover is wanted: stop working, then resign. Renewals succeed for a limited time.
    StepDown { reason: String },
    /// The lease cannot be renewed any more: stop working, then resign.
    Lost { reason: String },
    /// The campaign has ended without a grant.
    Refused { reason: String },
}

/// The answer to a request to raise the tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct TokenFloor {
    /// Every later token of every election is larger than this. It is at least the requested token.
    pub(crate) floor: u64,
}

/// The answer to a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Renewal {
    /// No other client leads for this long, counted from before the request was sent.
    pub(crate) remaining_ms: u64,
}
