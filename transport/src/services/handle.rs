//! Starts the services, and carries a node's requests to their task.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use convoke_core::config::QuorumRule;
use convoke_core::output::Keys;
use convoke_core::services::{
    Evidence, Need, Payload, Rejected, Services, ServicesConfig, UserEvent,
};
use tokio::sync::{OnceCell, mpsc, oneshot};
use tokio::time::{sleep, timeout};

use super::call::{self, CallError, Handlers};
use super::disk::Disk;
use super::error::ServiceError;
use super::lifecycle::Abandoned;
use super::links::Links;
use super::listener::{Feed, Listener};
use super::lock;
use super::query::{IncomingQuery, ObservedQuery, QueryOptions, QueryResponses};
use super::task::{self, Feeds, Input, Task, Weight};
use crate::host::runtime::random;
use crate::links::quic::peers::Admitted;
use crate::links::shared::Shared;
use crate::storage::kv_log::Opened;
use crate::storage::writer::StateWriter;
use crate::view::publish::Published;
use crate::view::stats::ServiceStats;

/// Inputs that wait for the task. Further senders wait for room.
const INPUTS_MAX: usize = 256;
/// How long a shutdown waits for peers to acknowledge its last messages.
const SENDING_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(crate) struct Handle {
    pub(super) links: Arc<Links>,
    feeds: Arc<Feeds>,
    pub(super) drain_timeout: Duration,
    pub(super) drained: Arc<OnceCell<Abandoned>>,
}

impl Handle {
    /// `stored` is `None` without a data directory.
    pub(crate) fn start(
        shared: &Arc<Shared>,
        published: &Arc<Published>,
        config: ServicesConfig,
        quorum_rule: QuorumRule,
        stored: Option<Opened>,
        state_file: StateWriter,
        pending_keys: Keys,
    ) -> Self {
        let (sender, inputs) = mpsc::channel(INPUTS_MAX);
        let links = Arc::new(Links::new(shared.clone(), published.clone(), sender));
        let feeds = Arc::new(Feeds {
            kv: Feed::new(),
            events: Feed::new(),
            queries: Feed::new(),
            observed: Feed::new(),
        });
        let is_damaged = stored.as_ref().is_some_and(|it| it.is_damaged);
        let is_backed_up = stored.as_ref().is_some_and(|it| it.is_backed_up);
        let (log, state) = stored.map(|stored| (stored.log, stored.state)).unzip();
        let stored_cluster = log.as_ref().and_then(|log| log.cluster());
        let (seed, now) = (u64::from_le_bytes(random()), task::now(shared));
        let drain_timeout = config.drain_timeout;
        let mut machine = Services::new(config, shared.name().clone(), state.flatten(), seed, now);
        machine.set_quorum_rule(quorum_rule);
        if log.is_some() {
            machine.confirm_stored();
        }
        if is_damaged {
            machine.recover_owned_keys();
        }
        let disk = Disk::new(log, state_file);
        machine.restore_evidence(Evidence {
            holders: disk.notes.missing.holders.clone(),
            has_files: !disk.notes.missing.files.is_empty(),
            waiting_member: None,
        });
        if let Some(receipt) = disk.notes.receipt {
            machine.restore_receipt(receipt);
        }
        let mut task = Task::new(machine, disk, feeds.clone(), links.clone());
        // Complete a change of cluster that a crash has interrupted.
        let is_foreign = stored_cluster.is_some_and(|it| it != links.view().cluster_id());
        if is_backed_up {
            task.machine.clear_kv(now);
        } else if pending_keys == Keys::Demoted {
            task.demote_kv();
        } else if pending_keys == Keys::Replaced || is_foreign {
            task.clear_kv();
        }
        task.review_evidence(&links.view());
        task.turn(Vec::new());
        shared
            .tasks
            .spawn_lasting("services", Box::new(task).run(inputs));
        let handle = Self {
            links,
            feeds,
            drain_timeout,
            drained: Arc::default(),
        };
        shared.tasks.spawn(handle.clone().follow_missing_keys());
        handle
    }

    /// Takes over the connections that peers open for the services.
    pub(crate) fn acceptor(&self) -> impl Fn(Admitted, NodeName) + Clone + Send + Sync + use<> {
        let links = self.links.clone();
        move |connection, peer| links.accept(connection, peer)
    }

    pub(crate) fn handlers(&self) -> &Handlers {
        &self.links.handlers
    }

    pub(crate) fn stats(&self) -> ServiceStats {
        let mut stats = lock(&self.links.stats).clone();
        stats.connections = self.links.open() as u64;
        stats
    }

    pub(crate) fn user_events(&self) -> Listener<Arc<UserEvent>> {
        self.feeds.events.subscribe("", [])
    }

    pub(crate) fn queries(&self) -> Listener<IncomingQuery> {
        self.feeds.queries.subscribe("", [])
    }

    pub(crate) fn observe_queries(&self) -> Listener<ObservedQuery> {
        self.feeds.observed.subscribe("", [])
    }

    pub(crate) async fn send_event(
        &self,
        name: &str,
        payload: Payload,
        needs_quorum: bool,
    ) -> Result<u64, ServiceError> {
        Services::check_event(name, &payload)?;
        let need = if needs_quorum {
            Need::Quorum
        } else {
            Need::Nothing
        };
        loop {
            let (name, payload) = (name.to_owned(), payload.clone());
            let sent = self.run_when(need, Weight::Any, move |task| {
                (task.machine).try_send_event(task.now(), &name, payload, need)
            });
            match sent.await {
                Err(ServiceError::Rejected(Rejected::Busy { retry_after })) => {
                    sleep(retry_after).await;
                }
                sent => return sent,
            }
        }
    }

    pub(crate) async fn query(
        &self,
        name: &str,
        payload: Payload,
        options: QueryOptions,
    ) -> Result<QueryResponses, ServiceError> {
        let name = name.to_owned();
        Ok(self
            .run(move |task| task.query(&name, payload, &options))
            .await??)
    }

    pub(crate) async fn call(
        &self,
        member: &NodeName,
        handler: &str,
        payload: Payload,
        limit: Duration,
    ) -> Result<Payload, CallError> {
        call::call(&self.links, member, handler, payload, limit).await
    }

    /// Stores the key-value state. A failure is logged by the task.
    pub(crate) async fn flush(&self) {
        if let Ok(flush) = self.run(|task| task.disk.flush()).await {
            let _ = flush.done().await;
        }
    }

    /// Like [`Handle::flush`] at a stop. The next run then knows whether other members have the writes.
    pub(crate) async fn flush_last(&self) {
        let noted = self.run(|task| {
            task.disk.notes.receipt = task.machine.receipt();
            task.disk.flush()
        });
        if let Ok(flush) = noted.await {
            let _ = flush.done().await;
        }
    }

    /// Waits until peers have received the queued messages, such as the last replies to queries.
    pub(crate) async fn finish_sending(&self) {
        let _ = timeout(SENDING_TIMEOUT, self.links.finish_sending()).await;
    }

    /// Runs a closure in the task, after the task has caught up with the view.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        request: impl FnOnce(&mut Task) -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        self.run_as(Weight::Any, request).await
    }

    pub(super) async fn run_as<T: Send + 'static>(
        &self,
        weight: Weight,
        request: impl FnOnce(&mut Task) -> T + Send + 'static,
    ) -> Result<T, ServiceError> {
        let (reply, outcome) = oneshot::channel();
        let input = Input::Run(weight, Box::new(|task| drop(reply.send(request(task)))));
        let inputs = &self.links.inputs;
        inputs.send(input).await.or(Err(ServiceError::Stopped))?;
        tokio::select! {
            biased;
            outcome = outcome => outcome.or(Err(ServiceError::Stopped)),
            // An input that is queued just as the task ends is never dropped, so `outcome` alone
            // could wait forever.
            () = inputs.closed() => Err(ServiceError::Stopped),
        }
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}
