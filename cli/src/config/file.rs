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
use super::syntax::{self, Entry, SyntaxError};
use super::value::Raw;
use super::{Assignment, unknown_key, unknown_table};
use crate::text::encoding;

const FILE_BYTES_MAX: u64 = 1 << 20;
/// Maximum number of times that a file in the flat form may set one key.
const REPEATS_MAX: usize = 8;

pub(crate) const SYSTEM_FILE: &str = "/etc/convoke/convoke.toml";
/// Relative to the working directory.
const LOCAL_FILE: &str = "convoke.toml";

/// The path and decoded text of a configuration file.
#[derive(Debug)]
pub(super) struct Document {
    path: PathBuf,
    text: String,
}

/// The file to read: the one named by the flag, or else the one named by the environment variable,
/// or else the first default file that exists. Naming `/dev/null` selects none.
///
/// A default file that may exist but cannot be seen adds a warning. It is no error, because a user may
/// start a node in a directory that is closed to them.
pub(super) fn locate(
    flag: Option<&Path>,
    variable: Option<&str>,
    warnings: &mut Vec<Problem>,
) -> Option<PathBuf> {
    let named = flag
        .map(Path::to_path_buf)
        .or_else(|| variable.map(PathBuf::from));
    if named.as_deref() == Some(Path::new("/dev/null")) {
        return None;
    }
    let exists = |path: &PathBuf| {
        let Err(error) = path.metadata() else {
            return true;
        };
        let is_absent = matches!(error.kind(), NotFound | NotADirectory) && !path.is_symlink();
        warnings.extend((!is_absent).then(|| Problem {
            origin: Origin::file(path),
            key: None,
            message: format!(
                "cannot be reached, so any settings in it are ignored: {error}. Let this user \
                 enter its directory, or name a file with --config"
            ),
        }));
        false
    };
    let mut defaults = [LOCAL_FILE, SYSTEM_FILE].into_iter().map(PathBuf::from);
    (named.as_deref().map(expand_home)).or_else(|| defaults.find(exists))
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
        let mut counts = BTreeMap::<&str, usize>::new();
        for Entry {
            path,
            raw,
            key_at,
            value_at,
        } in self.gather_checks(gather_tags(entries), problems)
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
            let (origin, count) = (self.origin(value_at), counts.entry(key.path).or_default());
            *count += 1;
            if *count > REPEATS_MAX {
                let message = format!("set more than {REPEATS_MAX} times: keep one line");
                problems.push(Problem::of_key(origin, key.path, message));
                break;
            }
            found.push(Assignment { key, raw, origin });
        }
        found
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
    let mut utf8 = Vec::new();
    let converted = encoding::to_utf8(bytes).and_then(|mut text| text.read_to_end(&mut utf8));
    converted.map_err(|error| error.to_string())?;
    let text = str::from_utf8(&utf8).map_err(|error| {
        let line = utf8[..error.valid_up_to()]
            .split(|byte| *byte == b'\n')
            .count();
        format!("line {line} is not UTF-8: save the file as UTF-8")
    })?;
    if text.contains('\0') {
        return Err(encoding::HAS_NUL.into());
    }
    let text = text.trim_start_matches('\u{feff}');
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
