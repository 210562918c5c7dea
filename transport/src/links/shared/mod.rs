//! State shared by all tasks of a node: endpoints, connection pool, input queue and counters, and
//! also the credentials, the elections and the health of the driver and the disk.
//!
//! It holds no membership state. After [`Shared::abort`], the sockets close with the last task.

pub(crate) mod command;
pub(crate) mod input;
pub(crate) mod recent_calls;

use std::future::{Future, ready};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption};
use convoke_core::voting::Elections;
use convoke_core::{Instant, NodeName};
use futures_util::future::Either;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Notify, Semaphore, mpsc, oneshot, watch};

use crate::credentials::store::CredentialStore;
use crate::host::runtime::clock::Clock;
use crate::host::runtime::tasks::{Failure, Tasks};
use crate::identity::TlsIdentity;
use crate::links::quic::errors::LogLimit;
use crate::links::quic::peers::Peers;
use crate::links::quic::pool::Pool;
use crate::links::shared::command::{Command, Reply};
use crate::links::shared::input::Input;
use crate::links::shared::recent_calls::RecentCalls;
use crate::net::network::Network;
use crate::security::Limits;
use crate::storage::health::DiskHealth;
use crate::view::health::{Health, Heartbeat};
use crate::view::stats::Counters;

/// Limit on unacknowledged stream data, with each packet rounded up to a kilobyte. Further packets
/// are dropped and counted. The limit lets a seed answer 1,000 simultaneous joins.
const STREAMS_KILOBYTES_MAX: usize = 32 << 10;
/// Concurrent hello requests. Each is brief, and further ones are refused.
const HELLOS_MAX: usize = 16;
/// Minimum time between two periodic checks. A check runs at one of the driver's sweeps, which are 1 to
/// 2.5 s apart.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(1500);

/// The state that a node's tasks share. `core/docs/architecture.md` lists the locks that the driver takes.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) identity: TlsIdentity,
    pub(crate) credential_store: Arc<CredentialStore>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) clock: Clock,
    pub(crate) inputs: mpsc::Sender<Input>,
    pub(crate) pool: Pool,
    pub(crate) counters: Counters,
    pub(crate) tasks: Tasks,
    pub(crate) heartbeat: Heartbeat,
    pub(crate) disk: DiskHealth,
    pub(crate) calls: RecentCalls,
    pub(crate) elections: watch::Sender<Arc<Elections>>,
    pub(crate) streams: Arc<Semaphore>,
    /// Permits for hello requests.
    pub(crate) hellos: Semaphore,
    /// Signalled by each sweep of the driver.
    pub(crate) swept: Notify,
    log_limit: LogLimit,
    /// Dropping these closes the sockets.
    endpoints: ArcSwapOption<Endpoints>,
    bound: ArcSwap<Bound>,
    ended: AtomicBool,
    /// Whether a graceful stop has begun.
    pub(crate) is_draining: AtomicBool,
    /// The overload factor for timeouts: a copy of the engine's `dial_slowdown`.
    slowdown: AtomicU32,
    /// Whether the latest connection for crash hints went through a proxy or source NAT.
    pub(crate) is_tcp_proxied: AtomicBool,
}

/// The local addresses of the two sockets.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bound {
    pub(crate) gossip: SocketAddr,
    pub(crate) rpc: SocketAddr,
}

#[derive(Debug)]
pub(crate) struct Endpoints {
    pub(crate) gossip: quinn::Endpoint,
    pub(crate) rpc: quinn::Endpoint,
}

impl Shared {
    pub(crate) fn new(
        credential_store: CredentialStore,
        limits: Limits,
        network: Arc<dyn Network>,
        bound: Bound,
        inputs: mpsc::Sender<Input>,
        tasks: Tasks,
    ) -> Self {
        let identity = credential_store.identity().clone();
        Self {
            pool: Pool::new(identity.name().id()),
            peers: Arc::new(Peers::new(identity.clone(), limits)),
            credential_store: Arc::new(credential_store),
            identity,
            clock: Clock::start(network.wall_clock()),
            network,
            inputs,
            counters: Counters::default(),
            tasks,
            heartbeat: Heartbeat::default(),
            disk: DiskHealth::default(),
            calls: RecentCalls::default(),
            elections: watch::Sender::default(),
            streams: Arc::new(Semaphore::new(STREAMS_KILOBYTES_MAX)),
            hellos: Semaphore::new(HELLOS_MAX),
            swept: Notify::new(),
            log_limit: LogLimit::default(),
            endpoints: ArcSwapOption::empty(),
            bound: ArcSwap::from_pointee(bound),
            ended: AtomicBool::new(false),
            slowdown: AtomicU32::new(1),
            is_draining: AtomicBool::new(false),
            is_tcp_proxied: AtomicBool::new(false),
        }
    }

    pub(crate) fn name(&self) -> &NodeName {
        self.identity.name()
    }

    /// By how much overload stretches the timeouts of handshakes and streams.
    pub(crate) fn slowdown(&self) -> u32 {
        self.slowdown.load(Ordering::Relaxed)
    }

    pub(crate) fn set_slowdown(&self, slowdown: u32) {
        self.slowdown.store(slowdown, Ordering::Relaxed);
    }

    pub(crate) fn now(&self) -> Instant {
        self.clock.now()
    }

    /// Waits about two seconds, and returns at a moment when the driver is awake anyway. Wake-ups are
    /// the main cost of an idle node, so periodic checks have no timer of their own.
    pub(crate) async fn next_check(&self) {
        let earliest = self.now() + CHECK_INTERVAL_MIN;
        while self.now() < earliest {
            self.swept.notified().await;
        }
    }

    pub(crate) fn bound(&self) -> Bound {
        **self.bound.load()
    }

    pub(crate) fn set_bound(&self, bound: Bound) {
        self.bound.store(Arc::new(bound));
    }

    pub(crate) fn open(&self, endpoints: Endpoints) {
        self.endpoints.store(Some(Arc::new(endpoints)));
    }

    /// The endpoints, until the node has ended.
    pub(crate) fn endpoints(&self) -> Option<Arc<Endpoints>> {
        self.endpoints.load_full()
    }

    /// Queues an input for the driver. If the queue is full, the input is sent only when the
    /// returned future is awaited. It is dropped if the driver has ended.
    pub(crate) fn submit(&self, input: Input) -> impl Future<Output = ()> + Send {
        match self.inputs.try_send(input) {
            Err(TrySendError::Full(input)) => {
                let inputs = self.inputs.clone();
                // Boxed, so that not every connection's task reserves space for it.
                Either::Left(Box::pin(async move { drop(inputs.send(input).await) }))
            }
            Ok(()) | Err(TrySendError::Closed(_)) => Either::Right(ready(())),
        }
    }

    /// Sends a command to the driver, and waits for its reply. Only for the node's own tasks, which
    /// end with the driver. Any other caller could wait forever, because a driver that ends may
    /// leave a command unanswered.
    pub(crate) async fn command<T>(&self, command: impl FnOnce(Reply<T>) -> Command) -> Option<T> {
        let (reply, outcome) = oneshot::channel();
        self.submit(Input::Command(command(reply))).await;
        outcome.await.ok()
    }

    /// Unacknowledged stream data, with each packet rounded up to a kilobyte.
    pub(crate) fn stream_buffer_bytes(&self) -> usize {
        (STREAMS_KILOBYTES_MAX - self.streams.available_permits()) << 10
    }

    /// Logs a warning about a peer, rate-limited per address.
    pub(crate) fn log_limited(&self, address: SocketAddr, words: impl FnOnce() -> String) {
        if self.log_limit.allows(self.now(), address) {
            // These warnings are about connections, so the filter for those must match them.
            tracing::warn!(target: "convoke::links::quic", node = %self.name(), "{address} {}", words());
        }
    }

    /// Ends everything at once and without a leave message.
    pub(crate) fn abort(&self) {
        if !self.ended.swap(true, Ordering::SeqCst) {
            let failure = self.tasks.failure();
            let (health, verb) = if failure.is_some_and(|failure| failure.has_panicked) {
                (Health::Panicked, "panicked")
            } else {
                (Health::Stopped, "ended")
            };
            self.heartbeat.end(health);
            self.tasks.abort();
            self.endpoints.store(None);
            if let Some(Failure { task, .. }) = failure {
                // Log filters know this error by this path.
                tracing::error!(target: "convoke::driver", node = %self.name(), "the {task} task {verb}, so the node has stopped");
            }
        }
    }
}
