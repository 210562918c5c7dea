//! The application on each node. It writes, reads, looks up and campaigns from the node's first moment, and checks
//! each answer against the facts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use convoke::elections::{LEASE_DEFAULT, Leadership, Loss};
use convoke::engine::Identity;
use convoke::services::Entry;
use convoke::testing::Host;
use convoke::{NoQuorum, Node, Phase, ServiceError, View};
use fastrand::Rng;
use tokio::time::{Instant, sleep, timeout};

use super::facts::{Facts, Grantor, Shared};
use super::findings::Promise;
use super::history::{Rule, Step, on};
use super::ledger::{Outcome, Value};
use super::subscriber;
use crate::common::{ms, secs};

/// All clients overwrite and delete these keys. Each other key is written once, so nothing hides its loss.
const SHARED_KEYS: [&str; 3] = ["a", "b", "c"];
/// How long two nodes must have reached each other before a write may count on their connection.
const LINKED_FOR: Duration = secs(5);
/// After this long without quorum, a restarted node may give the values that it has stored.
const OLD_VALUES_AFTER: Duration = secs(10);

#[derive(Clone)]
pub(super) struct Client {
    machine: usize,
    facts: Shared,
    rng: Rng,
}

/// The shared keys on one other node.
pub(super) struct Replica {
    cluster: Option<Identity>,
    is_ready: bool,
    has_quorum: bool,
    values: Vec<Value>,
}

impl Client {
    pub(super) fn new(machine: usize, facts: Shared, rng: Rng) -> Self {
        Self {
            machine,
            facts,
            rng,
        }
    }

    /// `before` is what the other nodes had just before this one started.
    pub(super) fn spawn(mut self, host: &Host, node: &Node, before: Option<Vec<Replica>>) {
        let setup = self.facts.lock().setup;
        host.spawn(self.fork().read_at_start(node.clone(), before));
        host.spawn(self.fork().keep_reading(node.clone()));
        host.spawn(self.fork().check_views(node.clone()));
        host.spawn(subscriber::follow(node.clone(), self.facts.clone()));
        if setup.has_writers {
            host.spawn(self.fork().keep_writing(node.clone()));
        }
        if setup.has_candidates {
            host.spawn(self.fork().keep_campaigning(node.clone()));
        }
    }

    fn fork(&mut self) -> Self {
        Self::new(self.machine, self.facts.clone(), self.rng.fork())
    }

    /// Waits so long that a cluster of any size sees about one such request in `period`.
    async fn pace(&mut self, period: Duration) {
        let size = self.facts.lock().setup.size() as f64;
        sleep(period.mul_f64(2.0 * size * self.rng.f64()) + ms(1)).await;
    }

    async fn keep_writing(mut self, node: Node) {
        while takes_work(&node) {
            if !self.facts.lock().is_quiet {
                self.write(&node).await;
            }
            self.pace(secs(1)).await;
        }
    }

    pub(super) async fn write(&mut self, node: &Node) {
        let (key, is_deletion) = {
            let facts = self.facts.lock();
            let shared = self.rng.choice(SHARED_KEYS).unwrap().to_owned();
            let count = facts.ledger.keys().len();
            match self.rng.u8(..10) {
                0..4 => (shared, false),
                4 => (shared, true),
                5 if count > 0 => (
                    facts
                        .ledger
                        .keys()
                        .nth(self.rng.usize(..count))
                        .unwrap()
                        .clone(),
                    true,
                ),
                _ => (format!("k{count}"), false),
            }
        };
        let needs_quorum = self.rng.u8(..16) > 0;
        let _ = self.write_key(node, &key, is_deletion, needs_quorum).await;
    }

    pub(super) async fn write_key(
        &self,
        node: &Node,
        key: &str,
        is_deletion: bool,
        needs_quorum: bool,
    ) -> Result<(), ServiceError> {
        let began = Instant::now();
        let before = node.view();
        let number = self
            .facts
            .lock()
            .ledger
            .begin(key, self.machine, is_deletion);
        let kv = if needs_quorum {
            node.kv()
        } else {
            node.kv().without_quorum()
        };
        let result = if is_deletion {
            kv.delete(key).await
        } else {
            kv.put(key, number.to_string()).await.map(|()| true)
        };

        let after = node.view();
        let mut facts = self.facts.lock();
        let has_peer = after.size() > 1 && (before.size() > 1 || !before.quorum());
        let has_copy = needs_quorum && has_peer && facts.setup.rule == Rule::Majority;
        let outcome = match &result {
            Ok(true) if has_copy => Outcome::OnTwoDisks,
            Ok(true) => Outcome::OnOneDisk,
            Err(ServiceError::NotReplicated(_)) if !is_deletion => Outcome::OnOneDisk,
            Ok(false)
            | Err(
                ServiceError::NotReplicated(_)
                | ServiceError::NotDurable(_)
                | ServiceError::Interrupted
                | ServiceError::Stopped,
            ) => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        // A write that spans a move belongs to no cluster for sure.
        let has_moved = before.identity().is_some() && before.identity() != after.identity()
            || before.cluster_id() != after.cluster_id();
        let cluster = after.identity().filter(|_| !has_moved);
        facts.ledger.end(key, number, outcome, cluster);
        facts.ledger.has_acknowledged |= result.is_ok();
        let verb = if is_deletion { "deletes" } else { "writes" };
        facts.trace(format_args!(
            "  {} {verb} {key} as #{number}, after {:?}: {result:?}, {outcome:?}",
            self.machine,
            began.elapsed()
        ));
        if let Err(error) = &result
            && before.quorum()
            && after.quorum()
            && !has_moved
        {
            self.check_failed_write(&mut facts, &after, began, error);
        }
        result.map(drop)
    }

    fn check_failed_write(
        &self,
        facts: &mut Facts,
        view: &View,
        began: Instant,
        error: &ServiceError,
    ) {
        let n = self.machine;
        let since = began - LINKED_FOR;
        let holders: Vec<_> = (facts.awake().into_iter())
            .filter(|(other, node)| {
                *other != n
                    && facts.are_linked(n, *other, since)
                    && facts.machines[*other]
                        .cluster
                        .is_some_and(|it| Some(it.0) == view.identity() && it.1 <= since)
                    && !facts.machines[*other].may_be_out
                    && node.lifecycle().phase == Phase::Ready
            })
            .map(|(_, node)| node.name().clone())
            .collect();
        if holders.is_empty() || facts.machines[n].may_be_out {
            return;
        }
        if matches!(
            error,
            ServiceError::NotReplicated(_) | ServiceError::NotDurable(_)
        ) {
            facts.find(
                Promise::Availability,
                format_args!("{n} reaches {holders:?}, but: {error}"),
            );
        }
    }

    /// The shared keys on the other nodes. `None` if one is paused or stopping, and so cannot be asked.
    pub(super) async fn read_others(&self) -> Option<Vec<Replica>> {
        let nodes = {
            let facts = self.facts.lock();
            (facts.select(|it| it.is_paused).len() == 0).then(|| facts.awake())?
        };
        let mut replicas = Vec::new();
        for (_, node) in nodes.iter().filter(|it| it.0 != self.machine) {
            let mut values = Vec::new();
            for key in SHARED_KEYS {
                let entry = timeout(ms(1), node.kv().stale().get(key))
                    .await
                    .ok()?
                    .ok()?;
                values.push(entry.as_deref().map(value_of));
            }
            replicas.push(Replica {
                cluster: node.view().identity(),
                is_ready: node.lifecycle().phase == Phase::Ready,
                has_quorum: node.view().quorum(),
                values,
            });
        }
        Some(replicas)
    }

    /// Does what a boot script does.
    async fn read_at_start(mut self, node: Node, before: Option<Vec<Replica>>) {
        let began = Instant::now();
        let at = self.rng.usize(..SHARED_KEYS.len());
        let key = SHARED_KEYS[at];
        let Ok(Some(entry)) = node.kv().get(key).await else {
            return;
        };
        let old = value_of(&entry);
        let cluster = node.view().identity();
        let is_early = began.elapsed() < OLD_VALUES_AFTER;
        let after = self.read_others().await;

        let mut facts = self.facts.lock();
        let has_replaced = |replica: &Replica| {
            let new = replica.values[at];
            (new.is_some() || replica.is_ready) && facts.ledger.replaces(key, new, old)
        };
        let have_all_replaced = |replicas: Option<Vec<Replica>>| {
            let members = replicas.iter().flatten().filter(|it| it.cluster == cluster);
            // If none of them has quorum, this node may have it alone, and so need not wait for them.
            members.clone().any(|it| it.has_quorum) && members.clone().all(has_replaced)
        };
        // Under the other rules, a restarted node has quorum by itself.
        let needs_others = facts.setup.rule == Rule::Majority && cluster.is_some();
        if needs_others && is_early && have_all_replaced(before) && have_all_replaced(after) {
            let details = format!("{} reads #{old} of {key} after its start", self.machine);
            facts.find(Promise::Reads, details);
        }
    }

    async fn keep_reading(mut self, node: Node) {
        while takes_work(&node) {
            self.list(&node).await;
            self.get_if_removed(&node).await;
            self.pace(secs(3)).await;
        }
    }

    async fn list(&self, node: &Node) {
        let Ok(entries) = node.kv().list("").await else {
            return;
        };
        let values = values_of(&entries);
        let cluster = node.view().identity();
        let mut facts = self.facts.lock();
        let ledger = &facts.ledger;
        if let Some((key, value)) = values
            .iter()
            .find(|(key, value)| ledger.was_refused(key, **value))
        {
            return facts.find(
                Promise::Writes,
                format_args!("the refused #{value} of {key} has taken effect"),
            );
        }
        if cluster.is_none() || cluster != facts.round.cluster || facts.round.is_forced {
            return;
        }
        let is_behind_repair = |key: &&String| {
            let mut lost = ledger.lost_writes(key, values.get(*key).copied());
            lost.any(|write| write.machine.is_none())
        };
        let wrong = ledger.keys().find(is_behind_repair).cloned();
        if let Some(key) = wrong {
            let details = format!(
                "{} lists {key} as {:?}, although all members had a later state",
                self.machine,
                values.get(&key)
            );
            facts.find(Promise::Reads, details);
        }
    }

    async fn get_if_removed(&mut self, node: &Node) {
        let is_removed = || node.view().quorum_status().awaited() == Some(&NoQuorum::Removed);
        let key = self.rng.choice(SHARED_KEYS).unwrap();
        if is_removed() && matches!(node.kv().get(key).await, Ok(Some(_))) && is_removed() {
            let details = format!("{} reads {key}", self.machine);
            self.facts.lock().find(Promise::Reads, details);
        }
    }

    /// Checks every view that the node publishes, as a load balancer's watch would get it.
    async fn check_views(self, node: Node) {
        let n = self.machine;
        let check = |view: &View| {
            let mut facts = self.facts.lock();
            let is_ready = node.lifecycle().phase == Phase::Ready
                && view.quorum()
                && view.uncertainty().is_none();
            if is_ready && let Err(error) = view.try_owners("key", 1, &BTreeMap::new()) {
                facts.find(Promise::Lookups, format_args!("{n} is ready, but {error}"));
            }
            if is_only_one_cut_off(&facts, n) && view.lookup_uncertainty().is_none() {
                let listed: BTreeSet<_> = view.running().collect();
                let missing = facts.select(|it| it.is_wanted && !listed.contains(&it.name));
                if missing.len() > 0 {
                    facts.find(
                        Promise::Lookups,
                        format_args!("{n} vouches for a list that lacks the nodes {missing:?}"),
                    );
                }
            }
            false
        };
        node.wait_for(check).await;
    }

    async fn keep_campaigning(mut self, node: Node) {
        let election = "job".parse().unwrap();
        while takes_work(&node) {
            if let Ok(leadership) = node.campaign(&election, LEASE_DEFAULT).await {
                let leadership = Arc::new(leadership);
                self.check_grant(&node, &leadership);
                let lost = timeout(ms(self.rng.u64(500..30_000)), leadership.lost()).await;
                let mut facts = self.facts.lock();
                let round = &facts.round;
                if lost == Ok(Loss::Expired)
                    && round.undisturbed().has(self.machine)
                    && round.began.elapsed() > LEASE_DEFAULT
                {
                    facts.find(
                        Promise::Availability,
                        format_args!("a planned change has ended the lease of {}", self.machine),
                    );
                }
            }
            sleep(ms(self.rng.u64(1..1000))).await;
        }
    }

    fn check_grant(&self, node: &Node, leadership: &Arc<Leadership>) {
        // A grant can expire before a paused client sees it.
        if !leadership.is_valid() {
            return;
        }
        let n = self.machine;
        let token = leadership.token();
        let mut facts = self.facts.lock();
        let grantor = node
            .view()
            .identity()
            .map_or(Grantor::Singleton(n), Grantor::Cluster);
        facts.trace(format_args!(
            "  {n} leads with token {token} of {grantor:?}"
        ));
        let Some((last_token, last)) = facts
            .leases
            .insert(grantor, (token, Arc::downgrade(leadership)))
        else {
            return;
        };
        let finding = facts.round.split_brain();
        if last.upgrade().is_some_and(|it| it.is_valid()) {
            facts.find(
                finding,
                format_args!("{n} leads while the holder of {last_token} does"),
            );
        }
        if token <= last_token {
            facts.find(
                finding,
                format_args!("{n} gets the token {token} after {last_token}"),
            );
        }
    }
}

/// Whether nothing has happened in this round, except that this one of several members was cut off or restarted.
fn is_only_one_cut_off(facts: &Facts, n: usize) -> bool {
    use Step::*;
    let round = &facts.round;
    let isolates = |step: &Step| {
        matches!(
            step,
            Cut(_) | Deafen(_) | Mute(_) | Heal | Kill(_) | PowerOff(_) | Start(_)
        )
    };
    facts.setup.rule == Rule::Majority
        && round.voters.len() >= 3
        && round.voters.has(n)
        && round.steps.iter().all(isolates)
        && round.touched(isolates) == on([n])
}

fn value_of(entry: &Entry) -> usize {
    str::from_utf8(entry.value()).unwrap().parse().unwrap()
}

pub(super) fn values_of(entries: &[Arc<Entry>]) -> BTreeMap<String, usize> {
    let pair = |entry: &Arc<Entry>| (entry.key().name.to_string(), value_of(entry));
    entries.iter().map(pair).collect()
}

pub(super) fn takes_work(node: &Node) -> bool {
    !matches!(node.lifecycle().phase, Phase::Draining | Phase::Stopped)
}
