//! Converts Serf's JSON configuration: one file, or a directory as for its `-config-dir`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;
use std::path::Path;

use serde_json::{Map, Value};

use super::{Conversion, Imported};
use crate::config::error::{ConfigError, Problem};
use crate::config::file::Document;
use crate::config::{Origin, Raw, key};

const FILES_MAX: usize = 32;
/// Keys and list entries in all files together.
const VALUES_MAX: usize = 10_000;
/// Serf's default port, which becomes Convoke's, so that both can run on a host.
const SERF_PORT: u16 = 7946;
const CONVOKE_PORT: u16 = 4370;
const SEEDS: &str = "cluster.static.seeds";
/// The keys that decide a node's name and address. A default cannot replace a refused value.
const ESSENTIAL: [&str; 4] = ["node_name", "bind", "advertise", "interface"];

/// The keys that are converted.
const CONVERTED: [&str; 14] = [
    "node_name",
    "role",
    "tags",
    "bind",
    "advertise",
    "interface",
    "profile",
    "log_level",
    "start_join",
    "retry_join",
    "retry_interval",
    "discover",
    "reconnect_timeout",
    "event_handlers",
];

/// Serf's other keys, with the reason for leaving them out. Their values are never printed.
const LEFT_OUT: [(&[&str], &str); 12] = [
    (
        &["encrypt_key", "keyring_file"],
        "not copied: create a secret with `convoke secret generate`",
    ),
    (
        &["rpc_addr", "rpc_auth"],
        "there is no Serf RPC: see http.listen and http.token_file",
    ),
    (
        &["snapshot_path", "tags_file"],
        "not copied: state and changed tags are kept in node.data_dir",
    ),
    (
        &["leave_on_terminate", "skip_leave_on_interrupt"],
        "SIGTERM and SIGINT always leave gracefully",
    ),
    (
        &["rejoin_after_leave"],
        "a node rejoins after a stop, but not after `convoke cluster leave`",
    ),
    (
        &["retry_max_attempts", "reconnect_interval"],
        "a node keeps trying, at its own intervals",
    ),
    (
        &["tombstone_timeout"],
        "cluster.autoclean applies to both failed and left members",
    ),
    (
        &["replay_on_join"],
        "a node skips events from before it joined",
    ),
    (
        &[
            "user_event_size_limit",
            "query_size_limit",
            "query_response_size_limit",
        ],
        "the limit is 64 KiB",
    ),
    (
        &["enable_syslog", "syslog_facility"],
        "logs go to standard error",
    ),
    (
        &["statsd_addr", "statsite_addr"],
        "metrics are served to Prometheus at /metrics",
    ),
    (
        &[
            "protocol",
            "mdns",
            "broadcast_timeout",
            "enable_compression",
            "disable_coordinates",
            "disable_name_resolution",
            "validate_node_names",
        ],
        "no equivalent",
    ),
];

/// Whether the file is a JSON object with a key of Serf's. EMQX accepts JSON too, but has its
/// settings under `node` and `cluster`.
pub(super) fn is_serf(document: &Document) -> bool {
    let text = document.text();
    let lower_case = text.to_ascii_lowercase();
    let has = |key: &str| lower_case.contains(&format!("\"{key}\""));
    let mut known = CONVERTED
        .iter()
        .chain(LEFT_OUT.iter().flat_map(|(keys, _)| *keys));
    let is_emqx = |key: &String| crate::config::emqx::is_clustering(key);
    let is_emqx = match serde_json::from_str::<Map<_, _>>(text) {
        Ok(object) => object.keys().any(is_emqx),
        Err(_) => super::convert(document, |_| None).is_ok(),
    };
    // JSON has no comments, but such a file should get the error for JSON.
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    let first = lines.find(|line| !line.is_empty() && !line.starts_with(['#', '/', '*']));
    first.is_some_and(|line| line.starts_with('{')) && known.any(|key| has(key)) && !is_emqx
}

/// Merges the directory's `.json` files in the order of their names.
pub(super) fn convert_directory(directory: &Path) -> Result<Imported, ConfigError> {
    let fail = |message| ConfigError::of(Origin::file(directory), message);
    let entries = directory
        .read_dir()
        .and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.map_err(|error| fail(format!("cannot read the directory: {error}")))?;
    let mut files: Vec<_> = entries.iter().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|it| it == "json") && !file.is_dir());
    files.sort();
    if !(1..=FILES_MAX).contains(&files.len()) {
        return Err(fail(format!(
            "expected a file, or a directory with 1 to {FILES_MAX} of Serf's .json files"
        )));
    }
    let documents = files.iter().map(|file| Document::open(file));
    convert(&documents.collect::<Result<Vec<_>, _>>()?)
}

pub(super) fn convert(documents: &[Document]) -> Result<Imported, ConfigError> {
    let (mut serf, mut values) = (Serf::default(), 0);
    for document in documents {
        let origin = Origin::file(document.path());
        let mut settings = Vec::from_iter(parse(document)?);
        // In Serf, this key overrides the tag.
        settings.sort_by_key(|(name, _)| name.eq_ignore_ascii_case("role"));
        for (name, value) in settings {
            let name = name.to_ascii_lowercase();
            let entries = entries(&name, value);
            values += entries.len();
            if values > VALUES_MAX {
                return Err(ConfigError::of(
                    origin,
                    format!("more than {VALUES_MAX} values"),
                ));
            }
            for entry in entries {
                if let Err(reason) = serf.take(&name, entry, &origin) {
                    serf.refuse(&name, reason, &origin);
                }
            }
        }
    }
    Ok(serf.finish())
}

fn parse(document: &Document) -> Result<Map<String, Value>, ConfigError> {
    let path = document.path();
    match serde_json::from_str(document.text()) {
        Ok(Value::Object(object)) => Ok(object),
        Ok(_) => Err(ConfigError::of(
            Origin::file(path),
            "expected a JSON object".into(),
        )),
        Err(error) => Err(ConfigError::of(
            Origin::file(path),
            format!("invalid JSON: {error}"),
        )),
    }
}

/// Takes lists and tags apart, so that one bad entry does not cost the others.
fn entries(name: &str, value: Value) -> Vec<Value> {
    match (name, value) {
        ("start_join" | "retry_join" | "event_handlers", Value::Array(items)) => items,
        ("tags", Value::Object(tags)) => {
            let single = |tag| Value::Object(Map::from_iter([tag]));
            tags.into_iter().map(single).collect()
        }
        (_, value) => vec![value],
    }
}

#[derive(Default)]
struct Serf {
    conversion: Conversion,
    /// The lists that several keys and files add to, by Convoke's key.
    lists: BTreeMap<&'static str, (Vec<String>, Origin)>,
    /// Those of [`ESSENTIAL`] whose last value was refused.
    refused: BTreeMap<String, Origin>,
    /// The port of `bind`, unless it is Serf's default. Seeds without a port have it too.
    bind_port: Option<u16>,
    /// The ports that stay as they are, each with the first key that has it.
    kept_ports: BTreeMap<u16, (String, Origin)>,
}

impl Serf {
    fn refuse(&mut self, name: &str, reason: String, origin: &Origin) {
        if ESSENTIAL.contains(&name) {
            self.refused.insert(name.to_owned(), origin.clone());
        }
        self.conversion.skip(origin.clone(), name, reason);
    }

    fn take(&mut self, name: &str, value: Value, origin: &Origin) -> Result<(), String> {
        if !CONVERTED.contains(&name) {
            let known = LEFT_OUT.iter().find(|(keys, _)| keys.contains(&name));
            return Err(known
                .map_or("not a key of Serf's", |(_, reason)| reason)
                .into());
        }
        let text = match (name, value) {
            (_, Value::Null) => return Ok(()),
            ("tags", Value::Object(tag)) => match tag.into_iter().next() {
                Some((key, Value::String(value))) if !key.contains('=') => format!("{key}={value}"),
                _ => return Err("expected strings, under keys without `=`".into()),
            },
            ("tags", _) => return Err("expected an object".into()),
            (_, Value::String(text)) if text.is_empty() => return Ok(()),
            (_, Value::String(text)) => text,
            _ => return Err("expected a string".into()),
        };
        let has_port = ["bind", "advertise", "start_join", "retry_join"].contains(&name);
        let kept_port = port(&text).filter(|port| has_port && ![0, SERF_PORT].contains(port));
        if name == "bind" {
            self.bind_port = kept_port;
        }
        let (path, text) = translate(name, &text);
        if [key::TAGS, SEEDS, "handlers.run"].contains(&path) {
            self.append(path, text, origin)?;
        } else {
            self.set(path, &Raw::Text(text), origin)?;
        }
        self.refused.remove(name);
        if let Some(port) = kept_port {
            let first = (name.to_owned(), origin.clone());
            self.kept_ports.entry(port).or_insert(first);
        }
        Ok(())
    }

    fn append(&mut self, path: &'static str, text: String, origin: &Origin) -> Result<(), String> {
        let alone = Raw::List(vec![Raw::Text(text.clone())]);
        Conversion::default().assign(find(path), &alone, origin)?;
        let (list, _) = self
            .lists
            .entry(path)
            .or_insert((Vec::new(), origin.clone()));
        if path == key::TAGS {
            list.retain(|tag| tag.split('=').next() != text.split('=').next());
        }
        list.push(text);
        Ok(())
    }

    fn set(&mut self, path: &str, raw: &Raw, origin: &Origin) -> Result<(), String> {
        self.conversion.assign(find(path), raw, origin)
    }

    fn finish(mut self) -> Imported {
        if let Some((seeds, _)) = self.lists.get_mut(SEEDS) {
            let (port, mut seen) = (self.bind_port.unwrap_or(CONVOKE_PORT), BTreeSet::new());
            seeds.retain_mut(|seed| {
                *seed = with_default_port(seed, port);
                seen.insert(seed.clone())
            });
        }
        for (path, (list, origin)) in std::mem::take(&mut self.lists) {
            let list = Raw::List(list.into_iter().map(Raw::Text).collect());
            if let Err(reason) = self.set(path, &list, &origin) {
                self.conversion.skip(origin, path, reason);
            }
        }
        let has = |path| self.conversion.values.contains_key(path);
        let (has_seeds, discovers) = (has(SEEDS), has("cluster.name"));
        let is_given = |name| has(translate(name, "").0) || self.refused.contains_key(name);
        let (is_named, is_bound) = (
            is_given("node_name"),
            is_given("bind") || is_given("interface"),
        );
        for (applies, path, value) in [
            (discovers, "cluster.discovery", "mcast"),
            (has_seeds, "cluster.discovery", "static"),
            (!is_bound, "node.listen", "0.0.0.0"),
        ] {
            if applies {
                let implied = self.set(path, &Raw::Text(value.into()), &Origin::Default);
                implied.expect("the value is valid");
            }
        }
        for (applies, name, reason) in [
            (
                has_seeds && discovers,
                "discover",
                "a node has one strategy: it uses the seeds, not multicast",
            ),
            (
                !is_named,
                "node_name",
                "Serf's default is the host name: start each node with --node-name convoke@HOST",
            ),
        ] {
            if applies {
                self.conversion.skip(Origin::Default, name, reason.into());
            }
        }
        for (port, (name, origin)) in self.kept_ports {
            let note = format!(
                "port {port} is not changed, and collides with a running Serf: stop Serf first, or choose another port"
            );
            self.conversion.skip(origin, &name, note);
        }
        let mut imported = self.conversion.finish("Serf");
        let refused = self.refused.into_iter().map(|(name, origin)| {
            let message = format!("could not be converted: set {}", translate(&name, "").0);
            Problem::of_key(origin, &name, message)
        });
        let invalid = imported.incomplete.into_iter().flat_map(|it| it.problems);
        let problems: Vec<_> = refused.chain(invalid).collect();
        imported.incomplete = (!problems.is_empty()).then_some(ConfigError { problems });
        imported
    }
}

fn find(path: &str) -> &'static key::Key {
    key::find(path).expect("the conversion names existing keys")
}

fn port(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    let is_bare_ipv6 = host.contains(':') && !host.ends_with(']');
    port.parse().ok().filter(|_| !is_bare_ipv6)
}

fn with_default_port(seed: &str, default: u16) -> String {
    if port(seed).is_some() || seed.contains('@') {
        seed.to_owned()
    } else if seed.parse::<Ipv6Addr>().is_ok() {
        format!("[{seed}]:{default}")
    } else {
        format!("{seed}:{default}")
    }
}

/// Convoke's key and value for one of [`CONVERTED`].
fn translate(name: &str, text: &str) -> (&'static str, String) {
    let host = text.rsplit_once(':').map(|(host, _)| host);
    let on_default_port = host.filter(|_| port(text) == Some(SERF_PORT));
    let address = on_default_port.unwrap_or(text);
    match name {
        // As the name part, a final number would shift the ports, and dots would be refused.
        "node_name" => ("node.name", format!("convoke@{text}")),
        "role" => (key::TAGS, format!("role={text}")),
        "tags" => (key::TAGS, text.into()),
        "bind" if text.starts_with(':') => ("node.listen", format!("0.0.0.0{address}")),
        "bind" => ("node.listen", address.into()),
        "advertise" => ("node.advertise", address.into()),
        "interface" => ("node.interface", text.into()),
        "profile" => ("detector.profile", text.into()),
        "log_level" if text.eq_ignore_ascii_case("err") => ("log.level", "error".into()),
        "log_level" => ("log.level", text.to_ascii_lowercase()),
        // Serf accepts NAME/ADDRESS.
        "start_join" | "retry_join" => {
            let address = address.split_once('/').map_or(address, |(_, it)| it);
            match on_default_port {
                Some(_) => (SEEDS, format!("{address}:{CONVOKE_PORT}")),
                None => (SEEDS, address.into()),
            }
        }
        "retry_interval" => ("cluster.discovery_interval", text.into()),
        "discover" => ("cluster.name", text.into()),
        "reconnect_timeout" => ("cluster.autoclean", text.into()),
        _ => ("handlers.run", format!("serf:{text}")),
    }
}
