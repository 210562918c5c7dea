//! TOML, flattened to dotted keys.

use toml::de::{DeTable, DeValue};

use super::{Entry, SyntaxError};
use crate::config::key::{self, CHECK_PREFIX, TAG_PREFIX};
use crate::config::value::Raw;

/// Stands for a table that is not flattened, such as an unknown table or an empty check.
pub(in crate::config) const TABLE: Raw = Raw::Other("a table");

pub(in crate::config) fn parse(text: &str) -> Result<Vec<Entry>, SyntaxError> {
    let table = DeTable::parse(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        SyntaxError::new(at, format!("not valid TOML: {}", error.message()))
    })?;
    let mut entries = Vec::new();
    flatten(text, "", table.get_ref(), &mut entries);
    entries.sort_by_key(|entry| entry.key_at);
    Ok(entries)
}

/// Parses one value, optionally followed by a comment.
pub(in crate::config) fn value(text: &str) -> Option<Raw> {
    let line = format!("value = {text}");
    let table = DeTable::parse(&line).ok()?;
    let (_, value) = table.get_ref().iter().next()?;
    Some(raw(value.get_ref()))
}

fn flatten(text: &str, prefix: &str, table: &DeTable<'_>, entries: &mut Vec<Entry>) {
    let in_check = (prefix.strip_prefix(CHECK_PREFIX)).and_then(|it| it.split_once('.'));
    let is_tag = prefix.starts_with(TAG_PREFIX)
        || in_check.is_some_and(|(_, field)| field.starts_with("tags."));
    for (name, value) in table {
        // A quoted key that contains a dot is one name, never a path.
        let path = match name.get_ref() {
            name if name.contains('.') && !is_tag => format!("{prefix}{name:?}"),
            name => format!("{prefix}{name}"),
        };
        let raw = match value.get_ref() {
            // Keep an entry for an empty check table. Flattening would drop it without an error.
            DeValue::Table(inner) if inner.is_empty() && is_in_checks(&path) => TABLE,
            DeValue::Table(inner) if is_tag || is_in_checks(&path) || is_table(&path) => {
                flatten(text, &format!("{path}."), inner, entries);
                continue;
            }
            // Take a tag's value as it is written, so that `version = 1.10` does not become 1.1.
            DeValue::Integer(_)
            | DeValue::Float(_)
            | DeValue::Boolean(_)
            | DeValue::Datetime(_)
                if is_tag =>
            {
                Raw::Word(text[value.span()].to_owned())
            }
            other => raw(other),
        };
        entries.push(Entry {
            path,
            raw,
            key_at: name.span().start,
            value_at: value.span().start,
        });
    }
}

fn is_in_checks(path: &str) -> bool {
    path == key::CHECKS || path.starts_with(CHECK_PREFIX)
}

fn is_table(path: &str) -> bool {
    let prefix = format!("{path}.");
    prefix == TAG_PREFIX || key::all().iter().any(|key| key.path.starts_with(&prefix))
}

fn raw(value: &DeValue<'_>) -> Raw {
    match value {
        DeValue::String(text) => Raw::Text(text.to_string()),
        DeValue::Boolean(value) => Raw::Boolean(*value),
        DeValue::Integer(integer) => match i64::from_str_radix(integer.as_str(), integer.radix()) {
            Ok(number) => Raw::Integer(number),
            Err(_) => Raw::Other("an integer that does not fit in 64 bits"),
        },
        DeValue::Array(items) => Raw::List(items.iter().map(|item| raw(item.get_ref())).collect()),
        DeValue::Float(_) => Raw::Other("a float"),
        DeValue::Datetime(_) => Raw::Other("a date"),
        DeValue::Table(_) => TABLE,
    }
}
