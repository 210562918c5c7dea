//! The flat form: one `dotted.key = value` per line, quotes optional.

use super::{Entry, INCLUDE, SyntaxError, is_key_char, lookalike, toml, without_comment};
use crate::config::value::Raw;

/// Reads a value, given its key, its text and its offset.
type ReadValue = fn(&str, &str, usize) -> Result<Raw, SyntaxError>;

pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    parse_with(text, value)
}

pub(super) fn parse_with(text: &str, value: ReadValue) -> Result<Vec<Entry>, SyntaxError> {
    let mut entries = Vec::new();
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        end += line.len();
        let line = line.trim_start();
        if !line.is_empty() && !line.starts_with('#') {
            entries.push(entry(line.trim_end(), end - line.len(), value)?);
        }
    }
    Ok(entries)
}

fn entry(line: &str, key_at: usize, value: ReadValue) -> Result<Entry, SyntaxError> {
    let (path, rest) = line.split_at(line.find(|c| !is_key_char(c)).unwrap_or(line.len()));
    let text = match rest.trim_start().strip_prefix('=') {
        Some(text) if !path.is_empty() => text.trim_start(),
        None if path == INCLUDE => rest.trim_start(),
        _ => return Err(SyntaxError::new(key_at, "expected `key = value`")),
    };
    let value_at = key_at + line.len() - text.len();
    Ok(Entry {
        path: path.to_owned(),
        raw: value(path, text, value_at)?,
        key_at,
        value_at,
    })
}

fn value(path: &str, text: &str, at: usize) -> Result<Raw, SyntaxError> {
    // A line of a secret file in base64 ends in `=`, and must not be quoted as an unknown key.
    if text.is_empty() && !path.contains('.') {
        return Err(SyntaxError::new(at, "expected `key = value`"));
    }
    if text.starts_with(['"', '\'', '[', '{'])
        && let Some(raw) = toml::value(text)
    {
        return Ok(raw);
    }
    let word = without_comment(text).trim_end();
    if let Some(error) = lookalike(word, at) {
        return Err(error);
    }
    if word.starts_with(['"', '\'']) || (word.starts_with('[') && !word.contains(']')) {
        let message = "expected one complete quoted string or [list] on this line";
        return Err(SyntaxError::new(at, message));
    }
    Ok(Raw::Word(word.to_owned()))
}
