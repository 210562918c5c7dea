//! The node's phase: `lifecycle` in the status document.

use convoke::{Node, Phase, Uncertainty};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::keyword::Keyword;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Lifecycle {
    /// `starting`, `synchronizing`, `ready`, `draining` or `stopped`.
    #[schema(value_type = String)]
    pub(crate) phase: Keyword<Phase>,
    /// What the node is waiting for; null once it is `ready` and has reached its cluster.
    pub(crate) reason: Option<String>,
    /// Why the node cannot tell who the members are: `not_reached`, `isolated`, `down` or `stalled`.
    /// Null while it can.
    #[serde(default)]
    pub(crate) uncertainty: Option<String>,
    /// Number of keys received so far in the current fetch.
    pub(crate) keys_received: usize,
    pub(crate) bytes_received: usize,
    /// The cluster's number of keys while synchronizing, once a member has stated it.
    pub(crate) keys_expected: Option<usize>,
}

/// The body of `POST /v1/cluster/safe-to-stop`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StopCheckRequest {
    /// The members that are to stop together.
    pub(crate) nodes: Vec<String>,
}

/// Its response, if they may.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StopCheck {
    /// What could keep one of them from returning.
    pub(crate) warnings: Vec<String>,
}

impl Lifecycle {
    pub(crate) fn of(node: &Node) -> Self {
        let lifecycle = node.lifecycle();
        let is_early = matches!(lifecycle.phase, Phase::Starting | Phase::Ready);
        let reason = match lifecycle.uncertainty {
            Some(uncertainty @ Uncertainty::NotReached) if is_early => {
                Some(uncertainty.to_string())
            }
            _ => match node.missing_keys() {
                Some(missing) => Some(format!(
                    "{}. {}",
                    missing.cause(),
                    missing.remedy(node.name())
                )),
                None => reason(&lifecycle),
            },
        };
        Self {
            phase: lifecycle.phase.into(),
            reason,
            uncertainty: lifecycle.uncertainty.map(|it| it.as_str().to_owned()),
            keys_received: lifecycle.keys_received,
            bytes_received: lifecycle.bytes_received,
            keys_expected: lifecycle.keys_expected,
        }
    }
}

fn reason(lifecycle: &convoke::Lifecycle) -> Option<String> {
    let (keys, kilobytes) = (lifecycle.keys_received, lifecycle.bytes_received / 1000);
    Some(match (lifecycle.phase, lifecycle.keys_expected) {
        (Phase::Ready, _) => return None,
        (Phase::Starting, _) => {
            "the node needs quorum to learn whether the cluster has keys".into()
        }
        (Phase::Synchronizing, None) if keys == 0 => {
            "no member that may hold keys has answered on its RPC port: test the ports with \
             `convoke diagnose --all`"
                .into()
        }
        (Phase::Synchronizing, expected) => {
            let total = expected.map(|total| format!(" of up to {total}"));
            let total = total.unwrap_or_default();
            format!("fetching the cluster's keys: received {keys}{total} ({kilobytes} kB)")
        }
        (Phase::Draining, _) => {
            "the node is stopping, and finishing the work it has accepted".into()
        }
        _ => "the node has stopped".into(),
    })
}
