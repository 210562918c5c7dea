//! The loop that runs a strategy periodically, in one task per node.
//!
//! Every pass proposes (hands to the node) all of its seeds, not only new ones, so that the node can
//! find a reaped member again. The engine ignores seeds that are already members. Failures are retried
//! with backoff, and logged only when they begin and end, so a long outage does not flood the log.

mod clock;
mod mode;
mod poller;
mod requests;
mod rest;

use std::mem::DropGuard;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::sync::{mpsc, oneshot, watch as cell};

use self::clock::Clock;
use self::poller::Poller;
use self::requests::{Request, Requests};
use self::rest::{Rest, RestHandle};
use crate::Seed;
use crate::backoff;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};

/// The maximum number of seeds that one pass proposes. If the strategy returns more, each pass
/// takes a random subset.
pub const SEEDS_MAX: usize = 1024;
/// Maximum number of requests queued for the loop. Further callers wait.
const REQUESTS_MAX: usize = 16;
/// A longer interval is reduced to these ten years, so that the time of the next pass cannot overflow.
const INTERVAL_MAX: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// The settings of the discovery loop that [`watch`] starts.
#[derive(Clone, Debug)]
pub struct WatchOptions {
    /// The time between successful passes, varied at random by up to 25%. A shorter interval finds
    /// new nodes sooner and puts more load on the source. Default 5 s.
    ///
    /// After failures, the delay instead doubles from 1 s to 60 s, and is reduced at random by up
    /// to half. A failed registration is repeated after that delay plus 5 s, if the interval is longer.
    pub interval: Duration,
    /// The time limit for each call of the strategy, and for proposing the seeds of one pass.
    /// Default 10 s.
    pub timeout: Duration,
    /// Whether the loop starts enabled. Default `true`.
    pub enabled: bool,
    /// The seed for the random variation of delays. Default: a random value.
    pub jitter_seed: u64,
}

impl Default for WatchOptions {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(5),
            timeout: Duration::from_secs(10),
            enabled: true,
            jitter_seed: backoff::jitter_seed(),
        }
    }
}

/// The result of a successful pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The seeds, sorted and without duplicates; at most [`SEEDS_MAX`].
    pub seeds: Vec<Seed>,
}

/// A completed discovery pass: one call of [`Strategy::discover`].
#[derive(Clone, Debug)]
pub struct Pass {
    /// When the pass ended.
    pub at: SystemTime,
    /// The seeds that it found, or its error.
    pub outcome: Result<Found, DiscoverError>,
    /// When the current run of consecutive successes or failures began.
    pub since: SystemTime,
    /// The number of consecutive failed passes; 0 after a success.
    pub failures: u32,
}

/// The state of the local node's registration with the source.
#[derive(Clone, Debug)]
pub struct Registration {
    /// The result of the last call of [`Strategy::register`].
    pub outcome: Result<(), DiscoverError>,
    /// When the current run of consecutive successes or failures began.
    pub since: SystemTime,
}

/// A snapshot of a discovery loop's state, from [`Watch::status`].
#[derive(Clone, Debug)]
pub struct Status {
    /// The strategy's name.
    pub strategy: &'static str,
    /// Whether the loop runs passes automatically.
    pub enabled: bool,
    /// The last pass, or `None` until the first has ended.
    pub last: Option<Pass>,
    /// The state of the registration, or `None` while the loop is disabled and until the first
    /// attempt has ended. A strategy that does not register reports success.
    pub registration: Option<Registration>,
    /// When the next pass is due. `None` during a pass, while the loop is disabled or rests, and while it only
    /// waits for a change (see `Strategy::is_settled`).
    pub next: Option<SystemTime>,
}

/// Totals since the loop started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counters {
    /// Completed passes, including those answered from a cache.
    pub runs: u64,
    /// Passes that failed.
    pub failures: u64,
    /// Failed attempts to register the local node.
    pub registration_failures: u64,
    /// Successful passes whose seeds have been proposed.
    pub proposed: u64,
}

/// A handle to a discovery loop.
///
/// Dropping it stops the loop immediately, without withdrawing the registration. Call
/// [`Watch::shutdown`] to withdraw it.
#[derive(Debug)]
pub struct Watch {
    enabled: cell::Sender<bool>,
    requests: mpsc::Sender<Request>,
    status: cell::Receiver<Status>,
    counters: cell::Receiver<Counters>,
    rest: RestHandle,
    clock: Clock,
    has_panicked: cell::Receiver<bool>,
    task: tokio::task::JoinHandle<()>,
}

/// Spawns a loop that runs `strategy` and calls `propose` for each seed.
///
/// If enabled, the loop runs a pass immediately and then at every interval. Each pass proposes all
/// of its seeds again, up to 32 concurrently. Failures are logged when they begin and when they
/// end.
///
/// # Panics
/// Outside a Tokio runtime with timers enabled.
pub fn watch<P>(strategy: Arc<dyn Strategy>, mut options: WatchOptions, propose: P) -> Watch
where
    P: Fn(Seed) -> BoxFuture<'static, ()> + Send + Sync + 'static,
{
    options.interval = options.interval.min(INTERVAL_MAX);
    let (enabled, enabled_rx) = cell::channel(options.enabled);
    let (requests, requests_rx) = mpsc::channel(REQUESTS_MAX);
    let (status_tx, status) = cell::channel(Status {
        strategy: strategy.name(),
        enabled: options.enabled,
        last: None,
        registration: None,
        next: None,
    });
    let (rest, resting) = Rest::new();
    let poller = Poller::new(
        strategy,
        options,
        Box::new(propose),
        enabled_rx,
        status_tx,
        resting,
    );
    let (counters, clock) = (poller.counters.subscribe(), poller.clock);
    let (alarm, has_panicked) = cell::channel(false);
    let task = tokio::spawn(async move {
        let _alarm = DropGuard::new(alarm, |alarm| {
            alarm.send_replace(std::thread::panicking());
        });
        poller.run(Requests::new(requests_rx)).await;
    });
    Watch {
        enabled,
        requests,
        status,
        counters,
        rest,
        clock,
        has_panicked,
        task,
    }
}

impl Watch {
    /// Enables automatic passes. If the loop was disabled, the first pass runs immediately.
    pub fn enable(&self) {
        self.enabled.send_replace(true);
    }

    /// Disables automatic passes, and withdraws the registration in the background. An automatic
    /// pass in progress proposes no more seeds.
    pub fn disable(&self) {
        self.enabled.send_replace(false);
    }

    /// Lets the loop rest, because other members run the strategy. `members` is the size of the cluster, and
    /// `None` ends the rest with a pass. A node calls this itself.
    ///
    /// The loop rests only after a successful pass, and while [`Strategy::may_rest`] holds. It then drops the
    /// strategy's cache, and runs a pass only on request, after a change of address, and about once in
    /// `members` intervals. It still registers the node at every interval.
    pub fn set_resting(&self, members: Option<usize>) {
        self.rest.allow(members);
    }

    /// Reports the size of the cluster in which the node has settled, or 0. A node calls this itself.
    #[doc(hidden)]
    pub fn set_settled(&self, members: usize) {
        self.rest.set_settled(members);
    }

    /// Whether the loop [rests](Self::set_resting).
    pub fn is_resting(&self) -> bool {
        self.rest.is_resting()
    }

    /// Reports a new gossip address of the local node. An enabled loop registers it at once.
    ///
    /// # Cancel safety
    /// A dropped call has no effect.
    pub async fn set_local_address(&self, address: SocketAddr) {
        // A loop that has ended has no registration to update.
        let _ = self.requests.send(Request::SetAddress(address)).await;
    }

    /// Runs a pass now, even if the loop is disabled, bypassing any cache. Returns the seeds once
    /// they have been proposed. Calls that wait for a pass to begin may share it.
    ///
    /// # Errors
    /// If the strategy fails, times out or panics, or the loop has ended.
    ///
    /// # Cancel safety
    /// Dropping the future does not cancel a pass that has been requested.
    pub async fn run_once(&self) -> Result<Found, DiscoverError> {
        let (reply, answer) = oneshot::channel();
        self.requests
            .send(Request::Pass(reply))
            .await
            .map_err(|_| DiscoverError::Ended)?;
        answer.await.map_err(|_| DiscoverError::Ended)?
    }

    /// Withdraws the registration and stops the loop. Waits for a pass in progress, and then up to
    /// [`WatchOptions::timeout`] for the withdrawal. Returns immediately if the loop has ended.
    ///
    /// # Cancel safety
    /// Dropping the future does not cancel a shutdown that has been requested, but dropping the
    /// handle does.
    pub async fn shutdown(&self) {
        let (reply, ended) = oneshot::channel();
        if self.requests.send(Request::End(reply)).await.is_ok() {
            // An error means that the loop has already ended.
            let _ = ended.await;
        }
    }

    /// The loop's current state. Never waits.
    pub fn status(&self) -> Status {
        let mut status = self.status.borrow().clone();
        status.enabled = *self.enabled.borrow();
        let pass = status
            .last
            .iter_mut()
            .flat_map(|pass| [&mut pass.at, &mut pass.since]);
        let registered = status.registration.as_mut().map(|state| &mut state.since);
        for time in pass.chain(registered).chain(&mut status.next) {
            *time = self.clock.correct(*time, SystemTime::now());
        }
        status
    }

    /// Totals for monitoring.
    pub fn counters(&self) -> Counters {
        *self.counters.borrow()
    }

    /// Waits until [`Counters::proposed`] has reached `passes`. Never returns if the loop ends
    /// first. Cancel safe.
    pub async fn proposed(&self, passes: u64) {
        let mut counters = self.counters.clone();
        if counters.wait_for(|it| it.proposed >= passes).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Waits until the loop has ended in a panic. A node calls this itself. Cancel safe.
    #[doc(hidden)]
    pub async fn panicked(&self) {
        let mut has_panicked = self.has_panicked.clone();
        if has_panicked.wait_for(|it| *it).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}
