//! HOCON as EMQX 5 files use it, flattened to dotted keys.
//!
//! Unlike a general HOCON library, this keeps the position of every key, accepts `@` and `:` in
//! unquoted values, and leaves `${...}` and `include` to the caller.

use super::{Entry, INCLUDE, SyntaxError, lookalike};
use crate::config::value::Raw;

const DEPTH_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 512;
const TRIPLE_QUOTE: &str = "\"\"\"";

pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let mut parser = Parser {
        text,
        at: 0,
        entries: Vec::new(),
    };
    parser.skip_blanks();
    if parser.eat("{") {
        parser.fields("", 1)?;
    }
    parser.fields("", 0)?;
    Ok(parser.entries)
}

struct Parser<'a> {
    text: &'a str,
    at: usize,
    entries: Vec<Entry>,
}

impl<'a> Parser<'a> {
    /// Reads up to the closing brace, or at depth 0 to the end of the file.
    fn fields(&mut self, prefix: &str, depth: usize) -> Result<(), SyntaxError> {
        loop {
            self.skip_blanks();
            match (depth, self.rest().is_empty()) {
                (0, true) => return Ok(()),
                (_, true) => return Err(self.error("missing `}`")),
                (1.., _) if self.eat("}") => return Ok(()),
                _ if self.eat(",") => {}
                _ => self.field(prefix, depth)?,
            }
        }
    }

    fn field(&mut self, prefix: &str, depth: usize) -> Result<(), SyntaxError> {
        let key_at = self.at;
        let key = self.key()?;
        let path = format!("{prefix}{key}");
        if path.len() > PATH_BYTES_MAX {
            return Err(self.error(format!("the key is longer than {PATH_BYTES_MAX} bytes")));
        }
        let no_value = self.error("expected `=`, `:` or `{` after the key");
        self.skip_blanks();
        let appends = self.eat("+=");
        let assigns = appends || self.eat("=") || self.eat(":");
        if !assigns && key != INCLUDE && !self.rest().starts_with(['{', '[']) {
            return Err(no_value);
        }
        self.skip_to_value();
        let value_at = self.at;
        if let Some(raw) = self.value(&path, depth)? {
            self.entries.push(Entry {
                path,
                raw: if appends { Raw::Other("`+=`") } else { raw },
                key_at,
                value_at,
            });
        }
        Ok(())
    }

    fn key(&mut self) -> Result<String, SyntaxError> {
        let mut key = String::new();
        loop {
            match self.rest().chars().next() {
                Some('"') => key += &self.quoted()?,
                Some(c) if !c.is_whitespace() && !"=:{}[],#+".contains(c) => {
                    key.push(c);
                    self.at += c.len_utf8();
                }
                _ if key.is_empty() => return Err(self.error("expected a key")),
                _ => return Ok(key),
            }
        }
    }

    /// Returns `None` for an object, whose fields become entries of their own.
    fn value(&mut self, path: &str, depth: usize) -> Result<Option<Raw>, SyntaxError> {
        if depth >= DEPTH_MAX {
            return Err(self.error(format!("nested more than {DEPTH_MAX} levels deep")));
        }
        if !self.rest().starts_with("{{") && self.eat("{") {
            return self.fields(&format!("{path}."), depth + 1).map(|()| None);
        }
        if !self.eat("[") {
            return self.scalar(depth).map(|text| Some(Raw::Word(text)));
        }
        let mut items = Vec::new();
        loop {
            self.skip_blanks();
            if self.eat("]") {
                return Ok(Some(Raw::List(items)));
            }
            if self.rest().is_empty() || self.rest().starts_with('}') {
                return Err(self.error("missing `]`"));
            }
            if !self.eat(",") {
                items.extend(self.value(path, depth + 1)?);
            }
        }
    }

    /// Concatenates quoted and unquoted parts. Outside braces, a comma after unquoted text belongs
    /// to the value, as in the lists of EMQX 4.
    fn scalar(&mut self, depth: usize) -> Result<String, SyntaxError> {
        let mut text = String::new();
        let mut quoted_len = 0;
        let mut open_braces = 0_usize;
        while let Some(c) = self.rest().chars().next() {
            let after_quote = text.len() == quoted_len;
            match c {
                '"' => {
                    text += &self.quoted()?;
                    quoted_len = text.len();
                    continue;
                }
                '\n' | '#' => break,
                '/' if self.at_comment() && (after_quote || text.ends_with([' ', '\t'])) => break,
                '{' => open_braces += 1,
                '}' if open_braces > 0 => open_braces -= 1,
                ',' | '}' | ']' if depth > 0 || after_quote => break,
                _ => {}
            }
            if let Some(error) = lookalike(self.rest()[..c.len_utf8()].trim(), self.at) {
                return Err(error);
            }
            text.push(c);
            self.at += c.len_utf8();
        }
        let unquoted_tail = text[quoted_len..].trim_end().trim_end_matches(',');
        text.truncate(quoted_len + unquoted_tail.len());
        Ok(text)
    }

    fn quoted(&mut self) -> Result<String, SyntaxError> {
        let unclosed = self.error("missing closing quote");
        if self.eat(TRIPLE_QUOTE) {
            let (text, after) = self.rest().split_once(TRIPLE_QUOTE).ok_or(unclosed)?;
            self.at = self.text.len() - after.trim_start_matches('"').len();
            return Ok(text.to_owned());
        }
        let rest = self.rest();
        let mut chars = rest.char_indices().skip(1);
        while let Some((end, c)) = chars.next() {
            if c == '\\' {
                chars.next();
            } else if c == '"' {
                self.at += end + 1;
                // EMQX also allows line breaks and escapes that JSON does not have.
                let verbatim = |_| rest[1..end].to_owned();
                return Ok(serde_json::from_str(&rest[..=end]).unwrap_or_else(verbatim));
            }
        }
        Err(unclosed)
    }

    /// Only a bracket or a quote starts a value on a later line: otherwise the value is empty.
    fn skip_to_value(&mut self) {
        let start = self.at;
        self.skip_blanks();
        if self.text[start..self.at].contains('\n') && !self.rest().starts_with(['{', '[', '"']) {
            self.at = start;
        }
    }

    /// Skips whitespace and comments.
    fn skip_blanks(&mut self) {
        loop {
            self.at = self.text.len() - self.rest().trim_start().len();
            if !self.at_comment() {
                return;
            }
            self.at += self.rest().find('\n').unwrap_or(self.rest().len());
        }
    }

    fn at_comment(&self) -> bool {
        self.rest().starts_with('#') || self.rest().starts_with("//")
    }

    fn eat(&mut self, token: &str) -> bool {
        let found = self.rest().starts_with(token);
        self.at += if found { token.len() } else { 0 };
        found
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn error(&self, message: impl Into<String>) -> SyntaxError {
        SyntaxError::new(self.at, message)
    }
}
