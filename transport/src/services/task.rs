//! The task that owns the services' state machine.
//!
//! It follows the published view, and publishes the node's phase. So that it never delays the
//! membership driver for long, the task yields after every small batch. It works on a blocking
//! thread once the state is so large that one pass over it would cause a noticeable delay.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use convoke_core::output::Keys;
use convoke_core::services::{
    KvChange, Lifecycle, Message, Now, Output, Payload, Phase, Query, QueryId, QueryReply,
    QueryUpdate, Rejected, Services, UserEvent,
};
use convoke_core::{ClusterId, Instant, NodeId, NodeName, Uncertainty};
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::mpsc;

use super::conflicts::{self, Conflicts};
use super::copies::Copies;
use super::disk::{Disk, Flush};
use super::lifecycle::Status;
use super::links::Links;
use super::listener::{Feed, Missed};
use super::lock;
use super::query::{IncomingQuery, ObservedQuery, QueryOptions, QueryResponses};
use super::replaced::Replacements;
use super::undialed::Mark;
use crate::links::shared::Shared;
use crate::links::shared::command::Command;
use crate::links::shared::input::Input as DriverInput;
use crate::storage::kv_backup::Backup;
use crate::view::running::Running;
use crate::view::serving::KeyState;
use crate::view::{MemberState, MemberView, Moves, View};

/// Inputs that are handled between two yields.
const BATCH_MAX: usize = 64;
/// Entries above which the task works on a blocking thread.
const INLINE_ENTRIES_MAX: usize = 8192;
/// Minimum time between two updates of the peer list, unless an input needs one.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(50);
/// Time between two log lines about refused data.
const OVERFLOW_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// Bytes charged for a queued item in addition to its payload.
const ITEM_BYTES: usize = 256;

pub(super) enum Input {
    Message(NodeName, ClusterId, Box<Message>),
    Run(Weight, Box<dyn FnOnce(&mut Task) + Send>),
}

/// What a request may cost.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Weight {
    /// It changes nothing, and reads a bounded number of keys. So it needs no other thread and no turn.
    Light,
    Any,
}

/// Where applications subscribe.
pub(super) struct Feeds {
    pub(super) kv: Feed<KvChange>,
    pub(super) events: Feed<Arc<UserEvent>>,
    pub(super) queries: Feed<IncomingQuery>,
    pub(super) observed: Feed<ObservedQuery>,
}

pub(super) struct Task {
    pub(super) machine: Services,
    pub(super) disk: Disk,
    pub(super) feeds: Arc<Feeds>,
    pub(super) conflicts: Conflicts,
    pub(super) copies: Copies,
    pub(super) replacements: Replacements,
    pub(super) links: Arc<Links>,
    cluster: ClusterId,
    /// The moves between clusters that the task has followed.
    moves: Moves,
    /// The write that stores the keys as the latest entry has left them.
    entering: Option<Flush>,
    /// Whether the node has yet to belong to any cluster.
    is_new: bool,
    /// The view that the machine's peer list was built from, and the earliest time for the next rebuild.
    members_of: Weak<View>,
    /// The running members of that view, or none after a change of cluster.
    running: Running,
    members_due: Instant,
    /// Whether the node had reached its cluster and had quorum in that view, and whether the view had
    /// other members. If either changes, the peer list is rebuilt at once.
    outline: (bool, bool),
    /// Whether the node had reached its cluster in that view, so that the list has every running owner.
    has_reached: bool,
    /// Held by the callers that wait for a handoff.
    handoff: Weak<()>,
    /// The members that do not count for any of those callers.
    handoff_excludes: BTreeSet<NodeId>,
    overflow_log_due: Instant,
    /// The open queries. Each has the mark at which its first requests were queued.
    asking: BTreeMap<QueryId, (mpsc::UnboundedSender<QueryUpdate>, Mark)>,
    replies: FuturesUnordered<BoxFuture<'static, Option<(Query, QueryReply)>>>,
}

impl Task {
    pub(super) fn new(
        mut machine: Services,
        disk: Disk,
        feeds: Arc<Feeds>,
        links: Arc<Links>,
    ) -> Self {
        let view = links.view();
        if !is_new(&view) {
            machine.restore_membership();
        }
        Self {
            machine,
            disk,
            feeds,
            conflicts: Conflicts::default(),
            copies: Copies::default(),
            replacements: Replacements::default(),
            links,
            cluster: view.cluster_id(),
            moves: view.moves,
            entering: None,
            is_new: is_new(&view),
            members_of: Weak::new(),
            running: Running::default(),
            members_due: Instant::ORIGIN,
            outline: (false, false),
            has_reached: false,
            handoff: Weak::new(),
            handoff_excludes: BTreeSet::new(),
            overflow_log_due: Instant::ORIGIN,
            asking: BTreeMap::new(),
            replies: FuturesUnordered::new(),
        }
    }

    pub(super) fn now(&self) -> Now {
        now(&self.links.shared)
    }

    /// Runs until the node ends. `self` is boxed, so that the future does not reserve space for it twice.
    pub(super) async fn run(mut self: Box<Self>, mut inputs: mpsc::Receiver<Input>) {
        let (shared, published) = (self.links.shared.clone(), self.links.published.clone());
        let mut batch = Vec::new();
        let mut announced = None;
        let mut wake = None;
        loop {
            let changed = published.changed.notified();
            let inputs_due = std::mem::take(&mut batch);
            if self.are_light(&inputs_due) {
                inputs_due
                    .into_iter()
                    .for_each(|input| self.on_input(input));
                tokio::task::yield_now().await;
            } else if self.is_large() {
                let turn = shared
                    .tasks
                    .spawn_blocking(|| (self.turn(inputs_due), self));
                (wake, self) = match turn.await {
                    Ok(turned) => turned,
                    Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                    // The runtime is ending.
                    Err(_) => return pending().await,
                };
            } else {
                let has_worked = !inputs_due.is_empty() || self.machine.is_merging();
                wake = self.turn(inputs_due);
                if has_worked {
                    tokio::task::yield_now().await;
                }
            }
            self.advance_waivers(shared.now());
            let keys = KeyState {
                holds_keys: self.machine.holds_keys(),
                lacks_keys: self.machine.lacks_keys(),
                is_unready: self.machine.is_unready(),
            };
            if announced.replace(keys) != Some(keys) {
                let announce = Command::AnnounceKeys(keys);
                shared.submit(DriverInput::Command(announce)).await;
            }
            if (self.entering.take_if(|write| write.has_succeeded())).is_some() {
                let stored = Command::KeysStored(self.moves.entries);
                shared.submit(DriverInput::Command(stored)).await;
            }
            let waivers_due = self.machine.waivers_deadline();
            let due = wake.into_iter().chain(waivers_due).min();
            let timer = async {
                match due {
                    Some(at) => tokio::time::sleep_until(shared.clock.timer(at)).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                _ = inputs.recv_many(&mut batch, BATCH_MAX) => {}
                Some(replied) = self.replies.next() => {
                    if let Some((query, reply)) = replied {
                        self.machine.reply(self.now(), &query, reply);
                    }
                }
                is_stored = self.disk.written(&shared) => {
                    if is_stored {
                        self.machine.confirm_stored();
                    }
                }
                () = changed => {}
                () = timer => {}
            }
        }
    }

    fn advance_waivers(&mut self, now: Instant) {
        let access = self.machine.advance_waivers(now, &*self.links.view());
        let publish = |status: &mut Status| std::mem::replace(&mut status.access, access) != access;
        self.links.status.send_if_modified(publish);
    }

    /// Brings the published status up to date.
    pub(super) fn publish(&mut self) {
        self.execute_outputs();
        // Update the counts first, so that a node that reports being ready also reports its keys.
        {
            let (usage, mut stats) = (self.machine.usage(), lock(&self.links.stats));
            (stats.kv_keys, stats.kv_bytes) = (usage.keys as u64, usage.bytes as u64);
        }
        let view = self.links.view();
        let access = self.machine.assess(&*view);
        let missing = self.record_evidence();
        let was_left_alone = self.links.status.borrow().is_left_alone;
        let mut status = Status {
            lifecycle: self.machine.lifecycle(),
            is_left_alone: view.size() <= 1
                && (was_left_alone || view.count(MemberState::Left) > 0),
            access,
            missing,
            ..Status::default()
        };
        if status.lifecycle.phase == Phase::Draining || self.handoff.strong_count() > 0 {
            status.work = self.machine.outstanding();
            status.is_uncertain = view.uncertainty.is_some();
            status.is_removed = view.is_removed();
            status.has_members = !view.quorum()
                || status.is_uncertain
                || view.count(MemberState::Failed) > 0
                || view.peers().nth(1).is_some();
        } else {
            self.machine.cancel_handoff();
        }
        self.links.status.send_if_modified(|published| {
            log_change(
                self.links.shared.name(),
                &published.lifecycle,
                &status.lifecycle,
            );
            std::mem::replace(published, status) != *published
        });
    }

    /// Starts a handoff, which goes on until the returned ticket is dropped.
    pub(super) fn hand_off(&mut self, excluded: Vec<NodeId>) -> Arc<()> {
        // Concurrent callers share one handoff, which must satisfy each of them.
        if self.handoff.strong_count() == 0 {
            self.handoff_excludes.clear();
        }
        self.handoff_excludes.extend(excluded);
        let ticket = self.handoff.upgrade().unwrap_or_default();
        self.handoff = Arc::downgrade(&ticket);
        let excluded = self.handoff_excludes.clone();
        self.machine.hand_off_without(self.now(), excluded);
        self.publish();
        ticket
    }

    /// Starts the drain. With `is_handing_over`, the node's own work is still accepted until this is
    /// called again with `false`.
    pub(super) fn begin_drain(&mut self, is_handing_over: bool) {
        if is_handing_over {
            self.machine.drain_after_handover(self.now());
        } else {
            self.links.calls.close();
            self.machine.drain(self.now());
        }
        self.publish();
    }

    /// Drops the key-value state, except for the keys that this node owns, and keeps a backup.
    pub(super) fn clear_kv(&mut self) {
        let count = self.moves.entries.replaced;
        if let Some(former) = self.machine.clear_kv(self.now()) {
            self.disk.back_up(self.replacements.push(count, former));
        }
        self.entering = Some(self.disk.flush());
    }

    /// Makes the values from before the node's first cluster lose every conflict, and keeps a backup.
    pub(super) fn demote_kv(&mut self) {
        if let Some(former) = self.machine.demote_kv(self.now()) {
            let cause =
                "this node has entered a cluster, whose values replace its own for the same keys";
            self.disk.back_up(Backup::new(former, cause));
        }
        self.entering = Some(self.disk.flush());
    }

    pub(super) fn query(
        &mut self,
        name: &str,
        payload: Payload,
        options: &QueryOptions,
    ) -> Result<QueryResponses, Rejected> {
        for (id, _) in self
            .asking
            .extract_if(.., |_, (updates, _)| updates.is_closed())
        {
            self.machine.cancel_query(id);
        }
        let view = self.links.view();
        let targets = view.running_with(&options.tags);
        let targets = targets.map(|member| member.name.clone()).collect();
        let id = (self.machine).query(self.now(), name, payload, targets, options.timeout)?;
        let (updates, responses) = mpsc::unbounded_channel();
        self.asking.insert(id, (updates, Mark::default()));
        self.execute_outputs();
        if let Some((_, began)) = self.asking.get_mut(&id) {
            *began = lock(&self.links.undialed).mark();
        }
        Ok(QueryResponses(responses))
    }

    /// Handles inputs and everything that is due, and returns when to do so again.
    pub(super) fn turn(&mut self, inputs: Vec<Input>) -> Option<Instant> {
        inputs.into_iter().for_each(|input| self.on_input(input));
        // While nobody uses the services, only an input needs the peer list.
        let is_used = self.machine.deadline().is_some() || self.links.view().has_holder();
        let is_current =
            self.follow_view(is_used && self.members_due <= self.now().instant) || !is_used;
        if self.copies.sample_transfer(self.now().instant, &self.links) {
            self.machine.note_transfer(self.now());
        }
        self.machine.handle_timeout(self.now());
        self.publish();
        self.disk
            .drive(&self.links.shared, &mut self.machine, self.cluster);
        lock(&self.links.stats).storage_failing = self.disk.is_failing();
        let members = (!is_current).then_some(self.members_due);
        let timers = [self.machine.deadline(), members, self.disk.deadline()];
        timers.into_iter().flatten().min()
    }

    /// Whether these inputs are all that has happened since the last turn, and need no new one.
    fn are_light(&self, inputs: &[Input]) -> bool {
        let is_light = |input: &Input| matches!(input, Input::Run(Weight::Light, _));
        let now = self.links.shared.now();
        !inputs.is_empty()
            && inputs.iter().all(is_light)
            && Weak::as_ptr(&self.members_of) == Arc::as_ptr(&self.links.view())
            && [self.machine.deadline(), self.disk.deadline()]
                .into_iter()
                .flatten()
                .all(|at| now < at)
    }

    fn is_large(&self) -> bool {
        let (usage, staged) = (self.machine.usage(), self.machine.lifecycle().keys_received);
        usage.keys + usage.tombstones + staged > INLINE_ENTRIES_MAX
    }

    /// Follows a change of cluster, and updates the peer list if `is_due` is set or the update is
    /// urgent. Returns whether the peer list is current.
    fn follow_view(&mut self, is_due: bool) -> bool {
        let view = self.links.view();
        if Weak::as_ptr(&self.members_of) == Arc::as_ptr(&view) {
            return true;
        }
        let moved = view.moves.since(self.moves);
        if let Some(keys) = moved {
            self.follow_move(&view, keys);
        }
        self.links.retire();
        self.is_new &= is_new(&view);
        let has_reached = view.uncertainty != Some(Uncertainty::NotReached);
        let outline = (view.quorum() && has_reached, view.size() > 1);
        if !is_due && moved.is_none() && (outline, has_reached) == (self.outline, self.has_reached)
        {
            return false;
        }
        self.machine.set_uncertainty(view.lookup_uncertainty());
        let changes = view.changed_from(&self.running);
        let peers = changes.map(|(id, member)| (id, member.and_then(MemberView::peer)));
        self.machine.update_peers(self.now(), peers, outline.0);
        self.running = view.members.running().clone();
        self.has_reached = has_reached;
        self.review_evidence(&view);
        self.members_due = self.now().instant + MEMBERS_INTERVAL;
        (self.members_of, self.outline) = (Arc::downgrade(&view), outline);
        true
    }

    /// Follows the node into the cluster of `view`, with this effect on its keys.
    fn follow_move(&mut self, view: &View, keys: Keys) {
        self.change_cluster();
        self.running = Running::default();
        self.disk.on_moved();
        self.moves = view.moves;
        self.cluster = view.cluster_id();
        if keys == Keys::Replaced {
            self.clear_kv();
        } else if keys == Keys::Demoted {
            self.demote_kv();
        }
        self.disk.flush();
    }

    /// Moves the state machine to the new cluster. A node that enters its first cluster keeps its user
    /// events, so that the members receive them. Any other node drops them.
    fn change_cluster(&mut self) {
        if self.is_new {
            return self.machine.enter_first_cluster(self.now());
        }
        let was_alone = self.outline == (true, false);
        let events = self.machine.outstanding().events;
        if events > 0 && !was_alone {
            lock(&self.links.stats).abandoned += events;
            tracing::warn!(node = %self.links.shared.name(), "the change of cluster abandoned work (events: {events})");
        }
        self.machine.change_cluster(self.now());
    }

    fn on_input(&mut self, input: Input) {
        self.follow_view(true);
        match input {
            Input::Message(from, cluster, message) if cluster == self.cluster => {
                self.machine.handle_message(self.now(), &from, *message);
            }
            Input::Message(..) => {}
            Input::Run(_, request) => request(self),
        }
    }

    fn execute_outputs(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Send(to, message) => {
                    self.links
                        .send(to, (self.cluster, self.moves.entries), &message);
                }
                Output::Kv(change) => self.on_change(&change),
                Output::Store => drop(self.disk.flush()),
                Output::Confirmed(write) => self.copies.on_confirmed(write),
                Output::Unconfirmed(write, asked) => {
                    (self.copies).on_unconfirmed(write, &asked, &self.links.view());
                }
                Output::SetAside(values) => {
                    let cause = "this node was away for so long that the cluster may have deleted some of its keys, so they were set aside";
                    self.disk.back_up(Backup::new(values, cause));
                }
                Output::Overflow => self.on_overflow(),
                Output::Event(event) => {
                    lock(&self.links.stats).user_events += 1;
                    self.feeds.events.publish("", event.bytes(), Ok(&event));
                }
                Output::Gap(gap) => {
                    let mut stats = lock(&self.links.stats);
                    let count = gap.last - gap.first + 1;
                    stats.user_events_missed = stats.user_events_missed.saturating_add(count);
                    drop(stats);
                    let missed = Missed::Gap(gap);
                    tracing::warn!(node = %self.links.shared.name(), "{missed}");
                    self.feeds.events.publish("", ITEM_BYTES, Err(&missed));
                }
                Output::Query(query) => {
                    lock(&self.links.stats).queries += 1;
                    let bytes = ITEM_BYTES + query.payload.len();
                    let (incoming, replied) = IncomingQuery::new(query);
                    self.replies.push(Box::pin(replied));
                    self.feeds.queries.publish("", bytes, Ok(&incoming));
                    (self.feeds.observed).publish("", bytes, Ok(&incoming.observed()));
                }
                Output::Progress(id, update) => self.on_progress(id, update),
                _ => {}
            }
        }
    }

    fn on_change(&mut self, change: &KvChange) {
        let bytes = match change {
            KvChange::Put(entry) => entry.bytes(),
            KvChange::Conflict(conflict) => {
                lock(&self.links.stats).kv_conflicts += 1;
                let shared = &self.links.shared;
                let (now, wall) = (shared.now(), shared.network.wall_clock());
                self.conflicts
                    .push(shared.name(), now, wall, conflict.clone());
                conflicts::bytes(conflict)
            }
            KvChange::Deleted(key) if self.machine.doubt_about(key).is_some() => {
                (self.feeds.kv).warn(&key.name, ITEM_BYTES, &Missed::OutOfContact);
                ITEM_BYTES
            }
            _ => ITEM_BYTES,
        };
        self.feeds.kv.publish(&change.key().name, bytes, Ok(change));
    }

    fn on_overflow(&mut self) {
        lock(&self.links.stats).kv_refused += 1;
        let shared = &self.links.shared;
        if self.overflow_log_due <= shared.now() {
            self.overflow_log_due = shared.now() + OVERFLOW_LOG_INTERVAL;
            tracing::error!(node = %shared.name(), "refusing replicated keys, because the key-value state is far above its size limit: delete keys or raise the limit");
        }
    }

    fn on_progress(&mut self, id: QueryId, mut update: QueryUpdate) {
        let is_last = matches!(update, QueryUpdate::Finished(_));
        let asking = self.asking.get(&id);
        if let (QueryUpdate::Finished(summary), Some((_, began))) = (&mut update, asking) {
            let missing = summary.missing.iter().map(NodeName::id);
            summary.unasked = lock(&self.links.undialed).count(missing, *began);
        }
        if asking.is_none_or(|(updates, _)| updates.send(update).is_err()) || is_last {
            self.asking.remove(&id);
            self.machine.cancel_query(id);
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        (self.links.status).send_modify(|status| status.lifecycle.phase = Phase::Stopped);
        self.feeds.kv.close();
        self.feeds.events.close();
        self.feeds.queries.close();
        self.feeds.observed.close();
        self.links.clear();
    }
}

fn is_new(view: &View) -> bool {
    view.uncertainty == Some(Uncertainty::NotReached) && view.quorum_status.epoch().is_none()
}

fn log_change(node: &NodeName, before: &Lifecycle, after: &Lifecycle) {
    match (before.phase, after.phase) {
        (from, to) if from == to => {}
        (_, Phase::Synchronizing) => tracing::info!(%node, "fetching the cluster's keys"),
        (Phase::Synchronizing, Phase::Ready) => {
            tracing::info!(%node, "this node has the cluster's keys");
        }
        _ => {}
    }
    match (before.out_of_sync, after.out_of_sync) {
        (None, Some(span)) => {
            tracing::warn!(%node, "this node's keys have not matched those of any member for {span:?}: check that the RPC port is reachable");
        }
        (Some(_), None) => tracing::info!(%node, "this node's keys are no longer out of sync"),
        _ => {}
    }
}

pub(super) fn now(shared: &Shared) -> Now {
    let (instant, wall) = (shared.now(), shared.network.wall_clock());
    let wall = wall
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    let wall_ms = u64::try_from(wall.as_millis()).unwrap_or(u64::MAX);
    Now { instant, wall_ms }
}
