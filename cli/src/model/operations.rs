//! The requests and results of the operator's `cluster` commands.

use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::problem::Problem;

/// `GET /v1/cluster/fingerprints`: the response of each running member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Fingerprints {
    pub(crate) converged: bool,
    pub(crate) nodes: Vec<FingerprintOf>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct FingerprintOf {
    #[schema(value_type = String)]
    pub(crate) name: NodeName,
    pub(crate) fingerprint: Option<String>,
    pub(crate) error: Option<String>,
}

/// The body of `POST /v1/cluster/join` and `/force-leave`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeRequest {
    pub(crate) node: String,
}

/// The body of `POST /v1/cluster/removals`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RemovalsRequest {
    pub(crate) nodes: Vec<String>,
}

/// The result for one name. It has either `done` or `problem`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct RemovalOutcome {
    #[schema(value_type = String)]
    pub(crate) node: NodeName,
    pub(crate) done: Option<Done>,
    pub(crate) problem: Option<Problem>,
}

/// The problem type of a removal that the voters have not confirmed.
pub(crate) const UNCONFIRMED: &str = "unconfirmed";
/// The problem type of a removal on a node without quorum.
pub(crate) const OUTVOTED: &str = "outvoted";
/// Separates the error for an unknown member from the names that it suggests.
pub(crate) const DID_YOU_MEAN: &str = "; did you mean ";

/// The result of an operator's command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Done {
    /// False if there was nothing to do, as when a node is told to join itself.
    pub(crate) changed: bool,
    /// Additional information for the operator.
    pub(crate) notes: Vec<String>,
    /// The seeds that a discovery run found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) seeds: Vec<SeedState>,
}

/// The state of one seed after a discovery run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct SeedState {
    pub(crate) seed: String,
    pub(crate) state: SeedStanding,
    /// Why the seed is not a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SeedStanding {
    /// A running member of this node's cluster, or the node itself.
    Member,
    /// It responds, but cannot become a member: see `reason`.
    Refused,
    /// Nothing responds at its address.
    Silent,
    /// Its host or port cannot be resolved.
    Unresolvable,
    /// It may still become a member, or there were too many seeds to diagnose this one.
    // A command also reads a state of a later release as this one, and prints its reason.
    #[serde(other)]
    NotAMember,
}

/// The body of `POST /v1/cluster/discovery`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase", deny_unknown_fields)]
pub(crate) struct DiscoveryRequest {
    pub(crate) action: DiscoveryAction,
}

/// The action to perform on discovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum DiscoveryAction {
    Enable,
    Disable,
    Run,
}
