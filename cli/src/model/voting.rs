//! The voter set, and the reason if the node has no quorum: `cluster.voting` in the status document.

use std::fmt;

use convoke::failure::Cause;
use convoke::{NoQuorum, Uncertainty, View};
use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Maximum number of seed failures in a printed explanation. The JSON has all of them.
const SEEDS_SHOWN_MAX: usize = 8;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Voting {
    /// The version of the voter set; null while the node has none.
    pub(crate) epoch: Option<u64>,
    pub(crate) voters: usize,
    /// Includes a voter that was removed without quorum, until the others have voted it out.
    #[schema(value_type = Vec<String>)]
    pub(crate) unreachable: Vec<NodeName>,
    /// The voters that have reported a failing disk.
    #[schema(value_type = Vec<String>)]
    #[serde(default)]
    pub(crate) unwritable: Vec<NodeName>,
    /// How many further voters may be lost; null without quorum.
    #[serde(default)]
    pub(crate) margin: Option<usize>,
    /// What the node is waiting for, and the remedy; null once it has quorum and has reached its cluster.
    pub(crate) reason: Option<String>,
    pub(crate) seed_failures: Vec<SeedFailure>,
}

/// A seed that could not be joined.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct SeedFailure {
    pub(crate) seed: String,
    /// Names the seed, and may quote the peer.
    pub(crate) reason: String,
    /// `unresolved`, `unreachable`, `busy`, `other_secret`, `credentials`, `other_node`, `other_cluster_name`,
    /// `refused`, `same_name` or `myself`. Later releases may add others.
    pub(crate) cause: String,
}

impl SeedFailure {
    /// Without a `cause`, the seed did not resolve.
    pub(crate) fn new(seed: String, reason: String, cause: Option<&Cause>) -> Self {
        let cause = cause.map_or("unresolved", word).to_owned();
        Self {
            seed,
            reason,
            cause,
        }
    }
}

fn word(cause: &Cause) -> &'static str {
    match cause {
        Cause::Unreachable => "unreachable",
        Cause::Busy => "busy",
        Cause::OtherSecret => "other_secret",
        Cause::Credentials => "credentials",
        Cause::OtherNode { .. } => "other_node",
        Cause::OtherClusterName => "other_cluster_name",
        Cause::Refused => "refused",
        Cause::SameName => "same_name",
        Cause::Myself => "myself",
    }
}

/// A condition that breaks a guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub(crate) struct Hazard {
    /// As in the metric `convoke_hazard`.
    pub(crate) kind: String,
    /// What the node observed, and the remedy.
    pub(crate) detail: String,
}

impl Hazard {
    pub(crate) fn of(hazard: &convoke::Hazard) -> Self {
        Self {
            kind: hazard.kind().to_owned(),
            detail: hazard.to_string(),
        }
    }
}

impl Voting {
    pub(crate) fn of(view: &View, seed_failures: Vec<SeedFailure>) -> Self {
        let status = view.quorum_status();
        Self {
            epoch: status.epoch(),
            voters: status.voters().count(),
            unreachable: status.unreachable(),
            unwritable: status.unwritable(),
            margin: status.margin(),
            reason: wait(view).map(ToString::to_string),
            seed_failures,
        }
    }

    /// The failed seeds, safe to print on a terminal. Silent ones need at most two lines, and get none
    /// unless `with_silent`.
    pub(crate) fn seed_lines(&self, with_silent: bool) -> Vec<String> {
        let has = |failure: &SeedFailure, cause| failure.cause == word(cause);
        let (silent, others): (Vec<_>, Vec<_>) =
            (self.seed_failures.iter()).partition(|it| has(it, &Cause::Unreachable));
        let in_full = |it: &SeedFailure| format!("cannot join seed: {}", Escaped(&it.reason));
        let mut lines = Vec::new();
        let mut is_secret_explained = false;
        for failure in others.iter().take(SEEDS_SHOWN_MAX) {
            let is_secret = has(failure, &Cause::OtherSecret);
            lines.push(if is_secret && is_secret_explained {
                format!(
                    "cannot join seed: {} has another secret too",
                    Escaped(&failure.seed)
                )
            } else {
                in_full(failure)
            });
            is_secret_explained |= is_secret;
        }
        let mut more = others.len().saturating_sub(SEEDS_SHOWN_MAX);
        if with_silent && let Some((first, rest)) = silent.split_first() {
            lines.push(in_full(first));
            let named = rest.iter().take(SEEDS_SHOWN_MAX);
            let named: Vec<_> = named.map(|it| Escaped(&it.seed).to_string()).collect();
            lines.extend((!named.is_empty()).then(|| format!("also silent: {}", named.join(", "))));
            more += rest.len() - named.len();
        }
        lines.extend((more > 0).then(|| format!("and {more} more")));
        lines
    }
}

/// What the node waits for. Under a rule other than `majority`, it can have quorum while it still waits
/// for its cluster.
pub(crate) fn wait(view: &View) -> Option<&NoQuorum> {
    let status = view.quorum_status();
    let is_unreached = view.uncertainty() == Some(Uncertainty::NotReached);
    status
        .reason()
        .or(status.awaited().filter(|_| is_unreached))
}

/// The engine lists its hazards only every few seconds, but a node that has members again is no longer
/// withdrawn.
pub(crate) fn hazards(view: &View) -> impl Iterator<Item = &convoke::Hazard> {
    let is_outside = view.size() == 1 || view.quorum_status().withdrawal().is_some();
    let all = view.hazards().iter();
    all.filter(move |it| is_outside || **it != convoke::Hazard::Withdrawn)
}

/// Displays control and other unprintable characters as escape sequences.
pub(crate) struct Escaped<'a>(pub(crate) &'a str);

impl fmt::Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| match c {
            '"' | '\'' | '\\' => write!(f, "{c}"),
            _ => write!(f, "{}", c.escape_debug()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_failures_are_escaped_and_limited() {
        let failure = SeedFailure {
            seed: "a@h".into(),
            cause: "refused".into(),
            reason: "\"zürich\"\x1b[2J\n\u{202e}".into(),
        };
        let voting = Voting {
            seed_failures: vec![failure; SEEDS_SHOWN_MAX + 2],
            ..Voting::default()
        };
        let lines = voting.seed_lines(true);
        assert_eq!(lines[0], r#"cannot join seed: "zürich"\u{1b}[2J\n\u{202e}"#);
        assert_eq!(lines[SEEDS_SHOWN_MAX..], ["and 2 more"]);
    }

    #[test]
    fn another_secret_is_explained_once_whatever_the_words() {
        let failure = |seed: &str, cause| {
            SeedFailure::new(seed.into(), "a different secret".into(), Some(cause))
        };
        let causes = [
            ("a", &Cause::OtherSecret),
            ("b", &Cause::Refused),
            ("c", &Cause::OtherSecret),
        ];
        let voting = Voting {
            seed_failures: causes.map(|(seed, cause)| failure(seed, cause)).into(),
            ..Voting::default()
        };
        let is_short = voting
            .seed_lines(true)
            .into_iter()
            .map(|it| it.ends_with("has another secret too"));
        assert_eq!(is_short.collect::<Vec<_>>(), [false, false, true]);
    }

    #[test]
    fn a_silence_is_explained_once() {
        let silent = |seed: &str| {
            SeedFailure::new(
                seed.into(),
                format!("{seed} is silent"),
                Some(&Cause::Unreachable),
            )
        };
        let voting = Voting {
            seed_failures: ["a", "b", "c"].map(silent).into(),
            ..Voting::default()
        };
        let expected = ["cannot join seed: a is silent", "also silent: b, c"];
        assert_eq!(voting.seed_lines(true), expected);
        assert!(voting.seed_lines(false).is_empty());
    }
}
