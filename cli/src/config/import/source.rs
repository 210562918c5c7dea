//! Reads an EMQX file together with the files that it includes.

use std::collections::BTreeMap;
use std::path::Path;

use crate::config::emqx::{self, COOKIE, CORE_NODES, Unclear};
use crate::config::error::{ConfigError, Problem};
use crate::config::file::Document;
use crate::config::key::Key;
use crate::config::syntax::{self, Entry, INCLUDE};
use crate::config::value::unquote;
use crate::config::{Origin, Raw};

/// Maximum number of files to read. The limit also ends an include cycle.
const FILES_MAX: usize = 32;
/// Maximum number of `node` and `cluster` settings. Includes of missing files count toward it.
const SETTINGS_MAX: usize = 1000;

/// A `node` or `cluster` setting.
#[derive(Clone)]
pub(super) struct Setting {
    pub(super) path: String,
    /// The equivalent Convoke key, if there is one.
    pub(super) key: Option<&'static Key>,
    pub(super) raw: Raw,
    pub(super) origin: Origin,
}

/// Opens an included file, or returns `None` if it does not exist.
pub(in crate::config) type Open = fn(&Path) -> Option<Result<Document, ConfigError>>;

#[derive(Default)]
pub(super) struct Source {
    /// In the order of the files.
    pub(super) settings: Vec<Setting>,
    /// The number of settings in each section other than `node` and `cluster`.
    pub(super) other_sections: BTreeMap<String, usize>,
    pub(super) missing_includes: Vec<Problem>,
    /// Whether a key or its nesting in braces shows that the file is for EMQX 5.
    pub(super) is_version_5: bool,
    files: usize,
}

impl Source {
    pub(super) fn read(document: &Document, open: Open) -> Result<Self, ConfigError> {
        let mut source = Self::default();
        source.add_file(document, "", open)?;
        Ok(source)
    }

    fn add_file(
        &mut self,
        document: &Document,
        prefix: &str,
        open: Open,
    ) -> Result<(), ConfigError> {
        self.files += 1;
        let mut was_cookie = false;
        for Entry {
            path,
            raw,
            key_at,
            value_at,
        } in document.parse(syntax::parse_emqx)?
        {
            let mut path = format!("{prefix}{path}");
            let follows_cookie = std::mem::replace(&mut was_cookie, is_within(&path, COOKIE));
            if path != INCLUDE && !emqx::is_clustering(&path) {
                let section = match path.split_once('.') {
                    Some((section, _)) => section,
                    // If the cookie contains a comma or a line break, this key may really be the
                    // rest of the cookie, so its name is not reported.
                    None if follows_cookie => {
                        was_cookie = true;
                        "other"
                    }
                    None => &path,
                };
                *self.other_sections.entry(section.to_owned()).or_default() += 1;
                continue;
            }
            if is_within(&path, COOKIE) {
                path.truncate(COOKIE.len());
            }
            let origin = document.origin(key_at);
            if self.settings.len() + self.missing_includes.len() >= SETTINGS_MAX {
                let message = format!("more than {SETTINGS_MAX} node and cluster settings");
                return Err(ConfigError::of(origin, message));
            }
            let is_nested = !document.text()[key_at..].starts_with(&path);
            self.is_version_5 |= is_nested || emqx::is_of_version_5(&path);
            let key = emqx::equivalent(&path);
            let included_at = path.strip_suffix(INCLUDE);
            let included_at = included_at.filter(|at| at.is_empty() || at.ends_with('.'));
            if (included_at.is_some() || key.is_some() || path == CORE_NODES)
                && let Some(reason) = doubt(&raw)
            {
                let problem = Problem::of_key(document.origin(value_at), &path, reason.into());
                let problems = vec![problem];
                return Err(ConfigError::new(problems));
            }
            match included_at.zip(raw.text()) {
                Some((prefix, argument)) => {
                    let file = document.path().with_file_name(file_name(argument));
                    let is_required = argument.starts_with("required(");
                    self.include(&file, is_required, prefix, origin, open)?;
                }
                None => self.settings.push(Setting {
                    path,
                    key,
                    raw,
                    origin,
                }),
            }
        }
        Ok(())
    }

    fn include(
        &mut self,
        file: &Path,
        is_required: bool,
        prefix: &str,
        origin: Origin,
        open: Open,
    ) -> Result<(), ConfigError> {
        if self.files >= FILES_MAX {
            let message = format!("more than {FILES_MAX} files: does a file include itself?");
            return Err(ConfigError::of(origin, message));
        }
        if let Some(document) = open(file) {
            return self.add_file(&document?, prefix, open);
        }
        let message = format!("{} was not found", file.display());
        if is_required {
            let message = format!("the required file {message}");
            return Err(ConfigError::of(origin, message));
        }
        self.missing_includes
            .push(Problem::of_key(origin, INCLUDE, message));
        Ok(())
    }
}

/// Whether `path` is `table`, or a key in it.
pub(super) fn is_within(path: &str, table: &str) -> bool {
    let rest = path.strip_prefix(table);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Why a value must be neither converted nor printed.
fn doubt(raw: &Raw) -> Option<&'static str> {
    let cookie = "the value seems to include the cookie setting: check its quotes and brackets";
    let unclear = Unclear::of(raw).map(Unclear::message);
    unclear.or_else(|| has_cookie(raw, false).then_some(cookie))
}

/// Whether the value seems to have swallowed the cookie setting, as happens when a quote or bracket
/// is misplaced. The sign is the cookie's key in a list, or among other words.
fn has_cookie(raw: &Raw, in_list: bool) -> bool {
    if let Raw::List(items) = raw {
        return items.iter().any(|item| has_cookie(item, true));
    }
    let text = raw.text().unwrap_or_default();
    let mut words = text.split(|c: char| c.is_whitespace() || ",;{}=:\"'".contains(c));
    words.any(|word| (word == "cookie" || word.ends_with(COOKIE)) && (in_list || word != text))
}

/// Unwraps `required(...)` and `file(...)`.
fn file_name(argument: &str) -> &str {
    let unwrapped = ["required(", "file("].iter().fold(argument, |text, open| {
        let inner = text.strip_circumfix(open, ')');
        inner.unwrap_or(text)
    });
    unquote(unwrapped)
}
