//! Reads an EMQX file together with the files that it includes.

use std::collections::BTreeMap;
use std::path::Path;

use crate::config::error::{ConfigError, Problem};
use crate::config::file::Document;
use crate::config::syntax::{self, Entry, INCLUDE};
use crate::config::{Origin, Raw, emqx};

/// Also ends an include cycle.
const FILES_MAX: usize = 32;
/// Limit on `node` and `cluster` settings and includes together.
const SETTINGS_MAX: usize = 1000;

/// A `node` or `cluster` setting.
pub(super) struct Setting {
    pub(super) path: String,
    pub(super) raw: Raw,
    pub(super) origin: Origin,
}

#[derive(Default)]
pub(super) struct Source {
    /// In the order of the files.
    pub(super) settings: Vec<Setting>,
    /// The number of settings in every other section.
    pub(super) other_sections: BTreeMap<String, usize>,
    pub(super) missing_includes: Vec<Problem>,
    files: usize,
}

impl Source {
    pub(super) fn read(file: &Path) -> Result<Self, ConfigError> {
        let mut source = Self::default();
        source.add_file(file, "")?;
        Ok(source)
    }

    fn add_file(&mut self, file: &Path, prefix: &str) -> Result<(), ConfigError> {
        self.files += 1;
        let document = Document::open(file)?;
        for Entry {
            path, raw, key_at, ..
        } in document.parse(syntax::parse_emqx)?
        {
            let path = format!("{prefix}{path}");
            let included_at = path.strip_suffix(INCLUDE);
            let included_at = included_at.filter(|at| at.is_empty() || at.ends_with('.'));
            if path != INCLUDE && !emqx::is_clustering(&path) {
                let section = path.split('.').next().unwrap_or_default();
                *self.other_sections.entry(section.to_owned()).or_default() += 1;
                continue;
            }
            let origin = document.origin(key_at);
            if self.settings.len() + self.missing_includes.len() >= SETTINGS_MAX {
                let message = format!("more than {SETTINGS_MAX} node and cluster settings");
                return Err(ConfigError::of(origin, message));
            }
            match included_at.zip(raw.text()) {
                Some((prefix, name)) => {
                    self.include(&file.with_file_name(file_name(name)), prefix, origin)?;
                }
                None => self.settings.push(Setting { path, raw, origin }),
            }
        }
        Ok(())
    }

    fn include(&mut self, file: &Path, prefix: &str, origin: Origin) -> Result<(), ConfigError> {
        if self.files >= FILES_MAX {
            let message = format!("more than {FILES_MAX} files: does a file include itself?");
            return Err(ConfigError::of(origin, message));
        }
        if file.is_file() {
            return self.add_file(file, prefix);
        }
        let message = format!("{} was not found", file.display());
        self.missing_includes
            .push(Problem::of_key(origin, INCLUDE, message));
        Ok(())
    }
}

/// Unwraps `required(...)` and `file(...)`.
fn file_name(argument: &str) -> &str {
    ["required(", "file("].iter().fold(argument, |text, open| {
        let inner = text
            .strip_prefix(open)
            .and_then(|rest| rest.strip_suffix(')'));
        inner.unwrap_or(text)
    })
}
