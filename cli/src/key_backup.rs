//! Reads the files that `kv import` takes: the backup of its keys that a node writes when it joins
//! another cluster, or the output of `kv list --json` or of `consul kv export`.
//!
//! The whole file is checked before a key is written. It is parsed as a stream, and reading stops at
//! the first limit that it exceeds, so memory is bounded by what the node could store.

use std::cell::Cell;
use std::io::{self, Read};

use anyhow::{Context as _, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use convoke::excerpt;
use convoke::services::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use serde::{Deserialize, Deserializer};

use crate::client::elements;
use crate::encoding;
use crate::model::services::KvEntry;

/// The largest size limit that can be configured for the key-value state.
pub(crate) const STATE_BYTES_MAX: usize = 256 << 20;
/// Size limit of the file, measured as UTF-8.
const FILE_BYTES_MAX: usize = 2 * STATE_BYTES_MAX;
/// Size limit of one entry: enough for the largest value with every byte escaped, plus the other fields.
const ENTRY_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;
/// Bytes that each entry adds to the size of the state, besides its key and value.
const OVERHEAD_BYTES: usize = 128;

/// The content of a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Backup {
    /// The cluster-wide keys and their values, in the order of the file.
    pub(crate) writes: Vec<(String, Vec<u8>)>,
    /// The number of node-owned keys.
    pub(crate) owned: usize,
    /// The number of keys with nonzero Consul flags. Convoke has no equivalent of these flags.
    pub(crate) flagged: usize,
    bytes: usize,
}

#[derive(Deserialize)]
#[serde(expecting = "struct KvEntry")]
struct FileEntry {
    #[serde(flatten)]
    entry: KvEntry,
    /// Only Consul writes this field. Its `value` is then base64, and may be null if empty.
    #[serde(default, deserialize_with = "flags")]
    flags: Option<u64>,
}

/// Reads a null as `Some(0)`, because the mere presence of the field shows that the file is Consul's.
fn flags<'de, D: Deserializer<'de>>(field: D) -> Result<Option<u64>, D::Error> {
    Ok(Some(Option::deserialize(field)?.unwrap_or(0)))
}

impl Backup {
    /// # Errors
    /// If the input is malformed, or its keys would take more than `state_bytes_max`.
    pub(crate) fn read(input: impl Read, state_bytes_max: usize) -> anyhow::Result<Self> {
        let (mut backup, entry_bytes) = (Self::default(), Cell::new(0));
        let json = Limited {
            input: encoding::to_utf8(input)?,
            file_bytes: 0,
            entry_bytes: &entry_bytes,
        };
        let parsed = elements::for_each(json, |entry| {
            entry_bytes.set(0);
            let number = backup.writes.len() + backup.owned + 1;
            (backup.add(entry)).with_context(|| format!("entry {number}"))?;
            ensure!(
                backup.bytes <= state_bytes_max,
                "the file is too large: its first {number} entries exceed the limit of {state_bytes_max} bytes (kv.total_bytes_max)"
            );
            Ok(())
        });
        parsed.map_err(|error| match error.is_io() {
            true => anyhow!(error),
            false => anyhow!(error).context(
                "it is not a backup or the output of `kv list --json` or `consul kv export`",
            ),
        })??;
        Ok(backup)
    }

    /// # Errors
    /// If a value is longer than the node accepts.
    pub(crate) fn check_values(&self, bytes_max: usize) -> anyhow::Result<()> {
        match self
            .writes
            .iter()
            .find(|(_, value)| value.len() > bytes_max)
        {
            Some((key, value)) => Err(anyhow!(
                "the value of {key:?} is too large: {} bytes, and the limit is {bytes_max} (kv.value_bytes_max)",
                value.len()
            )),
            None => Ok(()),
        }
    }

    fn add(&mut self, FileEntry { entry, flags }: FileEntry) -> anyhow::Result<()> {
        if entry.owner.is_some() {
            self.owned += 1;
            return Ok(());
        }
        let key = &entry.key;
        ensure!(
            (1..=KEY_BYTES_MAX).contains(&key.len()) && !key.contains(char::is_control),
            "invalid key {:?}: use 1 to {KEY_BYTES_MAX} bytes of text without control characters",
            excerpt::value(key)
        );
        let value = match flags {
            None => entry.value().with_context(|| {
                format!("the key {key:?} needs text in `value`, or base64 in `value_base64`")
            })?,
            Some(_) => STANDARD.decode(entry.value().unwrap_or_default()).with_context(|| {
                format!("the key {key:?} has `flags`, as in Consul's export, so it needs base64 in `value`")
            })?,
        };
        self.flagged += usize::from(flags.is_some_and(|flags| flags != 0));
        ensure!(
            value.len() <= VALUE_BYTES_MAX,
            "the value of {key:?} is too large: {} bytes, and the limit is {VALUE_BYTES_MAX}",
            value.len()
        );
        self.bytes += key.len() + value.len() + OVERHEAD_BYTES;
        self.writes.push((entry.key, value));
        Ok(())
    }
}

/// A reader that fails when the file or the current entry is too long. Without it, the parser would
/// buffer a string of any length.
struct Limited<'a, R> {
    input: R,
    file_bytes: usize,
    entry_bytes: &'a Cell<usize>,
}

impl<R: Read> Read for Limited<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        self.file_bytes += count;
        self.entry_bytes.update(|bytes| bytes + count);
        for (what, bytes, limit) in [
            ("the file", self.file_bytes, FILE_BYTES_MAX),
            ("an entry", self.entry_bytes.get(), ENTRY_BYTES_MAX),
        ] {
            if bytes > limit {
                let message = format!("{what} is too large: the limit is {limit} bytes of JSON");
                return Err(io::Error::other(message));
            }
        }
        Ok(count)
    }
}
