//! Makes text from peers, servers and files safe to print on a terminal or in a log.

use std::borrow::Cow;
use std::fmt::Write as _;

use convoke::excerpt;

/// Escapes control characters, as `\n` or `\u{1b}`, so that the text stays on one line.
pub(crate) fn line(text: &str) -> Cow<'_, str> {
    if !text.contains(is_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match is_control(c) {
            true => escaped.extend(c.escape_default()),
            false => escaped.push(c),
        }
    }
    escaped.into()
}

/// Like [`line()`], but keeps the line feeds of a message that has several lines.
pub(crate) fn lines(text: &str) -> String {
    text.split('\n').map(line).collect::<Vec<_>>().join("\n")
}

/// Makes an error or a warning one line of bounded length, whatever input it quotes.
pub(crate) fn message(text: &str) -> String {
    excerpt::message(&line(text))
}

/// Applies [`message`] to each line of a report.
pub(crate) fn messages(text: &str) -> String {
    text.split('\n').map(message).collect::<Vec<_>>().join("\n")
}

/// Escapes the control characters that JSON allows in strings. The value stays the same.
pub(crate) fn json(document: &str) -> String {
    if document.is_ascii() && !document.contains('\x7f') {
        return document.to_owned();
    }
    let mut escaped = String::with_capacity(document.len());
    for c in document.chars() {
        match c > ' ' && is_control(c) {
            true => write!(escaped, "\\u{:04x}", u32::from(c)).expect("writing to a string"),
            false => escaped.push(c),
        }
    }
    escaped
}

/// Hides `values` where another program's output repeats them, because one may be a credential. Short
/// ones stay, since they would also match ordinary words.
pub(crate) fn hide<'a>(output: &str, values: impl Iterator<Item = &'a str>) -> String {
    const BYTES_MIN: usize = 6;
    values
        .filter(|value| value.len() >= BYTES_MIN)
        .fold(output.to_owned(), |text, value| {
            text.replace(value, "(hidden)")
        })
}

/// C0 and C1 controls, line separators, and bidirectional overrides and isolates.
fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTROLS: &str = "a\x1b[2J\r\nb\x7f\u{9b}\u{202e}";

    #[test]
    fn only_control_characters_are_escaped() {
        assert_eq!(line(CONTROLS), r"a\u{1b}[2J\r\nb\u{7f}\u{9b}\u{202e}");
        assert_eq!(lines("a\x07\nb\n"), "a\\u{7}\nb\n");
        assert_eq!(line(r#"Zürich "東京" C:\x"#), r#"Zürich "東京" C:\x"#);
    }

    #[test]
    fn escaped_json_has_the_same_value() {
        let escaped = json(&serde_json::to_string_pretty(&[CONTROLS]).unwrap());
        assert_eq!(lines(&escaped), escaped);
        let values: Vec<String> = serde_json::from_str(&escaped).unwrap();
        assert_eq!(values, [CONTROLS]);
    }
}
