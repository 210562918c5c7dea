//! How messages name a setting: by its field for an application, and by its configuration key for
//! the agent.
//!
//! Messages are written with the keys. The choice holds for the whole process, because a message
//! such as a storage error reaches its reader by many paths: results, the log and status reports.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Each key of the agent, and the field that an application sets instead.
const FIELDS: &[(&str, &str)] = &[
    ("cluster.dns.server", "DnsOptions::server"),
    ("cluster.etcd.password", "Credentials::password"),
    ("cluster.etcd.prefix", "EtcdOptions::prefix"),
    ("cluster.etcd.server", "EtcdOptions::servers"),
    ("cluster.etcd.ssl.cacertfile", "TlsFiles::ca"),
    ("cluster.etcd.ssl.certfile", "ClientFiles::certificate"),
    ("cluster.etcd.ssl.keyfile", "ClientFiles::key"),
    ("cluster.etcd.username", "Credentials::user"),
    ("cluster.expect", "Bootstrap::Expect"),
    ("cluster.founder", "Options::bootstrap"),
    ("cluster.k8s.address_type", "K8sOptions::address_type"),
    ("cluster.k8s.apiserver", "K8sOptions::apiserver"),
    ("cluster.mcast.iface", "McastOptions::iface"),
    ("cluster.mcast.ports", "McastOptions::ports"),
    ("cluster.name", "Options::cluster_name"),
    ("cluster.quorum", "EngineConfig::quorum"),
    ("cluster.split_brain", "EngineConfig::split_brain"),
    ("cluster.voter", "Options::voter"),
    ("detector.crash_hints", "EngineConfig::crash_hints"),
    ("detector.members_max", "EngineConfig::members_max"),
    ("detector.suspicion_max", "EngineConfig::suspicion_max"),
    ("detector.tombstones_max", "EngineConfig::tombstones_max"),
    ("node.advertise", "Options::advertise"),
    ("node.data_dir", "Options::data_dir"),
    ("node.dist_listen_max", "Options::port_map"),
    ("node.interface", "Options::interface"),
    ("node.listen", "Options::listen"),
    ("node.name", "Options::name"),
    ("node.rpc_advertise_port", "Options::rpc_advertise_port"),
    ("node.rpc_listen", "Options::rpc_listen"),
    ("security.accept_both", "Security::accept_both"),
    ("security.ca", "PkiFiles::ca"),
    ("security.cert", "PkiFiles::cert"),
    ("security.crl", "PkiFiles::crl"),
    ("security.force_leave_by", "Security::force_leave_by"),
    ("security.key", "PkiFiles::key"),
    ("security.mode", "Security::mode"),
    ("security.name_bindings", "Options::name_bindings"),
];

static USES_KEYS: AtomicBool = AtomicBool::new(false);

/// Makes all later messages of this process name the agent's configuration keys.
pub fn use_agent_keys() {
    USES_KEYS.store(true, Relaxed);
}

/// The wording for the reader, where more than the name of a setting differs.
pub fn either<T>(for_agent: T, for_application: T) -> T {
    match USES_KEYS.load(Relaxed) {
        true => for_agent,
        false => for_application,
    }
}

/// A setting, given by its key. It is displayed by the name that the reader knows.
#[derive(Clone, Copy, Debug)]
pub struct Setting(pub &'static str);

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&renamed(&self.0))
    }
}

/// The message with the names that the reader knows. Only whole words are replaced, so a path or a
/// node name that contains a key stays as it is.
pub fn renamed(message: &impl fmt::Display) -> String {
    let message = message.to_string();
    if USES_KEYS.load(Relaxed) {
        return message;
    }
    let rename = |word: &str| {
        let bare = word.trim_matches([' ', '(', ')', ',', '.', ':', ';']);
        match FIELDS.iter().find(|(key, _)| *key == bare) {
            Some((key, field)) => word.replace(key, field),
            None => word.to_owned(),
        }
    };
    message.split_inclusive(' ').map(rename).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_keys_are_renamed() {
        assert_eq!(
            renamed(&"set node.listen, or node.name. The file (security.ca): none"),
            "set Options::listen, or Options::name. The file (PkiFiles::ca): none"
        );
        let foreign = "/etc/security.key a@node.name \"cluster.name\" node.listener";
        assert_eq!(renamed(&foreign), foreign);
    }
}
