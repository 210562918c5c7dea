//! Finds text that has got into a value by accident: the line ends, quotes and comments that
//! environment files pass on, and credentials under the wrong key. No message quotes the value.

use std::path::Path;

use super::key::{CHECK_PREFIX, CHECKS};
use super::value::Raw;

pub(super) const LINE_ENDS: [char; 2] = ['\r', '\n'];
const QUOTE_MARKS: [char; 6] = ['"', '\'', '“', '”', '‘', '’'];

pub(super) const HAS_LINE_END: &str =
    "the value has a line end: remove it, or save the environment file with LF instead of CRLF";
pub(super) const HAS_QUOTES: &str = "the quotes would become part of the value: remove them, or \
    write the value as a string in a TOML file if they belong to it";
const HAS_COMMENT: &str = "a comment would become part of the value: move it to a line that starts \
    with #, or write the value as a string in a TOML file if it is no comment";
const HAS_PASSWORD: &str = "the value has user:password@, which this key does not take: remove it";
const IS_SECRET: &str = "the value looks like a secret or a token: give the name of its file";

/// What the values of a type hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Content {
    Plain,
    Path,
    /// A password, or a URL that may have one. Errors never quote it.
    Credential,
    /// Commands, which have a quoting of their own. Errors never quote them.
    Commands,
}

/// The value without a final line end.
///
/// # Errors
/// If it has other stray text.
pub(super) fn clean(content: Content, raw: &Raw) -> Result<Raw, &'static str> {
    let text = match raw {
        Raw::List(items) => {
            let items = items.iter().map(|item| clean(content, item));
            return items.collect::<Result<_, _>>().map(Raw::List);
        }
        Raw::Text(text) | Raw::Word(text) => text,
        _ => return Ok(raw.clone()),
    };
    let is_shown = matches!(content, Content::Plain | Content::Path);
    if is_shown && text.split(',').chain([text.as_str()]).any(has_password) {
        return Err(HAS_PASSWORD);
    }
    if content == Content::Path && is_secret(text.trim()) {
        return Err(IS_SECRET);
    }
    if matches!(raw, Raw::Text(_)) {
        return Ok(raw.clone());
    }
    match content {
        Content::Plain | Content::Path | Content::Credential if has_quotes(text) => Err(HAS_QUOTES),
        // A directory with the line end in its name may exist, and hold the node's data.
        Content::Path => Ok(raw.clone()),
        Content::Plain | Content::Credential | Content::Commands => {
            Ok(Raw::Word(text.trim_end_matches(LINE_ENDS).to_owned()))
        }
    }
}

/// Checks the unquoted value of a variable or of a line in the flat form.
///
/// # Errors
/// If a comment follows the value.
pub(super) fn comment(path: &str, word: &str) -> Result<(), &'static str> {
    let is_command = [CHECKS, "handlers.run", "cluster.exec.command"].contains(&path)
        || (path.starts_with(CHECK_PREFIX) && path.ends_with(".command"));
    let is_array = word.starts_with('[') && word.trim_end().ends_with(']');
    let mut later_words = word.split([' ', '\t']).skip(1);
    let has_comment = later_words.any(|it| it.starts_with(['#', ';']) || it.starts_with("//"));
    if has_comment && !is_command && !is_array {
        return Err(HAS_COMMENT);
    }
    Ok(())
}

/// Whether quotes enclose the text, an entry of a list or the value of a tag. Those of an array are syntax.
pub(super) fn has_quotes(word: &str) -> bool {
    let is_quoted = |part: &str| {
        let rest = part.trim().strip_prefix(QUOTE_MARKS);
        rest.is_some_and(|rest| rest.ends_with(QUOTE_MARKS))
    };
    let value = word.split_once('=').map_or_default(|(_, value)| value);
    let mut parts = word
        .split(',')
        .chain(word.split([',', '=']))
        .chain([word, value]);
    !word.trim_start().starts_with(['[', '{']) && parts.any(is_quoted)
}

/// Whether the text starts with `user:password@` or `scheme://user:password@`.
fn has_password(text: &str) -> bool {
    let text = text.trim_start_matches(['[', ' ', '"', '\'']);
    let login = text.rsplit_once('@').map_or_default(|(login, _)| login);
    let Some((first, rest)) = login.split_once(':') else {
        return false;
    };
    let is_word = |c: char| c.is_ascii_alphanumeric() || "-_.+".contains(c);
    let is_login = match rest.strip_prefix("//") {
        Some(rest) => rest.contains(':'),
        // These characters occur in lists, tags and paths that have a colon before an `@`.
        None => !rest.contains([',', ' ', '=', '/']),
    };
    // Braces are those of a name binding.
    first.chars().all(is_word) && is_login && !rest.contains('{')
}

/// Whether the text is 128 bits or more in hexadecimal, or 256 bits in base64, and names no file.
fn is_secret(text: &str) -> bool {
    let is_hex = text.len() >= 32 && text.chars().all(|c| c.is_ascii_hexdigit());
    let is_base64 = text.len() == 44 && text.ends_with('=');
    (is_hex || is_base64) && !Path::new(text).exists()
}
