//! Converts Serf's JSON configuration: one file, or a directory of files as for Serf's `-config-dir`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv6Addr;
use std::path::Path;

use convoke::excerpt;
use convoke_core::Host;
use convoke_core::member::TAGS_BYTES_MAX;
use serde_json::{Map, Value};

use super::{Conversion, Imported, find};
use crate::config::error::{ConfigError, Problem};
use crate::config::file::Document;
use crate::config::services::HANDLERS_MAX;
use crate::config::value::LIST_MAX;
use crate::config::{Origin, Parse as _, Raw, SEEDS, key};
use crate::text::target::HOSTNAME;

const FILES_MAX: usize = 32;
/// Maximum number of keys and list entries in all files together.
const VALUES_MAX: usize = 10_000;
/// Serf's default port. It is replaced by Convoke's default, so that both can run on one host.
const SERF_PORT: u16 = 7946;
const CONVOKE_PORT: u16 = 4370;
/// Convoke's list settings, which collect entries from several Serf keys and files. Each is paired with the
/// maximum number of entries that a node accepts. Tags are limited in bytes, and each takes at least three.
const LISTS: [(&str, usize); 3] = [
    (key::TAGS, TAGS_BYTES_MAX / 3),
    (SEEDS, LIST_MAX),
    ("handlers.run", HANDLERS_MAX),
];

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
    // Skip leading comments. JSON does not allow them, but a Serf file that has them should get the
    // error for invalid JSON.
    let mut lines = text.lines().map(str::trim);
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
        // Apply `role` last, because in Serf it overrides the tag of the same name.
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
                serf.check_lengths(&name, &origin)?;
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

/// Splits lists and tags into single entries, so that one bad entry does not discard the others.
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
    /// The entries collected so far for each of the `LISTS`, by Convoke's key.
    lists: BTreeMap<&'static str, (Vec<String>, Origin)>,
    /// The port of `bind`, unless it is Serf's default. It is also used for seeds without a port.
    bind_port: Option<u16>,
    /// The ports that the conversion leaves unchanged, each with the first key that uses it.
    kept_ports: BTreeMap<u16, (String, Origin)>,
}

impl Serf {
    fn refuse(&mut self, name: &str, reason: String, origin: &Origin) {
        if CONVERTED.contains(&name) {
            let path = translate(name, "").0;
            let message = format!("{reason}; set {path} yourself");
            (self.conversion).leave_gap(path, Problem::of_key(origin.clone(), name, message));
        } else {
            self.conversion.skip(origin.clone(), name, reason);
        }
    }

    /// Fails as soon as a list is too long: leaving out any part of it would be arbitrary.
    fn check_lengths(&self, name: &str, origin: &Origin) -> Result<(), ConfigError> {
        let length = |path| self.lists.get(path).map_or(0, |(list, _)| list.len());
        let Some((path, limit)) = LISTS
            .into_iter()
            .find(|(path, limit)| length(*path) > *limit)
        else {
            return Ok(());
        };
        let message = match path {
            key::TAGS => format!("{path} is limited to {TAGS_BYTES_MAX} bytes: remove some tags"),
            _ => format!("{path} is limited to {limit} entries: remove some"),
        };
        let problems = vec![Problem::of_key(origin.clone(), name, message)];
        Err(ConfigError::new(problems))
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
        if LISTS.iter().any(|(list, _)| *list == path) {
            self.append(path, text, origin)?;
        } else {
            self.set(path, &Raw::Text(text), origin)?;
            // This value overrides that of an earlier file.
            self.conversion.gaps.retain(|(refused, _)| refused != path);
        }
        if let Some(port) = kept_port {
            let first = (name.to_owned(), origin.clone());
            self.kept_ports.entry(port).or_insert(first);
        }
        Ok(())
    }

    fn append(&mut self, path: &'static str, text: String, origin: &Origin) -> Result<(), String> {
        let alone = Raw::List(vec![Raw::Text(text.clone())]);
        Conversion::default().assign(find(path), &alone, origin)?;
        let tag = text.split_once('=').filter(|_| path == key::TAGS);
        if let Some((key, _)) =
            tag.filter(|(key, value)| key.trim() != *key || value.trim() != *value)
        {
            let key = excerpt::quoted(key);
            let note = format!("the white space around the key and the value of {key} is removed");
            self.conversion.note(origin.clone(), path, note);
        }
        let (list, _) = self
            .lists
            .entry(path)
            .or_insert((Vec::new(), origin.clone()));
        if let Some((key, _)) = tag {
            list.retain(|other| other.split('=').next().map(str::trim) != Some(key.trim()));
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
                (self.conversion).leave_gap(path, Problem::of_key(origin, path, reason));
            }
        }
        self.drop_wildcard_advertise();
        self.imply_discovery();
        self.imply_address();
        if !self.is_given("reconnect_timeout") {
            self.conversion.imply("cluster.autoclean", "24h");
        }
        for (port, (name, origin)) in self.kept_ports {
            let note = format!(
                "port {port} is not changed, and collides with a running Serf: stop Serf first, or choose another port"
            );
            self.conversion.note(origin, &name, note);
        }
        let note = "unlike in Serf, sending an event needs quorum, and so does force-leave: set it to \"none\" to act on every side of a partition";
        (self.conversion).note(Origin::Default, "cluster.quorum", note.into());
        self.conversion.finish("Serf")
    }

    fn has(&self, path: &str) -> bool {
        self.conversion.values.contains_key(path)
    }

    /// Whether the files set the Serf key `name`, even to a value that was refused.
    fn is_given(&self, name: &str) -> bool {
        let path = translate(name, "").0;
        self.has(path) || (self.conversion.gaps.iter()).any(|(refused, _)| refused == path)
    }

    /// Templates repeat `bind` in `advertise`, but no node can connect to a wildcard.
    fn drop_wildcard_advertise(&mut self) {
        let advertise = &mut self.conversion.settings.node.advertise;
        if let Some(wildcard) = advertise.take_if(|it| it.ip().is_unspecified())
            && let Some((_, origin)) = self.conversion.values.remove("node.advertise")
        {
            let reason = format!(
                "other nodes cannot reach {}, so the node advertises an address of its host: set node.advertise for another address or port",
                wildcard.ip()
            );
            self.conversion.skip(origin, "advertise", reason);
        }
    }

    fn imply_discovery(&mut self) {
        let seeds = self.conversion.settings.cluster.seeds.len();
        match (seeds, self.has("cluster.name")) {
            (0, false) => {}
            (0, true) => self.conversion.imply("cluster.discovery", "mcast"),
            (_, discovers) => {
                self.conversion.imply("cluster.discovery", "static");
                if discovers {
                    let reason = "a node has one strategy: it uses the seeds, not multicast";
                    self.conversion
                        .skip(Origin::Default, "discover", reason.into());
                }
            }
        }
        if seeds > 1 {
            let note = format!(
                "Serf needs one live address, but a new cluster is ready only once a majority of these {seeds} have met: remove those that are gone, or set cluster.expect to the number of nodes"
            );
            self.conversion.note(Origin::Default, SEEDS, note);
        }
    }

    /// Sets the name and address that Serf implies. In Serf, the node name defaults to the host
    /// name and is only a label. A node that binds a wildcard address advertises an address of its
    /// machine, whether or not the name resolves.
    fn imply_address(&mut self) {
        let is_named = self.is_given("node_name");
        if !is_named {
            // Written unexpanded, so that one file serves all hosts.
            let name = (format!("convoke@{HOSTNAME}").print(), Origin::Default);
            self.conversion.values.insert("node.name", name);
        }
        if !self.is_given("bind") && !self.is_given("interface") {
            self.conversion.imply("node.listen", "0.0.0.0");
        }
        let node = &self.conversion.settings.node;
        let is_label = matches!(node.name.host(), Host::Domain(domain) if domain != "localhost");
        let wildcard = node
            .listen
            .map(|it| it.ip())
            .filter(|ip| ip.is_unspecified());
        if let Some(wildcard) = wildcard
            && (is_label || !is_named)
            && !self.is_given("interface")
            && !self.is_given("advertise")
        {
            self.conversion
                .imply("node.interface", &format!("{wildcard}/0"));
        }
    }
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
        // Serf's name goes after the `@`. Before the `@`, a trailing number would shift the ports,
        // and dots would be refused.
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
