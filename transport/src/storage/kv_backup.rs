//! Writes `kv-backup-<n>.json`: keys that the node has given up, as in a join.
//!
//! The file is a JSON array of entries, in the form of the HTTP API. Only an operator deletes it.

use std::fs;
use std::iter::once;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use convoke_core::services::{Entry, Record};
use serde_json::{Value, json};

use super::whole_file;
use crate::error::{StoreError, failed};

/// A state that waits to be written.
#[derive(Debug)]
pub(crate) struct Backup {
    pub(crate) state: Record,
    /// For the log.
    cause: &'static str,
    /// Set once the file is on the disk.
    pub(crate) path: Arc<OnceLock<PathBuf>>,
}

impl Backup {
    pub(crate) fn new(state: Record, cause: &'static str) -> Self {
        let path = Arc::default();
        Self { state, cause, path }
    }
}

/// Blocks.
pub(super) fn write(dir: &Path, Backup { state, cause, path }: &Backup) -> Result<(), StoreError> {
    let new = next_name(&numbers(dir)?);
    whole_file::replace(dir, &new, to_text(state))?;
    let path = path.get_or_init(|| dir.join(new));
    tracing::warn!(keys = state.values().count(), backup = %path.display(), "{cause}");
    Ok(())
}

/// The numbers of the existing backups, oldest first.
fn numbers(dir: &Path) -> Result<Vec<u64>, StoreError> {
    let files = fs::read_dir(dir).map_err(failed("read", dir))?;
    let mut numbers: Vec<u64> = files
        .filter_map(|file| {
            let name = file.ok()?.file_name().into_string().ok()?;
            let number = name.strip_circumfix("kv-backup-", ".json")?;
            number.parse().ok()
        })
        .collect();
    numbers.sort_unstable();
    Ok(numbers)
}

fn next_name(numbers: &[u64]) -> String {
    name(numbers.last().map_or(1, |last| last.saturating_add(1)))
}

fn name(number: u64) -> String {
    format!("kv-backup-{number}.json")
}

/// The file's text, one entry at a time.
pub(crate) fn to_text(state: &Record) -> impl Iterator<Item = String> {
    let entries = state.values().enumerate().map(|(index, entry)| {
        let separator = if index == 0 { "" } else { "," };
        format!("{separator}\n{}", describe(entry))
    });
    once("[".into()).chain(entries).chain(once("\n]\n".into()))
}

fn describe(entry: &Entry) -> Value {
    let key = entry.key();
    let mut object = json!({ "key": key.name, "owner": key.owner, "writer": entry.writer() });
    match str::from_utf8(entry.value()) {
        Ok(text) => object["value"] = text.into(),
        Err(_) => object["value_base64"] = BASE64_STANDARD.encode(entry.value()).into(),
    }
    object
}
