//! Parses a JSON array one element at a time.

use std::fmt;
use std::io::{BufReader, Read};
use std::marker::PhantomData;

use serde::Deserializer as _;
use serde::de::{DeserializeOwned, Error as _, SeqAccess, Visitor};

/// Passes each element to `each`, and stops at its first error. The outer error is the parser's.
pub(crate) fn for_each<T: DeserializeOwned, E>(
    json: impl Read,
    mut each: impl FnMut(T) -> Result<(), E>,
) -> serde_json::Result<Result<(), E>> {
    let mut parser = serde_json::Deserializer::from_reader(BufReader::new(json));
    let mut failure = None;
    let visit = |element| each(element).map_err(|error| failure = Some(error)).is_ok();
    let parsed = parser.deserialize_seq(Elements(visit, PhantomData));
    match failure {
        Some(error) => Ok(Err(error)),
        None => parsed.and_then(|()| parser.end()).map(Ok),
    }
}

/// Passes each element to `F`, which returns whether to continue.
struct Elements<F, T>(F, PhantomData<T>);

impl<'de, T: DeserializeOwned, F: FnMut(T) -> bool> Visitor<'de> for Elements<F, T> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut array: A) -> Result<(), A::Error> {
        while let Some(element) = array.next_element()? {
            if !self.0(element) {
                return Err(A::Error::custom("interrupted"));
            }
        }
        Ok(())
    }
}
