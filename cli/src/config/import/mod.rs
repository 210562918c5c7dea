//! Converts the node and cluster settings of an EMQX 4 or 5 file to a Convoke configuration.

mod source;

use std::collections::BTreeMap;
use std::path::Path;

use self::source::{Setting, Source};
use super::error::{ConfigError, Problem};
use super::file::Document;
use super::value::{parse_duration, shorten};
use super::{Origin, Parse, Raw, Settings, emqx, key, unused};

/// How many sections outside `node` and `cluster` the report names.
const SECTIONS_MAX: usize = 100;

/// The result of an import.
#[derive(Debug)]
pub(crate) struct Imported {
    pub(crate) toml: String,
    /// What was not carried over, with the reason.
    pub(crate) skipped: Vec<String>,
    /// What must be added or changed before a node starts with the result.
    pub(crate) incomplete: Option<ConfigError>,
}

/// # Errors
/// When the file cannot be read or parsed, or has no node or cluster settings.
pub(crate) fn import(file: &Path) -> Result<Imported, ConfigError> {
    let source = Source::read(file)?;
    if source.settings.is_empty() {
        let message = "found no node or cluster settings: specify EMQX's emqx.conf or cluster.conf";
        let mut error = ConfigError::of(Origin::file(file), message.into());
        error.problems.extend(source.missing_includes);
        return Err(error);
    }
    let mut conversion = Conversion {
        skipped: source.missing_includes,
        ..Conversion::default()
    };
    for setting in &source.settings {
        if let Err(reason) = conversion.set(setting) {
            conversion.skip(setting.origin.clone(), &setting.path, reason);
        }
    }
    conversion.add_emqx_defaults();
    conversion.drop_unused();
    conversion
        .skipped
        .sort_by_key(|problem| problem.origin.order());

    let toml = conversion.toml();
    let mut skipped: Vec<_> = conversion.skipped.iter().map(Problem::to_string).collect();
    skipped.extend(summarize(&source.other_sections));
    let output = Path::new("output");
    let incomplete = super::check(output, &Document::new(output, toml.clone())).err();
    Ok(Imported {
        toml,
        skipped,
        incomplete,
    })
}

#[derive(Default)]
struct Conversion {
    settings: Settings,
    /// Each converted key with its value as TOML.
    values: BTreeMap<&'static str, (String, Origin)>,
    skipped: Vec<Problem>,
}

impl Conversion {
    fn set(&mut self, Setting { path, raw, origin }: &Setting) -> Result<(), String> {
        let key = emqx::equivalent(path).ok_or(emqx::advice(path).unwrap_or("no equivalent"))?;
        if has_placeholder(raw) {
            return Err(format!(
                "the value has a placeholder: set {} yourself",
                key.path
            ));
        }
        let raw = translate(key.path, raw);
        super::assign(key, &raw, &mut self.settings)?;
        let field = (key.field)(&mut self.settings);
        if let Some(super::Caveat::Ambiguous(message)) = field.caveat(&raw) {
            return Err(message);
        }
        let value = match key.path {
            "cluster.etcd.password" => String::parse(&raw)?.print(),
            _ => field.show().unwrap_or_default(),
        };
        if let Some((_, earlier)) = self.values.insert(key.path, (value, origin.clone())) {
            self.skip(earlier, path, format!("overridden at {origin}"));
        }
        Ok(())
    }

    /// Writes out the names that EMQX implies and Convoke would choose differently.
    fn add_emqx_defaults(&mut self) {
        let app = match self.values.contains_key("node.name") {
            true => self.settings.node.name.local_part().to_owned(),
            false => "emqx".to_owned(),
        };
        for (path, value) in [
            ("cluster.name", "emqxcl"),
            ("cluster.etcd.prefix", "emqxcl"),
            ("cluster.k8s.service_name", "emqx"),
            ("cluster.k8s.app_name", &app),
        ] {
            if unused::reason(path, &self.settings).is_none() {
                let default = (value.to_owned().print(), Origin::Default);
                self.values.entry(path).or_insert(default);
            }
        }
    }

    fn drop_unused(&mut self) {
        for (path, (value, origin)) in std::mem::take(&mut self.values) {
            match unused::reason(path, &self.settings) {
                Some(reason) => self.skip(origin, path, format!("has no effect {reason}")),
                None => drop(self.values.insert(path, (value, origin))),
            }
        }
    }

    fn skip(&mut self, origin: Origin, path: &str, reason: String) {
        self.skipped.push(Problem::of_key(origin, path, reason));
    }

    fn toml(&self) -> String {
        let mut text = String::new();
        let mut current = "";
        for key in key::all() {
            let Some((value, origin)) = self.values.get(key.path) else {
                continue;
            };
            let (table, name) = key.split();
            if table != current {
                text += &format!("\n[{table}]\n");
                current = table;
            }
            text += &match origin {
                Origin::Default => format!("{name} = {value}  # implied by EMQX\n"),
                _ => format!("{name} = {value}\n"),
            };
        }
        text.trim_start().to_owned()
    }
}

/// Rewrites the values that EMQX spells differently.
fn translate(path: &str, raw: &Raw) -> Raw {
    let is_zero = |text| text == "0" || parse_duration(text).is_some_and(|span| span.is_zero());
    match (path, raw.text()) {
        ("cluster.autoclean", Some(text)) if is_zero(text) || text == "infinity" => {
            Raw::Word("never".into())
        }
        ("cluster.discovery", Some("singleton")) => Raw::Word("manual".into()),
        // Erlang atoms may be in single quotes.
        (_, Some(text)) => Raw::Word(super::value::unquote(text).into()),
        _ => match raw {
            Raw::List(items) => Raw::List(items.iter().map(|item| translate(path, item)).collect()),
            other => other.clone(),
        },
    }
}

/// A HOCON substitution, an environment variable or a template field.
fn has_placeholder(raw: &Raw) -> bool {
    match raw {
        Raw::List(items) => items.iter().any(has_placeholder),
        _ => raw
            .text()
            .is_some_and(|text| text.contains("${") || text.contains("{{")),
    }
}

fn summarize(sections: &BTreeMap<String, usize>) -> Option<String> {
    let named = sections.iter().take(SECTIONS_MAX);
    let mut names: Vec<_> = named
        .map(|(name, count)| format!("{} ({count})", shorten(name)))
        .collect();
    if sections.len() > SECTIONS_MAX {
        names.push(format!("and {} more", sections.len() - SECTIONS_MAX));
    }
    (!names.is_empty()).then(|| format!("broker settings: {}", names.join(", ")))
}
