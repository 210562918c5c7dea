//! The value syntax of EMQX 4, where a value is the rest of the line up to `#`.
//!
//! A file is read this way only if it is not valid HOCON, so it may also be an EMQX 5 file with a mistake.
//! A line that looks like HOCON is therefore reported as an error instead of being read as one long value.

use super::{Entry, SyntaxError, flat, is_key_char, lookalike, toml};
use crate::config::emqx::{self, COOKIE, Unclear};
use crate::config::value::Raw;

pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    flat::parse_with(text, value)
}

fn value(path: &str, line: &str, at: usize) -> Result<Raw, SyntaxError> {
    if line.starts_with(['"', '\'', '['])
        && let Some(raw) = toml::value(line)
    {
        return Ok(raw);
    }
    let text = line.split('#').next().unwrap_or_default().trim_end();
    if let Some(error) = lookalike(text, at) {
        return Err(error);
    }
    let is_unclosed = |open, close| text.starts_with(open) && !text.contains(close);
    let is_table = path == "node" || path == "cluster" || path.starts_with("cluster.");
    let is_object = text.starts_with('{') && !text.starts_with("{{") && is_table;
    let continues = is_unclosed('[', ']') || is_unclosed('{', '}') || text.starts_with("\"\"\"");
    if is_object || (continues && path != COOKIE) || has_clustering_field(text) {
        let message = "expected one setting on this line, because the file is not valid HOCON";
        return Err(SyntaxError::new(at, message));
    }
    let is_comment = |word: &str| word.starts_with("//") || word.starts_with([';', '%']);
    let is_field = |word: &str| word.contains(['=', '{']) || word.ends_with(':');
    let mut later_words = text.split_whitespace().skip(1);
    Ok(if emqx::is_placeholder(text) {
        Raw::Word(text.into())
    } else if text.contains('"') {
        Unclear::Quotes.into()
    } else if later_words.any(|word| is_comment(word) || is_field(word)) {
        Unclear::SeveralWords.into()
    } else {
        Raw::Word(text.into())
    })
}

/// Whether the value is followed by another setting, such as `, cluster.name = shop`.
fn has_clustering_field(text: &str) -> bool {
    text.match_indices(['=', ':', '{']).any(|(at, _)| {
        let before = text[..at].trim_end().trim_end_matches('"');
        let value = before.trim_end_matches(is_key_char);
        let is_port =
            text[at..].starts_with(':') && text[at + 1..].starts_with(|c: char| c.is_ascii_digit());
        emqx::is_clustering(&before[value.len()..])
            && value.ends_with([' ', '\t', ',', ';', '"'])
            && !is_port
    })
}
