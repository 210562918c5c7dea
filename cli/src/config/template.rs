//! Prints the configuration: the commented template, and the effective values with their origins.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use super::addresses::Address;
use super::choice::PortMapping;
use super::detector::{DETECT_WITHIN, TOLERATE_PAUSE};
use super::key::{self, Key};
use super::settings::{Node, Settings};
use super::value::Parse;
use super::{Effective, is_reloadable};
use crate::host::paths::Places;

use convoke_core::name::{GOSSIP_PORT_BASE, RPC_PORT_BASE};
use convoke_core::{Host, NodeName};

const HEADER: &str = "\
# Convoke node configuration. Each commented-out setting shows its default, or an example if it
# has no fixed default. Environment variables override this file (node.name is CONVOKE_NODE_NAME;
# lists are comma-separated), and command-line flags override both.
";

/// The maximum width of a comment line.
const COLUMNS: usize = 96;

/// A configuration file with every key commented out.
pub(crate) fn template() -> String {
    let mut text = HEADER.to_owned();
    let mut defaults = Settings::default();
    let mut table = "";
    for key in key::all() {
        let (of, _) = key.split();
        if of != table {
            table = of;
            text += &format!("\n[{table}]\n");
        }
        entry(&mut text, key, &mut defaults);
    }
    text
}

fn entry(text: &mut String, key: &Key, defaults: &mut Settings) {
    let (table, name) = key.split();
    if !text.ends_with(&format!("\n[{table}]\n")) {
        text.push('\n');
    }
    for line in wrap(key.doc) {
        text.push_str("# ");
        text.push_str(&line);
        text.push('\n');
    }
    if is_reloadable(key.path) {
        text.push_str("# Reloaded on SIGHUP.\n");
    }
    let value = (key.field)(defaults)
        .show()
        .unwrap_or_else(|| key.example.to_owned());
    writeln!(text, "# {name} = {value}").expect("writing to a string cannot fail");
}

fn wrap(doc: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in doc.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS - 2 => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// A key of the effective configuration.
pub(crate) struct Shown {
    pub(crate) key: &'static str,
    /// As TOML, without credentials. For an unset key, it is the value that the node will compute, if any.
    pub(crate) value: Option<String>,
    pub(crate) origin: String,
}

/// Every key, in the order of the template.
pub(crate) fn shown(effective: &Effective, places: &Places) -> Vec<Shown> {
    let mut settings = effective.settings.clone();
    let of = |key: &Key| Shown {
        key: key.path,
        value: (key.field)(&mut settings)
            .show_redacted()
            .or_else(|| computed(key.path, &effective.settings, places)),
        origin: effective.origin(key.path).to_string(),
    };
    key::all().iter().map(of).collect()
}

/// One line per key, as `key = value  # origin`. A key without any value is commented out, so that the output
/// is valid TOML.
pub(crate) fn show(effective: &Effective, places: &Places) -> String {
    let line = |Shown { key, value, origin }| match value {
        Some(value) => (format!("{key} = {value}"), origin),
        None => (format!("# {key} (not set)"), origin),
    };
    let lines: Vec<_> = shown(effective, places).into_iter().map(line).collect();
    let width = lines
        .iter()
        .map(|(left, _)| left.chars().count())
        .max()
        .unwrap_or(0)
        .min(COLUMNS / 2);
    lines
        .iter()
        .fold(String::new(), |mut text, (left, origin)| {
            writeln!(text, "{left:width$}  # {origin}").expect("writing to a string cannot fail");
            text
        })
}

/// The value that the node computes for an unset key, as TOML. `None` if the key stays unset, or if
/// its value depends on the host's interfaces.
fn computed(path: &str, settings: &Settings, places: &Places) -> Option<String> {
    let node = &settings.node;
    let gossip_port = || match node.listen.and_then(Address::socket) {
        Some(address) => Some(address.port()),
        None if node.port_mapping == PortMapping::Epmd => {
            Some(node.dist_listen_min).filter(|port| *port == node.dist_listen_max)
        }
        None => conventional(&node.name, GOSSIP_PORT_BASE),
    };
    let bound = node.listen.map(Address::ip);
    match path {
        "node.data_dir" => Some(places.data_dir(&node.name).print()),
        "node.listen" => address(node, bound, gossip_port()?),
        "node.advertise" => address(
            node,
            bound.filter(|ip| !ip.is_unspecified()),
            gossip_port()?,
        ),
        "node.rpc_listen" => address(node, bound, conventional(&node.name, RPC_PORT_BASE)?),
        "cluster.dns.app" => Some(node.name.local_part().to_owned().print()),
        DETECT_WITHIN => Some(settings.engine.detect_within().print()),
        TOLERATE_PAUSE => Some(settings.engine.tolerate_pause().print()),
        "security.secret_file" => Some(places.secret_file().print()),
        _ => None,
    }
}

fn conventional(name: &NodeName, base: u16) -> Option<u16> {
    Some(base + name.port_offset().ok()?)
}

/// `ip`, or else the host in the node's name, with a port. A domain name stays unresolved, because
/// the node resolves it only when it starts.
fn address(node: &Node, ip: Option<IpAddr>, port: u16) -> Option<String> {
    let address = match (ip, node.name.host()) {
        (None, _) if node.interface.is_some() => return None,
        (Some(ip), _) | (None, Host::Ip(ip)) => SocketAddr::new(ip, port).to_string(),
        (None, Host::Domain(domain)) => format!("{domain}:{port}"),
    };
    Some(address.print())
}
