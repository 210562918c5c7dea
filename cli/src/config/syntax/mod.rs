//! File syntaxes. Each parser yields dotted keys with raw values and their byte offsets.
//!
//! # EMQX files
//!
//! The import first tries the grammar of EMQX 5. If that fails, it reads each line as EMQX 4 does, where a
//! value ends at `#` or at the end of the line.
//!
//! | Written | Read as |
//! |---|---|
//! | `a = 1 b = 2`, `a = 1, b: 2`, or one field per line | Two fields: a value ends where the next key begins |
//! | `# ...`, `// ...` | A comment, also directly after a value |
//! | A key that is set twice | The later value; objects are merged |
//! | `null` | Unsets the key, or every key of the table. `"null"` is text |
//! | `24H`, `1.5d`, `1w2d` | A duration in `ms`, `s`, `m` (minutes), `h`, `d`, `w` or `f` (fortnights), in either case |
//! | `"..."` | A string on one line, with the escapes `\\ \" \n \t \r \b \f`. Any other backslash is kept |
//! | `"""..."""`, `"""~ ... ~"""` | A string of several lines |
//! | `[a, b] [c]`, or one entry per line | One list |
//! | `/etc/ca.pem`, `10.0.0.1:4370`, `http://etcd:2379` | Text, although EMQX 5 needs quotes |
//!
//! The import refuses two kinds of value, because EMQX releases read them differently.
//! It does so only in a setting that it would convert.
//!
//! - A string in triple quotes that contains a backslash or a fourth quote.
//! - Text with a space and no quotes, such as `my shop`, unless the file can only be from EMQX 4.

mod cuttlefish;
pub(super) mod flat;
pub(super) mod hocon;
pub(super) mod toml;

use super::value::Raw;

/// The key under which parsers report an `include` directive.
pub(super) const INCLUDE: &str = "include";

/// One `key = value` of a file.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Entry {
    pub(super) path: String,
    pub(super) raw: Raw,
    pub(super) key_at: usize,
    pub(super) value_at: usize,
}

/// The first syntax error of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SyntaxError {
    pub(super) at: usize,
    pub(super) message: String,
}

impl SyntaxError {
    fn new(at: usize, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { at, message }
    }

    /// Picks the error that is later in the file. If two parsers both fail, the one that got
    /// further has the more useful error.
    fn or_later(self, other: Self) -> Self {
        if other.at > self.at { other } else { self }
    }

    /// Replaces the parser's message if the line shows a common mistake.
    fn explained(self, text: &str) -> Self {
        let before = text.get(..self.at).unwrap_or(text);
        let start = before.rfind('\n').map_or(0, |newline| newline + 1);
        let line = text[start..].lines().next().unwrap_or_default();
        let line = without_comment(line);
        if let Some(error) = lookalike(line, start) {
            return error;
        }
        match correction(line.trim()) {
            Some(message) => Self { message, ..self },
            None => self,
        }
    }
}

/// Parses a node's configuration: TOML, or the flat form if the file has no table header.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let has_header = || text.lines().any(|line| line.trim_start().starts_with('['));
    toml::parse(text)
        .or_else(|error| match has_header() {
            true => Err(error),
            false => flat::parse(text).map_err(|flat| error.or_later(flat)),
        })
        .map_err(|error| error.explained(text))
}

/// Parses an EMQX configuration: HOCON (version 5) or the flat form (version 4).
pub(super) fn parse_emqx(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    hocon::parse(text).or_else(|error| cuttlefish::parse(text).map_err(|flat| error.or_later(flat)))
}

/// Finds a character that word processors and web pages substitute for an ASCII one.
fn lookalike(text: &str, offset: usize) -> Option<SyntaxError> {
    text.char_indices().find_map(|(at, c)| {
        let (name, fix) = match c {
            '\u{a0}' | '\u{202f}' => ("a no-break space", "replace it with an ordinary space"),
            '\u{2000}'..='\u{200a}' | '\u{3000}' => {
                ("a typographic space", "replace it with an ordinary space")
            }
            '\u{200b}' | '\u{2060}' | '\u{feff}' => ("a zero-width space", "delete it"),
            '\u{2018}'..='\u{201e}' => ("a typographic quote", "replace it with \""),
            _ => return None,
        };
        let message = format!("found {name} (U+{:04X}): {fix}", u32::from(c));
        Some(SyntaxError::new(offset + at, message))
    })
}

fn correction(line: &str) -> Option<String> {
    if line.starts_with("```") {
        return Some("found a Markdown code fence: delete this line".into());
    }
    let (key, rest) = line.split_at(line.find(|c| !is_key_char(c))?);
    let rest = rest.trim_start();
    if key.is_empty() {
        let is_comment = rest.starts_with([';', '%']) || rest.starts_with("//");
        return is_comment.then(|| "comments start with #".into());
    }
    let key = convoke::excerpt::value(key);
    let value = rest.get(1..)?.trim();
    match rest.chars().next()? {
        '{' => Some(format!(
            "`{key} {{` is written `[{key}]` in TOML; to convert an EMQX file, run `convoke config import FILE`"
        )),
        ':' if value.is_empty() => Some(format!("`{key}:` is written `[{key}]` in TOML")),
        ':' => Some(format!("`{key}:` is written `{key} =` in TOML")),
        // The value is not repeated: it may be a password.
        '=' if value.starts_with(|c| !"\"'[{".contains(c)) && toml::value(value).is_none() => {
            Some(format!(
                "text needs quotes in a file with [table] headers or multi-line values: write {key} = \"...\""
            ))
        }
        _ => None,
    }
}

fn is_key_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-$".contains(c)
}

/// A `#` starts a comment only at the start of the text or after whitespace.
fn without_comment(text: &str) -> &str {
    let mut prefixes = text.match_indices('#').map(|(at, _)| &text[..at]);
    prefixes
        .find(|before| before.is_empty() || before.ends_with([' ', '\t']))
        .unwrap_or(text)
}
