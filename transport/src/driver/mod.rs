//! The task that owns the engine.
//!
//! ```text
//!   inputs (bounded) ──▶ handle a batch ──▶ expired timers ──▶ drain outputs ──▶ publish
//!        ▲                                                          │
//!        └────────── dials and streams, in their own tasks ◀────────┘
//! ```
//!
//! The driver waits only for inputs and deadlines, never for a peer, the disk or a subscriber. It
//! handles queued inputs before expired timers, and after a stall it first lets the socket readers
//! catch up, so a local delay is not mistaken for a peer's failure.

pub(crate) mod absent_record;
mod callbacks;
mod commands;
mod joining;
mod lateness;
mod outputs;
mod pauses;
mod removals;
mod replies;
mod routing;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::setting_names::Setting;
use convoke_core::voting::Bootstrap;
use convoke_core::{Engine, Instant};
use futures_util::FutureExt;
use tokio::sync::mpsc;

use crate::driver::absent_record::AbsentRecord;
use crate::driver::callbacks::CallbackRunner;
use crate::driver::joining::{JoinRoute, PendingJoin};
use crate::driver::lateness::Lateness;
use crate::driver::pauses::PauseLog;
use crate::driver::replies::Replies;
use crate::elections::Campaigns;
use crate::host::runtime::tasks::Failure;
use crate::host::runtime::timer::Timer;
use crate::links::crash_hints::Observer;
use crate::links::quic::checker::PeerChecker;
use crate::links::quic::datagrams::Datagrams;
use crate::links::quic::dial::Dials;
use crate::links::shared::Shared;
use crate::links::shared::input::Input;
use crate::options::Options;
use crate::seeds::dials::SeedDials;
use crate::seeds::table::SeedTable;
use crate::storage::checkpoint::Checkpointer;
use crate::view::health::Beat;
use crate::view::publish::Publisher;
use crate::view::serving::LocalState;

/// Maximum number of inputs handled before the outputs are drained.
const BATCH_MAX: usize = 256;
/// After this many queued inputs, an expired timer runs even if more inputs are waiting.
const BEFORE_TIMERS_MAX: usize = 64 * BATCH_MAX;
/// A timer that is this late indicates that the process was paused.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// After a pause this long, the driver sleeps while the socket readers catch up. After a shorter one it
/// only yields: the cause may be late timers, and each sleep would then be as late.
const LONG_PAUSE: Duration = Duration::from_millis(500);
const CATCH_UP_STEP: Duration = Duration::from_millis(2);
const CATCH_UP_STEPS_MIN: u32 = 3;
const CATCH_UP_STEPS_MAX: u32 = 25;
/// Time between two sweeps of the connection pool, if the driver is awake anyway.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which an idle driver wakes up for a sweep.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_millis(2500);

/// The engine and the components that execute its outputs.
pub(crate) struct Driver {
    shared: Arc<Shared>,
    engine: Engine,
    datagrams: Datagrams,
    dials: Dials,
    seed_dials: SeedDials,
    checker: Arc<PeerChecker>,
    observer: Observer,
    pub(crate) seeds: Arc<SeedTable>,
    /// As configured, with its seeds in the forms in which they are listed.
    bootstrap: Bootstrap,
    publisher: Publisher,
    checkpointer: Checkpointer,
    absent: AbsentRecord,
    caller: CallbackRunner,
    deadline: Option<Instant>,
    swept: Instant,
    replies: Replies,
    pending_join: Option<PendingJoin>,
    /// Present from the first request of the application's join until its end.
    join_route: Option<JoinRoute>,
    beat: Beat,
    lateness: Lateness,
    pauses: PauseLog,
    queried: removals::RecentQueries,
    /// [`Membership::admitted`](convoke_core::Membership::admitted), as last signalled.
    is_admitted: bool,
    has_warned_of_tombstones: bool,
    /// What the version in the local profile says.
    pub(crate) local_state: LocalState,
}

impl Driver {
    pub(crate) fn new(
        shared: Arc<Shared>,
        engine: Engine,
        publisher: Publisher,
        checkpointer: Checkpointer,
        absent: AbsentRecord,
        campaigns: Arc<Campaigns>,
        options: &Options,
    ) -> Self {
        let checker = Arc::new(PeerChecker::new(shared.clone()));
        let ports = options.port_map.clone();
        let now = shared.now();
        let beat = Beat::new(now, now, engine.config().suspicion_min);
        shared.heartbeat.renew(beat);
        Self {
            pauses: PauseLog::new(shared.name().clone(), now),
            dials: Dials::new(shared.clone(), checker.clone(), ports, engine.config()),
            seed_dials: SeedDials::default(),
            seeds: Arc::default(),
            bootstrap: options.first_quorum(),
            caller: CallbackRunner::start(options.callbacks.clone(), shared.clone(), campaigns),
            replies: Replies::new(checkpointer.writer(), shared.tasks.clone()),
            swept: now,
            is_admitted: engine.membership().admitted,
            has_warned_of_tombstones: false,
            observer: Observer::new(shared.clone()),
            shared,
            engine,
            datagrams: Datagrams::new(),
            checker,
            publisher,
            checkpointer,
            absent,
            deadline: None,
            pending_join: None,
            join_route: None,
            beat,
            lateness: Lateness::default(),
            queried: removals::RecentQueries::default(),
            local_state: LocalState::default(),
        }
    }

    /// Runs until the node ends. `self` is boxed because the future would otherwise reserve space
    /// for it twice.
    pub(crate) async fn run(mut self: Box<Self>, mut inputs: mpsc::Receiver<Input>) {
        // The engine's state is never read after a panic.
        let serving = AssertUnwindSafe(self.serve(&mut inputs));
        if serving.catch_unwind().await.is_err() {
            self.shared.tasks.fail(Failure {
                task: "protocol",
                has_panicked: true,
            });
        }
    }

    async fn serve(&mut self, inputs: &mut mpsc::Receiver<Input>) {
        let mut wake = self.end_turn();
        let mut timer = Timer::new(wake);
        loop {
            if !timer.awaits(wake) {
                timer.change(wake);
            }
            tokio::select! {
                biased;
                input = inputs.recv() => match input {
                    Some(input) => self.on_input(self.shared.now(), input),
                    None => return,
                },
                Some(input) = self.datagrams.next() => self.on_input(self.shared.now(), input),
                () = &mut timer => {}
            }
            self.handle_queued(inputs, BATCH_MAX);
            self.run_timers(inputs).await;
            wake = self.end_turn();
        }
    }

    /// Publishes the results of a turn, renews the heartbeat, and returns the time to wake up.
    fn end_turn(&mut self) -> tokio::time::Instant {
        let now = self.shared.now();
        self.check_stall(now);
        self.shared.set_slowdown(self.engine.dial_slowdown());
        self.drain();
        self.dial_waiting_seeds(now);
        self.shared.counters.dials_queued.set(self.dials.len());
        let wake = [
            self.deadline,
            self.checkpointer.due(),
            self.absent.due,
            self.seed_dials.due(),
        ]
        .into_iter()
        .flatten()
        .fold(self.swept + SWEEP_INTERVAL_MAX, Instant::min);
        self.beat = Beat::new(now, wake, self.engine.config().suspicion_min);
        self.shared.heartbeat.renew(self.beat);
        self.pauses.on_sleep(wake.max(now));
        self.shared.clock.timer(wake)
    }

    /// Makes the engine confirm its quorum again after a stall. The shared heartbeat is not renewed
    /// here, so other tasks see it as expired until the end of the turn.
    fn check_stall(&mut self, now: Instant) {
        let has_stalled = self.beat.has_expired(now);
        self.pauses.on_running(now, has_stalled);
        if has_stalled {
            self.beat = Beat::new(now, now, self.engine.config().suspicion_min);
            self.engine.handle_pause(now);
        }
    }

    /// Runs the engine's expired timers after the queued inputs, then the periodic housekeeping.
    async fn run_timers(&mut self, inputs: &mut mpsc::Receiver<Input>) {
        let now = self.shared.now();
        if let Some(deadline) = self.deadline.filter(|deadline| *deadline <= now) {
            if now - deadline >= PAUSE_MIN {
                self.catch_up(inputs, now - deadline).await;
            } else {
                self.handle_queued(inputs, BEFORE_TIMERS_MAX);
            }
            let ran = self.shared.now();
            self.lateness.on_timer(self.engine.config(), deadline, ran);
            self.engine.handle_timeout(ran);
        }
        self.checkpointer.on_time(&self.engine, now);
        if now - self.swept >= SWEEP_INTERVAL {
            self.swept = now;
            self.publisher
                .set_timer_lateness(self.lateness.average(self.shared.now()));
            self.shared.pool.sweep(now);
            self.protect_neighbors(now);
            self.follow_credentials();
            self.warn_of_tombstones();
            let is_failing = self.shared.disk.problem().is_some();
            self.engine
                .set_storage_failing(self.shared.now(), is_failing);
            self.shared.swept.notify_waiters();
            // Seed failures explain a lack of quorum. Keep them until quorum returns, because
            // discovery may run too rarely to report them again before they expire.
            if self.engine.has_quorum() {
                self.seeds.expire(now);
            }
        }
    }

    fn warn_of_tombstones(&mut self) {
        if self.engine.exceeds_tombstones_max() && !self.has_warned_of_tombstones {
            self.has_warned_of_tombstones = true;
            tracing::warn!(
                node = %self.shared.name(),
                limit = self.engine.config().tombstones_max,
                "more members have been removed than {}, so some removals will be forgotten: \
                 erase the data directory of a removed host before you start it again",
                Setting("detector.tombstones_max")
            );
        }
    }

    fn follow_credentials(&mut self) {
        let store = &self.shared.credential_store;
        self.checkpointer.on_credentials(&self.engine, store);
    }

    /// Handles the packets that arrived during a pause, until a step passes without input.
    async fn catch_up(&mut self, inputs: &mut mpsc::Receiver<Input>, pause: Duration) {
        for step in 0..CATCH_UP_STEPS_MAX {
            match pause >= LONG_PAUSE {
                true => tokio::time::sleep(CATCH_UP_STEP).await,
                false => tokio::task::yield_now().await,
            }
            let taken = self.handle_queued(inputs, BEFORE_TIMERS_MAX);
            if taken == 0 && step + 1 >= CATCH_UP_STEPS_MIN {
                return;
            }
        }
    }

    /// Handles queued inputs and returns their number. Datagrams alternate with other inputs, so
    /// that neither starves.
    fn handle_queued(&mut self, inputs: &mut mpsc::Receiver<Input>, inputs_max: usize) -> usize {
        let mut taken = 0;
        while taken < inputs_max {
            let waiting = [inputs.try_recv().ok(), self.datagrams.take()];
            let (now, before) = (self.shared.now(), taken);
            for input in waiting.into_iter().flatten() {
                self.on_input(now, input);
                taken += 1;
            }
            if taken == before {
                break;
            }
        }
        taken
    }

    fn on_input(&mut self, now: Instant, input: Input) {
        self.check_stall(now);
        match input {
            Input::Packet {
                from,
                class,
                mut packet,
            } => {
                self.screen_removals(now, &from, &mut packet);
                self.seed_dials.on_packet(now, &packet);
                self.engine.handle_packet(now, &from, class, packet);
            }
            Input::Vote(from, packet) => self.engine.handle_vote(now, &from, *packet),
            Input::Marker(from, packet) => self.engine.handle_marker(now, &from, packet),
            Input::VotesStored(revision) => self.engine.votes_stored(now, revision),
            Input::Opened(link) => {
                self.follow_credentials();
                self.observer.on_link(link.contact().id());
                self.datagrams.open(&self.shared, link);
            }
            Input::Dialed { target, result } => self.on_dialed(now, &target, result),
            Input::Unreachable { target, failure } => self.on_unreachable(now, &target, failure),
            Input::Severed(link) => self.on_severed(now, &link),
            Input::PortClosed(contact) => self.engine.handle_refused(now, &contact),
            Input::CrashHint(contact) => self.engine.handle_crash_hint(now, &contact),
            Input::HostChecked(at, answered) => self.engine.handle_host_check(now, &at, answered),
            Input::HungUp(contact) => self.engine.handle_hung_up(now, &contact),
            Input::Prepared => {
                if self.caller.on_prepared() {
                    self.engine.prepared(now);
                }
            }
            Input::LingerEnded(id) => self.on_linger_ended(id),
            Input::Command(command) => self.on_command(now, command),
        }
    }
}

impl Drop for Driver {
    /// Ends the node if a lasting task has failed, or if the runtime is dropped.
    fn drop(&mut self) {
        self.shared.abort();
    }
}
