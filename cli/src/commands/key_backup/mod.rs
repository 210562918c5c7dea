//! Reads the files that `kv import` takes: the backup of its keys that a node writes when it joins
//! another cluster, or the output of `kv list --json` or of `consul kv export`.
//!
//! The whole file is checked before a key is written. It is parsed as a stream, and reading stops at
//! the first limit that it exceeds, so memory is bounded by what the node could store.
//!
//! `value` is text in Convoke's format and base64 in Consul's. A file has one format, which the other
//! fields of any entry show. Without such a field, it is Convoke's unless its values decode to text.
//! A short word such as `true` is valid base64, so only `flags` in the same entry vouches for a binary value.

mod entry;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};

use anyhow::{Context as _, anyhow, bail, ensure};
use convoke::excerpt;
use convoke::services::VALUE_BYTES_MAX;

use self::entry::FileEntry;
use crate::args::KeyFormat;
use crate::client::elements;
use crate::text::encoding::Utf8;

/// The largest size limit that can be configured for the key-value state.
pub(crate) const STATE_BYTES_MAX: usize = 256 << 20;
/// Size limit of the file, measured as UTF-8.
const FILE_BYTES_MAX: usize = 2 * STATE_BYTES_MAX;
/// Size limit of one entry: enough for the largest value with every byte escaped, plus the other fields.
const ENTRY_BYTES_MAX: usize = 8 * VALUE_BYTES_MAX;
/// Bytes that each entry adds to the size of the state, besides its key and value.
const OVERHEAD_BYTES: usize = 128;
/// How many namespaces a message names.
const NAMESPACES_MAX: usize = 8;
const FORMAT_FLAGS: &str =
    "pass `--format consul` to decode the values, or `--format convoke` to store them as written";

/// What the user has said about a file.
#[derive(Debug, Default)]
pub(crate) struct Choices {
    pub(crate) format: Option<KeyFormat>,
    /// The only Consul namespace to import.
    pub(crate) namespace: Option<String>,
}

/// The content of a file.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Backup {
    /// The cluster-wide keys and their values, in the order of the file.
    pub(crate) writes: Vec<(String, Vec<u8>)>,
    /// The number of node-owned keys.
    pub(crate) owned: usize,
    /// What the import drops or assumes.
    pub(crate) warnings: Vec<String>,
}

impl Backup {
    /// # Errors
    /// If the input is malformed or ambiguous, or its keys would take more than `state_bytes_max`.
    pub(crate) fn read(
        input: impl Read,
        state_bytes_max: usize,
        choices: &Choices,
    ) -> anyhow::Result<Self> {
        let file = Entries::read(input, state_bytes_max, choices.namespace.as_deref())?;
        let mut warnings = Vec::new();
        let format = match choices.format {
            Some(format) => format,
            None => file.format(&mut warnings)?,
        };
        file.check_keys(choices.namespace.as_deref(), &mut warnings)?;
        let flagged = file.wanted.iter().filter(|it| it.1.has_flags()).count();
        if flagged > 0 {
            warnings.push(format!(
                "Consul's flags have no equivalent, and were dropped from {flagged} keys"
            ));
        }
        let (mut writes, mut size) = (Vec::new(), Size::new(state_bytes_max));
        for (number, entry) in file.wanted {
            let value = entry.decode(format);
            let value = value.with_context(|| format!("entry {number}"))?;
            size.add(number, &entry.key, value.len())?;
            writes.push((entry.key, value));
        }
        Ok(Self {
            writes,
            owned: file.owned,
            warnings,
        })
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
}

/// A file whose values are not decoded yet. Entries are numbered from 1.
#[derive(Default)]
struct Entries {
    wanted: Vec<(usize, FileEntry)>,
    count: usize,
    owned: usize,
    /// The first entry with a field that only Convoke writes, and the same for Consul.
    first_of_convoke: Option<usize>,
    first_of_consul: Option<usize>,
    namespaces: BTreeSet<String>,
}

impl Entries {
    fn read(input: impl Read, bytes_max: usize, namespace: Option<&str>) -> anyhow::Result<Self> {
        let (mut file, mut size, entry_bytes) =
            (Self::default(), Size::new(bytes_max), Cell::new(0));
        let json = Limited {
            input: Utf8::new(input),
            file_bytes: 0,
            entry_bytes: &entry_bytes,
        };
        let parsed = elements::for_each(json, |entry: FileEntry| {
            entry_bytes.set(0);
            let number = file.note(&entry);
            if !entry.is_owned() && namespace.is_none_or(|it| it == entry.namespace()) {
                entry.check().with_context(|| format!("entry {number}"))?;
                size.add(number, &entry.key, entry.value_bytes_min())?;
                file.wanted.push((number, entry));
            }
            anyhow::Ok(())
        });
        parsed.map_err(|error| match error.is_io() {
            true => anyhow!(error),
            false => anyhow!(error).context(
                "it is not a backup or the output of `kv list --json` or `consul kv export`",
            ),
        })??;
        Ok(file)
    }

    /// Records what an entry shows about the file, and returns its number.
    fn note(&mut self, entry: &FileEntry) -> usize {
        self.count += 1;
        self.owned += usize::from(entry.is_owned());
        if entry.has_fields_of(KeyFormat::Convoke) {
            self.first_of_convoke.get_or_insert(self.count);
        }
        if entry.has_fields_of(KeyFormat::Consul) {
            self.first_of_consul.get_or_insert(self.count);
        }
        if self.namespaces.len() < NAMESPACES_MAX {
            self.namespaces.insert(excerpt::quoted(&entry.namespace()));
        }
        self.count
    }

    fn format(&self, warnings: &mut Vec<String>) -> anyhow::Result<KeyFormat> {
        match (self.first_of_convoke, self.first_of_consul) {
            (Some(_), None) => return Ok(KeyFormat::Convoke),
            (None, Some(consul)) => match self.wanted.iter().find(|it| it.1.may_be_a_word()) {
                Some((word, _)) => bail!(
                    "entry {consul} has Consul's fields, but the value of entry {word} could be plain text: {FORMAT_FLAGS}"
                ),
                None => return Ok(KeyFormat::Consul),
            },
            (Some(convoke), Some(consul)) => bail!(
                "entry {convoke} has Convoke's fields, and entry {consul} has Consul's: split the file, or {FORMAT_FLAGS}"
            ),
            (None, None) => {}
        }
        let decoded = (self.wanted.iter()).map(|it| (it.0, it.1.decode(KeyFormat::Consul).ok()));
        let plain = decoded.clone().find(|(_, value)| value.is_none());
        let mut encoded = decoded.filter_map(|(number, value)| Some((number, value?)));
        let is_text = |value: &[u8]| !value.is_empty() && str::from_utf8(value).is_ok();
        let Some((plain, _)) = plain else {
            ensure!(
                !encoded.clone().any(|(_, value)| is_text(&value)),
                "every value could be text or Consul's base64: {FORMAT_FLAGS}"
            );
            if encoded.any(|(_, value)| !value.is_empty()) {
                warnings.push(
                    "the values were stored as written: if they are binary data in Consul's base64, pass `--format consul`".to_owned(),
                );
            }
            return Ok(KeyFormat::Convoke);
        };
        if let Some((encoded, _)) = encoded.find(|(_, value)| is_text(value)) {
            warnings.push(format!(
                "entry {encoded} looks like Consul's base64, but entry {plain} does not, so all values were stored as written: pass --format to choose"
            ));
        }
        Ok(KeyFormat::Convoke)
    }

    /// Checks that the chosen namespace exists, and that no key replaces that of another namespace.
    fn check_keys(&self, chosen: Option<&str>, warnings: &mut Vec<String>) -> anyhow::Result<()> {
        let namespaces = Vec::from_iter(self.namespaces.iter().map(String::as_str)).join(", ");
        if let Some(chosen) = chosen.filter(|_| self.wanted.is_empty()) {
            let chosen = excerpt::quoted(chosen);
            bail!("no key is in the namespace {chosen}: the file has [{namespaces}]");
        }
        let (mut latest, mut replaced) = (BTreeMap::new(), Vec::new());
        for (number, entry) in &self.wanted {
            let Some((before, earlier)) = latest.insert(&entry.key, (number, entry)) else {
                continue;
            };
            let (first, second) = (earlier.namespace(), entry.namespace());
            ensure!(
                first == second,
                "entries {before} and {number} have the key {} in the Consul namespaces {} and {}, and Convoke has no namespaces: choose one with --namespace, or rename the keys",
                excerpt::quoted(&entry.key),
                excerpt::quoted(&first),
                excerpt::quoted(&second),
            );
            replaced.push((before, number, &entry.key));
        }
        if let Some((before, number, key)) = replaced.first() {
            warnings.push(format!(
                "{} entries were replaced by later ones with the same key, such as {key:?} in entries {before} and {number}",
                replaced.len()
            ));
        }
        if chosen.is_none() && self.namespaces.len() > 1 {
            warnings.push(format!(
                "the keys of the Consul namespaces {namespaces} were imported together: --namespace imports one"
            ));
        }
        Ok(())
    }
}

/// The size that the entries so far would have in the state.
struct Size {
    bytes: usize,
    bytes_max: usize,
}

impl Size {
    fn new(bytes_max: usize) -> Self {
        Self {
            bytes: 0,
            bytes_max,
        }
    }

    fn add(&mut self, number: usize, key: &str, value_bytes: usize) -> anyhow::Result<()> {
        ensure!(
            value_bytes <= VALUE_BYTES_MAX,
            "entry {number}: the value of {key:?} is too large: the limit is {VALUE_BYTES_MAX} bytes"
        );
        self.bytes += key.len() + value_bytes + OVERHEAD_BYTES;
        ensure!(
            self.bytes <= self.bytes_max,
            "the file is too large: its first {number} entries exceed the limit of {} bytes (kv.total_bytes_max)",
            self.bytes_max
        );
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
