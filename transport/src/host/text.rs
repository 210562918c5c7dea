//! Reads text as editors and shells save it: UTF-8, or UTF-16 with a byte order mark.
//!
//! This module is shared with the agent, and is not part of the API.

use std::borrow::Cow;

use encoding_rs::UTF_8;

/// The first line that is not text, counted from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {0} is not UTF-8: save the file as UTF-8")]
pub struct NotText(usize);

/// The text of a file, without its byte order mark.
///
/// # Errors
/// If it is malformed or has a NUL, as UTF-16 without a mark does.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NotText> {
    let (text, _, is_malformed) = UTF_8.decode(bytes);
    let is_wrong = |c| c == '\0' || (is_malformed && c == char::REPLACEMENT_CHARACTER);
    match text.find(is_wrong) {
        Some(at) => Err(NotText(text[..at].matches('\n').count() + 1)),
        None => Ok(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marked_text_is_read_and_other_encodings_are_refused_with_their_line() {
        let marked = "\u{feff}a\nZürich \u{fffd}";
        let little: Vec<_> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<_> = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for bytes in [marked.as_bytes(), &little, &big] {
            assert_eq!(decode(bytes).unwrap(), marked[3..]);
        }
        assert_eq!(decode(&little[2..]), Err(NotText(1)));
        assert_eq!(decode(&little[..7]), Err(NotText(2)));
        assert_eq!(decode(b"a\nZ\xfcrich"), Err(NotText(2)));
    }
}
