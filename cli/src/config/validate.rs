//! Checks beyond parsing: ranges, and values that contradict or require each other.

use convoke::StartError;
use convoke::ports::instance_key;
use convoke_core::NodeName;
use convoke_core::config::QuorumRule;
use convoke_discovery::etcd::Server;
use convoke_discovery::k8s::K8sOptionsError;
use convoke_discovery::{DnsOptionsError, McastOptionsError};

use super::addresses::Address;
use super::choice::{Discovery, PortMapping, SplitBrain};
use super::error::Problem;
use super::key::Key;
use super::origin::Origin;
use super::settings::Etcd;
use super::value::{Parse, Setting, show_duration};
use super::{DISCOVERY, Effective, Settings};
use std::collections::BTreeSet;
use std::time::Duration;

/// Checks that a parsed value is within its key's range.
///
/// # Errors
/// A message that states the range.
pub(super) fn range(key: &Key, field: &dyn Setting) -> Result<(), String> {
    let (Some((least, most)), Some(value)) = (key.within, field.measure()) else {
        return Ok(());
    };
    if (least..=most).contains(&value) {
        return Ok(());
    }
    let shown = field.show().unwrap_or_default();
    let range = show_range((least, most), field);
    Err(format!("{shown} is out of range: expected {range}"))
}

/// Formats a key's range in the unit of its field.
pub(super) fn show_range((least, most): (u64, u64), field: &dyn Setting) -> String {
    let is_integer = field
        .show()
        .map_or(field.expects() == <u32 as Parse>::expects(), |shown| {
            shown.parse::<u64>().is_ok()
        });
    let print = |number: u64| match is_integer {
        true => number.to_string(),
        false => format!("{:?}", show_duration(Duration::from_millis(number))),
    };
    format!("{} to {}", print(least), print(most))
}

/// Finds contradictory and missing settings. Each value in `effective` is valid by itself.
pub(super) fn problems(effective: &Effective) -> Vec<Problem> {
    let mut found: Vec<_> = effective
        .settings
        .security
        .missing_files()
        .into_iter()
        .chain(effective.settings.http.missing_file())
        .chain(contradictions(&effective.settings))
        .chain(seeds(effective))
        .collect();
    // These checks overlap with those above, so run them only if they found nothing.
    if found.is_empty() {
        found.extend(unselected_source(effective).or_else(|| library(&effective.settings)));
    }
    found
        .into_iter()
        .map(|(key, message)| Problem {
            origin: effective.origin(key),
            key: Some(key.into()),
            message,
        })
        .collect()
}

/// A key and its error message.
type Finding = (&'static str, String);

fn contradictions(settings: &Settings) -> Vec<Finding> {
    let mut found = Vec::new();
    let engine = &settings.engine;
    let (policy, quorum) = (settings.cluster.split_brain, engine.quorum);
    if policy == SplitBrain::StaticQuorum && !matches!(quorum, QuorumRule::Static(_)) {
        let message = "\"static-quorum\" requires a quorum size: set cluster.quorum = \"static:<n>\", with n greater than half the planned cluster size";
        found.push(("cluster.split_brain", message.to_owned()));
    }
    let (stable_after, least) = (settings.cluster.stable_after, engine.suspicion_max);
    if policy != SplitBrain::Off && stable_after < least {
        let message = format!(
            "{:?} is less than detector.suspicion_max ({:?}), the time needed to detect every unreachable member: raise it to at least that value",
            show_duration(stable_after),
            show_duration(least)
        );
        found.push(("cluster.stable_after", message));
    }
    let orders = [
        (
            "detector.probe_timeout_min",
            engine.probe_timeout_min,
            "detector.probe_timeout_max",
            engine.probe_timeout_max,
        ),
        (
            "detector.probe_timeout_max",
            engine.probe_timeout_max,
            "detector.probe_interval",
            engine.probe_interval,
        ),
        (
            "detector.suspicion_min",
            engine.suspicion_min,
            "detector.suspicion_max",
            engine.suspicion_max,
        ),
        (
            "detector.silence_min",
            engine.silence_min,
            "detector.silence_max",
            engine.silence_max,
        ),
    ];
    for (low_key, low, high_key, high) in orders {
        if low > high {
            let (low, high) = (show_duration(low), show_duration(high));
            found.push((
                low_key,
                format!("{low} must not exceed {high_key}, which is {high}"),
            ));
        }
    }
    if settings.node.dist_listen_min > settings.node.dist_listen_max {
        found.push((
            "node.dist_listen_min",
            "must not exceed node.dist_listen_max".into(),
        ));
    }
    found.extend(expect(settings));
    found.extend(tags(settings).or_else(|| held_tags(settings)));
    found.extend(names(settings));
    match settings.cluster.discovery {
        Discovery::Etcd => found.extend(etcd(&settings.cluster.etcd)),
        Discovery::K8s => found.extend(k8s(settings)),
        Discovery::Exec if settings.cluster.exec.command.is_none() => {
            let message = "required by the exec strategy: set it to a program that prints seeds";
            found.push(("cluster.exec.command", message.into()));
        }
        _ => {}
    }
    found.extend(mcast(settings));
    found.extend(dns(settings));
    found
}

/// The check that a starting node applies, so that `config check` agrees with `start`.
fn library(settings: &Settings) -> Option<Finding> {
    let options = settings.options(settings.security.library(), None, None);
    Some(match options.validate().err()? {
        StartError::Config(error) => {
            let key = super::paths().find(|path| path.rsplit('.').next() == Some(error.field()));
            (key.unwrap_or("detector"), error.to_string())
        }
        error @ StartError::ClusterName => ("cluster.name", error.to_string()),
        error @ StartError::Tags(_) => ("node.tags", error.to_string()),
        error => ("kv", error.to_string()),
    })
}

fn expect(settings: &Settings) -> Option<Finding> {
    let (nodes, most) = (settings.cluster.expect?, settings.engine.members_max);
    let message = format!("{nodes} must not exceed detector.members_max, which is {most}");
    (nodes as usize > most).then_some(("cluster.expect", message))
}

/// Finds etcd settings that are incomplete or inconsistent.
fn etcd(etcd: &Etcd) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut refuse = |key, message: &str| found.push((key, message.to_owned()));
    let tls = etcd.server.iter().any(Server::is_tls);
    let has_files = [&etcd.cacertfile, &etcd.certfile, &etcd.keyfile]
        .into_iter()
        .any(Option::is_some);
    if etcd.server.is_empty() {
        refuse(
            "cluster.etcd.server",
            "the etcd strategy has no server: set at least one URL",
        );
    }
    if tls && etcd.cacertfile.is_none() {
        refuse(
            "cluster.etcd.server",
            "an https:// server needs cluster.etcd.ssl.cacertfile: set it to the CA certificate file (the system bundle is usually /etc/ssl/certs/ca-certificates.crt)",
        );
    }
    if !tls && has_files && !etcd.server.is_empty() {
        refuse(
            "cluster.etcd.server",
            "cluster.etcd.ssl is configured, but no server uses https://: change the URLs, or remove the TLS settings",
        );
    }
    if etcd.certfile.is_some() != etcd.keyfile.is_some() {
        refuse(
            "cluster.etcd.ssl.certfile",
            "cluster.etcd.ssl.certfile and keyfile must be set together",
        );
    }
    if etcd.username.is_some() != etcd.password.is_some() {
        refuse(
            "cluster.etcd.username",
            "cluster.etcd.username and password must be set together",
        );
    }
    found
}

/// Checks that the Kubernetes settings give valid names for the Service and the nodes.
fn k8s(settings: &Settings) -> Option<Finding> {
    let k8s = &settings.cluster.k8s;
    let app = "cluster.k8s.app_name";
    if let Err(error) = k8s.options().check() {
        let key = match error {
            K8sOptionsError::Service(_) => "cluster.k8s.service_name",
            K8sOptionsError::Namespace(_) => "cluster.k8s.namespace",
            K8sOptionsError::App(_) => app,
            K8sOptionsError::Suffix(_) => "cluster.k8s.suffix",
        };
        return Some((key, error.to_string()));
    }
    let by_rule = settings.node.port_mapping == PortMapping::Conventional;
    let named = format!("{}@127.0.0.1", k8s.app_name).parse::<NodeName>();
    let offset = named.ok().filter(|_| by_rule)?.port_offset();
    Some((app, offset.err()?.to_string()))
}

/// Rejects `--seed` with manual discovery, and static discovery without seeds.
fn seeds(effective: &Effective) -> Option<Finding> {
    let cluster = &effective.settings.cluster;
    let by_flag = effective.origin("cluster.static.seeds") == Origin::Flag("--seed".into());
    match cluster.discovery {
        Discovery::Manual if by_flag => Some((
            "cluster.discovery",
            "manual discovery does not use seeds: use static, or omit --seed".into(),
        )),
        Discovery::Static if cluster.seeds.is_empty() => Some((
            "cluster.static.seeds",
            "the static strategy has no seeds: set cluster.static.seeds to at least one node, such as [\"convoke1@10.0.0.1\"], or pass --seed NODE".into(),
        )),
        _ => None,
    }
}

/// Rejects a source of nodes if no strategy is set, because the node would not look there.
fn unselected_source(effective: &Effective) -> Option<Finding> {
    const SOURCES: [&str; 6] = [
        "cluster.mcast.addr",
        "cluster.dns.name",
        "cluster.etcd.server",
        "cluster.k8s.apiserver",
        "cluster.k8s.service_name",
        "cluster.exec.command",
    ];
    let is_set =
        |path: &&str| !matches!(effective.origin(path), Origin::Default | Origin::Follows(_));
    let path = (SOURCES.into_iter().find(is_set)).filter(|_| !is_set(&DISCOVERY))?;
    let strategy = path.split('.').nth(1)?;
    let others = effective.settings.cluster.discovery;
    let message = format!(
        "no strategy is set: set cluster.discovery = \"{strategy}\" to use this key, or \"{others}\" to ignore it"
    );
    Some((path, message))
}

fn tags(settings: &Settings) -> Option<Finding> {
    let mut keys = BTreeSet::new();
    let twice = settings.node.tags.iter().find(|tag| !keys.insert(&tag.key));
    if let Some(tag) = twice {
        let message = format!("duplicate tag {:?}: set each tag only once", tag.key);
        return Some(("node.tags", message));
    }
    let tags = settings.tags();
    let most = convoke_core::member::TAGS_BYTES_MAX;
    let message =
        format!("tags are too large: keys and values are limited to {most} bytes in total");
    (!convoke_core::member::tags_fit(&tags)).then_some(("node.tags", message))
}

/// Checks that the tags of all health checks can be held at once, together with `node.tags`.
fn held_tags(settings: &Settings) -> Option<Finding> {
    let mut all = settings.tags();
    let held = || settings.checks.0.iter().flat_map(|check| &check.tags);
    for check in &settings.checks.0 {
        for (key, value) in &check.tags {
            // Each of several ports under one key reserves a key of its own.
            let is_shared = held().any(|other| other.0 == key && other.1 != value)
                && held().all(|other| other.0 != key || instance_key(key, other.1).is_some());
            let own = instance_key(key, value).filter(|_| is_shared);
            let conflict = match all.insert(own.unwrap_or_else(|| key.clone()), value.clone()) {
                _ if settings.node.tags.iter().any(|it| it.key == *key) => "is also in node.tags",
                Some(other) if other != *value => "has two values in different checks",
                _ => continue,
            };
            let name = &check.name;
            let message = format!("the tag {key:?} of the check {name} {conflict}: keep one");
            return Some(("node.checks", message));
        }
    }
    let most = convoke_core::member::TAGS_BYTES_MAX;
    let message = format!("node.tags and the tags of all checks together exceed {most} bytes");
    (!convoke_core::member::tags_fit(&all)).then_some(("node.checks", message))
}

fn mcast(settings: &Settings) -> Option<Finding> {
    let error = settings.cluster.mcast.options().check().err()?;
    let key = match error {
        McastOptionsError::Group(_) => "cluster.mcast.addr",
        McastOptionsError::Ports => "cluster.mcast.ports",
        McastOptionsError::Link(_) | McastOptionsError::Family { .. } => "cluster.mcast.iface",
    };
    Some((key, error.to_string()))
}

fn dns(settings: &Settings) -> Option<Finding> {
    let cluster = &settings.cluster;
    let Some(options) = cluster.dns.options(&settings.node.name) else {
        let message = "required by the dns strategy: set it to the DNS name that lists the nodes, such as \"nodes.example.org\"";
        let asks = cluster.discovery == Discovery::Dns;
        return asks.then(|| ("cluster.dns.name", message.to_owned()));
    };
    let error = options.check().err()?;
    let key = match error {
        DnsOptionsError::Name { .. } => "cluster.dns.name",
        DnsOptionsError::App(_) => "cluster.dns.app",
    };
    Some((key, error.to_string()))
}

/// The node's name must give a valid port offset, unless both ports are explicit or epmd is used.
fn names(settings: &Settings) -> Option<Finding> {
    let node = &settings.node;
    let has_port = |address: Option<Address>| address.and_then(Address::socket).is_some();
    let explicit = has_port(node.listen) && has_port(node.rpc_listen)
        || node.port_mapping == PortMapping::Epmd;
    let error = node.name.port_offset().err().filter(|_| !explicit)?;
    Some(("node.name", error.to_string()))
}
