//! Conditions of the node itself: its health, its phase, its credentials and its surroundings.

use convoke::Phase;
use convoke::security::ConcernKind;

use super::{Facts, Kind, UnusedDirectory, warnings};
use crate::model::conditions::Condition;
use crate::model::health::{Fault, Health};
use crate::model::holds::{CheckStatus, show_tags};
use crate::model::lifecycle::Lifecycle;
use crate::model::{DiscoveryState, Status};

/// The lateness from which timers count as late.
const LATENESS_HIGH_MS: u64 = 10;

pub(super) fn conditions(status: &Status, facts: &Facts) -> Vec<Condition> {
    let mut all = credentials(facts);
    all.extend(health(&status.health, facts));
    all.extend(phase(&status.lifecycle).filter(|_| !facts.are_keys_missing));
    all.extend((status.maintenance.iter()).map(|it| Kind::Maintenance.with(it.to_string())));
    // A service that is stopped for maintenance fails its check.
    all.extend(checks(&status.checks).filter(|_| status.maintenance.is_none()));
    all.extend(refused_holds(&facts.refused_holds));
    all.extend(facts.start_failure.iter().map(|it| start_failure(it)));
    all.extend(facts.next_name.iter().map(|it| renamed(status, it)));
    all.extend(pending_keys(facts));
    all.extend(panics(&facts.panics));
    all.extend(facts.discovery.iter().flat_map(discovery));
    all.extend(facts.epmd.iter().map(|it| Kind::EpmdUnregistered.of(it)));
    all.extend((facts.unused_directories.iter()).map(UnusedDirectory::condition));
    all.extend(facts.warnings.iter().map(warnings::condition));
    all
}

/// What could keep the node from returning after a stop, according to the conditions in its status.
pub(crate) fn restart_warnings(status: &Status) -> Vec<String> {
    let name = &status.local;
    let warning = |condition: &Condition| {
        let reason = &condition.message;
        match Kind::named(&condition.id)? {
            Kind::ReloadRefused => Some(format!("{name} would not start again: {reason}")),
            Kind::CredentialsNotReloading => {
                Some(format!("{name} may not rejoin after a restart: {reason}"))
            }
            Kind::HostRenamed => Some(format!("{reason}. {}", condition.remedy)),
            _ => None,
        }
    };
    status.conditions.iter().filter_map(warning).collect()
}

fn health(health: &Health, facts: &Facts) -> Vec<Condition> {
    let (late, dropped) = (health.timer_lateness_ms, health.log_lines_dropped);
    let condition = |kind: Kind, text: &str, fault: Option<&Fault>| {
        fault.map_or_else(|| kind.with(text), |fault| kind.of(fault))
    };
    let all = [
        (health.reason.as_ref())
            .map(|it| condition(Kind::EngineStalled, it, facts.engine.as_ref())),
        (health.storage.as_ref())
            .map(|it| condition(Kind::StorageFailing, it, facts.storage.as_ref())),
        (health.keys.as_ref()).map(|it| condition(Kind::KeysOutOfSync, it, facts.keys.as_ref())),
        facts.is_overloaded.then(|| {
            Kind::Overloaded.with(
                "replies are late or lost, or timers are late, so failure detection and gossip \
                 slow down",
            )
        }),
        (late >= LATENESS_HIGH_MS).then(|| {
            Kind::TimersLate.with(format!(
                "timers are {late} ms late on average, so frozen members are detected later"
            ))
        }),
        (facts.is_log_blocked && dropped > 0).then(|| {
            Kind::LogBlocked.with(format!(
                "dropped {dropped} log lines: stderr was blocked or not writable"
            ))
        }),
    ];
    all.into_iter().flatten().collect()
}

fn panics(places: &[String]) -> Option<Condition> {
    let message = format!("a task panicked at {}", places.join(", and at "));
    (!places.is_empty()).then(|| Kind::TaskPanicked.with(message))
}

/// The wait of a starting node is [`Kind::NoQuorum`] or [`Kind::NotReached`].
fn phase(lifecycle: &Lifecycle) -> Option<Condition> {
    let reason = lifecycle.reason.as_ref()?;
    let has_answer = lifecycle.keys_received > 0 || lifecycle.keys_expected.is_some();
    match lifecycle.phase.known()? {
        Phase::Synchronizing if has_answer => Some(Kind::Synchronizing.with(reason)),
        // This lasts only a moment, unless a port is blocked.
        Phase::Synchronizing => Some(Kind::Synchronizing.advising(
            "no member that may hold keys has answered on its RPC port",
            "Test the RPC ports with `convoke diagnose --all`, and open those that are blocked",
        )),
        Phase::Draining => Some(Kind::Stopping.with(reason)),
        _ => None,
    }
}

fn checks(checks: &[CheckStatus]) -> Option<Condition> {
    let is_ambiguous = |name: &str| checks.iter().filter(|it| it.name == name).count() > 1;
    let describe = |it: &CheckStatus| match is_ambiguous(&it.name) {
        true => format!("{} [{}] is {}", it.name, show_tags(&it.tags), it.state),
        false => format!("{} is {}", it.name, it.state),
    };
    let failing = Vec::from_iter(checks.iter().filter(|it| it.fails()).map(describe));
    (!failing.is_empty()).then(|| Kind::CheckFailing.with(failing.join(", ")))
}

fn refused_holds(refusals: &[String]) -> Option<Condition> {
    let (first, others) = refusals.split_first()?;
    Some(Condition {
        details: others.to_vec(),
        ..Kind::HoldRefused.with(format!("cannot hold {first}"))
    })
}

fn start_failure(errors: &str) -> Condition {
    let mut lines = errors.lines().map(str::to_owned);
    let first = Kind::ReloadRefused.with(lines.next().unwrap_or_default());
    Condition {
        details: lines.collect(),
        ..first
    }
}

fn renamed(status: &Status, next: &str) -> Condition {
    let name = &status.local;
    Kind::HostRenamed.with(format!(
        "the host name has changed, so {name} would start again as {next}"
    ))
}

fn pending_keys(facts: &Facts) -> Option<Condition> {
    let remedy = if facts.start_failure.is_some() {
        "See reload_refused first: the node would not start again"
    } else if facts.next_name.is_some() {
        "See host_renamed first: the node would start with another name"
    } else {
        Kind::RestartNeeded.remedy()
    };
    let keys = &facts.pending_keys;
    let message = format!("a reload cannot change {}", keys.join(", "));
    (!keys.is_empty()).then(|| Kind::RestartNeeded.advising(message, remedy))
}

fn discovery(state: &DiscoveryState) -> impl Iterator<Item = Condition> {
    let troubles = [
        ("the lookup", &state.failing),
        ("the registration of this node", &state.unregistered),
    ];
    troubles.into_iter().filter_map(|(what, trouble)| {
        let trouble = trouble.as_ref().filter(|_| state.enabled)?;
        Some(Kind::DiscoveryFailing.with(format!(
            "{what} ({}) has failed since {}: {}",
            state.strategy, trouble.since, trouble.reason
        )))
    })
}

fn credentials(facts: &Facts) -> Vec<Condition> {
    let concerns = facts.concerns.iter().map(|(kind, fault)| match kind {
        ConcernKind::ExpiringCertificate => Kind::CertificateExpiring.of(fault),
        ConcernKind::IneffectiveCrl => Kind::CrlIneffective.of(fault),
        ConcernKind::OutdatedCrl => Kind::CrlOutdated.of(fault),
        ConcernKind::UnusedBlock => Kind::PemBlockUnused.of(fault),
        _ => Kind::CertificateInvalid.of(fault),
    });
    let others = [
        (facts.credentials_error.as_ref()).map(|it| Kind::CredentialsNotReloading.with(it)),
        (facts.https_warning.as_ref()).map(|it| Kind::HttpsCertificateInvalid.of(it)),
        (facts.https_error.as_ref()).map(|it| Kind::HttpsNotReloading.with(it)),
    ];
    concerns.chain(others.into_iter().flatten()).collect()
}
