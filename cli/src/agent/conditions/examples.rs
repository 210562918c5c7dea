//! A healthy node, and a cause for each kind of condition.

use std::time::Duration;

use convoke::security::ConcernKind;
use convoke::seeds::Target;
use convoke::{Hazard, Warning};
use convoke_core::NodeName;
use convoke_core::config::QuorumRule;
use convoke_core::voting::NoQuorum;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{Expected, Facts, Kind, UnusedDirectory};
use crate::model::Status;
use crate::model::health::Fault;
use crate::model::voting::{self, SeedFailure};

const SINCE: &str = "2026-01-01T00:00:00.000Z";

/// One of five members.
pub(crate) fn healthy() -> Status {
    parse(json!({
        "cluster": {
            "name": "prod", "id": "", "size": 5, "fingerprint": "", "quorum": true,
            "voting": {"epoch": 1, "voters": 5, "unreachable": [], "margin": 2, "seed_failures": []},
        },
        "local": "a@h", "running_nodes": [], "stopped_nodes": [], "members": [], "conditions": [],
        "health": {"engine": "running", "log_lines_dropped": 0, "timer_lateness_ms": 9},
        "lifecycle": {"phase": "ready", "keys_received": 0, "bytes_received": 0},
    }))
}

/// A node that differs from a healthy one by the cause of this condition alone.
pub(crate) fn cause(kind: Kind) -> (Status, Facts) {
    let (mut status, mut facts) = (healthy(), Facts::default());
    let health = &mut status.health;
    let voting = &mut status.cluster.voting;
    let mut hazard = |it| {
        status.cluster.hazards.push(voting::Hazard::of(&it));
        facts.hazards.push(it);
    };
    let mut concern = |kind, fault| facts.concerns.push((kind, fault));
    let phase = |phase, reason| {
        parse(json!({"phase": phase, "reason": reason, "keys_received": 0, "bytes_received": 0}))
    };
    let peer: NodeName = "c@h".parse().unwrap();
    match kind {
        Kind::EngineStalled => {
            health.engine = "panicked".into();
            health.reason = Some(facts.engine.insert(Fault::panicked()).to_string());
        }
        Kind::Downed => {
            let down = json!({"policy": "keep-oldest", "present": 2, "all": 5, "since": SINCE});
            status.cluster.down = parse(down);
        }
        Kind::NoQuorum => {
            (status.cluster.quorum, voting.margin) = (false, None);
            let wait = facts.wait.insert(NoQuorum::VotersUnreachable(vec![peer]));
            voting.reason = Some(wait.to_string());
        }
        Kind::Partition => {
            let cut =
                json!({"kind": "cut", "unreachable": ["c@h", "d@h"], "share": 0.4, "since": SINCE});
            status.cluster.partition = parse(cut);
        }
        Kind::StorageFailing => health.storage = Some("cannot write kv.log".into()),
        Kind::TaskPanicked => facts.panics.push("cli/src/agent/mod.rs:1:1".into()),
        Kind::CertificateInvalid => concern(
            ConcernKind::InvalidCertificate,
            Fault::new("it is revoked", "issue a new one"),
        ),
        Kind::CertificateExpiring => concern(
            ConcernKind::ExpiringCertificate,
            Fault::new("it expires in 3 days", "renew it"),
        ),
        Kind::CrlIneffective => concern(
            ConcernKind::IneffectiveCrl,
            Fault::observed("no known CA signed the CRL"),
        ),
        Kind::AddressUnreachable => {
            (facts.warnings).push(Warning::Address("eth0 no longer has 192.0.2.1".into()));
        }
        Kind::NotReached => {
            voting.reason = Some(facts.wait.insert(NoQuorum::JoinOnly).to_string());
            let (seed, reason) = ("c@h".into(), "c@h uses a <s>different</s> secret".into());
            voting.seed_failures.push(SeedFailure {
                seed,
                reason,
                cause: "other_secret".into(),
            });
        }
        Kind::Withdrawn => hazard(Hazard::Withdrawn),
        Kind::NoMargin => {
            (status.cluster.size, voting.voters, voting.margin) = (2, 2, Some(0));
            facts.absent.push(peer);
        }
        Kind::MembersMissing => facts.expected = Expected::Stated(6),
        Kind::StillVoting => {
            facts.workers = 1;
            facts.still_voting.push(peer);
        }
        Kind::MembersFailed => status.stopped_nodes.push(peer),
        Kind::MembersUnready => facts.unready.push(peer),
        Kind::LinksBlocked => facts.blocked_peers.push(peer),
        Kind::ReloadRefused => {
            facts.start_failure = Some("convoke.toml:3:1: intervall: unknown key".into());
        }
        Kind::HostRenamed => facts.next_name = Some("a@h.example.com".into()),
        Kind::RestartNeeded => facts.pending_keys.push("dns.ttl"),
        Kind::ForeignSeed => hazard(Hazard::ForeignSeed(peer)),
        Kind::NameInUse => hazard(Hazard::NameInUse("192.0.2.1:4370".parse().unwrap())),
        Kind::RulesDiffer => hazard(Hazard::RulesDiffer(peer)),
        // Only the engine can construct this hazard.
        Kind::StaticQuorum => hazard(Hazard::StaticQuorum { least: 2 }),
        Kind::KeysOutOfSync => {
            let fault = facts
                .keys
                .insert(Fault::of_stale_keys(Duration::from_secs(30)));
            health.keys = Some(fault.to_string());
        }
        Kind::Overloaded => facts.is_overloaded = true,
        Kind::TimersLate => health.timer_lateness_ms = 10,
        Kind::DiscoveryFailing => {
            let failing = json!({"reason": "no such name", "since": SINCE});
            facts.discovery =
                parse(json!({"strategy": "dns", "enabled": true, "failing": failing}));
        }
        Kind::EpmdUnregistered => facts.epmd = Some(Fault::of_epmd("connection refused")),
        Kind::CheckFailing => {
            let check = |name, state| json!({"name": name, "state": state, "since": SINCE, "output": "", "tags": {}, "falls": 0});
            let checks = [
                ("a", "passing"),
                ("b", "starting"),
                ("c", "failing"),
                ("d", "damped"),
            ];
            status.checks = parse(
                checks
                    .iter()
                    .map(|(name, state)| check(*name, *state))
                    .collect(),
            );
        }
        Kind::HoldRefused => {
            (facts.refused_holds).push("[role=web]: the tag role has another holder".into());
        }
        Kind::CredentialsNotReloading => {
            facts.credentials_error = Some("the secret file is empty".into());
        }
        Kind::CrlOutdated => concern(
            ConcernKind::OutdatedCrl,
            Fault::observed("the CRL is past its next update"),
        ),
        Kind::HttpsCertificateInvalid => {
            facts.https_warning = Some(Fault::new("it expired", "renew it"));
        }
        Kind::HttpsNotReloading => facts.https_error = Some("http.key: no key".into()),
        Kind::LogBlocked => (facts.is_log_blocked, health.log_lines_dropped) = (true, 7),
        Kind::UnusedDataDirectory => {
            let (name, path) = (peer, "/var/lib/convoke/c@h".into());
            facts.unused_directories.push(UnusedDirectory {
                name,
                path,
                cluster: Some("prod".into()),
                local: status.local.clone(),
            });
        }
        Kind::DamagedFile => facts.warnings.push(Warning::DamagedFile {
            copy: "/var/lib/convoke/kv.log.damaged".into(),
            message: "kv.log was empty and was renamed to kv.log.damaged".into(),
        }),
        Kind::TagsLeftOut => {
            (facts.warnings).push(Warning::TagsLeftOut("the tag build is left out".into()));
        }
        Kind::InstanceTagsLeftOut => {
            let message = "the node's other tags leave no room for http_port[web]";
            (facts.warnings).push(Warning::InstanceTagsLeftOut(message.into()));
        }
        Kind::StartupWarning => {
            (facts.warnings).push(Warning::UntilRestart("port 5370 is in use".into()));
        }
        Kind::Maintenance => {
            status.maintenance = parse(json!({"reason": "new disk", "since": SINCE}));
        }
        Kind::MembersInMaintenance => {
            facts.in_maintenance.insert(peer.id());
            facts
                .stopped_in_maintenance
                .push((peer, "new switch".into()));
        }
        Kind::Synchronizing => {
            status.lifecycle = phase("synchronizing", "fetching the cluster's keys");
            status.lifecycle.keys_received = 1;
        }
        Kind::Stopping => status.lifecycle = phase("draining", "the node is stopping"),
        Kind::PemBlockUnused => concern(
            ConcernKind::UnusedBlock,
            Fault::observed("the second key has no effect"),
        ),
    }
    (status, facts)
}

type Change<'a> = &'a dyn Fn(&mut Status, &mut Facts);

/// Each kind's cause, and the further causes that change a remedy.
pub(crate) fn all_causes() -> Vec<(Status, Facts)> {
    let names = Vec::from_iter(["c@h", "d@h"].map(|it| it.parse::<NodeName>().unwrap()));
    let address = "[fd00::1]:4370".parse().unwrap();
    let waits = [
        NoQuorum::Seeds(Vec::new()),
        NoQuorum::Seeds(vec![address]),
        NoQuorum::JoinOnly,
        NoQuorum::NoVoterSet,
        NoQuorum::VotersUnreachable(names.clone()),
        NoQuorum::Unconfirmed(Vec::new()),
        NoQuorum::Unconfirmed(names.clone()),
        NoQuorum::Unanswered(names.clone()),
        NoQuorum::TooFewMembers,
        NoQuorum::Overloaded,
        NoQuorum::OnlySeed,
        NoQuorum::Removed,
    ];
    let waiting = waits.iter().map(|wait| {
        let (mut status, mut facts) = cause(Kind::NoQuorum);
        status.cluster.voting.reason = Some(wait.to_string());
        facts.wait = Some(wait.clone());
        (status, facts)
    });
    let causes = || Kind::all().map(cause).chain(waiting.clone());
    let changes: [Change<'_>; 9] = [
        &|_, _| {},
        &|_, facts| facts.hazards.push(Hazard::ForeignSeed(names[0].clone())),
        &|_, facts| facts.unresolved_seeds.push("node3".into()),
        &|_, facts| {
            let failing = json!({"reason": "no response", "since": "2027-01-01T00:00:00Z"});
            let state =
                json!({"strategy": "dns", "source": "h", "enabled": true, "failing": failing});
            facts.discovery = parse(state);
        },
        &|_, facts| facts.mismatched_seeds.push(address),
        &|_, facts| facts.is_autoheal_off = true,
        &|_, facts| facts.quorum_rule = Some(QuorumRule::Static(3)),
        &|status, facts| {
            status.stopped_nodes.clone_from(&names);
            facts.discovery = parse(json!({"strategy": "static", "enabled": true}));
        },
        &|_, facts| {
            (facts.expected, facts.absent) = (Expected::Seeds(3), names.clone());
            facts.missing_seeds = vec![Target::Peer(names[0].clone().into())];
        },
    ];
    let changed = changes.iter().flat_map(|change| {
        causes().map(move |(mut status, mut facts)| {
            change(&mut status, &mut facts);
            (status, facts)
        })
    });
    changed.collect()
}

fn parse<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}
