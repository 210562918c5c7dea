//! Converts Serf's JSON configuration: one file, or a directory as for its `-config-dir`.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use super::{Conversion, Imported};
use crate::config::error::ConfigError;
use crate::config::file::Document;
use crate::config::{Origin, Raw, key};

const FILES_MAX: usize = 32;
/// Keys and list entries in all files together.
const VALUES_MAX: usize = 10_000;
/// Serf's default port, which becomes Convoke's, so that both can run on a host.
const SERF_PORT: &str = ":7946";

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
    let has = |key: &str| text.contains(&format!("\"{key}\""));
    let mut known = CONVERTED
        .iter()
        .chain(LEFT_OUT.iter().flat_map(|(keys, _)| *keys));
    let is_emqx = |key: &String| crate::config::emqx::is_clustering(key);
    let is_emqx = match serde_json::from_str::<Map<_, _>>(text) {
        Ok(object) => object.keys().any(is_emqx),
        Err(_) => super::convert(document, |_| None).is_ok(),
    };
    text.trim_start().starts_with('{') && known.any(|key| has(key)) && !is_emqx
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
        settings.sort_by_key(|(name, _)| name == "role");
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
                    serf.conversion.skip(origin.clone(), &name, reason);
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
}

impl Serf {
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
        let (path, text) = translate(name, &text);
        if ![key::TAGS, "cluster.static.seeds", "handlers.run"].contains(&path) {
            return self.set(path, &Raw::Text(text), origin);
        }
        let alone = Raw::List(vec![Raw::Text(text.clone())]);
        Conversion::default().assign(find(path), &alone, origin)?;
        let (list, _) = self
            .lists
            .entry(path)
            .or_insert((Vec::new(), origin.clone()));
        match path {
            key::TAGS => list.retain(|tag| tag.split('=').next() != text.split('=').next()),
            "cluster.static.seeds" if list.contains(&text) => return Ok(()),
            _ => {}
        }
        list.push(text);
        Ok(())
    }

    fn set(&mut self, path: &str, raw: &Raw, origin: &Origin) -> Result<(), String> {
        self.conversion.assign(find(path), raw, origin)
    }

    fn finish(mut self) -> Imported {
        for (path, (list, origin)) in std::mem::take(&mut self.lists) {
            let list = Raw::List(list.into_iter().map(Raw::Text).collect());
            if let Err(reason) = self.set(path, &list, &origin) {
                self.conversion.skip(origin, path, reason);
            }
        }
        let has = |path| self.conversion.values.contains_key(path);
        let (has_seeds, discovers) = (has("cluster.static.seeds"), has("cluster.name"));
        let (is_named, is_bound) = (
            has("node.name"),
            has("node.listen") || has("node.interface"),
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
        self.conversion.finish("Serf")
    }
}

fn find(path: &str) -> &'static key::Key {
    key::find(path).expect("the conversion names existing keys")
}

/// Convoke's key and value for one of [`CONVERTED`].
fn translate(name: &str, text: &str) -> (&'static str, String) {
    let address = text.strip_suffix(SERF_PORT).unwrap_or(text);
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
            ("cluster.static.seeds", address.into())
        }
        "retry_interval" => ("cluster.discovery_interval", text.into()),
        "discover" => ("cluster.name", text.into()),
        "reconnect_timeout" => ("cluster.autoclean", text.into()),
        _ => ("handlers.run", format!("serf:{text}")),
    }
}
