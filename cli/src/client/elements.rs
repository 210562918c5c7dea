//! Parses a JSON array one element at a time.

use std::fmt;
use std::io::{BufReader, Read};
use std::marker::PhantomData;

use serde::Deserializer as _;
use serde::de::{DeserializeOwned, Error as _, SeqAccess, Visitor};

/// The least that is read at a time. An element that the end of a block cuts is parsed again.
const BLOCK_BYTES: usize = 1 << 20;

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

/// Like [`for_each`], and several times as fast, because the parser reads slices instead of single
/// bytes. However, the position in an error counts from the start of the element.
pub(super) fn for_each_in_blocks<T: DeserializeOwned, E>(
    mut json: impl Read,
    mut each: impl FnMut(T) -> Result<(), E>,
) -> serde_json::Result<Result<(), E>> {
    let mut block = Vec::new();
    let mut start = 0;
    let mut separator = b'[';
    loop {
        match next_element(&block[start..], separator)? {
            Next::Element(element, bytes) => {
                if let Err(error) = each(element) {
                    return Ok(Err(error));
                }
                start += bytes;
                separator = b',';
            }
            Next::End => return Ok(Ok(())),
            Next::Incomplete => {
                block.drain(..std::mem::take(&mut start));
                let wanted = block.len().max(BLOCK_BYTES) as u64;
                let read = json.by_ref().take(wanted).read_to_end(&mut block);
                if read.map_err(serde_json::Error::io)? == 0 {
                    return Err(serde_json::Error::custom("the array is incomplete"));
                }
            }
        }
    }
}

enum Next<T> {
    /// With the number of bytes up to its end.
    Element(T, usize),
    End,
    Incomplete,
}

/// Parses `separator` and an element, or the end of the array.
fn next_element<T: DeserializeOwned>(json: &[u8], separator: u8) -> serde_json::Result<Next<T>> {
    let rest = match json.trim_ascii_start() {
        [] => return Ok(Next::Incomplete),
        [b']', ..] if separator == b',' => return Ok(Next::End),
        [first, rest @ ..] if *first == separator => rest.trim_ascii_start(),
        _ => return Err(serde_json::Error::custom("expected an array")),
    };
    if separator == b'[' && rest.starts_with(b"]") {
        return Ok(Next::End);
    }
    let mut elements = serde_json::Deserializer::from_slice(rest).into_iter();
    match (elements.next(), rest.len() - elements.byte_offset()) {
        (Some(Err(error)), _) if !error.is_eof() => Err(error),
        // A number at the end of the block may have more digits.
        (Some(Ok(element)), unread @ 1..) => Ok(Next::Element(element, json.len() - unread)),
        _ => Ok(Next::Incomplete),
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

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(json: &str) -> Option<Vec<Value>> {
        let mut elements = Vec::new();
        let parsed = for_each_in_blocks(json.as_bytes(), |element| {
            elements.push(element);
            Ok::<_, ()>(())
        });
        parsed.ok().map(|_| elements)
    }

    #[test]
    fn a_block_may_end_anywhere() {
        let array = r#"[ {"a": "é\u00e9", "b": null} , 123,[true]]"#;
        let expected = [json!({"a": "éé", "b": null}), json!(123), json!([true])];
        for cut in 0..=array.len() {
            let padded = " ".repeat(BLOCK_BYTES - cut) + array;
            assert_eq!(parse(&padded).unwrap(), expected, "{cut}");
        }
        let long = json!("x".repeat(3 * BLOCK_BYTES));
        assert_eq!(parse(&format!("[{long}]")).unwrap(), [long]);
    }

    #[test]
    fn only_a_whole_array_is_accepted() {
        assert_eq!(parse("[ ]"), Some(Vec::new()));
        for json in ["", "]", "{}", "[", "[1", "[1,", "[1,]", "[1 2]", "[{]"] {
            assert_eq!(parse(json), None, "{json}");
        }
    }
}
