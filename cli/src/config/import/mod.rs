//! Converts the node and cluster settings of an EMQX 4 or 5 file to a Convoke configuration.
//! The module `serf` does the same for a Serf configuration.

mod serf;
mod source;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use convoke::{Host, excerpt};
use convoke_core::name::{GOSSIP_PORT_BASE, HTTP_PORT_BASE};

use self::source::{Open, Setting, Source, is_within};
use super::error::{ConfigError, Problem};
use super::file::Document;
use super::key::Key;
use super::syntax::hocon::NULL;
use super::value::{parse_duration, show_duration, unquote};
use super::{
    DISCOVERY, Discovery, Effective, Origin, Parse, Raw, SEEDS, Settings, emqx, key, pitfalls,
    unused,
};
use crate::text::escape;
use crate::text::target::Target;

/// How many sections outside `node` and `cluster` the report names.
const SECTIONS_MAX: usize = 100;
const FORMATS: &str = "`config import` reads EMQX's emqx.conf or cluster.conf, and Serf's JSON. \
    It does not read YAML, Erlang terms or EMQX_* variables";

/// The result of an import.
#[derive(Debug)]
pub(crate) struct Imported {
    pub(crate) toml: String,
    /// What was not carried over, with the reason.
    pub(crate) skipped: Vec<String>,
    /// What may keep the converted node from working as its predecessor did, with the fix.
    pub(crate) notes: Vec<String>,
    /// What must be added or changed before a node starts with the result, and behaves like its source.
    pub(crate) incomplete: Vec<Problem>,
    /// The result as a node would read it, if it is valid.
    pub(crate) effective: Option<Effective>,
}

/// # Errors
/// When the file cannot be read or parsed, or has no node or cluster settings.
pub(crate) fn import(file: &Path) -> Result<Imported, ConfigError> {
    let open: Open = |file| {
        let is_present = file.is_file() || file.try_exists().is_err();
        is_present.then(|| Document::open(file))
    };
    if file.is_dir() {
        return serf::convert_directory(file);
    }
    match Document::open(file)? {
        document if serf::is_serf(&document) => serf::convert(&[document]),
        document => convert(&document, open).map_err(|mut error| {
            let formats = ConfigError::of(Origin::file(file), FORMATS.into());
            error.problems.extend(formats.problems);
            error
        }),
    }
}

pub(super) fn convert(document: &Document, open: Open) -> Result<Imported, ConfigError> {
    let source = Source::read(document, open)?;
    if source.settings.is_empty() {
        let message = "found no node or cluster settings";
        let mut error = ConfigError::of(Origin::file(document.path()), message.into());
        error.problems.extend(source.missing_includes);
        return Err(error);
    }
    let mut conversion = Conversion {
        skipped: source.missing_includes,
        ..Conversion::default()
    };
    let mut core_nodes = None;
    for (index, setting) in source.settings.iter().enumerate() {
        let mut later = source.settings[index + 1..].iter();
        if let Some(Setting { origin, .. }) = later.find(|later| overrides(later, setting)) {
            let reason = format!("overridden at {origin}");
            conversion.skip(setting.origin.clone(), &setting.path, reason);
        } else if setting.raw != NULL && setting.path == emqx::CORE_NODES {
            core_nodes = Some(setting);
        } else if setting.raw != NULL {
            conversion.take(setting);
        }
    }
    conversion.add_emqx_cores(core_nodes);
    conversion.add_emqx_defaults(source.is_version_5);
    conversion.check_emqx_name();
    conversion.note_emqx_conflicts();
    let mut imported = conversion.finish("EMQX");
    imported.skipped.extend(summarize(&source.other_sections));
    Ok(imported)
}

#[derive(Default)]
struct Conversion {
    settings: Settings,
    /// Each converted key with its value as TOML.
    values: BTreeMap<&'static str, (String, Origin)>,
    skipped: Vec<Problem>,
    notes: Vec<Problem>,
    /// The keys and tables whose values could not be converted.
    unknown: Vec<String>,
    /// Why the result would not behave like its source, by the key or table to correct.
    gaps: Vec<(String, Problem)>,
}

impl Conversion {
    fn take(&mut self, setting: &Setting) {
        let Err(reason) = self.set(setting) else {
            return;
        };
        let (path, origin) = (target(setting), setting.origin.clone());
        self.unknown.push(path.to_owned());
        let is_role = emqx::is_role(path) && translate(path, &setting.raw).text() != Some("core");
        if is_role || super::paths().any(|key| is_within(key, path) && emqx::advice(key).is_none())
        {
            self.leave_gap(path, Problem::of_key(origin, &setting.path, reason));
        } else {
            self.skip(origin, &setting.path, reason);
        }
    }

    /// Without a strategy, a replicant joins its core nodes, or waits to be joined to one.
    fn add_emqx_cores(&mut self, core_nodes: Option<&Setting>) {
        let cluster = &self.settings.cluster;
        let has_no_source = cluster.discovery == Discovery::Manual
            || (cluster.discovery == Discovery::Static && cluster.seeds.is_empty());
        let needs_cores = !cluster.voter && has_no_source;
        let is_listed = |it: &&Setting| Vec::<Target>::parse(&it.raw) != Ok(Vec::new());
        match core_nodes.filter(is_listed) {
            Some(cores) if needs_cores => {
                self.imply(DISCOVERY, "static");
                self.take(&Setting {
                    key: Some(find(SEEDS)),
                    ..cores.clone()
                });
            }
            Some(cores) => self.take(cores),
            None if needs_cores => self.imply("cluster.founder", "none"),
            None => {}
        }
    }

    fn imply(&mut self, path: &str, value: &str) {
        let implied = self.assign(find(path), &Raw::Text(value.into()), &Origin::Default);
        implied.expect("the value is valid");
    }

    fn set(&mut self, setting: &Setting) -> Result<(), String> {
        let Setting {
            path, raw, origin, ..
        } = setting;
        if emqx::is_role(path) && translate(path, raw).text() == Some("replicant") {
            return self.assign(find("cluster.voter"), &Raw::Boolean(false), origin);
        }
        let key = setting.key.ok_or(match emqx::advice(path) {
            Some(advice) => advice,
            None if has_placeholder(raw) => "the value has a placeholder, which is not evaluated",
            None => "no equivalent",
        })?;
        if has_placeholder(raw) {
            return Err(format!(
                "the value has a placeholder: set {} yourself",
                key.path
            ));
        }
        self.assign(key, &translate(key.path, raw), origin)
    }

    fn assign(&mut self, key: &Key, raw: &Raw, origin: &Origin) -> Result<(), String> {
        let mut settings = self.settings.clone();
        super::assign(key, raw, &mut settings)?;
        let field = (key.field)(&mut settings);
        let value = match key.path {
            "cluster.etcd.password" => String::parse(raw)?.print(),
            _ => field.show().unwrap_or_default(),
        };
        self.values.insert(key.path, (value, origin.clone()));
        self.settings = settings;
        Ok(())
    }

    /// Fills in EMQX's default for each key that the file does not set, where Convoke's default differs.
    fn add_emqx_defaults(&mut self, is_version_5: bool) {
        let app = match self.values.contains_key("node.name") {
            true => self.settings.node.name.local_part().to_owned(),
            false => "emqx".to_owned(),
        };
        let mut defaults = vec![
            ("cluster.name", "emqxcl"),
            ("cluster.etcd.prefix", "emqxcl"),
            ("cluster.k8s.service_name", "emqx"),
            ("cluster.k8s.namespace", "default"),
            ("cluster.k8s.app_name", &app),
        ];
        if is_version_5 {
            defaults.extend([
                ("cluster.autoclean", "24h"),
                ("cluster.k8s.suffix", "pod.local"),
            ]);
        }
        // Seeds on loopback name this node too.
        if self.settings.cluster.discovery == Discovery::Static && self.remote_peers().is_none() {
            defaults.push(("node.name", "emqx@127.0.0.1"));
        }
        for (path, value) in defaults {
            let is_unknown = |path| self.unknown.iter().any(|table| is_within(path, table));
            let is_implied =
                !is_unknown(path) && (path != "cluster.k8s.app_name" || !is_unknown("node.name"));
            if is_implied && unused::reason(path, &self.settings).is_none() {
                let default = (value.to_owned().print(), Origin::Default);
                self.values.entry(path).or_insert(default);
            }
        }
    }

    /// Why the node needs an address that other hosts can reach.
    fn remote_peers(&self) -> Option<String> {
        let cluster = &self.settings.cluster;
        let is_remote = |seed: &&Target| !is_loopback(&seed.host());
        match cluster.discovery {
            Discovery::Manual => None,
            Discovery::Static => (cluster.seeds.iter().find(is_remote))
                .map(|seed| format!("the seed {seed} is elsewhere")),
            _ => Some("discovery looks for nodes on other hosts".to_owned()),
        }
    }

    /// Reports a node name that is missing, or is on loopback while its peers are on other hosts.
    /// EMQX often gets its real name from the environment.
    fn check_emqx_name(&mut self) {
        let (name, peers) = (&self.settings.node.name, self.remote_peers());
        let (origin, fault) = match (self.values.get("node.name"), &peers) {
            (None, _) => (
                Origin::Default,
                format!("is missing, so the node would be {name}"),
            ),
            (Some((_, origin)), Some(peers)) if is_loopback(&name.host()) => (
                origin.clone(),
                format!("{name} is on loopback, but {peers}"),
            ),
            _ => return,
        };
        let fix = "on each host, set it or CONVOKE_NODE_NAME to a name with that host's address. EMQX may get its name from EMQX_NODE__NAME or another file";
        let problem = Problem::of_key(origin, "node.name", format!("{fault}: {fix}"));
        match peers {
            Some(_) => self.leave_gap("node.name", problem),
            None => self.notes.push(problem),
        }
    }

    /// Adds a note for each port or etcd prefix that would conflict if EMQX keeps running beside Convoke.
    fn note_emqx_conflicts(&mut self) {
        let offset = self.settings.node.name.port_offset().unwrap_or_default();
        let beside = "if EMQX keeps running on this host";
        let port = GOSSIP_PORT_BASE + offset;
        let note =
            format!("{beside}, set it to false: Erlang distribution needs TCP port {port} too");
        self.note(Origin::Default, "detector.crash_hints", note);
        if offset == 0 {
            let note =
                format!("{beside}, set another port: its dashboard uses {HTTP_PORT_BASE} too");
            self.note(Origin::Default, "http.listen", note);
        }
        if self.settings.cluster.discovery == Discovery::Etcd {
            let note = "if EMQX keeps using this etcd, choose another prefix".into();
            self.note(Origin::Default, "cluster.etcd.prefix", note);
        }
    }

    /// `product` names the program that the settings come from: EMQX or Serf.
    fn finish(mut self, product: &str) -> Imported {
        self.drop_unused();
        self.note_pitfalls();
        self.skipped.sort_by_key(|problem| problem.origin.order());
        let toml = self.toml(product);
        let checked = super::check(&Document::new(Path::new("output"), toml.clone()));
        let mut incomplete: Vec<_> = self.gaps.into_iter().map(|(_, problem)| problem).collect();
        let effective = checked
            .map_err(|error| incomplete.extend(error.problems))
            .ok();
        Imported {
            skipped: self.skipped.iter().map(Problem::to_string).collect(),
            notes: self.notes.iter().map(Problem::to_string).collect(),
            incomplete,
            effective,
            toml,
        }
    }

    fn note_pitfalls(&mut self) {
        if let Some(note) = pitfalls::unfindable_name(&self.settings) {
            let origin = self
                .values
                .get("node.name")
                .map(|(_, origin)| origin.clone());
            self.note(origin.unwrap_or(Origin::Default), "node.name", note);
        }
    }

    fn drop_unused(&mut self) {
        // The dot makes a table count as one of its keys.
        let is_unused = |(path, _): &mut (String, Problem)| {
            [path.clone(), format!("{path}.")]
                .iter()
                .any(|path| unused::reason(path, &self.settings).is_some())
        };
        let harmless = self.gaps.extract_if(.., is_unused);
        self.skipped.extend(harmless.map(|(_, problem)| problem));
        for (path, (value, origin)) in std::mem::take(&mut self.values) {
            match unused::reason(path, &self.settings) {
                Some(reason) => self.skip(origin, path, format!("has no effect {reason}")),
                None => drop(self.values.insert(path, (value, origin))),
            }
        }
    }

    fn leave_gap(&mut self, path: &str, problem: Problem) {
        self.gaps.push((path.to_owned(), problem));
    }

    fn skip(&mut self, origin: Origin, path: &str, reason: String) {
        self.skipped.push(Problem::of_key(origin, path, reason));
    }

    fn note(&mut self, origin: Origin, path: &str, note: String) {
        self.notes.push(Problem::of_key(origin, path, note));
    }

    fn toml(&self, product: &str) -> String {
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
                Origin::Default => format!("{name} = {value}  # implied by {product}\n"),
                _ => format!("{name} = {value}\n"),
            };
        }
        text.trim_start().to_owned()
    }
}

fn find(path: &str) -> &'static Key {
    key::find(path).expect("the conversion names existing keys")
}

/// The setting's key, under Convoke's name if it has one.
fn target(setting: &Setting) -> &str {
    setting.key.map_or(&setting.path, |key| key.path)
}

/// A later setting overrides the same key and every key nested in it. It also overrides an
/// enclosing key that was set to a single value.
fn overrides(later: &Setting, earlier: &Setting) -> bool {
    is_within(&earlier.path, &later.path)
        || (emqx::is_role(&earlier.path) && emqx::is_role(&later.path))
        || (earlier.key.is_some() && is_within(target(later), target(earlier)))
}

/// Rewrites the values that EMQX spells differently.
fn translate(path: &str, raw: &Raw) -> Raw {
    let text = match raw {
        Raw::List(items) => {
            return Raw::List(items.iter().map(|item| translate(path, item)).collect());
        }
        // Erlang atoms may be in single quotes.
        Raw::Word(word) => unquote(word),
        Raw::Text(text) => text,
        other => return other.clone(),
    };
    let duration = emqx::duration(text);
    let is_zero = text == "0" || duration.or(parse_duration(text)) == Some(Duration::ZERO);
    Raw::Text(match (path, text, duration) {
        ("cluster.autoclean", ..) if is_zero || text == "infinity" => "never".into(),
        ("cluster.autoclean" | "cluster.etcd.node_ttl", _, Some(duration)) => {
            show_duration(duration)
        }
        ("cluster.discovery", "singleton", _) => "manual".into(),
        _ => text.into(),
    })
}

fn is_loopback(host: &Host) -> bool {
    match host {
        Host::Ip(ip) => ip.to_canonical().is_loopback(),
        Host::Domain(domain) => {
            domain == "localhost.localdomain" || domain.rsplit('.').next() == Some("localhost")
        }
    }
}

fn has_placeholder(raw: &Raw) -> bool {
    match raw {
        Raw::List(items) => items.iter().any(has_placeholder),
        _ => raw.text().is_some_and(emqx::is_placeholder),
    }
}

fn summarize(sections: &BTreeMap<String, usize>) -> Option<String> {
    let named = sections.iter().take(SECTIONS_MAX);
    let mut names: Vec<_> = named
        .map(|(name, count)| format!("{} ({count})", escape::line(&excerpt::value(name))))
        .collect();
    if sections.len() > SECTIONS_MAX {
        names.push(format!("and {} more", sections.len() - SECTIONS_MAX));
    }
    (!names.is_empty()).then(|| format!("broker settings: {}", names.join(", ")))
}
