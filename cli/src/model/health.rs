//! Whether the node itself is working: `health` in the status document.

use std::fmt;
use std::time::Duration;

use convoke::Node;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::host::logging;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Health {
    /// `running`, `stalled`, `panicked` or `stopped`.
    pub(crate) engine: String,
    /// What is wrong with the engine; null while it is running.
    pub(crate) reason: Option<String>,
    /// Why the node cannot write to its data directory; null while it can.
    #[serde(default)]
    pub(crate) storage: Option<String>,
    /// Describes the problem if the node lacks keys that no running member has, or its keys have been
    /// out of sync for 30 s; otherwise null.
    #[serde(default)]
    pub(crate) keys: Option<String>,
    pub(crate) log_lines_dropped: u64,
    /// How late the node's timers have recently been, on average. Up to 2 ms is normal.
    #[serde(default)]
    pub(crate) timer_lateness_ms: u64,
}

impl Health {
    /// Does not wait for the engine.
    pub(crate) fn of(node: &Node) -> Self {
        let health = node.health();
        let engine = match health {
            convoke::Health::Running => "running",
            convoke::Health::Stalled(_) => "stalled",
            convoke::Health::Panicked => "panicked",
            _ => "stopped",
        };
        Self {
            engine: engine.to_owned(),
            reason: Fault::of_engine(health).map(|fault| fault.to_string()),
            storage: node.storage_problem(),
            keys: Fault::of_keys(node).map(|fault| fault.to_string()),
            log_lines_dropped: logging::dropped_lines(),
            timer_lateness_ms: node.stats().timer_lateness.as_millis() as u64,
        }
    }
}

/// What is wrong, and what to do. A condition shows the two apart, and other messages as one text.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) observation: String,
    pub(crate) remedy: Option<String>,
}

impl Fault {
    pub(crate) fn new(observation: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self {
            observation: observation.into(),
            remedy: Some(remedy.into()),
        }
    }

    /// A fault without a remedy of its own.
    pub(crate) fn observed(observation: impl Into<String>) -> Self {
        Self {
            observation: observation.into(),
            remedy: None,
        }
    }

    pub(crate) fn of_engine(health: convoke::Health) -> Option<Self> {
        Some(match health {
            convoke::Health::Running => return None,
            convoke::Health::Stalled(span) => Self::new(
                format!(
                    "the membership engine has been stalled for {:.1} s",
                    span.as_secs_f64()
                ),
                "check the host's CPU and memory, and restart the node if this persists",
            ),
            convoke::Health::Panicked => Self::panicked(),
            _ => Self::observed("the node has stopped"),
        })
    }

    /// The process also prints this as its final error.
    pub(crate) fn panicked() -> Self {
        Self::new(
            "the membership engine panicked",
            "restart the node, and report the panic message in its log",
        )
    }

    /// `None` unless writes fail for a reason that no repair of the disk ends.
    pub(crate) fn of_storage(node: &Node) -> Option<Self> {
        let remedy = node.storage_remedy()?;
        Some(Self::new(node.storage_observation()?, remedy))
    }

    pub(crate) fn of_keys(node: &Node) -> Option<Self> {
        match node.missing_keys() {
            Some(missing) => Some(Self::new(missing.cause(), missing.remedy(node.name()))),
            None => node.lifecycle().out_of_sync.map(Self::of_stale_keys),
        }
    }

    /// Behind NAT, the checks pass on the affected node, and fail only towards it.
    pub(crate) fn of_stale_keys(out_of_sync: Duration) -> Self {
        Self::new(
            format!("this node's keys have not matched those of any member for {out_of_sync:?}"),
            "check the RPC ports with `convoke diagnose --all`, both on this node and on another \
             member, and the log for a size limit",
        )
    }

    pub(crate) fn of_epmd(error: impl fmt::Display) -> Self {
        Self::new(
            format!("not registered with epmd, so peers cannot find this node by name: {error}"),
            "start epmd on this host (`epmd -daemon`, Debian package erlang-base) or set \
             node.epmd_embedded = true; registration is retried automatically",
        )
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.remedy {
            Some(remedy) => write!(f, "{}: {remedy}", self.observation),
            None => f.write_str(&self.observation),
        }
    }
}
