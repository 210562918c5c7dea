//! Loads the configuration: defaults, then the file, the environment and the flags. A later source
//! overrides an earlier one.
//!
//! Each source assigns raw values to known keys. Overridden values are checked too, so that a flag
//! cannot hide a mistake. All problems are collected with their locations, and any one of them
//! prevents a start.

mod addresses;
pub(crate) mod check_request;
pub(crate) mod checks;
mod choice;
mod detector;
pub(crate) mod dns;
mod emqx;
mod env;
mod error;
mod file;
mod founder;
pub(crate) mod fuzzing;
pub(crate) mod handler;
pub(crate) mod http;
mod import;
mod key;
mod kinds;
mod options;
mod origin;
mod path;
pub(crate) mod pitfalls;
mod screen;
mod security;
mod service_links;
mod services;
pub(crate) mod settings;
mod syntax;
mod template;
mod unused;
mod validate;
mod value;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

pub(crate) use choice::{Choice, Discovery, OnDown, PortMapping};
pub(crate) use error::{ConfigError, Problem, nearest};
pub(crate) use import::import;
pub(crate) use key::is_reloadable;
pub(crate) use kinds::{Hidden, Tag, cli_duration, cli_lease, cli_name};
pub(crate) use origin::Origin;
pub(crate) use settings::Settings;
pub(crate) use template::{Shown, show, shown, template};
pub(crate) use value::{Parse, Raw, show_duration};

use crate::host::environment::Environment;
use crate::text::target::HOSTNAME;
use file::Document;
pub(crate) use file::SYSTEM_FILE;
use key::Key;

const DISCOVERY: &str = "cluster.discovery";
const SEEDS: &str = "cluster.static.seeds";

/// A value that one source gives to a key.
#[derive(Clone)]
struct Assignment {
    key: &'static Key,
    raw: Raw,
    origin: Origin,
}

/// A command-line flag that sets a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Flag {
    /// The key's dotted name.
    pub(crate) key: String,
    /// The value. List items are separated by commas.
    pub(crate) value: String,
    /// The flag, as the user wrote it.
    pub(crate) flag: String,
}

/// The inputs of [`load`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// The file that `--config` names.
    pub(crate) file: Option<PathBuf>,
    pub(crate) environment: Environment,
    /// In command-line order.
    pub(crate) flags: Vec<Flag>,
}

/// A complete, validated configuration.
#[derive(Clone, Debug)]
pub(crate) struct Effective {
    pub(crate) settings: Settings,
    /// The file that was read, if any.
    pub(crate) file: Option<PathBuf>,
    /// Settings that have no effect, or may not mean what was intended.
    pub(crate) warnings: Vec<Problem>,
    /// Whether the file has nothing but white space.
    pub(crate) is_file_empty: bool,
    /// `node.name` as it is written, if it contains `{hostname}`.
    pub(crate) name_template: Option<String>,
    origins: BTreeMap<&'static str, Origin>,
}

impl Effective {
    /// The keys whose values differ in another configuration.
    pub(crate) fn differing(&self, other: &Self) -> Vec<&'static str> {
        let mut paths = differing(&self.settings, &other.settings);
        // All passwords are printed alike.
        let [own, others] = [self, other].map(|it| &it.settings.cluster.etcd.password);
        if own.is_some() && others.is_some() && own != others {
            paths.push("cluster.etcd.password");
        }
        paths
    }

    /// The file, if any setting comes from it.
    pub(crate) fn file_with_settings(&self) -> Option<&Path> {
        let is_used = (self.origins.values()).any(|it| matches!(it, Origin::File { .. }));
        self.file.as_deref().filter(|_| is_used)
    }

    /// Logs the warnings, at the start of a node and after a reload.
    pub(crate) fn log_warnings(&self) {
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
    }

    /// Where a key's value came from.
    pub(crate) fn origin(&self, path: &str) -> Origin {
        self.origins.get(path).cloned().unwrap_or(Origin::Default)
    }
}

/// Reads, merges and validates all sources.
///
/// # Errors
/// The problems in all sources.
pub(crate) fn load(sources: &Sources) -> Result<Effective, ConfigError> {
    let named = match &sources.file {
        Some(file) => Some(file.clone()),
        None => sources.environment.file()?,
    };
    let file = file::locate(named.as_deref())?;
    let document = file.as_deref().map(Document::open).transpose()?;
    let mut problems = Vec::new();
    let mut assignments = (document.as_ref())
        .map(|document| document.assignments(&mut problems))
        .unwrap_or_default();
    assignments.extend(sources.environment.assignments(&mut problems));
    assignments.extend(flag_assignments(&sources.flags, &mut problems));
    let mut effective = finish(document.as_ref(), &assignments, problems)?;
    let ignored = sources.environment.warnings(&effective);
    effective.warnings.extend(ignored);
    Ok(effective)
}

/// Builds a configuration from flags alone, ignoring the file and the environment.
///
/// # Errors
/// The problems in the flags.
pub(crate) fn from_flags(flags: &[Flag]) -> Result<Effective, ConfigError> {
    let mut problems = Vec::new();
    let assignments = flag_assignments(flags, &mut problems);
    finish(None, &assignments, problems)
}

/// The dotted names of all keys, in the order of the template.
pub(crate) fn paths() -> impl Iterator<Item = &'static str> {
    key::all().iter().map(|key| key.path)
}

/// Checks a file as if it were the only source.
///
/// # Errors
/// The problems in the file.
pub(crate) fn check_file(path: &Path) -> Result<Effective, ConfigError> {
    check(&Document::open(path)?)
}

fn check(document: &Document) -> Result<Effective, ConfigError> {
    let mut problems = Vec::new();
    let assignments = document.assignments(&mut problems);
    finish(Some(document), &assignments, problems)
}

fn finish(
    document: Option<&Document>,
    assignments: &[Assignment],
    mut problems: Vec<Problem>,
) -> Result<Effective, ConfigError> {
    let name = assignments.iter().rfind(|it| it.key.path == "node.name");
    let name_template = name.and_then(|it| match &it.raw {
        Raw::Text(text) | Raw::Word(text) if text.contains(HOSTNAME) => {
            Some(text.trim().to_owned())
        }
        _ => None,
    });
    let mut effective = Effective {
        name_template,
        settings: Settings::default(),
        file: document.map(|it| it.path().to_path_buf()),
        warnings: Vec::new(),
        is_file_empty: document.is_some_and(|it| it.text().trim().is_empty()),
        origins: BTreeMap::new(),
    };
    // The profile is applied first, whichever source sets it, because other keys override it.
    let (profile, others): (Vec<_>, Vec<_>) = assignments
        .iter()
        .cloned()
        .partition(|assignment| assignment.key.path == detector::PROFILE);
    effective.apply(profile, &mut problems);
    effective.take_profile();
    effective.apply(others.clone(), &mut problems);
    if problems.is_empty() {
        problems.extend(effective.tune().err());
        // Applied again, so that explicit values override those derived from the targets.
        effective.apply(others, &mut problems);
        effective.mark_derived_targets();
        effective.imply_discovery();
    }
    if problems.is_empty() {
        problems = validate::problems(&effective);
    }
    if problems.is_empty() {
        effective.collect_warnings(assignments);
        Ok(effective)
    } else {
        problems.sort_by_key(|problem| problem.origin.order());
        Err(ConfigError::new(problems))
    }
}

impl Effective {
    fn collect_warnings(&mut self, assignments: &[Assignment]) {
        self.warnings = unused::warnings(self);
        if let Some(file) = self.file.as_deref().filter(|_| self.is_file_empty) {
            let message = "the file is empty".into();
            self.warnings.push(Problem::of(Origin::file(file), message));
        }
        for Assignment { key, raw, origin } in assignments {
            let caveat = (key.field)(&mut self.settings).caveat(raw);
            if let Some(message) = caveat.filter(|_| self.origin(key.path) == *origin) {
                (self.warnings).push(Problem::of_key(origin.clone(), key.path, message));
            }
        }
        self.warnings.extend(self.shell_warnings());
        self.warnings.sort_by_key(|warning| warning.origin.order());
    }

    /// The warnings about commands that were written for a shell.
    fn shell_warnings(&self) -> Vec<Problem> {
        let settings = &self.settings;
        let checks = settings.checks.0.iter().filter_map(|check| {
            let warning = check.probe.shell_warning()?;
            Some((key::CHECKS, format!("the check {}: {warning}", check.name)))
        });
        let handlers = (settings.handlers.0.iter()).map(|it| ("handlers.run", &it.program));
        let exec = (settings.cluster.exec.command.iter()).map(|it| ("cluster.exec.command", it));
        let others =
            (handlers.chain(exec)).filter_map(|(key, it)| Some((key, it.shell_warning()?)));
        let problem = |(key, message)| Problem::of_key(self.origin(key), key, message);
        checks.chain(others).map(problem).collect()
    }

    /// Seeds select static discovery, unless a strategy is set.
    fn imply_discovery(&mut self) {
        if !self.settings.cluster.seeds.is_empty() && !self.origins.contains_key(DISCOVERY) {
            self.settings.cluster.discovery = Discovery::Static;
            self.origins.insert(DISCOVERY, Origin::Follows(SEEDS));
        }
    }

    fn take_profile(&mut self) {
        let before = self.settings.clone();
        self.settings.engine = self.settings.profile.engine();
        for path in differing(&before, &self.settings) {
            self.origins
                .insert(path, Origin::Follows(detector::PROFILE));
        }
    }

    /// Derives the detector's timers from `detect_within` and `tolerate_pause`.
    fn tune(&mut self) -> Result<(), Problem> {
        let (engine, tuning) = (self.settings.engine.clone(), self.settings.tuning);
        self.settings.engine = engine.tuned(tuning).map_err(|error| Problem {
            origin: self.origin(detector::DETECT_WITHIN),
            key: Some(detector::DETECT_WITHIN.into()),
            message: error.to_string(),
        })?;
        for (path, knob) in detector::followers(tuning) {
            self.origins.insert(path, Origin::Follows(knob));
        }
        Ok(())
    }

    /// If `detect_within` or `tolerate_pause` is unset, its effective value follows from the other
    /// settings. Marks its origin as derived if that value differs from the default.
    fn mark_derived_targets(&mut self) {
        let (engine, default) = (&self.settings.engine, Settings::default().engine);
        let knobs = [
            (
                detector::DETECT_WITHIN,
                engine.detect_within() == default.detect_within(),
            ),
            (
                detector::TOLERATE_PAUSE,
                engine.tolerate_pause() == default.tolerate_pause(),
            ),
        ];
        for (path, _) in knobs.into_iter().filter(|(_, usual)| !usual) {
            let below = Origin::Follows("the values below");
            self.origins.entry(path).or_insert(below);
        }
    }

    fn apply(&mut self, assignments: Vec<Assignment>, problems: &mut Vec<Problem>) {
        for Assignment { key, raw, origin } in assignments {
            match assign(key, &raw, &mut self.settings) {
                Ok(()) => {
                    self.origins.insert(key.path, origin);
                }
                Err(message) => problems.push(Problem {
                    origin,
                    key: Some(key.path.into()),
                    message,
                }),
            }
        }
    }
}

fn assign(key: &Key, raw: &Raw, settings: &mut Settings) -> Result<(), String> {
    let field = (key.field)(settings);
    field.read(raw)?;
    validate::range(key, field)
}

fn differing(left: &Settings, right: &Settings) -> Vec<&'static str> {
    let (mut left, mut right) = (left.clone(), right.clone());
    let differs = |key: &&Key| (key.field)(&mut left).show() != (key.field)(&mut right).show();
    let keys = key::all().iter().filter(differs);
    keys.map(|key| key.path).collect()
}

/// A later flag overrides an earlier one, except for a list, whose author meant both.
fn flag_assignments(flags: &[Flag], problems: &mut Vec<Problem>) -> Vec<Assignment> {
    let mut found = Vec::<Assignment>::new();
    for flag in flags {
        let origin = Origin::Flag(flag.flag.clone());
        let Some(key) = key::find(&flag.key) else {
            // If the `=` after the key is missing, the rest is a part of the value.
            let path = flag.key.split([' ', ':']).next().unwrap_or_default();
            problems.push(unknown_key(path, origin));
            continue;
        };
        let raw = Raw::Word(flag.value.clone());
        let is_replaced = |it: &&Assignment| it.key.path == key.path && it.raw != raw;
        if let Some(earlier) = found.iter().find(is_replaced).filter(|_| key.is_list()) {
            let message = format!(
                "is also set by the {}: give all entries in one",
                earlier.origin
            );
            problems.push(Problem::of_key(origin, key.path, message));
            continue;
        }
        found.push(Assignment { key, raw, origin });
    }
    found
}

fn unknown_key(path: &str, origin: Origin) -> Problem {
    let lower = path.to_lowercase();
    let near = emqx::equivalent(path)
        .map(|key| key.path)
        .or_else(|| nearest(&lower, paths()))
        .or_else(|| misplaced(&lower));
    let message = match (emqx::advice(path), near) {
        (Some(advice), _) => {
            format!("unknown key: {advice} (`convoke config import FILE` converts an EMQX file)")
        }
        (None, Some(near)) if near == path => "write `=` between the key and its value".into(),
        (None, Some(near)) => format!("unknown key: did you mean {near}?"),
        (None, None) => "unknown key".into(),
    };
    Problem::of_key(origin, path, message)
}

/// The key with the same name in another table, if there is exactly one.
fn misplaced(path: &str) -> Option<&'static str> {
    let name = path.rsplit('.').next();
    let mut keys = paths().filter(|known| known.rsplit('.').next() == name);
    keys.next().filter(|_| keys.next().is_none())
}

fn unknown_table(path: &str, origin: Origin) -> Problem {
    let tables = key::all().iter().map(|key| key.split().0);
    let is_checks = ["check", "checks"].contains(&path);
    let hint = (is_checks.then_some("node.checks.NAME"))
        .or_else(|| nearest(&path.to_lowercase(), tables))
        .map(|near| format!(": did you mean [{near}]?"))
        .unwrap_or_default();
    Problem::of_key(origin, path, format!("unknown table{hint}"))
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
