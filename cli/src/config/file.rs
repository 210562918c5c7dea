//! The configuration file: finding it, decoding it and matching its entries to keys.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind::{NotADirectory, NotFound};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use convoke::shortage::Shortage;

use super::checks::Drafts;
use super::error::{ConfigError, PROBLEMS_MAX, Problem};
use super::key::{self, CHECK_PREFIX, CHECKS, TAG_PREFIX, TAGS};
use super::origin::Origin;
use super::path::expand_home;
use super::screen;
use super::syntax::{self, Entry, SyntaxError};
use super::value::Raw;
use super::{Assignment, unknown_key, unknown_table};

const FILE_BYTES_MAX: u64 = 1 << 20;

pub(crate) const SYSTEM_FILE: &str = "/etc/convoke/convoke.toml";
/// Relative to the working directory.
const LOCAL_FILE: &str = "convoke.toml";

/// The path and decoded text of a configuration file.
#[derive(Debug)]
pub(super) struct Document {
    path: PathBuf,
    text: String,
}

/// The file to read: the one that is named, or else the first default file that exists. Naming
/// `/dev/null` selects none.
///
/// # Errors
/// If the system's file may exist, but cannot be seen. The working directory may be closed, as it often
/// is after `sudo -u`.
pub(super) fn locate(named: Option<&Path>) -> Result<Option<PathBuf>, ConfigError> {
    if let Some(named) = named {
        return Ok((named != Path::new("/dev/null")).then(|| expand_home(named)));
    }
    // A link without a target counts as a file, and fails when it is read.
    if Path::new(LOCAL_FILE).symlink_metadata().is_ok() {
        return Ok(Some(LOCAL_FILE.into()));
    }
    let system = Path::new(SYSTEM_FILE);
    match system.symlink_metadata() {
        Ok(_) => Ok(Some(system.into())),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => {
            let message = format!(
                "cannot be reached: {error}. Let this user enter its directory, or name another \
                 file with --config; /dev/null selects none"
            );
            Err(ConfigError::of(Origin::file(system), message))
        }
    }
}

impl Document {
    /// Reads and decodes a file.
    ///
    /// # Errors
    /// If it is not a regular file, cannot be read, is too large, or is not text.
    pub(super) fn open(path: &Path) -> Result<Self, ConfigError> {
        let fail = |message: String| ConfigError::of(Origin::file(path), message);
        let unreadable = |error: io::Error| ConfigError {
            shortage: Shortage::of_file(&error),
            ..fail(format!("cannot read the configuration file: {error}"))
        };
        // Checked first, because opening a pipe blocks until it has a writer.
        let metadata = std::fs::metadata(path).map_err(unreadable)?;
        if !metadata.is_file() {
            return Err(fail(
                "is not a regular file: specify the path of a TOML file".into(),
            ));
        }
        let bytes = read(path).map_err(unreadable)?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(fail(format!(
                "the file is too large: the limit is {FILE_BYTES_MAX} bytes"
            )));
        }
        Ok(Self::new(path, decode(&bytes).map_err(fail)?))
    }

    pub(super) fn new(path: &Path, text: String) -> Self {
        Self {
            path: path.to_path_buf(),
            text,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    /// The entries of the file in the given syntax.
    pub(super) fn parse(
        &self,
        parser: fn(&str) -> Result<Vec<Entry>, SyntaxError>,
    ) -> Result<Vec<Entry>, ConfigError> {
        parser(&self.text).map_err(|error| ConfigError::of(self.origin(error.at), error.message))
    }

    /// The keys that the file sets. Errors are added to `problems`.
    pub(super) fn assignments(&self, problems: &mut Vec<Problem>) -> Vec<Assignment> {
        let entries = self.parse(syntax::parse).unwrap_or_else(|error| {
            problems.extend(error.problems);
            Vec::new()
        });
        let mut found = Vec::new();
        let entries = self.screen(entries, problems);
        // Screened again, because tags and checks may be set both as a whole and one by one.
        let gathered = self.gather_checks(gather_tags(entries), problems);
        for Entry {
            path,
            raw,
            key_at,
            value_at,
        } in self.screen(gathered, problems)
        {
            if problems.len() > PROBLEMS_MAX {
                break;
            }
            let Some(key) = key::find(&path) else {
                let unknown = if raw == syntax::toml::TABLE {
                    unknown_table
                } else {
                    unknown_key
                };
                problems.push(unknown(&path, self.origin(key_at)));
                continue;
            };
            let origin = self.origin(value_at);
            found.push(Assignment { key, raw, origin });
        }
        found
    }

    /// Drops and reports the mistakes that the flat form allows: a second value for a key, and a
    /// comment in another language's syntax.
    fn screen(&self, mut entries: Vec<Entry>, problems: &mut Vec<Problem>) -> Vec<Entry> {
        let mut seen = BTreeMap::<String, Entry>::new();
        entries.retain(|entry| {
            if problems.len() > PROBLEMS_MAX {
                return false;
            }
            let message = match (seen.get(&entry.path), &entry.raw) {
                (Some(first), raw) if first.raw == *raw => return false,
                (Some(first), _) => {
                    format!("is also set at {}: keep one", self.origin(first.value_at))
                }
                (None, Raw::Word(word)) if let Err(reason) = screen::comment(&entry.path, word) => {
                    reason.to_owned()
                }
                (None, _) => return seen.insert(entry.path.clone(), entry.clone()).is_none(),
            };
            let origin = self.origin(entry.value_at);
            problems.push(Problem::of_key(origin, &entry.path, message));
            false
        });
        entries
    }

    /// Turns the `node.checks.*` entries into one table, or reports each invalid entry with its
    /// line number.
    fn gather_checks(&self, entries: Vec<Entry>, problems: &mut Vec<Problem>) -> Vec<Entry> {
        let (fields, mut entries): (Vec<_>, Vec<_>) = entries
            .into_iter()
            .partition(|entry| entry.path.starts_with(CHECK_PREFIX));
        let (mut drafts, known) = (Drafts::default(), problems.len());
        let field = |entry: &Entry| {
            (
                entry.path[CHECK_PREFIX.len()..].to_owned(),
                entry.raw.clone(),
            )
        };
        let problem = |entry: &Entry| {
            let message = drafts.set(&field(entry).0, &entry.raw).err()?;
            Some(Problem::of_key(
                self.origin(entry.value_at),
                &entry.path,
                message,
            ))
        };
        problems.extend(fields.iter().filter_map(problem).take(PROBLEMS_MAX));
        let first = fields.first().filter(|_| problems.len() == known);
        entries.extend(first.map(|first| Entry {
            path: CHECKS.into(),
            raw: Raw::Table(fields.iter().map(field).collect()),
            ..*first
        }));
        entries
    }

    pub(super) fn origin(&self, offset: usize) -> Origin {
        Origin::File {
            path: self.path.clone(),
            place: Some(place(&self.text, offset)),
        }
    }
}

/// Turns the `node.tags.NAME` entries into one list of `NAME=VALUE`.
fn gather_tags(entries: Vec<Entry>) -> Vec<Entry> {
    let (tags, mut entries): (Vec<_>, Vec<_>) = entries
        .into_iter()
        .partition(|entry| entry.path.starts_with(TAG_PREFIX));
    let tag = |entry: &Entry| match (&entry.path[TAG_PREFIX.len()..], entry.raw.text()) {
        (name, _) if name.contains('=') => Raw::Other("with `=` in its key"),
        (name, Some(value)) => Raw::Text(format!("{name}={value}")),
        (_, None) => entry.raw.clone(),
    };
    entries.extend(tags.first().map(|first| Entry {
        path: TAGS.into(),
        raw: Raw::List(tags.iter().map(tag).collect()),
        ..*first
    }));
    entries
}

/// Reads at most one byte past the limit. Checking the size in the metadata is not enough, because
/// that size is zero for files in `/proc`.
fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Decodes UTF-8, or UTF-16 with a byte order mark, and normalizes line endings.
pub(super) fn decode(bytes: &[u8]) -> Result<String, String> {
    let text = convoke::text::decode(bytes).map_err(|error| error.to_string())?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// The line and column of a byte offset, both counted from 1.
fn place(text: &str, offset: usize) -> (usize, usize) {
    let before = text.get(..offset).unwrap_or(text);
    let line_start = before.rfind('\n').map_or(0, |newline| newline + 1);
    (
        before.matches('\n').count() + 1,
        before[line_start..].chars().count() + 1,
    )
}
