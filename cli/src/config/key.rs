//! The table of configuration keys, each with its name, field, range and description. The file, the
//! environment, `--set`, `config show`, `config default` and all errors use this one table, so they
//! always agree on the keys.

use std::sync::LazyLock;

use super::settings::Settings;
use super::value::Setting;

/// The list of tags.
pub(super) const TAGS: &str = "node.tags";
/// A file may also set each tag as a key with this prefix.
pub(super) const TAG_PREFIX: &str = "node.tags.";

/// The table of health checks.
pub(super) const CHECKS: &str = "node.checks";
/// A file sets the fields of each check as keys with this prefix.
pub(super) const CHECK_PREFIX: &str = "node.checks.";

pub(crate) struct Key {
    /// The dotted name, such as `cluster.static.seeds`.
    pub(crate) path: &'static str,
    /// Description shown in the template and the reference page.
    pub(crate) doc: &'static str,
    /// The TOML value that the template shows if the key has no default.
    pub(crate) example: &'static str,
    /// The inclusive range, in the unit of [`super::value::Parse::measure`].
    pub(crate) within: Option<(u64, u64)>,
    /// Selects the field that the key sets.
    pub(crate) field: fn(&mut Settings) -> &mut dyn Setting,
}

impl Key {
    /// The environment variable: `node.name` is `CONVOKE_NODE_NAME`.
    pub(crate) fn variable(&self) -> String {
        format!("CONVOKE_{}", self.path.replace('.', "_").to_uppercase())
    }

    /// The table and the name within it.
    pub(crate) fn split(&self) -> (&'static str, &'static str) {
        self.path
            .rsplit_once('.')
            .expect("every key lies in a table: the list is tested")
    }

    /// Whether the value is a list or a table.
    pub(super) fn is_list(&self) -> bool {
        let default = (self.field)(&mut Settings::default()).show();
        default.is_some_and(|toml| toml.starts_with(['[', '{']))
    }

    /// Sets the example, for a key without a default.
    pub(super) const fn example(self, example: &'static str) -> Self {
        Self { example, ..self }
    }

    /// Sets the inclusive range.
    pub(super) const fn within(self, least: u64, most: u64) -> Self {
        Self {
            within: Some((least, most)),
            ..self
        }
    }
}

/// A key without a range or an example.
pub(super) const fn key(
    path: &'static str,
    field: fn(&mut Settings) -> &mut dyn Setting,
    doc: &'static str,
) -> Key {
    Key {
        path,
        doc,
        example: "",
        within: None,
        field,
    }
}

/// Every key, in the order of the template.
pub(crate) fn all() -> &'static [Key] {
    static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
        let groups = [
            node(),
            cluster(),
            strategies(),
            super::security::keys(),
            super::http::keys(),
            super::dns::keys(),
            super::services::keys(),
            log(),
            super::detector::keys(),
        ];
        groups.into_iter().flatten().collect()
    });
    &KEYS
}

/// Finds a key by its dotted name.
pub(crate) fn find(path: &str) -> Option<&'static Key> {
    all().iter().find(|key| key.path == path)
}

/// Whether a running node applies a change to this key on SIGHUP.
pub(crate) fn is_reloadable(path: &str) -> bool {
    [
        "log.level",
        "cluster.autoclean",
        "cluster.expect",
        "cluster.founder",
        "cluster.static.seeds",
        TAGS,
        CHECKS,
    ]
    .contains(&path)
        || path.starts_with("handlers.")
        || (path.starts_with("security.") && path != "security.name_bindings")
}

const SECOND: u64 = 1000;
pub(super) const DAY: u64 = 86_400 * SECOND;

fn node() -> Vec<Key> {
    vec![
        key("node.name", |s| &mut s.node.name, "Unique node name, as name@host; a bare name uses 127.0.0.1. In the host, {hostname} stands for the name of this machine. A number at the end of the name part is the port offset: convoke2 uses ports 4372 and 5372. Cannot be changed for an existing data directory."),
        key("node.data_dir", |s| &mut s.node.data_dir, "Directory for persistent cluster state. Default: $XDG_STATE_HOME/convoke/<node.name> if that variable is set, otherwise /var/lib/convoke/<node.name> for root and ~/.local/state/convoke/<node.name> for other users.")
            .example("\"/var/lib/convoke/convoke@127.0.0.1\""),
        key("node.listen", |s| &mut s.node.listen, "UDP bind address for gossip. \"::\" serves IPv4 and IPv6. Default address: that of node.interface, otherwise of the host in node.name. Default port: 4370 + offset; in epmd mode, the first free port from dist_listen_min to dist_listen_max.").example("\"0.0.0.0:4370\""),
        key("node.interface", |s| &mut s.node.interface, "Selects the address to bind and advertise, by interface name or network (CIDR), instead of the host in node.name. 0.0.0.0/0 selects the address on the default route.")
            .example("\"10.0.0.0/8\""),
        key("node.advertise", |s| &mut s.node.advertise, "Gossip address advertised to other nodes; without a port, the bound port is used. Set it when they cannot reach the bind address (containers, NAT).")
            .example("\"203.0.113.7:4370\""),
        key("node.rpc_listen", |s| &mut s.node.rpc_listen, "UDP bind address for RPC between nodes. Default: the gossip IP address, port 5370 + offset, or any free port if that one is in use.")
            .example("\"0.0.0.0:5370\""),
        key("node.rpc_advertise_port", |s| &mut s.node.rpc_advertise_port, "RPC port advertised to other nodes, if a NAT or port mapping changes it. Default: the bound port.")
            .example("15370").within(1, 65_535),
        key("node.address_timeout", |s| &mut s.node.address_timeout, "How long a starting node waits for its host name to resolve or its interface to get an address. It then exits with code 75.")
            .within(0, DAY),
        key("node.drain_timeout", |s| &mut s.services.drain_timeout, "How long a graceful stop may take to hand writes and events to a member, and to finish calls, queries and handlers. Allow the service manager 15 s more.")
            .within(0, 3_600_000),
        key("node.tags", |s| &mut s.node.tags, "Metadata gossiped to every member, as \"key=value\" strings with unique keys, or as a table. Limited to 512 bytes, counting key, value and 2 for each tag."),
        key(CHECKS, |s| &mut s.checks, "Health checks, each a table such as node.checks.web that holds its tags while it passes. A check has one of http (a URL), tcp (host:port) and command, and optionally tags, interval (2s), timeout (2s), passes (2), failures (3) and, for http, ca_file, server_name and headers. In a variable, write an inline TOML table."),
        key("node.port_mapping", |s| &mut s.node.port_mapping, "How peers find the gossip port: conventional (4370 + offset) or epmd (registered with the host's Erlang port mapper on TCP 4369, or $ERL_EPMD_PORT). Setting WITH_EPMD=1 also selects epmd."),
        key("node.dist_listen_min", |s| &mut s.node.dist_listen_min, "First gossip port to try in epmd mode.").within(1, 65_535),
        key("node.dist_listen_max", |s| &mut s.node.dist_listen_max, "Last gossip port to try in epmd mode.").within(1, 65_535),
        key("node.epmd_embedded", |s| &mut s.node.epmd_embedded, "In epmd mode, run a built-in epmd if the host has none. It listens on all addresses, or on loopback and $ERL_EPMD_ADDRESS if that is set."),
    ]
}

fn cluster() -> Vec<Key> {
    vec![
        key(
            "cluster.name",
            |s| &mut s.cluster.name,
            "Cluster name. Nodes with a different name cannot join, and both sides log the refusal.",
        ),
        key(
            "cluster.discovery",
            |s| &mut s.cluster.discovery,
            "Strategy for finding nodes to join: manual, static, mcast, dns, etcd, k8s or exec. If it is unset, seeds imply static.",
        ),
        key(
            "cluster.discovery_interval",
            |s| &mut s.cluster.discovery_interval,
            "Interval between discovery lookups.",
        )
        .within(100, DAY),
        key(
            "cluster.autoheal",
            |s| &mut s.engine.autoheal,
            "Keep contacting failed members and previously known addresses, so that the cluster merges again after a partition.",
        ),
        key(
            "cluster.autoclean",
            |s| &mut s.cluster.autoclean,
            "Time after which a failed or left member is reaped from the member list; \"never\" disables reaping, and lets failed voters keep their seats. Only a side with quorum reaps failed members. Use the same value on all nodes.",
        )
        .within(SECOND, 365 * DAY),
        key(
            "cluster.expect",
            |s| &mut s.cluster.expect,
            "Intended cluster size. A new node has no quorum until it joins a member that has quorum, or meets a majority of this many nodes, itself included. If unset, static discovery waits for a majority of the seeds and other strategies for one other node. Afterwards, failed voters keep their seats down to this number, and fewer members cause a warning.",
        )
        .example("3")
        .within(1, 1_000_000),
        key(
            "cluster.founder",
            |s| &mut s.cluster.founder,
            "Which node may form a new cluster. The others only join one, even if they reach none of its members. Name one node, or set \"none\" on nodes that are added to a running cluster, such as those of an autoscaling group.",
        ),
        key(
            "cluster.voter",
            |s| &mut s.cluster.voter,
            "Whether this node may become a voter. Set false on workers that come and go, so that their loss costs no quorum. Such a node does not count towards cluster.expect, and with discovery forms no cluster.",
        ),
        key(
            "cluster.quorum",
            |s| &mut s.engine.quorum,
            "When the node has quorum, which it needs to write keys, send events, name owners and remove members: majority (more than half of the voters are reachable; the voter set follows the member list, but changes only with the consent of a quorum), static:<n> (at least n members are reachable) or none (always).",
        ),
        key(
            "cluster.quorum_tie",
            |s| &mut s.engine.quorum_tie,
            "Which side of an even split of the voters has majority quorum: none (neither) or oldest (the side with the oldest voter). Use the same value on all nodes.",
        ),
        key(
            "cluster.split_brain",
            |s| &mut s.cluster.split_brain,
            "Which side of a partition stays up: off (all sides), keep-majority, static-quorum (size taken from cluster.quorum), keep-oldest or down-all. Nodes on the other sides mark themselves down. A crashed member counts as unreachable, like one behind a partition. Use the same value on all nodes.",
        ),
        key(
            "cluster.stable_after",
            |s| &mut s.cluster.stable_after,
            "How long a node must be on the losing side before split_brain downs it. Must be at least detector.suspicion_max unless split_brain is off.",
        )
        .within(SECOND, DAY),
        key(
            "cluster.on_down",
            |s| &mut s.cluster.on_down,
            "What a node does when split_brain downs it: stay (report down, and recover when the partition heals) or exit (with code 79).",
        ),
        key(
            "cluster.static.seeds",
            |s| &mut s.cluster.seeds,
            "Nodes to join, by node name, host or host:port. They imply static discovery, unless cluster.discovery is set. One reachable seed is enough to join a cluster that has quorum. A new cluster has quorum once a majority of the seeds have met, unless cluster.expect is set.",
        )
        .example("[\"convoke1@10.0.0.1\", \"convoke2@10.0.0.2\"]"),
    ]
}

fn strategies() -> Vec<Key> {
    vec![
        key(
            "cluster.mcast.addr",
            |s| &mut s.cluster.mcast.addr,
            "Multicast group for mcast discovery, IPv4 (239.0.0.0/8) or IPv6 (ff00::/8). Use the same group and ports on all nodes.",
        ),
        key("cluster.mcast.ports", |s| &mut s.cluster.mcast.ports, "UDP ports of the group. A node queries all of them and listens on the first that no other program uses. Nodes on one host share a port."),
        key("cluster.mcast.iface", |s| &mut s.cluster.mcast.iface, "Network interface for multicast, by address, name or index. With \"0.0.0.0\", the interface of the gossip address is used."),
        key("cluster.mcast.ttl", |s| &mut s.cluster.mcast.ttl, "TTL (hop limit) of multicast queries; 0 keeps them on this host.").within(0, 255),
        key("cluster.mcast.loop", |s| &mut s.cluster.mcast.r#loop, "Deliver this node's queries to other nodes on the same host (multicast loopback)."),
        key(
            "cluster.dns.name",
            |s| &mut s.cluster.dns.name,
            "DNS name whose records list the nodes; required for dns discovery. The system search domains apply unless the name ends in a dot or cluster.dns.server is set.",
        )
        .example("\"nodes.example.org\""),
        key("cluster.dns.app", |s| &mut s.cluster.dns.app, "Name part (before the @) shared by all nodes: a record for 10.0.0.7 becomes the node <app>@10.0.0.7. Not used with SRV records. Default: the name part of node.name.").example("\"convoke\""),
        key(
            "cluster.dns.record_type",
            |s| &mut s.cluster.dns.record_type,
            "Record type to query: a, aaaa or srv. SRV records supply the port; for the others it comes from node.port_mapping.",
        ),
        key("cluster.dns.server", |s| &mut s.cluster.dns.server, "DNS server to query, on port 53 unless specified. Default: the system resolver (/etc/hosts, /etc/resolv.conf).").example("\"10.0.0.53:53\""),
        key("cluster.etcd.server", |s| &mut s.cluster.etcd.server, "etcd v3 endpoints for etcd discovery, as http:// or https:// URLs. The node fails over between them."),
        key("cluster.etcd.prefix", |s| &mut s.cluster.etcd.prefix, "Key prefix. Nodes register under <prefix>/<cluster.name>/nodes/<node.name>."),
        key("cluster.etcd.node_ttl", |s| &mut s.cluster.etcd.node_ttl, "TTL of the registration lease, in whole seconds: how long a crashed node stays listed in etcd.").within(SECOND, DAY),
        key("cluster.etcd.username", |s| &mut s.cluster.etcd.username, "User for etcd authentication, with read and write access to <prefix>/<cluster.name>/nodes/. Requires password. Both are sent in clear text unless the endpoint uses HTTPS.")
            .example("\"convoke\""),
        key("cluster.etcd.password", |s| &mut s.cluster.etcd.password, "Password for etcd authentication. Hidden in the output of convoke config show.").example("\"…\""),
        key("cluster.etcd.ssl.cacertfile", |s| &mut s.cluster.etcd.cacertfile, "PEM file with the CA certificates that verify etcd; required for HTTPS endpoints. All three TLS files are re-read for every connection.")
            .example("\"ca.pem\""),
        key("cluster.etcd.ssl.certfile", |s| &mut s.cluster.etcd.certfile, "PEM file with the client certificate, if etcd requires one. Requires keyfile.").example("\"client.pem\""),
        key("cluster.etcd.ssl.keyfile", |s| &mut s.cluster.etcd.keyfile, "PEM file with the private key for certfile.").example("\"client.key\""),
        key("cluster.k8s.apiserver", |s| &mut s.cluster.k8s.apiserver, "Kubernetes API server for k8s discovery. Default: the in-cluster configuration, otherwise the kubeconfig.")
            .example("\"https://kubernetes.default.svc:443\""),
        key("cluster.k8s.service_name", |s| &mut s.cluster.k8s.service_name, "Service that selects the cluster's pods. The node lists and watches its EndpointSlices."),
        key("cluster.k8s.namespace", |s| &mut s.cluster.k8s.namespace, "Namespace of the Service. Default: the pod's namespace, otherwise the one in the kubeconfig.").example("\"default\""),
        key("cluster.k8s.address_type", |s| &mut s.cluster.k8s.address_type, "Form of the discovered node names: ip for <app_name>@10.1.2.3, dns for <app_name>@10-1-2-3.<namespace>.<suffix>, or hostname for <app_name>@<hostname>.<service_name>.<namespace>.<suffix>."),
        key("cluster.k8s.app_name", |s| &mut s.cluster.k8s.app_name, "Name part (before the @) shared by all nodes. It also determines their port offset."),
        key("cluster.k8s.suffix", |s| &mut s.cluster.k8s.suffix, "Domain suffix of the node names, typically pod.cluster.local for address_type dns and svc.cluster.local for hostname. If empty, the host is just the pod's IP address or hostname, respectively."),
        key("cluster.exec.command", |s| &mut s.cluster.exec.command, "Program that prints seeds, with its arguments; required for exec discovery. It is split into words with shell quoting, but no shell runs it.")
            .example("\"/usr/local/bin/list-seeds --env prod\""),
        key("cluster.exec.port", |s| &mut s.cluster.exec.port, "Gossip port for the addresses that are printed without one.").within(1, 65_535),
        key("cluster.exec.timeout", |s| &mut s.cluster.exec.timeout, "Time after which the program and its child processes are killed.").within(10, 600 * SECOND),
    ]
}

fn log() -> Vec<Key> {
    vec![
        key(
            "log.level",
            |s| &mut s.log.level,
            "Log level: off, error, warn, info, debug or trace. Accepts per-module levels, as in \"info,quinn=debug\".",
        ),
        key(
            "log.format",
            |s| &mut s.log.format,
            "Log format: text or json.",
        ),
    ]
}
