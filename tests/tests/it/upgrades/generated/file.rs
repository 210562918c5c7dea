//! Draws configuration files. Their words and ports come from short lists, so that they often meet.

use std::collections::BTreeMap;
use std::fmt;

use fastrand::Rng;
use toml::{Table, Value};

use super::limits::RANGES;

const HOSTS: [&str; 5] = [
    "127.0.0.1",
    "127.0.0.2",
    "[::1]",
    "localhost",
    "A.localhost.",
];
const IPS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "[::1]"];
const PORTS: [u16; 7] = [1, 4370, 5370, 8080, 8600, 18_083, 65_535];
const NAMES: [&str; 5] = ["convoke", "convoke7", "web-12", "_", "DB999"];
const SERVICES: [&str; 6] = ["web", "api", "admin", "canary", "db", "cache"];
/// Among them are keys of the forms that the node itself adds.
const NODE_TAGS: [&str; 8] = [
    "zone=eu-1",
    "rack=",
    "site=Zürich",
    "query=a=b",
    "a.b=1",
    "ssh_port=22",
    "ssh_port.2222=2222",
    "http_port[old]=80+81",
];

/// Settings that are wrong, or that may contradict others.
const RISKS: [(&str, &str); 18] = [
    ("node.name", "a b@127.0.0.1"),
    ("node.name", "web1000@127.0.0.1"),
    ("node.tags", "zone=a,zone=b"),
    ("node.tags", "web=on"),
    ("node.tags", "http_port=80"),
    ("node.listen", "localhost"),
    ("node.advertise", "0.0.0.0"),
    ("node.checks.odd.tags", "a=1"),
    ("node.checks.web.tcp", "127.0.0.1"),
    ("node.checks.web.tags", "http_port=none"),
    ("node.checks.web.server_name", "shop.localhost"),
    ("node.address_timeout", "1,800s"),
    ("cluster.discovery", "static"),
    ("cluster.split_brain", "static-quorum"),
    ("cluster.static.seeds", "a@127.0.0.256"),
    ("cluster.static.seeds", "127.0.0.1:0"),
    ("http.listen", "127.0.0.1:"),
    ("dns.domain", "a..b"),
];

/// The settings of a file, by dotted key.
#[derive(Clone, Default)]
pub(super) struct File(BTreeMap<String, Value>);

/// How the tags of a file's checks relate to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Services {
    /// There is no check.
    None,
    /// Each check has its own tags and its own `NAME_port` key.
    Separate,
    /// The checks differ only in the values of their `NAME_port` keys.
    Replicas,
    /// The checks share `NAME_port` keys, and each has tags of its own.
    SharingPorts,
    /// Each check has any of these forms, or lacks ports or other tags.
    Mixed,
}

impl Services {
    pub(super) const ALL: [Self; 5] = [
        Self::None,
        Self::Separate,
        Self::Replicas,
        Self::SharingPorts,
        Self::Mixed,
    ];
}

impl File {
    /// A file that is refused about as often as it is accepted.
    pub(super) fn draw(rng: &mut Rng) -> Self {
        let mut file = Self::draw_plausible(rng);
        if rng.bool() {
            let (key, value) = pick(rng, &RISKS);
            file.set(key, value);
        }
        if rng.u8(..4) == 0 {
            file = file.padded(rng.usize(..400));
        }
        file
    }

    /// A file that is refused only if its settings happen to collide.
    pub(super) fn draw_plausible(rng: &mut Rng) -> Self {
        let services = pick(rng, &Services::ALL);
        Self::draw_with(rng, services)
    }

    pub(super) fn draw_with(rng: &mut Rng, services: Services) -> Self {
        let mut file = Self::default();
        file.set_sometimes(rng, "node.name", node_name);
        file.set_sometimes(rng, "node.tags", |rng| {
            let tags = NODE_TAGS.iter().filter(|_| rng.u8(..3) == 0);
            let tags: Vec<_> = tags.map(ToString::to_string).collect();
            spell_tags(rng, tags)
        });
        if services != Services::None {
            for (name, index) in SERVICES[..rng.usize(2..=5)].iter().zip(0..) {
                file.add_check(rng, name);
                let tags = check_tags(rng, services, name, index);
                file.set(&format!("node.checks.{name}.tags"), spell_tags(rng, tags));
            }
        }
        file.add_listeners(rng);
        file.add_cluster(rng);
        for _ in 0..rng.usize(..3) {
            let range = pick(rng, &RANGES);
            file.set(range.key, range.spell(rng.i64(range.least..=range.most)));
        }
        file
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.0.insert(key.to_owned(), value.into());
    }

    /// Removes the keys that start with `prefix`.
    pub(super) fn remove(&mut self, prefix: &str) {
        self.0.retain(|key, _| !key.starts_with(prefix));
    }

    /// The same file with one more tag, whose value has this many bytes. The tag is that of the last
    /// check, or else of the node.
    pub(super) fn padded(&self, bytes: usize) -> Self {
        let mut keys = self.0.keys();
        let key = keys.rfind(|key| key.starts_with("node.checks.") && key.ends_with(".tags"));
        let key = key.map_or("node.tags", String::as_str);
        let (mut file, value) = (self.clone(), "x".repeat(bytes));
        let tags = file.0.entry(key.to_owned());
        match tags.or_insert(Value::Array(Vec::new())) {
            Value::Array(list) => list.push(format!("pad={value}").into()),
            Value::Table(table) => drop(table.insert("pad".into(), value.into())),
            Value::String(text) => *text += &format!(",pad={value}"),
            other => unreachable!("tags are never written as {other}"),
        }
        file
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let settings = self.0.iter();
        settings.map(|(key, it)| format!("{key} = {it}")).collect()
    }

    fn set_sometimes<T: Into<Value>>(
        &mut self,
        rng: &mut Rng,
        key: &str,
        value: impl FnOnce(&mut Rng) -> T,
    ) {
        if rng.bool() {
            self.set(key, value(rng));
        }
    }

    fn add_check(&mut self, rng: &mut Rng, name: &str) {
        let key = |field| format!("node.checks.{name}.{field}");
        let address = format!("{}:{}", pick(rng, &HOSTS), pick(rng, &PORTS));
        match rng.u8(..3) {
            0 => self.set(&key("tcp"), address),
            1 => self.set(&key("command"), pick(rng, &["true", "test -e 'a b'"])),
            _ => {
                let scheme = pick(rng, &["http", "https"]);
                self.set(&key("http"), format!("{scheme}://{address}/health?a=1"));
                self.set_sometimes(rng, &key("server_name"), |_| "shop.localhost");
                self.set_sometimes(rng, &key("headers"), |_| vec!["Accept: a/b, c/d"]);
            }
        }
        for field in ["interval", "timeout"] {
            let times = ["50ms", "1.5s", "1m 30s", "1h"];
            self.set_sometimes(rng, &key(field), |rng| pick(rng, &times));
        }
        for field in ["passes", "failures"] {
            self.set_sometimes(rng, &key(field), |rng| rng.i64(1..=100));
        }
    }

    fn add_listeners(&mut self, rng: &mut Rng) {
        for key in ["node.listen", "node.rpc_listen", "node.advertise"] {
            self.set_sometimes(rng, key, address);
        }
        for key in ["http.listen", "dns.listen"] {
            self.set_sometimes(rng, key, |rng| match rng.u8(..4) {
                0 => pick(rng, &["off", "localhost", "localhost:0"]).to_owned(),
                _ => address(rng),
            });
        }
        let domains = ["convoke", "Prod.Internal."];
        self.set_sometimes(rng, "dns.domain", |rng| pick(rng, &domains));
        let mappings = ["conventional", "epmd"];
        self.set_sometimes(rng, "node.port_mapping", |rng| pick(rng, &mappings));
    }

    fn add_cluster(&mut self, rng: &mut Rng) {
        if rng.bool() {
            let seeds: Vec<_> = (0..rng.usize(1..=5)).map(|_| seed(rng)).collect();
            self.set("cluster.static.seeds", spell_list(rng, seeds));
            self.set_sometimes(rng, "cluster.discovery", |_| "static");
        }
        self.set_sometimes(rng, "cluster.founder", |rng| match rng.u8(..3) {
            0 => node_name(rng),
            _ => pick(rng, &["any", "none"]).to_owned(),
        });
        for (key, choices) in [
            ("cluster.name", ["shop", "eu 1", "Zürich"]),
            ("cluster.quorum", ["majority", "static:2", "None"]),
            ("cluster.split_brain", ["off", "keep-majority", "down-all"]),
            ("detector.profile", ["local", "lan", "wan"]),
        ] {
            self.set_sometimes(rng, key, |rng| pick(rng, &choices));
        }
    }
}

impl fmt::Display for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines().join("\n"))
    }
}

fn check_tags(rng: &mut Rng, services: Services, name: &str, index: u16) -> Vec<String> {
    let port = 8080 + index;
    let own = [format!("{name}=on"), format!("{name}_version=2.14.1")];
    let shared = [
        format!("http_port={port}"),
        format!("metrics_port={}", port + 1000),
    ];
    let (own, shared) = (&own[..rng.usize(1..=2)], &shared[..rng.usize(1..=2)]);
    match services {
        Services::None => Vec::new(),
        Services::Separate => [own, &[format!("{name}_port={port}")]].concat(),
        Services::Replicas => [shared, &["role=web".into()]].concat(),
        Services::SharingPorts => [own, shared].concat(),
        Services::Mixed => match rng.u8(..6) {
            0 => own.to_vec(),
            1 => shared.to_vec(),
            2 => [own, &["http_port=8080".into()]].concat(),
            3 => [own, &[format!("HTTP_port.{port}={port}")]].concat(),
            _ => {
                let services = pick(rng, &Services::ALL);
                check_tags(rng, services, name, index)
            }
        },
    }
}

/// Writes `key=value` strings as a table, or in a form of a list.
fn spell_tags(rng: &mut Rng, tags: Vec<String>) -> Value {
    if rng.u8(..3) != 0 {
        return spell_list(rng, tags);
    }
    let pairs = tags.iter().filter_map(|tag| tag.split_once('='));
    let table: Table = pairs.map(|(key, it)| (key.into(), it.into())).collect();
    table.into()
}

/// Writes an array, or one string with commas.
fn spell_list(rng: &mut Rng, items: Vec<String>) -> Value {
    if rng.u8(..4) == 0 {
        items.join(", ").into()
    } else {
        items.into()
    }
}

fn node_name(rng: &mut Rng) -> String {
    format!("{}@{}", pick(rng, &NAMES), pick(rng, &HOSTS))
}

fn address(rng: &mut Rng) -> String {
    let ip = pick(rng, &IPS);
    if rng.bool() {
        format!("{ip}:{}", pick(rng, &PORTS))
    } else {
        ip.to_owned()
    }
}

fn seed(rng: &mut Rng) -> String {
    match rng.u8(..3) {
        0 => node_name(rng),
        1 => address(rng),
        _ => format!("{}:{}", pick(rng, &HOSTS), pick(rng, &PORTS)),
    }
}

fn pick<T: Copy>(rng: &mut Rng, items: &[T]) -> T {
    items[rng.usize(..items.len())]
}
