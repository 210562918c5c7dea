//! What needs an operator's attention: `conditions` in the status document.

use serde::{Deserialize, Serialize};
use strum::VariantArray;
use utoipa::ToSchema;

use super::keyword::{Keyword, Vocabulary};

const COMMANDS_PER_LINE_MAX: usize = 3;

/// A problem or an unusual state of the node or its cluster. It is listed while its cause lasts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Condition {
    /// As in the metric `convoke_condition`. Several entries may have the same one.
    pub(crate) id: String,
    /// `critical`, `warning` or `info`.
    #[schema(value_type = String)]
    pub(crate) severity: Keyword<Severity>,
    /// A heading, which depends only on `id`.
    pub(crate) title: String,
    /// What the node observes.
    pub(crate) message: String,
    /// Further observations, such as the error of each seed. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) details: Vec<String>,
    /// What to do.
    pub(crate) remedy: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
pub(crate) enum Severity {
    /// The node or the cluster does not serve or is about to stop serving, or a guarantee is broken.
    Critical,
    /// It serves, but needs an operator if this lasts.
    Warning,
    /// An intended or passing state.
    Info,
}

impl Condition {
    /// A severity of a later release counts as a warning.
    pub(crate) fn known_severity(&self) -> Severity {
        self.severity.known().unwrap_or(Severity::Warning)
    }

    /// The identifier and the message, then the details. They are not escaped.
    pub(crate) fn observations(&self) -> impl Iterator<Item = String> {
        let first = format!("{}: {}", self.id, self.message);
        [first].into_iter().chain(self.details.clone())
    }

    /// The observations, then the remedy. In a procedure of many commands, each begins a line.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        let remedy = format!("Remedy: {}", self.remedy);
        let steps: Vec<_> = remedy.split(" `").collect();
        let lines = if steps.len() > COMMANDS_PER_LINE_MAX + 1 {
            let commands = steps[1..].iter().map(|step| format!("  `{step}"));
            [steps[0].to_owned()].into_iter().chain(commands).collect()
        } else {
            vec![remedy]
        };
        self.observations().chain(lines)
    }
}

impl Severity {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }
}

impl Vocabulary for Severity {
    fn word(self) -> &'static str {
        self.as_str()
    }
}
