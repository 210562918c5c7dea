//! Held tags and health checks.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of checks in a node's configuration, and in one hold.
pub(crate) const CHECKS_MAX: usize = 32;
pub(crate) const CHECK_NAME_BYTES_MAX: usize = 64;
/// Longer output of a check is cut.
pub(crate) const OUTPUT_BYTES_MAX: usize = 256;
/// Extra wait after a hold's time to live has run out. If the agent was paused, this lets it read
/// the pending updates before the hold expires.
pub(crate) const EXPIRY_GRACE: Duration = Duration::from_millis(250);

/// The body of `POST /v1/holds`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HoldRequest {
    pub(crate) tags: BTreeMap<String, String>,
    /// If set, the hold ends after this long without an update. From 1,000 to 3,600,000.
    #[serde(default)]
    pub(crate) ttl_ms: Option<u64>,
    /// Default true. If false, the tags are reserved until an update activates them.
    #[serde(default)]
    pub(crate) active: Option<bool>,
}

/// The body of `POST /v1/holds/{id}`. A field that is absent keeps its value.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct HoldUpdate {
    /// Whether the node has the tags.
    #[serde(default)]
    pub(crate) active: Option<bool>,
    /// The client's own checks, at most 32, for the status and the metrics. Only `probe_failed` affects the tags.
    #[serde(default)]
    pub(crate) checks: Option<Vec<CheckReport>>,
    /// The client's service has ended with an error. After three of those for the same tags, at most 30 s
    /// apart, the node's check `restarts` fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) crashed: bool,
}

/// The progress of a hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum HoldEvent {
    /// The first event.
    Opened {
        /// Known only to this client, which passes it with updates.
        id: String,
    },
    /// The last event: the node has withdrawn the tags.
    Ended { reason: String },
}

/// The result of a check, from the process that runs it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CheckReport {
    /// 1 to 64 letters, digits, `-` and `_`.
    pub(crate) name: String,
    pub(crate) state: CheckState,
    /// The output of the last probe; cut to 256 bytes.
    #[serde(default)]
    pub(crate) output: String,
    /// The last probe has failed. A check that still passes then keeps its tags, but withdrawn tags, as
    /// in maintenance, stay so until a later update activates them without this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) probe_failed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CheckState {
    /// Too few probes have finished for a result.
    Starting,
    Passing,
    Failing,
    /// Its probes succeed, but it has been flapping and must wait.
    Damped,
    /// Its tags cannot be held; the output says why.
    Blocked,
}

/// A check of the local node, in `GET /v1/status`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct CheckStatus {
    pub(crate) name: String,
    /// `starting`, `passing`, `failing`, `damped` or `blocked`.
    pub(crate) state: String,
    pub(crate) since: String,
    /// The output of the last probe, at most 256 bytes.
    pub(crate) output: String,
    /// The tags that depend on it.
    pub(crate) tags: BTreeMap<String, String>,
    /// How often it has gone from passing to another state.
    pub(crate) falls: u64,
}

impl CheckState {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Passing => "passing",
            Self::Failing => "failing",
            Self::Damped => "damped",
            Self::Blocked => "blocked",
        }
    }
}

impl CheckReport {
    pub(crate) fn is_passing(&self) -> bool {
        self.state == CheckState::Passing
    }
}

impl CheckStatus {
    /// Whether it has a result, and that is not a pass.
    pub(crate) fn fails(&self) -> bool {
        !self.is_passing() && self.state != CheckState::Starting.as_str()
    }

    pub(crate) fn is_passing(&self) -> bool {
        self.state == CheckState::Passing.as_str()
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "check {} is {}", self.name, self.state.as_str())?;
        write_output(f, &self.output)
    }
}

impl fmt::Display for CheckStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} since {}", self.name, self.state, self.since)?;
        if !self.tags.is_empty() {
            write!(f, " [{}]", show_tags(&self.tags))?;
        }
        write_output(f, &self.output)
    }
}

fn write_output(f: &mut fmt::Formatter<'_>, output: &str) -> fmt::Result {
    match output {
        "" => Ok(()),
        output => write!(f, ": {output}"),
    }
}

pub(crate) fn show_tags(tags: &BTreeMap<String, String>) -> String {
    Vec::from_iter(tags.iter().map(|(key, value)| format!("{key}={value}"))).join(", ")
}

/// The start of a probe's output, within [`OUTPUT_BYTES_MAX`].
pub(crate) fn bounded(output: &str) -> String {
    let output = output.trim();
    output[..output.floor_char_boundary(OUTPUT_BYTES_MAX)].to_owned()
}

pub(crate) fn is_check_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "-_".contains(c)
}

/// Validates the name of a check. A valid name needs no escaping in a metric's label or a TOML key.
pub(crate) fn check_name(name: &str) -> Result<String, String> {
    match (1..=CHECK_NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_check_name_char) {
        true => Ok(name.to_owned()),
        false => Err(format!(
            "invalid check name {}: use 1 to {CHECK_NAME_BYTES_MAX} letters, digits, - and _",
            convoke::excerpt::quoted(name)
        )),
    }
}
