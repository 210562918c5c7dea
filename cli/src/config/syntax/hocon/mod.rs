//! HOCON as EMQX 5 reads it, flattened to dotted keys.
//!
//! EMQX's grammar differs from that of HOCON libraries: a line break is not a separator, and a
//! value ends where the next key begins. A key is a word or string before `=`, `:` or `{`.
//!
//! This parser also accepts paths, addresses and URLs without quotes, and one list entry per line.
//! It keeps the position of every key, and leaves `${...}` and `include` to the caller.

mod scanner;

use self::scanner::{Piece, Scanner};
use super::{Entry, INCLUDE, SyntaxError};
use crate::config::emqx::{self, Unclear};
use crate::config::value::Raw;

/// The value that unsets a key.
pub(in crate::config) const NULL: Raw = Raw::Other("null");
const DEPTH_MAX: usize = 32;
const PATH_BYTES_MAX: usize = 512;

pub(super) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let mut parser = Parser {
        input: Scanner::new(text),
        entries: Vec::new(),
    };
    parser.input.skip_blanks();
    if parser.input.eat("{") {
        parser.fields("", 1)?;
    }
    parser.fields("", 0)?;
    Ok(parser.entries)
}

struct Parser<'a> {
    input: Scanner<'a>,
    entries: Vec<Entry>,
}

impl Parser<'_> {
    /// Reads up to the closing brace, or at depth 0 to the end of the file.
    fn fields(&mut self, prefix: &str, depth: usize) -> Result<(), SyntaxError> {
        loop {
            self.input.skip_blanks();
            match (depth, self.input.is_at_end()) {
                (0, true) => return Ok(()),
                (_, true) => return Err(self.input.error("missing `}`")),
                (1.., _) if self.input.eat("}") => return Ok(()),
                _ if self.input.eat(",") => {}
                _ => self.field(prefix, depth)?,
            }
        }
    }

    fn field(&mut self, prefix: &str, depth: usize) -> Result<(), SyntaxError> {
        let key_at = self.input.at();
        let key = self.input.key()?;
        let path = format!("{prefix}{key}");
        if path.len() > PATH_BYTES_MAX {
            let message = format!("the key is longer than {PATH_BYTES_MAX} bytes");
            return Err(SyntaxError::new(key_at, message));
        }
        let after_key = self.input.clone();
        self.input.skip_blanks();
        let appends = self.input.eat("+=");
        let assigns = appends || self.input.eat("=") || self.input.eat(":");
        let is_include = key == INCLUDE && !self.input.is_at_object();
        if !assigns && !is_include && !self.input.is_at_object() && !self.input.is_at("[") {
            return Err(after_key.error("expected `=`, `:` or `{` after the key"));
        }
        if !is_include && self.input.is_without_value() {
            return Err(self.input.error("expected a value"));
        }
        self.input.skip_blanks();
        let value_at = self.input.at();
        let entry = |raw| Entry {
            path: path.clone(),
            raw: if appends { Raw::Other("`+=`") } else { raw },
            key_at,
            value_at,
        };
        if is_include {
            let file = self.input.included_file()?;
            self.entries.push(entry(Raw::Word(file)));
            return Ok(());
        }
        self.values(&path, depth, entry)
    }

    /// Reads a field's value, and the objects, lists and substitutions that are merged with it.
    fn values(
        &mut self,
        path: &str,
        depth: usize,
        entry: impl Fn(Raw) -> Entry,
    ) -> Result<(), SyntaxError> {
        let mut value = None;
        loop {
            if self.input.is_at_object() {
                self.entries.extend(value.take().map(&entry));
                self.object(path, depth)?;
            } else {
                let next = self.list_or_scalar(depth, false)?;
                value = Some(concatenate(value, next));
            }
            self.input.skip_blanks();
            if !self.input.is_at_object() && !self.input.is_at("[") && !self.input.is_at("${") {
                self.entries.extend(value.map(entry));
                return Ok(());
            }
        }
    }

    fn object(&mut self, path: &str, depth: usize) -> Result<(), SyntaxError> {
        self.open("{", depth)?;
        self.fields(&format!("{path}."), depth + 1)
    }

    fn list_or_scalar(&mut self, depth: usize, in_list: bool) -> Result<Raw, SyntaxError> {
        if !self.input.is_at("[") {
            return self.scalar(in_list);
        }
        self.open("[", depth)?;
        let mut items = Vec::new();
        loop {
            self.input.skip_blanks();
            if self.input.eat("]") {
                return Ok(Raw::List(items));
            } else if self.input.is_at_end() || self.input.is_at("}") || self.input.is_at_field() {
                return Err(self.input.error("missing `]`"));
            } else if self.input.is_at_object() {
                // Discard the fields of an object in a list: they are not settings of the enclosing
                // object.
                let count = self.entries.len();
                self.object("", depth + 1)?;
                self.entries.truncate(count);
                items.push(Raw::Other("an object"));
            } else if !self.input.eat(",") {
                items.push(self.list_or_scalar(depth + 1, true)?);
            }
        }
    }

    fn open(&mut self, bracket: &str, depth: usize) -> Result<(), SyntaxError> {
        if depth >= DEPTH_MAX {
            let message = format!("nested more than {DEPTH_MAX} levels deep");
            return Err(self.input.error(message));
        }
        self.input.eat(bracket);
        Ok(())
    }

    /// Reads words and strings up to the next key or punctuation.
    fn scalar(&mut self, in_list: bool) -> Result<Raw, SyntaxError> {
        let (mut words, mut word) = (Vec::new(), String::new());
        let (mut is_quoted, mut is_unclear) = (false, false);
        loop {
            let piece = self.input.piece()?;
            is_quoted |= !matches!(piece, Piece::Bare(_));
            is_unclear |= matches!(piece, Piece::Unclear(_));
            word += piece.text();
            let gap = self.input.skip_blanks();
            let is_number = !is_quoted && !gap.is_empty() && word.parse::<i64>().is_ok();
            let is_last = (in_list && (is_number || gap.contains('\n')))
                || !self.input.is_at_piece()
                || self.input.is_at_key();
            if is_last || !gap.is_empty() {
                words.push(std::mem::take(&mut word));
            }
            if is_last {
                break;
            }
        }
        Ok(match emqx::join(&words) {
            _ if is_unclear => Unclear::TripleQuotes.into(),
            None => Unclear::SeveralWords.into(),
            Some(text) if is_quoted => Raw::Text(text),
            Some(text) if text == "null" => NULL,
            Some(text) => Raw::Word(text),
        })
    }
}

fn concatenate(first: Option<Raw>, second: Raw) -> Raw {
    match (first, second) {
        (None, second) => second,
        (Some(Raw::List(mut first)), Raw::List(second)) => {
            first.extend(second);
            Raw::List(first)
        }
        (Some(Raw::Word(text)), _) | (_, Raw::Word(text)) if emqx::is_placeholder(&text) => {
            Raw::Word(text)
        }
        _ => Unclear::SeveralWords.into(),
    }
}
