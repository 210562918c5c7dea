//! Configuration errors. They are reported together, each with its location and its fix.

use std::fmt;

use convoke::excerpt;
use convoke::shortage::Shortage;

use super::origin::Origin;
use crate::text::escape;

/// How many problems are reported before checking stops.
pub(super) const PROBLEMS_MAX: usize = 20;

/// One error or warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(crate) origin: Origin,
    /// `None` if the problem is not about one key.
    pub(crate) key: Option<String>,
    /// What is wrong, and how to fix it.
    pub(crate) message: String,
}

impl Problem {
    pub(super) fn of(origin: Origin, message: String) -> Self {
        Self {
            origin,
            key: None,
            message,
        }
    }

    pub(crate) fn of_key(origin: Origin, key: &str, message: String) -> Self {
        Self {
            origin,
            key: Some(excerpt::value(key).into()),
            message,
        }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let line = match (&self.origin, &self.key) {
            (Origin::Default, Some(key)) => format!("{key}: {}", self.message),
            (Origin::Default, None) => self.message.clone(),
            (origin, Some(key)) => format!("{origin}: {key}: {}", self.message),
            (origin, None) => format!("{origin}: {}", self.message),
        };
        f.write_str(&escape::message(&line))
    }
}

/// An invalid configuration, with at least one problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ConfigError {
    /// Ordered by source, and by line within the file.
    pub(crate) problems: Vec<Problem>,
    /// Set if a shortage kept the file from being read. Its content may be valid.
    pub(crate) shortage: Option<Shortage>,
}

impl ConfigError {
    pub(crate) fn new(problems: Vec<Problem>) -> Self {
        Self {
            problems,
            shortage: None,
        }
    }

    /// An error about a whole source, such as an unreadable file.
    pub(crate) fn of(origin: Origin, message: String) -> Self {
        Self::new(vec![Problem::of(origin, message)])
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, problem) in self.problems.iter().take(PROBLEMS_MAX).enumerate() {
            let separator = if index == 0 { "" } else { "\n" };
            write!(f, "{separator}{problem}")?;
        }
        if self.problems.len() > PROBLEMS_MAX {
            write!(f, "\nstopped after {PROBLEMS_MAX} errors")?;
        }
        Ok(())
    }
}

impl std::error::Error for ConfigError {}

/// The candidate closest to `text`, if at most a third of the characters differ. A common prefix that ends
/// in `.` or `_` is ignored. Otherwise a long table name would make all its keys look similar.
pub(crate) fn nearest<'a>(
    text: &str,
    candidates: impl Iterator<Item = &'a str>,
) -> Option<&'a str> {
    let candidates = candidates.filter(|candidate| text.len() <= 2 * candidate.len());
    let scored = candidates.filter_map(|candidate| {
        let common = common_tables(text, candidate);
        let (left, right) = (&text[common..], &candidate[common..]);
        let distance = strsim::osa_distance(left, right);
        let length = left.chars().count().max(right.chars().count());
        (distance <= length / 3).then_some((distance, candidate))
    });
    scored
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}

/// The length in bytes of the longest common prefix that ends in `.` or `_`.
fn common_tables(left: &str, right: &str) -> usize {
    let prefix = left
        .bytes()
        .zip(right.bytes())
        .take_while(|(left, right)| left == right);
    let separators = prefix
        .enumerate()
        .filter(|(_, (byte, _))| b"._".contains(byte));
    separators.last().map_or(0, |(index, _)| index + 1)
}
