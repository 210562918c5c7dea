//! Shortens input that is quoted in an error. Shared with the command line; not part of the API.
//!
//! Libraries such as serde put whole values into their messages, so shortening is also applied to
//! finished messages. The middle of a text is dropped, because its end usually says what is wrong.

use std::borrow::Cow;

/// The longest value that [`value`] keeps whole.
const VALUE_BYTES_MAX: usize = 120;
/// The longest word that [`message`] keeps whole. Any valid key or name fits, with its punctuation.
const WORD_BYTES_MAX: usize = 600;
/// The longest line that [`message`] keeps whole.
const LINE_BYTES_MAX: usize = 1500;
/// Room for the note that replaces the middle.
const NOTE_BYTES_MAX: usize = 40;

/// Shortens one piece of input, so that it can be quoted.
pub fn value(text: &str) -> Cow<'_, str> {
    without_middle(text, VALUE_BYTES_MAX)
}

/// A value that the user wrote, quoted and shortened for an error.
pub fn quoted(text: &str) -> String {
    // Never quote PEM text, because it may be a private key.
    match text.contains("-----BEGIN") {
        true => "PEM text".into(),
        false => format!("{:?}", value(text)),
    }
}

/// Shortens one line of a message, which may quote input of any length.
pub fn message(line: &str) -> String {
    let words = line.split(' ').map(|word| match word.len() {
        ..=WORD_BYTES_MAX => word.into(),
        _ => value(word),
    });
    let mut shortened = String::new();
    for word in words {
        shortened += &word;
        shortened.push(' ');
    }
    shortened.pop();
    without_middle(&shortened, LINE_BYTES_MAX).into_owned()
}

fn without_middle(text: &str, bytes_max: usize) -> Cow<'_, str> {
    if text.len() <= bytes_max {
        return text.into();
    }
    let kept = (bytes_max - NOTE_BYTES_MAX) / 2;
    let start = &text[..text.floor_char_boundary(kept)];
    let end = &text[text.ceil_char_boundary(text.len() - kept)..];
    let omitted = text.len() - start.len() - end.len();
    format!("{start}[{omitted} bytes omitted]{end}").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_keeps_its_start_and_its_end() {
        let short = format!("the  key {:?} has no value ", "k".repeat(512));
        assert_eq!(message(&short), short);
        let (start, end) = ("k".repeat(39), "k".repeat(38));
        assert_eq!(
            message(&format!("found `{}`, expected 1", "k".repeat(5000))),
            format!("found `{start}[4923 bytes omitted]{end}`, expected 1")
        );
        for input in ["é", "東 ", "a b", " "] {
            let shortened = message(&format!("found {}, expected 1", input.repeat(5000)));
            assert!(shortened.len() <= LINE_BYTES_MAX, "{shortened}");
            assert!(shortened.starts_with("found ") && shortened.ends_with(", expected 1"));
            assert_eq!(message(&shortened), shortened);
        }
    }
}
