//! Finds from a host's files that its node would start under another name.
//!
//! A running agent reports a new host name itself, but it may be stopped, and
//! a name in `/etc/hostname` takes effect only at the next boot.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use convoke_core::{Host, NodeName};

use crate::agent::stored_state;
use crate::config::Effective;
use crate::text::target::HOSTNAME;

const BOOT_NAME_FILE: &str = "/etc/hostname";
/// The most entries beside the data directory that are examined.
const ENTRIES_MAX: usize = 4096;

/// `None` unless `node.name` contains [`HOSTNAME`], and a node has run here.
pub(super) fn warning(effective: &Effective, data_dir: &Path) -> Option<String> {
    let template = effective.name_template.as_deref()?;
    let name = effective.settings.node.name.clone();
    let (cause, former, next) = match has_state(data_dir) {
        true => (
            format!("{BOOT_NAME_FILE} has another host name, so after a reboot"),
            name,
            at_boot(template)?,
        ),
        false => (
            "with this host name,".into(),
            predecessor(&name, data_dir)?,
            name,
        ),
    };
    (former != next).then(|| {
        format!(
            "{cause} {former} would start again as {next}, without its vote, stored tags and \
             maintenance mark: restore the host name, or set node.name to \"{former}\""
        )
    })
}

fn has_state(data_dir: &Path) -> bool {
    data_dir.join("state.json").exists()
}

/// A host that is named `localhost` there takes its name from the network.
fn at_boot(template: &str) -> Option<NodeName> {
    let text = fs::read_to_string(BOOT_NAME_FILE).ok()?;
    let is_name =
        |it: &&str| !(it.is_empty() || it.starts_with('#') || it.starts_with("localhost"));
    let host = text.lines().map(str::trim).find(is_name)?;
    template.replace(HOSTNAME, host).parse().ok()
}

/// Of the nodes whose names differ from `name` only in the host, the one that ran last.
fn predecessor(name: &NodeName, data_dir: &Path) -> Option<NodeName> {
    let entries = fs::read_dir(data_dir.parent()?)
        .ok()?
        .flatten()
        .take(ENTRIES_MAX);
    let nodes = entries.filter_map(|entry| {
        let other: NodeName = entry.file_name().to_str()?.parse().ok()?;
        let written = entry
            .path()
            .join("state.json")
            .metadata()
            .ok()?
            .modified()
            .ok()?;
        // The node of a first try has the default host, and nothing to lose.
        let is_first_try = || {
            other.host() == Host::Ip(Ipv4Addr::LOCALHOST.into())
                && stored_state::is_blank(&entry.path())
        };
        (other.local_part() == name.local_part() && !is_first_try()).then_some((written, other))
    });
    nodes.max().map(|(_, other)| other)
}
