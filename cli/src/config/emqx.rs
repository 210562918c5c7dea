//! How the keys of EMQX 4 and 5 correspond to Convoke's.

use super::key::{self, Key};

/// The key with the same meaning, if there is one.
pub(super) fn equivalent(path: &str) -> Option<&'static Key> {
    match path {
        "cluster.discovery_strategy" => key::find("cluster.discovery"),
        "cluster.dns.type" => key::find("cluster.dns.record_type"),
        _ if !is_clustering(path) || advice(path).is_some() => None,
        _ => key::find(&path.replace(".ssl_options.", ".ssl.")),
    }
}

/// Whether a key is in EMQX's `node` or `cluster` section.
pub(super) fn is_clustering(path: &str) -> bool {
    path.starts_with("node.") || path.starts_with("cluster.")
}

/// What replaces a key that has no direct equivalent.
pub(super) fn advice(path: &str) -> Option<&'static str> {
    Some(match path {
        "node.cookie" => {
            "nodes share a secret file instead: create it with `convoke secret generate` and set security.secret_file"
        }
        "node.data_dir" => "Convoke needs a data directory of its own",
        "cluster.proto_dist" | "node.proto_dist" | "node.ssl_dist_optfile" => {
            "nodes always use QUIC with mutual TLS"
        }
        "node.dist_net_ticktime" => "tune failure detection with detector.detect_within",
        "node.dist_bind_address" | "node.dist_use_interface" => "set node.listen instead",
        "node.role" | "node.db_role" | "cluster.core_nodes" => {
            "all nodes have the same role: use node.tags to label them"
        }
        _ => return None,
    })
}
