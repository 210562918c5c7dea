//! The one task that owns the engine.
//!
//! ```text
//!   inputs (bounded) ──▶ take a batch ──▶ hand it in ──▶ due timers ──▶ drain outputs ──▶ publish
//!        ▲                                                                   │
//!        └──────────── dials and streams, in tasks of their own ◀────────────┘
//! ```
//!
//! It waits for inputs and for the engine's next deadline, and for nothing else: no peer, no disk,
//! no reader. It drains before it judges: what waits to be read is handed in before a timer is
//! taken to have expired, and after a pause (a stopped process, a starved host) the tasks that
//! read the sockets get time to catch up first.

mod commands;
mod outputs;

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::{Engine, Instant, Member, NodeId, Target};
use futures_util::FutureExt;
use tokio::sync::mpsc;

use crate::alarm::Alarm;
use crate::callbacks::Caller;
use crate::dial::Dials;
use crate::health::{Health, Lease};
use crate::input::Input;
use crate::knock::Knocker;
use crate::mail::Mail;
use crate::memory::Memory;
use crate::options::Callbacks;
use crate::publish::Publisher;
use crate::replies::Replies;
use crate::rim::Rim;
use crate::seeds::{self, Seeds};

/// Inputs that are handed in before outputs are drained …
const BATCH_MAX: usize = 256;
/// … and before a timer is judged, however many more wait.
const BEFORE_JUDGING_MAX: usize = 64 * BATCH_MAX;
/// A timer this late tells of a pause.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// After a pause: time for the readers of sockets, so often, until nothing more comes.
const CATCH_UP_STEP: Duration = Duration::from_millis(2);
const CATCH_UP_STEPS_MIN: u32 = 2;
const CATCH_UP_STEPS_MAX: u32 = 25;
/// Time between two looks at the connections, where there is something else to do then …
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// … and where there is not.
const SWEEP_INTERVAL_MAX: Duration = Duration::from_millis(2500);

/// The engine, and everything that its outputs go to.
pub(crate) struct Driver {
    rim: Arc<Rim>,
    engine: Engine,
    mail: Mail,
    dials: Dials,
    knocker: Arc<Knocker>,
    seeds: Seeds,
    publisher: Publisher,
    memory: Memory,
    caller: Caller,
    deadline: Option<Instant>,
    swept: Instant,
    replies: Replies,
    lease: Lease,
}

impl Driver {
    /// A driver that is about to [`Driver::run`].
    pub(crate) fn new(
        rim: Arc<Rim>,
        engine: Engine,
        knocker: Knocker,
        publisher: Publisher,
        memory: Memory,
        callbacks: Callbacks,
    ) -> Self {
        let knocker = Arc::new(knocker);
        let now = rim.now();
        let lease = Lease::new(now, now, engine.config().suspicion_min);
        rim.heartbeat.renew(lease);
        Self {
            dials: Dials::new(rim.clone(), knocker.clone(), engine.config()),
            seeds: Seeds::default(),
            caller: Caller::start(callbacks, rim.clone()),
            replies: Replies::new(memory.journal(), rim.tasks.clone()),
            swept: now,
            rim,
            engine,
            mail: Mail::new(),
            knocker,
            publisher,
            memory,
            deadline: None,
            lease,
        }
    }

    /// Runs until the node ends. Boxed, for its future would hold room for it twice.
    pub(crate) async fn run(mut self: Box<Self>, mut inputs: mpsc::Receiver<Input>) {
        // The engine's state is never read after a panic.
        let serving = AssertUnwindSafe(self.serve(&mut inputs));
        if serving.catch_unwind().await.is_err() {
            self.rim.heartbeat.end(Health::Panicked);
            self.rim.abort();
            tracing::error!(node = %self.rim.name(), "the protocol task panicked, so the node has stopped");
        }
    }

    async fn serve(&mut self, inputs: &mut mpsc::Receiver<Input>) {
        let mut wake = self.end_turn();
        let mut alarm = Alarm::new(wake);
        loop {
            if !alarm.awaits(wake) {
                alarm.change(wake);
            }
            tokio::select! {
                biased;
                input = inputs.recv() => match input {
                    Some(input) => self.on_input(self.rim.now(), input),
                    None => return,
                },
                Some(input) = self.mail.next() => self.on_input(self.rim.now(), input),
                () = &mut alarm => {}
            }
            self.take_waiting(inputs, BATCH_MAX);
            self.judge(inputs).await;
            wake = self.end_turn();
        }
    }

    /// Publishes the results of a turn, renews the lease on them, and returns the time to wake up.
    fn end_turn(&mut self) -> tokio::time::Instant {
        let now = self.rim.now();
        self.check_lease(now);
        self.drain();
        let wake = [self.deadline, self.memory.due()]
            .into_iter()
            .flatten()
            .fold(self.swept + SWEEP_INTERVAL_MAX, Instant::min);
        self.lease = Lease::new(now, wake, self.engine.config().suspicion_min);
        self.rim.heartbeat.renew(self.lease);
        self.rim.clock.timer(wake)
    }

    /// Makes the engine confirm its quorum again after a stall. Readers keep seeing the expired
    /// lease until the end of the turn.
    fn check_lease(&mut self, now: Instant) {
        if self.lease.has_expired(now) {
            self.lease = Lease::new(now, now, self.engine.config().suspicion_min);
            self.engine.handle_pause(now);
        }
    }

    /// Lets time pass, after everything that already waits.
    async fn judge(&mut self, inputs: &mut mpsc::Receiver<Input>) {
        let now = self.rim.now();
        if let Some(deadline) = self.deadline.filter(|deadline| *deadline <= now) {
            if now - deadline >= PAUSE_MIN {
                self.catch_up(inputs).await;
            } else {
                self.take_waiting(inputs, BEFORE_JUDGING_MAX);
            }
            self.engine.handle_timeout(self.rim.now());
        }
        self.memory.on_time(&self.engine, now);
        if now - self.swept >= SWEEP_INTERVAL {
            self.swept = now;
            self.rim.pool.sweep(now);
        }
    }

    /// After a pause the sockets hold what came during it: waits for it to be read, until nothing
    /// more comes.
    async fn catch_up(&mut self, inputs: &mut mpsc::Receiver<Input>) {
        for step in 0..CATCH_UP_STEPS_MAX {
            tokio::time::sleep(CATCH_UP_STEP).await;
            let taken = self.take_waiting(inputs, BEFORE_JUDGING_MAX);
            if taken == 0 && step + 1 >= CATCH_UP_STEPS_MIN {
                return;
            }
        }
    }

    /// Hands in what waits: datagrams and the rest by turns, so that neither keeps the other waiting.
    fn take_waiting(&mut self, inputs: &mut mpsc::Receiver<Input>, inputs_max: usize) -> usize {
        let mut taken = 0;
        while taken < inputs_max {
            let waiting = [inputs.try_recv().ok(), self.mail.take()];
            let (now, before) = (self.rim.now(), taken);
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
        self.check_lease(now);
        match input {
            Input::Packet {
                from,
                class,
                packet,
            } => {
                self.engine.handle_packet(now, &from, class, packet);
            }
            Input::Vote(from, packet) => self.engine.handle_vote(now, &from, *packet),
            Input::VotesStored(revision) => self.engine.votes_stored(now, revision),
            Input::Opened(link) => self.mail.open(&self.rim, link),
            Input::Dialed {
                target,
                result: Ok(link),
            } => {
                self.dials.end(&target, Ok(&link));
                self.tell_of_seed(&target, Ok(link.contact().id()));
            }
            Input::Dialed {
                target,
                result: Err(cause),
            } => {
                if self.dials.end(&target, Err(())) {
                    self.tell_of_seed(&target, Err(&cause));
                    self.on_unreachable(now, &target, &cause);
                }
            }
            Input::Unreachable { target, cause } => {
                self.on_unreachable(now, &target, &cause);
            }
            Input::Refused(contact) => self.engine.handle_refused(now, &contact),
            Input::HungUp(contact) => self.engine.handle_hung_up(now, &contact),
            Input::Prepared => {
                if self.caller.on_prepared() {
                    self.engine.prepared(now);
                }
            }
            Input::Parted(id) => self.on_parted(id),
            Input::Command(command) => self.on_command(now, command),
        }
    }

    fn tell_of_seed(&mut self, target: &Target, result: Result<NodeId, &str>) {
        let node = self.rim.name();
        match (self.seeds.dialed(target, result.ok()), result) {
            (Some(seeds::Change::Found), _) => {
                tracing::info!(%node, seed = %seeds::address(target), "seed is now reachable");
            }
            (Some(seeds::Change::Lost), Err(cause)) => {
                tracing::warn!(%node, "cannot reach seed: {cause}");
            }
            _ => {}
        }
    }

    fn on_seed_failed(&mut self, address: SocketAddr, reason: &str) {
        let is_present = |id| self.engine.member(id).is_some_and(Member::is_present);
        self.seeds.failed(address, reason, is_present);
    }

    fn on_unreachable(&mut self, now: Instant, target: &Target, cause: &str) {
        self.on_seed_failed(seeds::address(target), cause);
        self.engine.handle_unreachable(now, target, cause);
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.rim.heartbeat.end(Health::Stopped);
    }
}
