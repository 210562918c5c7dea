//! The name of an election.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The length of a DNS label.
const BYTES_MAX: usize = 63;

/// The name of an election: 1 to 63 characters of `a-z`, `0-9`, `-` and `_`. Create one with
/// [`str::parse`]. It is cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ElectionName(Arc<str>);

/// Why a text is not an [`ElectionName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ElectionNameError {
    /// It has this many bytes.
    #[error("an election name must have 1 to {BYTES_MAX} characters, not {0}")]
    Length(usize),
    /// It contains this character.
    #[error("an election name cannot contain {0:?}: use a-z, 0-9, '-' and '_'")]
    Character(char),
}

impl ElectionName {
    /// The name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ElectionName {
    type Err = ElectionNameError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut start = text.chars().take(BYTES_MAX);
        match start.find(|c| !matches!(c, 'a'..='z' | '0'..='9' | '-' | '_')) {
            Some(c) => Err(ElectionNameError::Character(c)),
            None if (1..=BYTES_MAX).contains(&text.len()) => Ok(Self(text.into())),
            None => Err(ElectionNameError::Length(text.len())),
        }
    }
}

impl fmt::Display for ElectionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl Serialize for ElectionName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for ElectionName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::ElectionNameError::{Character, Length};
    use super::*;

    #[test]
    fn a_name_is_a_lowercase_dns_label_or_has_underscores() {
        let parse = |text: &str| text.parse::<ElectionName>().map(|name| name.to_string());
        assert_eq!(parse("db_backup-2").as_deref(), Ok("db_backup-2"));
        assert!(parse(&"a".repeat(63)).is_ok());
        assert_eq!(parse(&"a".repeat(64)), Err(Length(64)));
        assert_eq!(parse(""), Err(Length(0)));
        for c in ['A', '.', '/', ' ', '\n', 'é'] {
            assert_eq!(parse(&format!("a{c}")), Err(Character(c)));
        }
    }
}
