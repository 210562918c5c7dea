//! The task that owns the services' state machine.
//!
//! It follows the published view, and yields after every small batch so that the membership driver
//! never waits long behind it. While the services are unused it sets no timer and keeps no peer list.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use convoke_core::services::{
    KvChange, Message, Now, Output, Payload, Query, QueryId, QueryReply, QueryUpdate, Rejected,
    Services, UserEvent,
};
use convoke_core::{ClusterId, Instant, NodeName};
use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::{Notify, mpsc};

use super::conflicts::{self, Conflicts};
use super::disk::Disk;
use super::links::Links;
use super::listener::{Feed, Missed};
use super::lock;
use super::query::{IncomingQuery, QueryOptions, QueryResponses};
use crate::view::{MemberState, View};

/// Inputs that are handled between two yields.
const BATCH_MAX: usize = 64;
/// Time between two rebuilds of the peer list that no input asks for.
const MEMBERS_INTERVAL: Duration = Duration::from_millis(50);
/// Time between two log lines about refused data.
const OVERFLOW_LOG_INTERVAL: Duration = Duration::from_secs(60);
/// What a queued item counts for besides its payload.
const ITEM_BYTES: usize = 256;

pub(super) enum Input {
    Message(NodeName, ClusterId, Box<Message>),
    Run(Box<dyn FnOnce(&mut Task) + Send>),
}

/// Where applications subscribe.
pub(super) struct Feeds {
    pub(super) kv: Feed<KvChange>,
    pub(super) events: Feed<Arc<UserEvent>>,
    pub(super) queries: Feed<IncomingQuery>,
    /// Notified when a peer's key-value state has been fetched.
    pub(super) synced: Notify,
}

pub(super) struct Task {
    pub(super) machine: Services,
    pub(super) disk: Disk,
    pub(super) feeds: Arc<Feeds>,
    pub(super) conflicts: Conflicts,
    links: Arc<Links>,
    cluster: ClusterId,
    manual_joins: u32,
    /// The view that the machine's peer list was built from, and when the next one may be.
    members_of: Weak<View>,
    members_due: Instant,
    overflow_log_due: Instant,
    asking: BTreeMap<QueryId, mpsc::UnboundedSender<QueryUpdate>>,
    replies: FuturesUnordered<BoxFuture<'static, Option<(Query, QueryReply)>>>,
}

impl Task {
    pub(super) fn new(machine: Services, disk: Disk, feeds: Arc<Feeds>, links: Arc<Links>) -> Self {
        let view = links.view();
        Self {
            machine,
            disk,
            feeds,
            conflicts: Conflicts::default(),
            links,
            cluster: view.cluster_id(),
            manual_joins: view.manual_joins,
            members_of: Weak::new(),
            members_due: Instant::ORIGIN,
            overflow_log_due: Instant::ORIGIN,
            asking: BTreeMap::new(),
            replies: FuturesUnordered::new(),
        }
    }

    pub(super) fn now(&self) -> Now {
        now(self.links.shared.now())
    }

    /// Runs until the node ends. Boxed, so that the future does not hold room for it twice.
    pub(super) async fn run(mut self: Box<Self>, mut inputs: mpsc::Receiver<Input>) {
        let (shared, published) = (self.links.shared.clone(), self.links.published.clone());
        loop {
            let changed = published.changed.notified();
            let wake = self.turn();
            let timer = async {
                match wake {
                    Some(at) => tokio::time::sleep_until(shared.clock.timer(at)).await,
                    None => pending().await,
                }
            };
            tokio::select! {
                Some(input) = inputs.recv() => {
                    let waiting = std::iter::from_fn(|| inputs.try_recv().ok());
                    for input in std::iter::once(input).chain(waiting).take(BATCH_MAX) {
                        self.on_input(input);
                    }
                    self.drain();
                    tokio::task::yield_now().await;
                }
                Some(replied) = self.replies.next() => {
                    if let Some((query, reply)) = replied {
                        self.machine.reply(self.now(), &query, reply);
                    }
                }
                () = self.disk.written(&shared) => {}
                () = changed => {}
                () = timer => {}
            }
        }
    }

    /// Replaces the key-value state with an empty one, and keeps a backup.
    pub(super) fn clear_kv(&mut self) {
        if let Some(former) = self.machine.clear_kv(self.now()) {
            self.disk.back_up(former);
        }
    }

    pub(super) fn query(
        &mut self,
        name: &str,
        payload: Payload,
        options: &QueryOptions,
    ) -> Result<QueryResponses, Rejected> {
        for (id, _) in self.asking.extract_if(.., |_, updates| updates.is_closed()) {
            self.machine.cancel_query(id);
        }
        let view = self.links.view();
        let targets = view.running_with(&options.tags);
        let targets = targets.map(|member| member.name.clone()).collect();
        let id = (self.machine).query(self.now(), name, payload, targets, options.timeout)?;
        let (updates, responses) = mpsc::unbounded_channel();
        self.asking.insert(id, updates);
        Ok(QueryResponses(responses))
    }

    /// Does everything that is due, and returns when to do so again.
    fn turn(&mut self) -> Option<Instant> {
        let is_used = self.machine.deadline().is_some();
        let is_current = self.follow_view(is_used && self.members_due <= self.now().instant);
        self.machine.handle_timeout(self.now());
        self.drain();
        self.disk
            .drive(&self.links.shared, &mut self.machine, self.cluster);
        {
            let (usage, mut stats) = (self.machine.usage(), lock(&self.links.stats));
            (stats.kv_keys, stats.kv_bytes) = (usage.keys as u64, usage.bytes as u64);
            stats.storage_failing = self.disk.is_failing();
        }
        let machine = self.machine.deadline();
        let members = machine.filter(|_| !is_current).map(|_| self.members_due);
        let timers = [machine, members, self.disk.deadline()];
        timers.into_iter().flatten().min()
    }

    /// Follows a change of cluster, and rebuilds the peer list if `with_members`. Returns whether
    /// the peer list is current.
    fn follow_view(&mut self, with_members: bool) -> bool {
        let view = self.links.view();
        if Weak::as_ptr(&self.members_of) == Arc::as_ptr(&view) {
            return true;
        }
        if (self.cluster, self.manual_joins) != (view.cluster_id(), view.manual_joins) {
            self.machine.change_cluster(self.now());
            if self.manual_joins != view.manual_joins {
                self.clear_kv();
            }
            (self.cluster, self.manual_joins) = (view.cluster_id(), view.manual_joins);
            self.disk.flush();
        }
        self.links.retire();
        if with_members {
            let peers = view.serving();
            let peers = peers.map(|peer| (peer.name.id(), peer.state == MemberState::Suspect));
            self.machine.set_members(self.now(), peers);
            self.members_of = Arc::downgrade(&view);
            self.members_due = self.now().instant + MEMBERS_INTERVAL;
        }
        with_members
    }

    fn on_input(&mut self, input: Input) {
        self.follow_view(true);
        match input {
            Input::Message(from, cluster, message) if cluster == self.cluster => {
                self.machine.handle_message(self.now(), &from, *message);
            }
            Input::Message(..) => {}
            Input::Run(request) => request(self),
        }
    }

    /// Executes the machine's outputs.
    pub(super) fn drain(&mut self) {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Send(to, message) => self.links.send(to, self.cluster, &message),
                Output::Kv(change) => self.on_change(&change),
                Output::Synced => self.feeds.synced.notify_waiters(),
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
                self.conflicts
                    .push(shared.name(), shared.now(), conflict.clone());
                conflicts::bytes(conflict)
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

    fn on_progress(&mut self, id: QueryId, update: QueryUpdate) {
        let is_last = matches!(update, QueryUpdate::Finished(_));
        let updates = self.asking.get(&id);
        if updates.is_none_or(|updates| updates.send(update).is_err()) || is_last {
            self.asking.remove(&id);
            self.machine.cancel_query(id);
        }
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.feeds.kv.close();
        self.feeds.events.close();
        self.feeds.queries.close();
        self.links.clear();
    }
}

pub(super) fn now(instant: Instant) -> Now {
    let wall = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let wall_ms = u64::try_from(wall.as_millis()).unwrap_or(u64::MAX);
    Now { instant, wall_ms }
}
