//! Turns the engine's changes into views, notices and log lines.
//!
//! A view is published before the notices that it reflects, and only the driver publishes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use convoke_core::decision_log::Finding;
use convoke_core::output::{Keys, Update};
use convoke_core::{Engine, Event, Instant, NodeId, NodeName};
use dashmap::DashMap;
use tokio::sync::Notify;

use crate::host::runtime::clock::Clock;
use crate::net::network::Network;
use crate::setting_names::Setting;
use crate::view::changes::Changes;
use crate::view::events::{Notice, Notices, Subscriptions, TagChange};
use crate::view::members::Members;
use crate::view::stats::{EventCounts, NodeStats};
use crate::view::withheld::HeldInstances;
use crate::view::{Down, MemberView, Moves, Partition, View};

/// How often the counters are published and the system clock is checked for a step.
const STATS_INTERVAL: Duration = Duration::from_secs(1);
/// The capacity that the event buffer keeps between publications. Any extra capacity from a burst
/// is freed.
const EVENTS_ROOM: usize = 16;

/// The published state. Only the driver writes it, and reads never block.
#[derive(Debug)]
pub(crate) struct Published {
    pub(crate) view: ArcSwap<View>,
    /// Notified after each new view.
    pub(crate) changed: Notify,
    /// The engine's part of the statistics.
    pub(crate) stats: ArcSwap<NodeStats>,
    /// The engine's recent decision log, oldest first.
    pub(crate) findings: ArcSwap<Vec<Arc<Finding>>>,
    pub(crate) subscriptions: Subscriptions,
    pub(crate) discovery: AtomicBool,
    /// Addresses by service name. Unlike the rest, the application writes these.
    pub(crate) services: DashMap<String, SocketAddr>,
    /// Written by the node's handle, before the profile that announces a change.
    pub(crate) held: ArcSwap<HeldInstances>,
}

impl Published {
    /// Waits for a view in which `find` finds something. Cancel safe.
    pub(crate) async fn wait<T>(&self, mut find: impl FnMut(&View) -> Option<T>) -> T {
        loop {
            let changed = self.changed.notified();
            if let Some(found) = find(&self.view.load()) {
                return found;
            }
            changed.await;
        }
    }
}

/// The driver's handle for updating [`Published`].
#[derive(Debug)]
pub(crate) struct Publisher {
    published: Arc<Published>,
    notices: Notices,
    clock: Clock,
    /// The source of the wall clock that `clock` follows.
    network: Arc<dyn Network>,
    cluster_name: Arc<str>,
    local: NodeName,
    members: Members,
    changes: Changes,
    /// Shared between views until it changes, because it can list half of the members.
    partition: Option<Arc<Partition>>,
    blocked_peers: Arc<[NodeName]>,
    changed: bool,
    /// Whether the published view names the owners of keys.
    is_certain: bool,
    moves: Moves,
    events: Vec<(Event, TagChange)>,
    /// Whether subscribers must read the next view, because the events do not add up to it.
    is_reset: bool,
    counts: EventCounts,
    voter_joins: u64,
    seq: u64,
    stats_at: Instant,
    timer_lateness: Duration,
    /// The engine's total number of findings when they were last published.
    found: u64,
}

impl Publisher {
    /// Creates a publisher, and publishes the engine's initial state.
    pub(crate) fn new(
        engine: &Engine,
        clock: Clock,
        network: Arc<dyn Network>,
        cluster_name: Arc<str>,
        local: NodeName,
    ) -> (Self, Arc<Published>) {
        let view = View {
            cluster_name: cluster_name.clone(),
            cluster_id: engine.membership().cluster,
            local: local.clone(),
            fingerprint: engine.fingerprint(),
            quorum: engine.has_quorum(),
            quorum_status: engine.quorum_status(),
            uncertainty: engine.uncertainty(),
            is_contact_in_doubt: engine.is_contact_in_doubt(),
            has_unseen_members: engine.has_unseen_members(),
            hazards: engine.hazards().to_vec(),
            partition: None,
            blocked_peers: Arc::default(),
            down: None,
            size: engine.size(),
            members: Members::new(),
            changes: Changes::default(),
            identity: engine.identity(),
            stated: engine.packet(Vec::new()).identity,
            moves: Moves::default(),
        };
        let (notices, subscriptions) = Notices::new();
        let published = Arc::new(Published {
            view: ArcSwap::from_pointee(view),
            changed: Notify::new(),
            stats: ArcSwap::default(),
            findings: ArcSwap::default(),
            subscriptions,
            discovery: AtomicBool::new(engine.membership().discovery),
            services: DashMap::with_shard_amount(2),
            held: ArcSwap::default(),
        });
        let mut publisher = Self {
            published: published.clone(),
            notices,
            clock,
            network,
            cluster_name,
            local,
            members: Members::new(),
            changes: Changes::default(),
            partition: None,
            blocked_peers: Arc::default(),
            changed: true,
            is_certain: engine.uncertainty().is_none() && engine.has_quorum(),
            moves: Moves::default(),
            events: Vec::new(),
            is_reset: false,
            counts: EventCounts::default(),
            voter_joins: 0,
            seq: 0,
            stats_at: Instant::ORIGIN,
            timer_lateness: Duration::ZERO,
            found: 0,
        };
        publisher.refresh_members(engine);
        publisher.publish(engine, clock.now());
        (publisher, published)
    }

    fn refresh_members(&mut self, engine: &Engine) {
        for (id, _) in engine.members() {
            self.on_changed(engine, id);
        }
    }

    fn refresh_blocked_peers(&mut self, engine: &Engine) {
        let peers = engine.blocked_peers();
        if *self.blocked_peers == *peers {
            return;
        }
        if let ([], [member, ..]) = (&*self.blocked_peers, &*peers) {
            tracing::warn!(node = %self.local, %member, "a member is running, but does not answer this node. A firewall may be dropping packets");
        }
        (self.blocked_peers, self.changed) = (peers.into(), true);
    }

    /// Copies a changed member from the engine into the next view.
    pub(crate) fn on_changed(&mut self, engine: &Engine, id: NodeId) {
        self.changed = true;
        let member = engine.member(id);
        let view = member.and_then(|member| MemberView::new(member, self.clock.wall(member.since)));
        let before = match view {
            Some(member) => self.members.insert(member),
            None => self.members.remove(id),
        };
        let after = member.filter(|it| it.is_present()).map(|it| &it.profile);
        self.changes.note(before.as_ref(), after);
        if id == self.local.id() {
            self.partition = self.partition(engine);
        }
    }

    /// Records that this node, as the others see it, was gone and has returned.
    pub(crate) fn on_declared_failed(&mut self, engine: &Engine) {
        let local = engine.member(self.local.id()).filter(|it| it.is_present());
        self.changes.note(None, local.map(|it| &it.profile));
        self.changed = true;
    }

    pub(crate) fn on_updated(&mut self, update: Update) {
        let change = TagChange::between(&update.before, &update.after);
        if update.affects_lookups {
            self.queue(Event::TagsChanged(update.after), change);
        } else {
            // An event would run the handlers of every node, although no answer has changed.
            change.log(&self.local, &update.after);
        }
    }

    pub(crate) fn on_members_reset(&mut self) {
        self.is_reset = true;
    }

    /// The active partition. The engine reports a change to it as a change to the local member.
    fn partition(&self, engine: &Engine) -> Option<Arc<Partition>> {
        let partition = engine.partition()?;
        Some(Arc::new(Partition {
            kind: partition.kind,
            unreachable: partition.unreachable.clone(),
            share: partition.share,
            since: self.clock.wall(partition.since),
        }))
    }

    /// Marks a change that is not about one member: to the cluster, the quorum or the partition.
    pub(crate) fn on_whole_changed(&mut self) {
        self.changed = true;
    }

    pub(crate) fn on_moved(&mut self, keys: Keys) {
        self.moves.record(keys);
        self.changed = true;
    }

    /// The view that readers have now, without the changes since the last publication.
    pub(crate) fn published_view(&self) -> Arc<View> {
        self.published.view.load_full()
    }

    pub(crate) fn set_timer_lateness(&mut self, lateness: Duration) {
        self.timer_lateness = lateness;
    }

    /// Queues an event, which is delivered after the view that reflects it.
    pub(crate) fn on_event(&mut self, event: Event) {
        self.queue(event, TagChange::default());
    }

    fn queue(&mut self, event: Event, change: TagChange) {
        self.changed = true;
        log(&self.local, &event, &change);
        self.counts.add(&event);
        if let Event::MemberJoined(member) = &event {
            self.voter_joins += u64::from(!member.version.state().is_worker);
        }
        self.events.push((event, change));
    }

    /// Publishes the changes since the last call. The view goes first, so that a subscriber that
    /// receives an event finds its effect in the view.
    pub(crate) fn publish(&mut self, engine: &Engine, now: Instant) {
        let is_due = now - self.stats_at >= STATS_INTERVAL;
        if is_due && self.clock.follow(now, self.network.wall_clock()) {
            self.refresh_members(engine);
        }
        if is_due {
            self.refresh_blocked_peers(engine);
        }
        if std::mem::take(&mut self.changed) {
            let is_certain = engine.uncertainty().is_none() && engine.has_quorum();
            let was_certain = std::mem::replace(&mut self.is_certain, is_certain);
            self.changes.upsets += u64::from(was_certain != is_certain);
            let before = self.published.view.swap(Arc::new(self.view(engine)));
            log_hazards(&before, engine);
            self.published
                .discovery
                .store(engine.membership().discovery, Ordering::Relaxed);
            self.published.changed.notify_waiters();
        }
        if engine.findings_made() != self.found {
            self.found = engine.findings_made();
            let findings = engine.findings().cloned().collect();
            self.published.findings.store(Arc::new(findings));
        }
        for (event, change) in self.events.drain(..) {
            self.seq += 1;
            let notice = Notice {
                seq: self.seq,
                at: self.clock.wall(now),
                since: since(&event).map(|since| self.clock.wall(since)),
                event,
                change,
            };
            self.notices.send(notice);
        }
        if std::mem::take(&mut self.is_reset) {
            self.notices.reset();
        }
        self.events.shrink_to(EVENTS_ROOM);
        if is_due {
            self.stats_at = now;
            log_slowdown(
                &self.local,
                self.published.stats.load().slowdown,
                engine.slowdown(),
            );
            self.published.stats.store(Arc::new(NodeStats {
                engine: engine.stats().clone(),
                awareness: engine.awareness(),
                slowdown: engine.slowdown(),
                timer_lateness: self.timer_lateness,
                events: self.counts.clone(),
                voter_joins: self.voter_joins,
                rumors_queued: engine.load().0 as u64,
                ..NodeStats::default()
            }));
        }
    }

    fn down(&self, engine: &Engine) -> Option<Down> {
        let downed = engine.downed()?;
        Some(Down {
            policy: downed.policy,
            present: downed.present,
            all: downed.all,
            since: self.clock.wall(downed.since),
            resumed: downed.resumed,
        })
    }

    fn view(&self, engine: &Engine) -> View {
        View {
            cluster_name: self.cluster_name.clone(),
            cluster_id: engine.membership().cluster,
            local: self.local.clone(),
            fingerprint: engine.fingerprint(),
            quorum: engine.has_quorum(),
            quorum_status: engine.quorum_status(),
            uncertainty: engine.uncertainty(),
            is_contact_in_doubt: engine.is_contact_in_doubt(),
            has_unseen_members: engine.has_unseen_members(),
            hazards: engine.hazards().to_vec(),
            partition: self.partition.clone(),
            blocked_peers: self.blocked_peers.clone(),
            down: self.down(engine),
            size: engine.size(),
            members: self.members.clone(),
            changes: self.changes.clone(),
            identity: engine.identity(),
            stated: engine.packet(Vec::new()).identity,
            moves: self.moves,
        }
    }
}

/// When the condition began, for events that report a lasting one.
fn since(event: &Event) -> Option<Instant> {
    match event {
        Event::PartitionDetected(partition) => Some(partition.since),
        Event::Downed(downed) => Some(downed.since),
        _ => None,
    }
}

fn log_hazards(before: &View, engine: &Engine) {
    let node = &before.local;
    for hazard in engine.hazards() {
        if !before.hazards.iter().any(|it| it.kind() == hazard.kind()) {
            let status = engine.quorum_status();
            let known = convoke_core::remedy::Circumstances {
                name: Some(node),
                withdrawal: status.withdrawal(),
                ..Default::default()
            };
            let message = convoke_core::remedy::explain_hazard(hazard, &known);
            tracing::warn!(%node, hazard = hazard.kind(), "{message}");
        }
    }
}

fn log_slowdown(node: &NodeName, before: u32, slowdown: u32) {
    match (before > 1, slowdown > 1) {
        (false, true) => {
            tracing::warn!(%node, slowdown, "overload detected: replies are late or lost, or timers are late, so failure detection and gossip slow down. Check CPU and network saturation, and firewalls");
        }
        (true, false) => tracing::info!(%node, "overload ended"),
        _ => {}
    }
}

fn log(node: &NodeName, event: &Event, change: &TagChange) {
    use tracing::{error, info, warn};
    match event {
        Event::MemberJoined(profile) => {
            info!(%node, member = %profile.name, incarnation = profile.life.incarnation.0, address = %profile.address, "member joined");
        }
        Event::MemberSuspected(member) => {
            info!(%node, member = %member.name, incarnation = member.life.incarnation.0, "member suspected");
        }
        Event::MemberRefuted(member) => {
            info!(%node, member = %member.name, incarnation = member.life.incarnation.0, "member refuted a suspicion");
        }
        Event::MemberFailed { member, refused } => {
            let found = if *refused { "refused" } else { "silent" };
            warn!(%node, member = %member.name, incarnation = member.life.incarnation.0, found, "member failed");
        }
        Event::MemberLeft(member) => {
            info!(%node, member = %member.name, incarnation = member.life.incarnation.0, "member left");
        }
        Event::MemberRemoved(member) => {
            warn!(%node, member = %member.name, admission = member.life.admission.0, "member removed by force-leave, or by its move to another cluster");
        }
        Event::MemberForgotten(member) => {
            info!(%node, member = %member.name, incarnation = member.life.incarnation.0, "member forgotten");
        }
        Event::TagsChanged(profile) => change.log(node, profile),
        Event::PartitionDetected(partition) => {
            warn!(%node, kind = ?partition.kind, unreachable = partition.unreachable.len(), share = partition.share, quorum = partition.quorum, "partition detected");
        }
        Event::PartitionHealed { lasted, sides } => {
            info!(%node, ?lasted, sides, "partition healed");
        }
        Event::Downed(downed) => {
            error!(%node, policy = ?downed.policy, present = downed.present, all = downed.all, "this node is down: {} downed its side of the partition. It should not serve traffic until the partition heals", Setting("cluster.split_brain"));
        }
        Event::Restored => info!(%node, "this node is up again and can serve traffic"),
        Event::QuorumLost => warn!(%node, "quorum lost"),
        Event::QuorumGained => info!(%node, "quorum gained"),
    }
}
