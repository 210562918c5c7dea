//! Conditions under which a guarantee does not hold, and which only an operator can end.
//!
//! A node reports what it can observe. [`Engine::hazards`](crate::Engine::hazards) has the current
//! list.

use std::fmt;
use std::net::SocketAddr;

use crate::model::name::NodeName;
use crate::model::setting_names::Setting;

/// A condition that needs an operator. `Display` also gives the remedy, except with `{:#}`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Hazard {
    /// Discovery lists this member of another cluster, and the node stays in its own. Or a restarted
    /// node lacks this voter for quorum, and has found it in another cluster.
    ForeignSeed(NodeName),
    /// Another running process has the node's name and this gossip address.
    NameInUse(SocketAddr),
    /// This member has another quorum rule or split-brain policy.
    RulesDiffer(NodeName),
    /// The cluster is large enough for two sides to reach the static quorum.
    StaticQuorum {
        /// The configured number of members.
        least: u32,
    },
    /// The node left its cluster, was removed or lost a name conflict.
    Withdrawn,
}

impl Hazard {
    /// Every value of [`Hazard::kind`].
    pub const KINDS: &[&str] = &[
        "foreign_seed",
        "name_in_use",
        "rules_differ",
        "static_quorum",
        "withdrawn",
    ];

    /// The name of the variant, as in the HTTP API and the metrics.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::ForeignSeed(_) => "foreign_seed",
            Self::NameInUse(_) => "name_in_use",
            Self::RulesDiffer(_) => "rules_differ",
            Self::StaticQuorum { .. } => "static_quorum",
            Self::Withdrawn => "withdrawn",
        }
    }

    pub(crate) fn observation(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ForeignSeed(seed) => write!(
                f,
                "{seed} runs in another cluster, and this node stays in its own"
            ),
            Self::NameInUse(address) => write!(
                f,
                "another process at {address} has this node's name, so the two cannot be in one cluster"
            ),
            Self::RulesDiffer(member) => write!(
                f,
                "{member} has another {} or {} than this node, so both sides of a partition may serve",
                Setting("cluster.quorum"),
                Setting("cluster.split_brain")
            ),
            Self::StaticQuorum { least } => write!(
                f,
                "the cluster has at least twice the {least} members of its static quorum, so both sides of a partition may serve"
            ),
            Self::Withdrawn => f.write_str("this node is no longer in its former cluster"),
        }
    }
}
