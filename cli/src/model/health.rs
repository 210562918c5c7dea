//! Whether the node itself is working: `health` in the status document.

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
    /// Describes the problem once the node's keys have been out of sync for 30 s; otherwise null.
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
        let (engine, reason) = match node.health() {
            convoke::Health::Running => ("running", None),
            convoke::Health::Stalled(span) => {
                let reason = format!(
                    "the membership engine has been stalled for {:.1} s: {STALLED_ADVICE}",
                    span.as_secs_f64()
                );
                ("stalled", Some(reason))
            }
            convoke::Health::Panicked => ("panicked", Some(PANICKED.to_owned())),
            _ => ("stopped", Some("the node has stopped".to_owned())),
        };
        Self {
            engine: engine.to_owned(),
            reason,
            storage: node.storage_problem(),
            keys: node.lifecycle().out_of_sync.map(|span| {
                format!("this node's keys have not matched those of any member for {span:?}: {KEYS_ADVICE}")
            }),
            log_lines_dropped: logging::dropped_lines(),
            timer_lateness_ms: node.stats().timer_lateness.as_millis() as u64,
        }
    }
}

/// How [`Health::reason`] ends for a stalled engine.
pub(crate) const STALLED_ADVICE: &str =
    "check the host's CPU and memory, and restart the node if this persists";
/// How [`Health::keys`] ends.
pub(crate) const KEYS_ADVICE: &str =
    "check the RPC ports with `convoke diagnose --all`, and the log for a size limit";
/// How [`PANICKED`] ends.
pub(crate) const PANICKED_ADVICE: &str =
    "restart the node, and report the panic message in its log";

/// The reason after an engine panic. The process also prints it as its final error.
pub(crate) const PANICKED: &str =
    "the membership engine panicked: restart the node, and report the panic message in its log";
