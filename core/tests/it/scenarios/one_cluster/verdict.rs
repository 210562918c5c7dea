//! Whether a history has ended well, or in one of the cases that need an operator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use convoke_core::output::Keys;
use convoke_core::voting::{Bootstrap, NoQuorum};
use convoke_core::{Hazard, Instant, KnownPeer, NodeName};

use super::super::s;
use super::fleet::{Cluster, Fleet};

/// A cluster that is this old may bind before its nodes have moved.
const NEARLY_BOUND: Duration = s(30);

/// Why a history needs an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exception {
    /// A listed host stays silent.
    SilentHost,
    /// New nodes saw no running member, and had bound or written when they met one.
    BoundFirst,
    /// A quorum of the voters is gone for good.
    QuorumGone,
    /// New nodes formed a cluster, and what remains of the old one has no quorum.
    FormedFirst,
    /// An erased node has written, and the old side needs it for quorum.
    ErasedVoterWrote,
}

/// What only an observer of all hosts knows.
#[derive(Debug, Default)]
pub(super) struct Record {
    /// When each cluster formed.
    formed: BTreeMap<Cluster, Instant>,
    /// Whether the last fault has ended.
    pub(super) is_quiet: bool,
    /// The pairs of clusters that have since met, and must become one.
    must_merge: BTreeSet<[Cluster; 2]>,
    /// The hosts that were ready after the last step.
    ready: BTreeSet<usize>,
    /// The hosts that were ready, have changed their cluster, and have not been ready since.
    have_moved: BTreeSet<usize>,
    /// Whether the operator has acted.
    is_operated: bool,
    violation: Option<&'static str>,
}

type Verdict<T> = Result<T, &'static str>;

/// Waits for one ready cluster, and applies the remedies that the nodes name. Returns the first exception.
pub(super) fn judge(fleet: &mut Fleet) -> Verdict<Option<Exception>> {
    fleet.record.is_quiet = true;
    let mut first = None;
    for _ in 0..4 {
        let is_whole = settle(fleet);
        if let Some(violation) = fleet.record.violation {
            return Err(violation);
        }
        if is_whole {
            return Ok(first);
        }
        let exception = operate(fleet)?;
        fleet.log(format!("the operator has acted on {exception:?}"));
        fleet.record.is_operated = true;
        first = first.or(Some(exception));
    }
    Err("the remedies do not work")
}

/// The limit has room for the retry of a failed pass, and for twelve passes that omit a seed.
fn settle(fleet: &mut Fleet) -> bool {
    let end = fleet.world.now + s(150) + fleet.plan.interval * 17;
    while !fleet.is_whole() && fleet.world.now < end {
        fleet.step();
    }
    fleet.is_whole()
}

fn operate(fleet: &mut Fleet) -> Verdict<Exception> {
    let clusters = fleet.clusters();
    let misses_voters = |&host: &usize| {
        let status = fleet.engine(host).quorum_status();
        matches!(status.reason(), Some(NoQuorum::VotersUnreachable(_)))
    };
    let waiting: Vec<_> = fleet.running().into_iter().filter(misses_voters).collect();
    match clusters.len() {
        0 if !waiting.is_empty() => remove_voters(fleet, &waiting),
        0 => unlist_silent_host(fleet),
        1 => remove_voters(fleet, clusters.first_key_value().unwrap().1),
        _ => join_one_side(fleet, &clusters),
    }
}

fn unlist_silent_host(fleet: &mut Fleet) -> Verdict<Exception> {
    let lost = fleet.lost.ok_or("no cluster forms")?;
    let awaited = NoQuorum::Seeds(vec![fleet.world.nodes[lost].address]);
    let names_it = |host| fleet.engine(host).quorum_status().reason() == Some(&awaited);
    if !fleet.running().into_iter().any(names_it) {
        return Err("no node names the silent host");
    }
    fleet.unlist(lost);
    Ok(Exception::SilentHost)
}

/// Runs `force-leave --without-quorum` on the voters that a node calls unreachable.
fn remove_voters(fleet: &mut Fleet, side: &[usize]) -> Verdict<Exception> {
    let is_voter = |&&host: &&usize| fleet.world.nodes[host].voter;
    let host = *side.iter().find(is_voter).unwrap_or(&side[0]);
    let status = fleet.engine(host).quorum_status();
    let Some(NoQuorum::VotersUnreachable(names) | NoQuorum::Unconfirmed(names)) = status.reason()
    else {
        return Err("a node stays out of the only cluster");
    };
    let is_elsewhere = |other: usize| fleet.cluster(other).is_some() && !side.contains(&other);
    let runs = |name: &NodeName| {
        let mut hosts = fleet.running().into_iter();
        hosts.any(|other| fleet.world.nodes[other].name == *name && !is_elsewhere(other))
    };
    if names.is_empty() || names.iter().any(runs) {
        return Err("the cluster waits for a voter that runs");
    }
    let has_seat = |host: usize| {
        status
            .voters()
            .any(|it| *it == fleet.world.nodes[host].name)
    };
    let is_stranded = |&host: &usize| fleet.record.have_moved.contains(&host) && !has_seat(host);
    if side.iter().any(is_stranded) {
        return Err("a node has left a working cluster for a dead end");
    }
    for name in names {
        _ = fleet.world.remove_without_quorum(host, name);
    }
    Ok(Exception::QuorumGone)
}

/// Runs `cluster join` on each node outside the cluster that the operator keeps.
fn join_one_side(
    fleet: &mut Fleet,
    clusters: &BTreeMap<Cluster, Vec<usize>>,
) -> Verdict<Exception> {
    let are_apart = |pair: &[Cluster; 2]| pair.iter().all(|it| clusters.contains_key(it));
    if fleet.record.must_merge.iter().any(are_apart) {
        return Err("a node with nothing to lose stays out");
    }
    for _ in 0..30 {
        let is_foreign = |it: &Hazard| matches!(it, Hazard::ForeignSeed(_));
        let reports = |host| fleet.engine(host).hazards().iter().any(is_foreign);
        if !fleet.running().into_iter().any(reports) {
            return Err("a split is silent");
        }
        fleet.run_for(fleet.plan.interval / 10);
    }
    let mut sides: Vec<_> = clusters.iter().collect();
    sides.sort_by_key(|(cluster, _)| fleet.record.formed.get(cluster));
    let kept = sides.iter().position(|(_, side)| fleet.works(side));
    let exception = match kept.map(|kept| (kept, sides[kept].0)) {
        None => return remove_voters(fleet, sides[0].1),
        Some((0, _)) => Exception::BoundFirst,
        Some((_, Cluster::Singleton(host))) if fleet.hosts[*host].disk.has_keys => {
            Exception::ErasedVoterWrote
        }
        Some(_) => Exception::FormedFirst,
    };
    fleet.record.is_operated = true;
    let kept = sides[kept.unwrap()].1;
    for host in fleet.running() {
        if !fleet.lists(host, kept[0]) {
            // One that is already on its way is busy.
            _ = fleet.world.join(host, kept[0]);
            fleet.step();
        }
    }
    Ok(exception)
}

/// The observer.
impl Fleet {
    /// Whether these nodes have quorum, and a voter among them.
    fn works(&self, side: &[usize]) -> bool {
        (side.iter()).any(|&host| self.is_ready(host) && self.world.nodes[host].voter)
    }

    /// A cluster forms only on the evidence of one of its nodes.
    pub(super) fn note_cluster(&mut self, host: usize) {
        let Some(cluster) = self.cluster(host) else {
            return;
        };
        let before = self.hosts[host].disk.cluster.replace(cluster);
        let is_singleton = matches!(cluster, Cluster::Singleton(_));
        if before == Some(cluster) || (!is_singleton && self.record.formed.contains_key(&cluster)) {
            return;
        }
        self.log(format!("n{host} forms {cluster:?}"));
        self.record.formed.insert(cluster, self.world.now);
        let may_form = |other: usize| {
            let is_free = !self.engine(other).membership().discovery
                || self.world.nodes[other].bootstrap == Bootstrap::Expect(1)
                || self.hosts[other].disk.cluster == Some(Cluster::Singleton(other))
                    && other != host;
            self.lists(host, other) && (is_free || self.hosts[other].passes.has_evidence())
        };
        if before.is_none() && !self.running().into_iter().any(may_form) {
            self.fail(host, "a cluster forms without evidence");
        }
    }

    /// A node's keys give way only to those of a cluster that has quorum, and are never discarded.
    pub(super) fn note_move(&mut self, host: usize, keys: Keys) {
        if self.record.is_operated {
            return;
        }
        let was_ready = |host: usize| self.record.ready.contains(&host);
        let works = |other: usize| {
            other != host && self.lists(host, other) && (was_ready(other) || self.is_ready(other))
        };
        let is_lost = keys == Keys::Replaced || !self.running().into_iter().any(works);
        if self.hosts[host].disk.has_keys && is_lost && self.engine(host).size() > 1 {
            self.fail(host, "a node loses its keys");
        }
        if self.record.ready.contains(&host) {
            self.record.have_moved.insert(host);
        }
    }

    pub(super) fn note_readiness(&mut self) {
        let ready = self.running().into_iter().filter(|&it| self.is_ready(it));
        self.record.ready = ready.collect();
        let Record {
            ready, have_moved, ..
        } = &mut self.record;
        have_moved.retain(|host| !ready.contains(host));
    }

    fn fail(&mut self, host: usize, violation: &'static str) {
        self.log(format!("n{host}: {violation}"));
        self.record.violation = Some(violation);
    }

    /// The discovery of `host` names `seed`. If they are in two clusters, the younger must follow a working
    /// older one, unless it has bound.
    pub(super) fn note_contact(&mut self, host: usize, seed: usize) {
        if !self.record.is_quiet || !self.world.nodes[seed].is_running() {
            return;
        }
        let (Some(ours), Some(theirs)) = (self.cluster(host), self.cluster(seed)) else {
            return;
        };
        let mut pair = [ours, theirs];
        pair.sort_by_key(|it| self.record.formed.get(it));
        let [older, younger] = pair;
        if older == younger {
            return;
        }
        let clusters = self.clusters();
        let disks = || {
            clusters[&younger]
                .iter()
                .map(|&host| &self.hosts[host].disk)
        };
        let formed = self.record.formed.get(&younger);
        let is_old = formed.is_none_or(|&at| self.world.now - at >= NEARLY_BOUND);
        let is_bound = disks().any(|it| it.has_led)
            || matches!(younger, Cluster::Voted(_)) && (is_old || disks().any(|it| it.has_keys));
        // Keys hold a singleton against a caller, unless it has looked for that cluster while it ran.
        let is_known = |it: &KnownPeer| it.name == self.world.nodes[seed].name;
        let was_running = |&it: &usize| self.hosts[it].started < self.hosts[seed].started;
        let has_missed = self.engine(seed).membership().discovery
            && self.engine(host).known_peers().iter().any(is_known)
            && formed > Some(&self.hosts[seed].started)
            && clusters[&older].iter().any(was_running);
        let is_held = theirs == younger && self.hosts[seed].disk.has_keys && !has_missed;
        let must_follow = !is_bound && !is_held && self.works(&clusters[&older]);
        if must_follow && self.record.must_merge.insert(pair) {
            self.log(format!("n{host} lists n{seed}, so {younger:?} must follow"));
        }
    }
}
