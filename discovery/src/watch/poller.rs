//! The discovery task: schedules passes, proposes their seeds and records the results.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch as cell;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::{debug, info, warn};

use super::mode::{Action, Input, Mode, Need, step};
use super::requests::{Request, Requests};
use super::rest::Rest;
use super::{Clock, Counters, Found, Pass, Registration, SEEDS_MAX, Status, WatchOptions};
use crate::Seed;
use crate::backoff;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};

/// Maximum number of seeds proposed concurrently. Each may wait for a DNS lookup.
const PROPOSALS_AT_ONCE: usize = 32;
/// A change triggers a pass no sooner than this after the previous pass, so a source that changes
/// constantly is queried at most five times a second.
const CHANGE_GAP: Duration = Duration::from_millis(200);
/// Shortest delay before a registration is repeated ahead of the interval.
const REGISTER_GAP: Duration = Duration::from_secs(5);

pub(super) type Propose = Box<dyn Fn(Seed) -> BoxFuture<'static, ()> + Send + Sync>;

/// The state of the discovery task.
pub(super) struct Poller {
    strategy: Arc<dyn Strategy>,
    options: WatchOptions,
    propose: Propose,
    enabled: cell::Receiver<bool>,
    status: cell::Sender<Status>,
    pub(super) counters: cell::Sender<Counters>,
    pub(super) clock: Clock,
    rng: fastrand::Rng,
    /// Whether `register` has been called since the last `withdraw`.
    registered: bool,
    /// Consecutive failures of `register`.
    register_failures: u32,
    /// The task that waits for [`Strategy::changed`], between the passes of an enabled loop.
    changes: JoinSet<()>,
    rest: Rest,
    /// When the last pass ended, or the renewal that replaced it.
    last_pass: Instant,
    /// When the next is due. `None` if only a change or a request triggers it.
    next: Option<Instant>,
    logged: Logged,
}

/// The kinds of answer that have been logged since the last failure.
#[derive(Default)]
struct Logged {
    empty: bool,
    seeds: bool,
}

impl Poller {
    pub(super) fn new(
        strategy: Arc<dyn Strategy>,
        options: WatchOptions,
        propose: Propose,
        enabled: cell::Receiver<bool>,
        status: cell::Sender<Status>,
        rest: Rest,
    ) -> Self {
        Self {
            rng: fastrand::Rng::with_seed(options.jitter_seed),
            strategy,
            options,
            propose,
            enabled,
            status,
            counters: cell::Sender::default(),
            clock: Clock::start(),
            registered: false,
            register_failures: 0,
            changes: JoinSet::new(),
            rest,
            last_pass: Instant::now(),
            next: None,
            logged: Logged::default(),
        }
    }

    pub(super) async fn run(mut self, mut requests: Requests) {
        self.last_pass = Instant::now();
        self.next = Some(self.last_pass);
        let mut mode = Mode::Polling;
        loop {
            mode = self.enter_mode(mode).await;
            let due = self.next.filter(|_| mode != Mode::Disabled);
            self.show_next(due.filter(|_| mode == Mode::Polling));
            tokio::select! {
                // A pass that is due runs before any request, so the sequence of passes does not
                // depend on a race between them.
                biased;
                () = sleep_until(due.unwrap_or(self.last_pass)), if due.is_some() => {
                    self.handle(mode, Input::Due).await;
                }
                changed = self.enabled.changed() => if changed.is_err() { return },
                changed = self.rest.changed() => match changed {
                    Ok(()) => self.handle(mode, Input::Permission).await,
                    Err(_) => return,
                },
                request = requests.recv() => if self.serve(request, &mut requests).await.is_break() {
                    return;
                },
                Some(changes) = self.changes.join_next() => match changes {
                    Ok(()) => self.handle(mode, Input::Change).await,
                    Err(error) => self.on_watch_failed(error),
                },
            }
        }
    }

    async fn enter_mode(&mut self, before: Mode) -> Mode {
        if !*self.enabled.borrow_and_update() {
            self.withdraw().await;
            return Mode::Disabled;
        }
        if before == Mode::Disabled {
            self.next = Some(Instant::now());
        }
        if self.rest.has_begun() {
            Mode::Resting
        } else {
            Mode::Polling
        }
    }

    async fn handle(&mut self, mode: Mode, input: Input) {
        match step(mode, input, self.need()) {
            Action::Wait => {}
            Action::Pass => {
                // The outcome is recorded in the status, and logged if it has changed.
                let _ = self.pass(false).await;
                self.begin_interval();
            }
            Action::Wake => self.next = Some(self.last_pass + CHANGE_GAP),
            Action::FollowChange => {
                let delayed = Instant::now() + self.rest.change_delay(self.options.interval);
                self.run_by(delayed.max(self.last_pass + CHANGE_GAP));
            }
            Action::BeginRest => {
                self.begin_rest().await;
                self.next = self.next.or(self.wait().map(|wait| self.last_pass + wait));
            }
            Action::Renew => {
                self.renew().await;
                self.await_change();
                self.begin_interval();
            }
            Action::Restore => {
                self.renew().await;
                // The next wait for a change begins only after a delay, or it could return at once.
                let delay = self.register_wait();
                self.run_by(Instant::now() + delay);
            }
        }
    }

    async fn serve(&mut self, request: Option<Request>, queue: &mut Requests) -> ControlFlow<()> {
        match request {
            Some(Request::Pass(reply)) => {
                let others = queue.take_passes();
                let outcome = self.pass(true).await;
                for reply in others.into_iter().chain([reply]) {
                    // The pass counts even if the caller has stopped waiting.
                    let _ = reply.send(outcome.clone());
                }
                self.begin_interval();
            }
            Some(Request::SetAddress(address)) => {
                self.strategy.set_local_address(address);
                self.rest.end();
                self.next = Some(Instant::now());
            }
            Some(Request::End(reply)) => {
                self.withdraw().await;
                let _ = reply.send(());
                return ControlFlow::Break(());
            }
            None => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn on_watch_failed(&mut self, error: tokio::task::JoinError) {
        self.next
            .get_or_insert(self.last_pass + self.options.interval);
        warn!(
            strategy = self.strategy.name(),
            error = %panicked(error),
            "discovery watch failed; changes will be picked up on the next run"
        );
    }

    fn begin_interval(&mut self) {
        self.last_pass = Instant::now();
        self.next = self.wait().map(|wait| self.last_pass + wait);
    }

    fn run_by(&mut self, latest: Instant) {
        self.next = Some(self.next.map_or(latest, |next| next.min(latest)));
    }

    /// Runs one pass. A disabled loop does not register, and proposes seeds only if the pass was
    /// `requested`.
    async fn pass(&mut self, requested: bool) -> Result<Found, DiscoverError> {
        self.show_next(None);
        self.rest.end();
        let enabled = *self.enabled.borrow();
        self.registered |= enabled;
        let (answer, registered) = tokio::join!(self.ask(requested), self.register(enabled));
        self.counters.send_modify(|counters| {
            counters.runs += 1;
            counters.failures += u64::from(answer.is_err());
            counters.registration_failures += u64::from(matches!(registered, Some(Err(_))));
        });
        if let Some(registered) = registered {
            self.record_registration(registered);
        }
        let outcome = answer.map(|seeds| self.limit(seeds));
        match &outcome {
            Ok(found) => self.log_answer(found),
            Err(_) => self.logged = Logged::default(),
        }
        self.record(&outcome);
        if let Ok(found) = &outcome
            && (requested || *self.enabled.borrow())
        {
            self.propose_all(&found.seeds, requested).await;
            self.counters.send_modify(|counters| counters.proposed += 1);
        }
        if enabled && self.need() == Need::Routine {
            self.begin_rest().await;
        } else if enabled {
            self.await_change();
        }
        outcome
    }

    fn await_change(&mut self) {
        if self.changes.is_empty() {
            let strategy = Arc::clone(&self.strategy);
            self.changes.spawn(async move { strategy.changed().await });
        }
    }

    fn need(&self) -> Need {
        let has_succeeded =
            (self.status.borrow().last.as_ref()).is_some_and(|it| it.outcome.is_ok());
        if !self.rest.is_allowed() {
            Need::Node
        } else if !has_succeeded || !self.strategy.may_rest() {
            Need::Strategy
        } else if self.rest.is_over(self.options.interval) {
            Need::Routine
        } else {
            Need::None
        }
    }

    /// Closes the strategy's watch. It may still report a lost registration, or new settings.
    async fn begin_rest(&mut self) {
        self.changes.shutdown().await;
        self.strategy.invalidate_cache();
        self.rest.begin(&mut self.rng);
        self.await_change();
    }

    /// Registers without a pass.
    async fn renew(&mut self) {
        if let Some(registered) = self.register(true).await {
            let has_failed = u64::from(registered.is_err());
            (self.counters).send_modify(|counters| counters.registration_failures += has_failed);
            self.record_registration(registered);
        }
    }

    async fn ask(&self, uncached: bool) -> Result<Vec<Seed>, DiscoverError> {
        let strategy = Arc::clone(&self.strategy);
        self.guard(async move {
            if uncached {
                strategy.invalidate_cache();
            }
            strategy.discover().await
        })
        .await
    }

    async fn register(&self, enabled: bool) -> Option<Result<(), DiscoverError>> {
        if !enabled {
            return None;
        }
        let strategy = Arc::clone(&self.strategy);
        Some(self.guard(async move { strategy.register().await }).await)
    }

    /// Stops waiting for changes, and withdraws the registration if there may be one.
    async fn withdraw(&mut self) {
        self.changes.shutdown().await;
        self.rest.end();
        if !std::mem::take(&mut self.registered) {
            return;
        }
        // A strategy may keep its watch open between two waits for a change.
        if self.strategy.may_rest() {
            self.strategy.invalidate_cache();
        }
        let strategy = Arc::clone(&self.strategy);
        let withdrawn = self.guard(async move { strategy.withdraw().await }).await;
        if let Err(error) = withdrawn {
            let strategy = self.strategy.name();
            warn!(strategy, %error, "deregistration failed; this node stays discoverable until its registration expires");
        }
        self.status.send_modify(|status| status.registration = None);
    }

    /// Runs a call of the strategy with a time limit, in its own task so that a panic does not end
    /// the loop.
    async fn guard<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, DiscoverError>> + Send + 'static,
    ) -> Result<T, DiscoverError> {
        let mut task = JoinSet::new();
        task.spawn(work);
        match timeout(self.options.timeout, task.join_next()).await {
            Ok(Some(Ok(answer))) => answer,
            Ok(Some(Err(error))) => Err(panicked(error)),
            Ok(None) => Err(DiscoverError::Ended),
            Err(_) => Err(DiscoverError::Timeout(self.options.timeout)),
        }
    }

    fn limit(&mut self, mut seeds: Vec<Seed>) -> Found {
        seeds.sort_unstable();
        seeds.dedup();
        if seeds.len() > SEEDS_MAX {
            let (strategy, found) = (self.strategy.name(), seeds.len());
            debug!(
                strategy,
                found,
                proposed = SEEDS_MAX,
                "too many seeds; trying only a subset in this run"
            );
            // Each pass takes a different sample, so every seed is tried eventually.
            self.rng.shuffle(&mut seeds);
            seeds.truncate(SEEDS_MAX);
            seeds.sort_unstable();
        }
        Found { seeds }
    }

    async fn propose_all(&mut self, seeds: &[Seed], requested: bool) {
        let mut seeds = seeds.to_vec();
        if seeds.len() > PROPOSALS_AT_ONCE {
            // Shuffle, or the same dead seeds would use up the timeout and the node's join slots in
            // every pass.
            self.rng.shuffle(&mut seeds);
        }
        let proposing = async {
            let mut proposals = JoinSet::new();
            for seed in seeds {
                if proposals.len() == PROPOSALS_AT_ONCE {
                    proposals.join_next().await;
                }
                if !requested && !*self.enabled.borrow() {
                    return;
                }
                proposals.spawn((self.propose)(seed));
            }
            finish(&mut proposals).await;
        };
        if timeout(self.options.timeout, proposing).await.is_err() {
            debug!(
                strategy = self.strategy.name(),
                "timed out passing seeds to the node; some were skipped"
            );
        }
    }

    /// Logs each kind of answer once, because a source such as multicast may alternate between them.
    fn log_answer(&mut self, found: &Found) {
        let strategy = self.strategy.name();
        let seeds = found.seeds.len();
        if seeds == 0 && !self.logged.empty {
            self.logged.empty = true;
            let source = self.strategy.source();
            let remark = self.strategy.remark();
            info!(strategy, source, remark, "discovery found no seeds");
        } else if seeds > 0 && !self.logged.seeds {
            self.logged.seeds = true;
            let source = self.strategy.source();
            info!(strategy, seeds, source, "discovery succeeded");
        }
    }

    /// Records the outcome of a pass in the status. Logs when failures begin.
    fn record(&self, outcome: &Result<Found, DiscoverError>) {
        let (at, strategy) = (self.clock.now(), self.strategy.name());
        self.status.send_modify(|status| {
            let before = status.last.take();
            let same = before.as_ref().is_some_and(|last| last.outcome.is_ok() == outcome.is_ok());
            match outcome {
                Err(DiscoverError::Ended) => debug!(strategy, "a stop has cancelled the lookup"),
                Err(error) if !same => {
                    warn!(strategy, %error, "discovery failed; retrying (repeats of this error are not logged)");
                }
                Ok(_) | Err(_) => {}
            }
            let (since, failures) = match before {
                Some(last) if same => (last.since, last.failures),
                _ => (at, 0),
            };
            let failures = if outcome.is_ok() { 0 } else { failures.saturating_add(1) };
            status.last = Some(Pass { at, outcome: outcome.clone(), since, failures });
        });
    }

    /// Records the outcome of a registration in the status. Logs when failures begin and when they
    /// end.
    fn record_registration(&mut self, outcome: Result<(), DiscoverError>) {
        self.register_failures = match outcome {
            Ok(()) => 0,
            Err(_) => self.register_failures.saturating_add(1),
        };
        let strategy = self.strategy.name();
        self.status.send_modify(|status| {
            let before = status.registration.take();
            let same = before.as_ref().is_some_and(|last| last.outcome.is_ok() == outcome.is_ok());
            match &outcome {
                Ok(()) if before.is_some() && !same => {
                    info!(strategy, "discovery registration restored");
                }
                Err(error) if !same => {
                    warn!(strategy, %error, "discovery registration failed, so other nodes cannot discover this node; retrying (repeats of this error are not logged)");
                }
                Ok(()) | Err(_) => {}
            }
            let since = before.filter(|_| same).map_or(self.clock.now(), |last| last.since);
            status.registration = Some(Registration { outcome, since });
        });
    }

    /// The time until the next pass. `None` if only a change or a request triggers one.
    fn wait(&mut self) -> Option<Duration> {
        let failures = self
            .status
            .borrow()
            .last
            .as_ref()
            .map_or(0, |last| last.failures);
        match failures {
            0 if self.strategy.is_settled() && !self.rest.has_begun() => None,
            0 if self.register_failures > 0 => {
                let interval = backoff::after_success(self.options.interval, &mut self.rng);
                Some(interval.min(self.register_wait()))
            }
            0 => Some(backoff::after_success(self.options.interval, &mut self.rng)),
            _ => Some(backoff::after_failure(failures, &mut self.rng)),
        }
    }

    /// The longest time until the next registration, after one has failed or may have been lost.
    fn register_wait(&mut self) -> Duration {
        REGISTER_GAP + backoff::after_failure(self.register_failures, &mut self.rng)
    }

    fn show_next(&self, next: Option<Instant>) {
        let next = next.map(|at| self.clock.now() + at.saturating_duration_since(Instant::now()));
        self.status.send_modify(|status| status.next = next);
    }
}

async fn finish(tasks: &mut JoinSet<()>) {
    while tasks.join_next().await.is_some() {}
}

fn panicked(error: tokio::task::JoinError) -> DiscoverError {
    let Ok(payload) = error.try_into_panic() else {
        return DiscoverError::Ended;
    };
    let words = payload.downcast_ref::<&str>().copied();
    let words = words.or_else(|| payload.downcast_ref::<String>().map(String::as_str));
    DiscoverError::Panicked(words.unwrap_or("no panic message").into())
}
