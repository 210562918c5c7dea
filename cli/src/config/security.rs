//! The `[security]` and `[limits]` tables.

use std::path::PathBuf;

use convoke::security::{self as library, Mode, NameBinding, PkiFiles, Secrets};

use super::choice::SecurityMode;
use super::key::{Key, key};
use super::value::{Parse, Raw};
use crate::host::paths::Places;

/// The settings hold only the paths of credential files, never a credential.
#[derive(Clone, Debug, Default)]
pub(crate) struct Security {
    pub(crate) mode: SecurityMode,
    pub(crate) accept_both: bool,
    pub(crate) secret_file: Option<PathBuf>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
    pub(crate) crl: Option<PathBuf>,
    pub(crate) name_bindings: Vec<NameBinding>,
    pub(crate) force_leave_by: Vec<NodePattern>,
}

pub(super) fn keys() -> Vec<Key> {
    vec![
        key("security.mode", |s| &mut s.security.mode, "How the node authenticates: secret (a certificate derived from the shared secret) or pki (a certificate from a CA)."),
        key("security.accept_both", |s| &mut s.security.accept_both, "Also accept peers that use the other mode, while a running cluster changes its mode. Requires both the secret file and the certificate files."),
        key("security.secret_file", |s| &mut s.security.secret_file, "File with the 256-bit secret shared by all nodes, in hexadecimal or base64. Further lines hold secrets that are only accepted. Generated with mode 0600 if it does not exist. Default: $XDG_CONFIG_HOME/convoke/secret, otherwise ~/.config/convoke/secret.")
            .example("\"/etc/convoke/secret\""),
        key("security.ca", |s| &mut s.security.ca, "PEM file with the trusted CA certificates. Required in pki mode.").example("\"ca.pem\""),
        key("security.cert", |s| &mut s.security.cert, "PEM file with the node certificate and any intermediates. It must have the subjectAltName URI:convoke://<node.name>, or match security.name_bindings. Required in pki mode.").example("\"node.pem\""),
        key("security.key", |s| &mut s.security.key, "PEM file with the node's unencrypted private key. Required in pki mode.").example("\"node.key\""),
        key("security.crl", |s| &mut s.security.crl, "PEM file with certificate revocation lists.").example("\"crl.pem\""),
        key("security.name_bindings", |s| &mut s.security.name_bindings, "SPIFFE IDs or DNS names that a certificate may have instead of the convoke:// URI, with {name} and {host} for the parts of the node name. A certificate can then take every node name that matches. Use the same list on all nodes."),
        key("security.force_leave_by", |s| &mut s.security.force_leave_by, "In pki mode, the nodes that may force-leave others. An empty list allows every member. Use the same list on all nodes."),
        key("limits.handshakes", |s| &mut s.limits.handshakes, "Inbound handshakes in progress on each port; more wait. From a quarter of this number, clients must first prove their address (QUIC Retry).").within(1, 65_536),
        key("limits.handshakes_per_source", |s| &mut s.limits.handshakes_per_source, "Handshakes in progress on each port from one IPv4 address or IPv6 /64; more are ignored until the client repeats them.").within(1, 65_536),
        key("limits.connections_per_source", |s| &mut s.limits.connections_per_source, "Open connections on each port from one IP address; more are closed. Raise it if more nodes than this share an address.").within(1, 1_000_000),
        key("limits.messages_per_peer", |s| &mut s.limits.messages_per_peer, "Messages per second on each port from one peer. Further gossip is dropped, and further requests are delayed.").within(100, 100_000_000),
    ]
}

impl Security {
    pub(crate) fn uses_secret(&self) -> bool {
        self.mode == SecurityMode::Secret || self.accept_both
    }

    pub(crate) fn uses_pki(&self) -> bool {
        self.mode == SecurityMode::Pki || self.accept_both
    }

    pub(crate) fn secret_path(&self) -> PathBuf {
        let default = || Places::of_process().secret_file();
        self.secret_file.clone().unwrap_or_else(default)
    }

    /// The settings for the library. They name the secret file, so that the node picks up changes to it.
    pub(crate) fn library(&self) -> library::Security {
        let files = || {
            Some(PkiFiles {
                crl: self.crl.clone(),
                ..PkiFiles::new(self.ca.as_ref()?, self.cert.as_ref()?, self.key.as_ref()?)
            })
        };
        library::Security {
            mode: match self.mode {
                SecurityMode::Secret => Mode::Secret,
                SecurityMode::Pki => Mode::Pki,
            },
            accept_both: self.accept_both,
            secrets: Secrets::File(self.secret_path()),
            pki: files(),
            force_leave_by: self.force_leave_by.iter().map(|it| it.0.clone()).collect(),
        }
    }

    /// If required certificate files are not configured, returns the key that requires them and an
    /// error message.
    pub(super) fn missing_files(&self) -> Option<(&'static str, String)> {
        let files = [
            ("security.ca", &self.ca),
            ("security.cert", &self.cert),
            ("security.key", &self.key),
        ];
        let unset = files.iter().filter(|(_, path)| path.is_none());
        let unset: Vec<_> = unset.map(|(key, _)| *key).collect();
        let key = match self.mode {
            SecurityMode::Pki => "security.mode",
            SecurityMode::Secret => "security.accept_both",
        };
        let message = format!(
            "pki needs certificate files: set {} (`convoke ca` creates them)",
            unset.join(", ")
        );
        (self.uses_pki() && !unset.is_empty()).then_some((key, message))
    }

    /// Why a key of this table is unused, as text to append to "has no effect".
    pub(super) fn unused(&self, path: &str) -> Option<&'static str> {
        match path.strip_prefix("security.")? {
            "ca" | "cert" | "key" | "crl" | "name_bindings" if !self.uses_pki() => {
                Some("unless security.mode is \"pki\" or security.accept_both is true")
            }
            "secret_file" if !self.uses_secret() => {
                Some("in pki mode, unless security.accept_both is true")
            }
            "force_leave_by" if self.mode != SecurityMode::Pki => {
                Some("unless security.mode is \"pki\": any holder of a secret can take any name")
            }
            _ => None,
        }
    }
}

impl Parse for NameBinding {
    fn expects() -> String {
        "a template such as \"spiffe://example.org/convoke/{host}\" or \"dns:{host}\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let binding = String::parse(raw)?.parse::<Self>();
        binding.map_err(|error| error.to_string())
    }

    fn print(&self) -> String {
        self.to_string().print()
    }
}

/// A whole node name, with the wildcards `*` and `?`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodePattern(String);

impl Parse for NodePattern {
    fn expects() -> String {
        "a node name with optional wildcards, such as \"ops*@*\"".into()
    }

    fn parse(raw: &Raw) -> Result<Self, String> {
        let text = String::parse(raw)?;
        if !text.contains(['*', '?']) {
            let name = text
                .parse::<convoke_core::NodeName>()
                .map_err(|_| String::new())?;
            return Ok(Self(name.to_string()));
        }
        let allowed = |c: char| c.is_ascii_alphanumeric() || "-_.:*?".contains(c);
        let (name, host) = text.split_once('@').ok_or_else(String::new)?;
        let is_valid = [name, host]
            .iter()
            .all(|part| !part.is_empty() && part.chars().all(allowed));
        // Hosts are compared in lower case, as node names are.
        is_valid
            .then(|| Self(format!("{name}@{}", host.to_ascii_lowercase())))
            .ok_or_else(String::new)
    }

    fn print(&self) -> String {
        self.0.print()
    }
}
