//! Warnings about keys that are set but have no effect, given the other settings.

use convoke_core::ALL_TO_ALL_MAX;
use convoke_core::config::QuorumRule;

use super::choice::{AddressType, Choice, Discovery, PortMapping, RecordType, SplitBrain};
use super::error::Problem;
use super::http::Listen;
use super::{Effective, Origin, Settings, differing};

/// A warning for each key that is set but unused. Keys that have their default value, or a value
/// derived from another key, get none.
pub(super) fn warnings(effective: &Effective) -> Vec<Problem> {
    let changed = differing(&effective.settings, &Settings::default());
    let warning = |path| {
        let message = format!("has no effect {}", reason(path, &effective.settings)?);
        Some(Problem::of_key(effective.origin(path), path, message))
    };
    let is_set = |path: &&str| !matches!(effective.origin(path), Origin::Follows(_));
    changed
        .into_iter()
        .filter(is_set)
        .filter_map(warning)
        .chain(lone_seed_without_autoheal(effective))
        .chain(unreachable_quorum_bound(effective))
        .collect()
}

/// Without autoheal no member dials a failed seed, so its wait for them has no effect.
fn lone_seed_without_autoheal(effective: &Effective) -> Option<Problem> {
    const PATH: &str = "cluster.autoheal";
    let message = "is off and there is one seed, so that seed forms a second cluster if it loses its \
                   data directory: list three seeds, or set cluster.founder = \"none\" once the \
                   cluster has formed";
    let settings = &effective.settings;
    let bootstrap = settings.bootstrap();
    let is_lone_seed = bootstrap.seeds().len() + bootstrap.hosts().len() == 1;
    (is_lone_seed && settings.cluster.voter && !settings.engine.autoheal)
        .then(|| Problem::of_key(effective.origin(PATH), PATH, message.to_owned()))
}

/// A cut-off node needs several probe intervals to notice the silence, and then tolerates a pause. A lower
/// bound holds only in a cluster that is small enough for the quorum check.
fn unreachable_quorum_bound(effective: &Effective) -> Option<Problem> {
    const PATH: &str = "detector.suspicion_max";
    const NOTICING_INTERVALS: u32 = 5;
    let engine = &effective.settings.engine;
    let bound = engine.quorum_overlap_max();
    let needed = engine.probe_interval * NOTICING_INTERVALS + engine.suspicion_min;
    (bound < needed && engine.quorum != QuorumRule::None).then(|| {
        let message = format!(
            "gives a quorum bound of {bound:?}, but among more than {ALL_TO_ALL_MAX} members a cut-off \
             node can keep quorum for about {needed:?}: raise it to {}ms, or probe more often with \
             detector.detect_within",
            needed.as_millis().div_ceil(2)
        );
        Problem::of_key(effective.origin(PATH), PATH, message)
    })
}

/// Why a key is unused, as text to append to "has no effect".
pub(super) fn reason(path: &str, settings: &Settings) -> Option<String> {
    let (node, cluster) = (&settings.node, &settings.cluster);
    let mut strategies = Discovery::WORDS.iter();
    let owner = strategies.find(|(word, _)| path.starts_with(&format!("cluster.{word}.")));
    if let Some((word, _)) = owner.filter(|(_, strategy)| *strategy != cluster.discovery) {
        return Some(format!(
            "with {} discovery: set cluster.discovery = \"{word}\" to use it",
            cluster.discovery
        ));
    }
    let reason = match path {
        "detector.goodbye_fanout" => "in this version: a leave is gossiped with detector.fanout",
        _ if path.starts_with("security.") => settings.security.unused(path)?,
        "node.dist_listen_min" | "node.dist_listen_max" | "node.epmd_embedded"
            if node.port_mapping != PortMapping::Epmd =>
        {
            "unless node.port_mapping is \"epmd\""
        }
        "cluster.discovery_interval" if cluster.discovery == Discovery::Manual => {
            "with manual discovery"
        }
        "cluster.stable_after" | "cluster.on_down" if cluster.split_brain == SplitBrain::Off => {
            "while cluster.split_brain is \"off\""
        }
        "cluster.quorum_tie"
            if settings.engine.quorum != QuorumRule::Majority
                && cluster.split_brain == SplitBrain::Off =>
        {
            "unless cluster.quorum is \"majority\""
        }
        _ if path.starts_with("http.")
            && path != "http.listen"
            && settings.http.listen == Some(Listen::Off) =>
        {
            "while http.listen is \"off\""
        }
        "dns.domain" | "dns.ttl" if settings.dns.listen == Listen::Off => {
            "while dns.listen is \"off\""
        }
        "cluster.dns.app" if cluster.dns.record_type == RecordType::Srv => "with SRV records",
        "cluster.k8s.suffix" if cluster.k8s.address_type == AddressType::Ip => {
            "while cluster.k8s.address_type is \"ip\""
        }
        _ => return None,
    };
    Some(reason.to_owned())
}
