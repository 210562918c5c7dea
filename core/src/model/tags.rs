//! The tags in a member's profile.
//!
//! Every node holds the tags of every member. A map of seven strings takes a kilobyte in fifteen allocations, so
//! they are packed into one string instead, which a member's profiles share until its tags change.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use serde::de::{DeserializeSeed, MapAccess, Visitor};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A length is the sum of a run of these bytes and of one lower byte. All are ASCII, so the text stays valid.
const LONGER: u8 = 127;
/// Avoids reallocation while typical tags are packed.
const USUAL_BYTES: usize = 256;

/// A member's tags: an immutable map, sorted by key. It is cheap to clone and to compare.
///
/// ```
/// use convoke_core::MemberTags;
///
/// let tags = MemberTags::from([("role".into(), "web".into())]);
/// assert_eq!(tags.get("role"), Some("web"));
/// assert!(tags.iter().eq([("role", "web")]));
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
pub struct MemberTags {
    /// Keys and values in turn, each preceded by its length.
    text: Arc<str>,
}

/// The keys and values of [`MemberTags`], sorted by key.
#[derive(Clone, Debug)]
pub struct Iter<'a>(&'a str);

impl MemberTags {
    /// The value of a tag.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.iter().find(|tag| tag.0 == key).map(|tag| tag.1)
    }

    /// Whether there is a tag with this key.
    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// The keys and values, sorted by key.
    pub fn iter(&self) -> Iter<'_> {
        Iter(&self.text)
    }

    /// The keys, sorted.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(key, _)| key)
    }

    /// The values, sorted by key.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.iter().map(|(_, value)| value)
    }

    /// The number of tags.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Whether there are no tags.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// A copy that can be changed.
    pub fn to_map(&self) -> BTreeMap<String, String> {
        let tags = self.iter();
        tags.map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    fn packed(text: &str) -> Self {
        if text.is_empty() {
            return Self::default();
        }
        Self { text: text.into() }
    }
}

fn pack(text: &mut String, word: &str) {
    let longer = usize::from(LONGER);
    text.extend(std::iter::repeat_n(char::from(LONGER), word.len() / longer));
    text.push(char::from((word.len() % longer) as u8));
    text.push_str(word);
}

impl<'a> Iter<'a> {
    #[inline]
    fn unpack(&mut self) -> Option<&'a str> {
        let run = self.0.bytes().position(|byte| byte != LONGER)?;
        let length = run * usize::from(LONGER) + usize::from(self.0.as_bytes()[run]);
        let word;
        (word, self.0) = self.0[run + 1..].split_at(length);
        Some(word)
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a str, &'a str);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        self.unpack().zip(self.unpack())
    }
}

impl<'a> IntoIterator for &'a MemberTags {
    type Item = (&'a str, &'a str);
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

/// Panics if there is no such tag.
impl Index<&str> for MemberTags {
    type Output = str;

    fn index(&self, key: &str) -> &str {
        self.get(key).expect("no tag has this key")
    }
}

impl From<&BTreeMap<String, String>> for MemberTags {
    fn from(tags: &BTreeMap<String, String>) -> Self {
        let mut text = String::new();
        for (key, value) in tags {
            pack(&mut text, key);
            pack(&mut text, value);
        }
        Self::packed(&text)
    }
}

impl From<BTreeMap<String, String>> for MemberTags {
    fn from(tags: BTreeMap<String, String>) -> Self {
        Self::from(&tags)
    }
}

impl<const N: usize> From<[(String, String); N]> for MemberTags {
    fn from(tags: [(String, String); N]) -> Self {
        BTreeMap::from(tags).into()
    }
}

impl FromIterator<(String, String)> for MemberTags {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(tags: I) -> Self {
        BTreeMap::from_iter(tags).into()
    }
}

impl PartialEq<BTreeMap<String, String>> for MemberTags {
    fn eq(&self, map: &BTreeMap<String, String>) -> bool {
        (self.iter()).eq(map.iter().map(|(key, value)| (&**key, &**value)))
    }
}

impl fmt::Debug for MemberTags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self).finish()
    }
}

impl Serialize for MemberTags {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        for (key, value) in self {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for MemberTags {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Map)
    }
}

/// Reads a map without allocating its strings.
struct Map;

impl<'de> Visitor<'de> for Map {
    type Value = MemberTags;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<MemberTags, A::Error> {
        let is_empty = map.size_hint() == Some(0);
        let mut text = String::with_capacity(if is_empty { 0 } else { USUAL_BYTES });
        while map.next_key_seed(Word(&mut text))?.is_some() {
            map.next_value_seed(Word(&mut text))?;
        }
        let tags = MemberTags::packed(&text);
        if tags.keys().is_sorted_by(|key, next| key < next) {
            return Ok(tags);
        }
        Ok(tags.to_map().into())
    }
}

/// Packs the string that it reads.
struct Word<'a>(&'a mut String);

impl<'de> DeserializeSeed<'de> for Word<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl Visitor<'_> for Word<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E>(self, word: &str) -> Result<(), E> {
        pack(self.0, word);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn encode(value: &impl Serialize) -> Vec<u8> {
        postcard::serialize_with_flavor(value, Vec::new()).unwrap()
    }

    proptest! {
        /// A list of pairs has the encoding of a map, but its keys may be repeated and out of order.
        #[test]
        fn tags_are_read_and_written_as_a_map(
            pairs in prop::collection::vec(("[ab\u{7f}ü]{0,2}", "[\0\u{7f}x]{0,3}|\u{7f}{125,129}|ü{126,128}"), 0..6),
        ) {
            let map: BTreeMap<String, String> = pairs.iter().cloned().collect();
            let tags: MemberTags = postcard::from_bytes(&encode(&pairs)).unwrap();
            prop_assert_eq!(&tags, &MemberTags::from(&map));
            prop_assert_eq!((tags.to_map(), tags.len()), (map.clone(), map.len()));
            prop_assert_eq!(encode(&tags), encode(&map));
            prop_assert_eq!(format!("{tags:?}"), format!("{map:?}"));
            for key in ["", "a", "ab", "ü"] {
                prop_assert_eq!(tags.get(key), map.get(key).map(String::as_str));
            }
        }
    }
}
