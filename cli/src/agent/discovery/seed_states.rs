//! Reports whether each discovered seed is a member, and if not, why.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke::diagnose::{Check, Diagnosis};
use convoke::discovery::Discovery;
use convoke::{Node, View};
use convoke_discovery::Seed;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use crate::model::{SeedStanding, SeedState};

/// How long to wait for the seeds to become members. A join takes a few round trips.
const SETTLE_WAIT: Duration = Duration::from_secs(1);
/// How often the member list is checked during that wait.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Seeds that did not become members are diagnosed, up to this number.
const DIAGNOSED_MAX: usize = 32;
/// The timeout of each diagnosis. They run concurrently.
const DIAGNOSIS_LIMIT: Duration = Duration::from_secs(6);

/// The state of each seed, once all resolved seeds are members or [`SETTLE_WAIT`] has passed.
pub(super) async fn of(node: &Node, discovery: &Discovery, seeds: &[Seed]) -> Vec<SeedState> {
    let deadline = Instant::now() + SETTLE_WAIT;
    let mut states = loop {
        let (view, unresolved) = (node.view(), discovery.unresolved().into_iter().collect());
        let states: Vec<SeedState> = seeds
            .iter()
            .map(|seed| state(&view, &unresolved, seed))
            .collect();
        let waiting = states.iter().any(is_undecided);
        if !waiting || Instant::now() >= deadline {
            break states;
        }
        sleep(POLL_INTERVAL).await;
    };
    let undecided = states.iter().enumerate().filter(|(_, of)| is_undecided(of));
    let undecided: Vec<usize> = undecided.map(|(at, _)| at).take(DIAGNOSED_MAX).collect();
    let mut diagnoses = JoinSet::new();
    for at in undecided {
        let (node, discovery, seed) = (node.clone(), discovery.clone(), seeds[at].clone());
        let diagnose = async move {
            let peer = discovery.peers(&seed).await.ok()?.pop()?;
            Some(node.diagnose(&peer).await)
        };
        diagnoses.spawn(async move { (at, timeout(DIAGNOSIS_LIMIT, diagnose).await) });
    }
    while let Some(joined) = diagnoses.join_next().await {
        if let Ok((at, Ok(Some(diagnosis)))) = joined {
            (states[at].state, states[at].reason) = classify(&diagnosis);
        }
    }
    states
}

fn is_undecided(of: &SeedState) -> bool {
    of.state == SeedStanding::NotAMember
}

fn state(view: &View, unresolved: &BTreeMap<Seed, String>, seed: &Seed) -> SeedState {
    let mut running = view.members().filter(|member| member.state.is_running());
    let is_member = running.any(|member| seed.is(&member.name, member.address));
    let reason = unresolved.get(seed).cloned().filter(|_| !is_member);
    let state = match (is_member, &reason) {
        (true, _) => SeedStanding::Member,
        (false, Some(_)) => SeedStanding::Unresolvable,
        (false, None) => SeedStanding::NotAMember,
    };
    SeedState {
        seed: seed.to_string(),
        state,
        reason,
    }
}

/// The state of a seed that is not in the member list, from the first check that failed.
fn classify(diagnosis: &Diagnosis) -> (SeedStanding, Option<String>) {
    if diagnosis.is_myself {
        return (SeedStanding::Member, None);
    }
    match diagnosis
        .failure()
        .map(|(check, found)| (check, found.into()))
    {
        None => (SeedStanding::NotAMember, None),
        Some((Check::Name | Check::Port, found)) => (SeedStanding::Unresolvable, Some(found)),
        Some((Check::Udp, found)) => (SeedStanding::Silent, Some(found)),
        Some((Check::Rpc, found)) => (SeedStanding::NotAMember, Some(found)),
        Some((_, found)) => (SeedStanding::Refused, Some(found)),
    }
}
