//! The tokens of EMQX's HOCON. Errors never quote the input, because it may contain a cookie.

use super::PATH_BYTES_MAX;
use crate::config::syntax::{INCLUDE, SyntaxError, lookalike};

const TRIPLE_QUOTE: &str = "\"\"\"";
const LINE_ENDS: [char; 3] = ['\n', '\u{2028}', '\u{2029}'];

/// A position in a file. Clone it to look ahead.
#[derive(Clone)]
pub(super) struct Scanner<'a> {
    text: &'a str,
    at: usize,
}

/// A part of a value.
pub(super) enum Piece<'a> {
    /// A word, `${...}` or `{{...}}`.
    Bare(&'a str),
    Quoted(String),
    /// A string that different releases of EMQX read differently.
    Unclear(&'a str),
}

impl Piece<'_> {
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Bare(text) | Self::Unclear(text) => text,
            Self::Quoted(text) => text,
        }
    }
}

impl<'a> Scanner<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    pub(super) fn at(&self) -> usize {
        self.at
    }

    pub(super) fn error(&self, message: impl Into<String>) -> SyntaxError {
        SyntaxError::new(self.at, message)
    }

    pub(super) fn is_at(&self, token: &str) -> bool {
        self.rest().starts_with(token)
    }

    pub(super) fn is_at_end(&self) -> bool {
        self.rest().is_empty()
    }

    pub(super) fn is_at_object(&self) -> bool {
        self.is_at("{") && !self.is_at("{{")
    }

    pub(super) fn is_at_piece(&self) -> bool {
        self.is_at("\"") || self.is_at("${") || self.is_at("{{") || self.is_at_word()
    }

    /// Whether a key and its separator follow, or an `include`.
    pub(super) fn is_at_key(&self) -> bool {
        let mut ahead = self.clone();
        let Ok(key) = ahead.key() else {
            return false;
        };
        ahead.skip_blanks();
        (key == INCLUDE && self.is_at(INCLUDE) && ahead.is_at_piece())
            || ahead.is_at_object()
            || ["=", ":", "+="].iter().any(|token| ahead.is_at(token))
    }

    /// Like [`Self::is_at_key`], but for a position where a value is expected: `host:1883` is not a
    /// field.
    pub(super) fn is_at_field(&self) -> bool {
        let mut ahead = self.clone();
        self.is_at_key() && !(ahead.key().is_ok() && ahead.is_at_address_colon())
    }

    /// Whether the value is missing after the separator that was just read: either the next field
    /// follows, or the file ends.
    pub(super) fn is_without_value(&self) -> bool {
        let mut ahead = self.clone();
        let is_next_line = ahead.skip_blanks().contains(LINE_ENDS);
        ahead.is_at_end() || ahead.is_at_field() || (is_next_line && ahead.is_at_key())
    }

    pub(super) fn eat(&mut self, token: &str) -> bool {
        let found = self.is_at(token);
        self.at += if found { token.len() } else { 0 };
        found
    }

    /// Skips whitespace and comments, and returns them.
    pub(super) fn skip_blanks(&mut self) -> &'a str {
        let start = self.at;
        loop {
            self.take_while(char::is_whitespace);
            if !self.is_at("#") && !self.is_at("//") {
                return &self.text[start..self.at];
            }
            self.take_while(|c| !LINE_ENDS.contains(&c));
        }
    }

    /// Reads words and strings that are joined by dots.
    pub(super) fn key(&mut self) -> Result<String, SyntaxError> {
        let mut key = String::new();
        loop {
            if self.is_at("\"") && !self.is_at(TRIPLE_QUOTE) {
                key += self.string()?.text();
            } else if self.is_at_word() {
                key += self.word(false);
            } else {
                return Err(self.unexpected("a key"));
            }
            let continues = self.is_at(".") || (key.ends_with('.') && self.is_at("\""));
            if !continues || key.len() > PATH_BYTES_MAX {
                return Ok(key);
            }
        }
    }

    pub(super) fn piece(&mut self) -> Result<Piece<'a>, SyntaxError> {
        let close = match self.rest().as_bytes() {
            [b'"', ..] => return self.string(),
            [b'$', b'{', ..] => "}",
            [b'{', b'{', ..] => "}}",
            _ if self.is_at_word() => return Ok(Piece::Bare(self.word(true))),
            _ => return Err(self.unexpected("a value")),
        };
        let start = self.clone();
        self.take_while(|c| c != '}' && !LINE_ENDS.contains(&c));
        match self.eat(close) {
            true => Ok(Piece::Bare(&self.text[start.at..self.at])),
            false => Err(start.error(format!("missing `{close}`"))),
        }
    }

    /// Reads the argument of `include`, without the quotes around the file's name.
    pub(super) fn included_file(&mut self) -> Result<String, SyntaxError> {
        let wrappers = ["required(", "file("];
        let wrappers: Vec<_> = wrappers.into_iter().filter(|it| self.eat(it)).collect();
        self.skip_blanks();
        let name = self.piece()?;
        self.skip_blanks();
        let close = ")".repeat(wrappers.len());
        match self.eat(&close) {
            true => Ok([&wrappers.concat(), name.text(), &close].concat()),
            false => Err(self.error("missing `)`")),
        }
    }

    fn word(&mut self, is_value: bool) -> &'a str {
        let (start, mut is_path) = (self.at, false);
        while let Some(c) = self.rest().chars().next() {
            let is_address = is_value && self.is_at_address_colon();
            let is_word = match self.is_at("//") {
                true => is_path,
                false => self.is_at_word(),
            };
            if !is_word && !is_address {
                break;
            }
            // EMQX does not allow `/` or `:` in an unquoted word. A word that has one must be a
            // path or URL, so a later `//` in it is not a comment.
            is_path |= c == '/' || c == ':';
            self.at += c.len_utf8();
        }
        &self.text[start..self.at]
    }

    fn is_at_word(&self) -> bool {
        let is_word_char = |c: char| c.is_alphanumeric() || "_.@%-|/'+*~$".contains(c);
        self.rest().starts_with(is_word_char) && !["${", "+=", "//"].iter().any(|it| self.is_at(it))
    }

    /// The colon of a port or of a URL's scheme.
    fn is_at_address_colon(&self) -> bool {
        matches!(
            self.rest().as_bytes(),
            [b':', b'0'..=b'9', ..] | [b':', b'/', b'/', ..]
        )
    }

    fn string(&mut self) -> Result<Piece<'a>, SyntaxError> {
        let start = self.clone();
        let unclosed = || start.error("missing closing quote");
        if self.eat(TRIPLE_QUOTE) {
            let (text, _) = self.rest().split_once(TRIPLE_QUOTE).ok_or_else(unclosed)?;
            self.at += text.len();
            let quotes = self.take_while(|c| c == '"');
            let is_clear = quotes == TRIPLE_QUOTE && !text.contains('\\');
            return Ok(match is_clear && !text.starts_with('"') {
                true => Piece::Quoted(unindent(text)),
                false => Piece::Unclear(text),
            });
        }
        self.eat("\"");
        let mut text = String::new();
        loop {
            text += self.take_while(|c| !['"', '\\', '\n'].contains(&c));
            if self.eat("\"") {
                return Ok(Piece::Quoted(text));
            } else if !self.eat("\\") {
                return Err(unclosed());
            }
            let escaped = ["\\", "\"", "n", "t", "r", "b", "f"];
            text += match escaped.into_iter().find(|it| self.eat(it)) {
                Some("n") => "\n",
                Some("t") => "\t",
                Some("r") => "\r",
                Some("b") => "\x08",
                Some("f") => "\x0c",
                Some(literal) => literal,
                // EMQX keeps any other escape as it is written, even `\u0041`.
                None => "\\",
            };
        }
    }

    fn unexpected(&self, expected: &str) -> SyntaxError {
        let next = &self.rest()[..self.rest().ceil_char_boundary(1)];
        let fix = match next {
            "" | "}" | "]" | "," => "",
            _ => ": put text with special characters in double quotes",
        };
        lookalike(next, self.at).unwrap_or_else(|| self.error(format!("expected {expected}{fix}")))
    }

    fn take_while(&mut self, accepts: impl Fn(char) -> bool) -> &'a str {
        let rest = self.rest();
        let taken = &rest[..rest.find(|c| !accepts(c)).unwrap_or(rest.len())];
        self.at += taken.len();
        taken
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }
}

/// Removes the common indentation from the lines between `"""~` and `~"""`.
fn unindent(text: &str) -> String {
    let Some(text) = text.strip_prefix("~\n") else {
        return text.to_owned();
    };
    let lines: Vec<_> = text.trim_suffix('~').split('\n').collect();
    let indent = |line: &str| line.len() - line.trim_start_matches(' ').len();
    let filled = lines.iter().filter(|line| indent(line) < line.len());
    let common = filled.map(|line| indent(line)).min().unwrap_or(0);
    let lines = lines.iter().map(|line| &line[common.min(indent(line))..]);
    lines.collect::<Vec<_>>().join("\n")
}
