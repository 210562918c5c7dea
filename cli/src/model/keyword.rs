//! Enums that are words in JSON.
//!
//! A command outlives upgrades of its agent, so it may read a word that its own release lacks. It decides by
//! the variants that it knows, and shows any other word as it is.

use std::fmt;

use convoke::{MemberState, PartitionKind, Phase};
use convoke_core::output::EventKind;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strum::VariantArray;

/// An enum with one word for each variant.
pub(crate) trait Vocabulary: Copy + VariantArray {
    fn word(self) -> &'static str;

    fn from_word(word: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|it| it.word() == word)
    }
}

/// A field whose schema is a string, and whose values in this release are those of `T`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Keyword<T> {
    Known(T),
    /// From a later release.
    Unknown(String),
}

impl<T: Vocabulary> Keyword<T> {
    pub(crate) fn known(&self) -> Option<T> {
        match self {
            Self::Known(variant) => Some(*variant),
            Self::Unknown(_) => None,
        }
    }

    /// The word, which is not escaped.
    pub(crate) fn as_str(&self) -> &str {
        match self {
            Self::Known(variant) => variant.word(),
            Self::Unknown(word) => word,
        }
    }
}

impl<T: Vocabulary> From<T> for Keyword<T> {
    fn from(variant: T) -> Self {
        Self::Known(variant)
    }
}

impl<T: Vocabulary + PartialEq> PartialEq<T> for Keyword<T> {
    fn eq(&self, variant: &T) -> bool {
        self.known() == Some(*variant)
    }
}

impl<T: Vocabulary> fmt::Display for Keyword<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

impl<T: Vocabulary> Serialize for Keyword<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

impl<'de, T: Vocabulary> Deserialize<'de> for Keyword<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let word = String::deserialize(deserializer)?;
        Ok(T::from_word(&word).map_or(Self::Unknown(word), Self::Known))
    }
}

impl Vocabulary for EventKind {
    fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Vocabulary for MemberState {
    fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Vocabulary for PartitionKind {
    fn word(self) -> &'static str {
        self.as_str()
    }
}

impl Vocabulary for Phase {
    fn word(self) -> &'static str {
        self.as_str()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_word_is_written_as_it_was_read_whether_or_not_it_is_known() {
        for (word, known) in [("one-way", Some(PartitionKind::OneWay)), ("later", None)] {
            let keyword: Keyword<PartitionKind> = serde_json::from_value(json!(word)).unwrap();
            assert_eq!(keyword.known(), known);
            assert_eq!(json!(keyword), word);
            assert_eq!(keyword.to_string(), word);
        }
    }
}
