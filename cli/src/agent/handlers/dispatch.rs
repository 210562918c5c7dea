//! Decides when handlers run.
//!
//! Each handler takes its events one at a time, in order. Those in Serf's style share one queue,
//! because Serf never runs two scripts at once. Queries and calls do not wait behind events.
//! All runs share one concurrency limit, and both kinds of backlog are bounded.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke::Node;
use convoke::services::{CALL_BYTES_MAX, PAYLOAD_BYTES_MAX};
use convoke_core::NodeName;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{Instant, sleep, timeout_at};

use super::backlog::{self, Backlog, Budget, Room, Skipped};
use super::ledger::{Ledger, Run, Ticket};
use super::serf;
use crate::config::handler::{Handler, Limits};
use crate::host::logging;
use crate::host::supervision::{Failure, Input, Program};
use crate::model::EventObject;
use crate::model::services::{CALL, QUERY, USER_EVENT, USER_EVENTS_MISSED};

/// Maximum number of queries and calls that are running or waiting. Further ones fail.
const REQUESTS_MAX: usize = 256;
/// Time between two attempts to start a handler during a shortage.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Receives the output of every run, or why it failed or was skipped.
pub(crate) type Report = Box<dyn Fn(&Handler, &EventObject, Result<&[u8], &str>) + Send + Sync>;

/// A reply to a query or call: the output, which may be empty, or the reason for a failure.
type Reply = Result<Vec<u8>, String>;

/// Queues events for the handlers and runs them. Call [`Dispatcher::abandon`] before dropping it,
/// so that unfinished runs are reported.
pub(crate) struct Dispatcher {
    runner: Arc<Runner>,
    /// Never locked by the protocol task.
    lanes: Mutex<Vec<Lane>>,
    requests: Arc<Semaphore>,
    ledger: Ledger,
}

/// The node that a `convoke` command in a handler should talk to.
pub(crate) enum Local {
    Agent(Node),
    /// `None` for a remote node.
    Client(Option<NodeName>),
}

#[derive(Clone)]
struct Lane {
    handler: Arc<Handler>,
    queue: Queue,
}

#[derive(Clone)]
struct Queue {
    /// The backlog bounds it.
    tickets: mpsc::UnboundedSender<(Ticket, Room)>,
    backlog: Arc<Backlog>,
}

struct Runner {
    local: Local,
    limits: Mutex<Limits>,
    running: Semaphore,
    budget: Budget,
    report: Report,
}

impl Dispatcher {
    pub(crate) fn new(handlers: &[Handler], limits: Limits, local: Local, report: Report) -> Self {
        let runner = Arc::new(Runner {
            local,
            limits: limits.into(),
            running: Semaphore::new(limits.concurrency),
            budget: Budget::default(),
            report,
        });
        let dispatcher = Self {
            lanes: Mutex::default(),
            runner,
            requests: Arc::new(Semaphore::new(REQUESTS_MAX)),
            ledger: Ledger::default(),
        };
        dispatcher.reconfigure(handlers, limits);
        dispatcher
    }

    /// Replaces the handlers and limits for future events. An unchanged handler keeps its queue, so
    /// its events stay in order. A removed handler finishes the events that are already queued for
    /// it. Returns whether anything has changed.
    pub(crate) fn reconfigure(&self, handlers: &[Handler], limits: Limits) -> bool {
        let mut lanes = lock(&self.lanes);
        let mut old = std::mem::take(&mut *lanes);
        let is_same =
            |lane: &Lane, handler: &Handler| lane.handler.to_string() == handler.to_string();
        let is_unchanged = old.len() == handlers.len()
            && (old.iter().zip(handlers)).all(|(lane, handler)| is_same(lane, handler));
        let of_serf = old.iter().find(|lane| lane.handler.is_serf());
        let mut shared = of_serf.map(|lane| lane.queue.clone());
        for handler in handlers {
            let kept = old.iter().position(|lane| is_same(lane, handler));
            lanes.push(kept.map_or_else(
                || Lane {
                    handler: Arc::new(handler.clone()),
                    queue: match handler.is_serf() {
                        true => shared.get_or_insert_with(|| self.runner.queue()).clone(),
                        false => self.runner.queue(),
                    },
                },
                |index| old.remove(index),
            ));
        }
        self.runner.set_limits(limits) || !is_unchanged
    }

    pub(super) fn has_serf(&self) -> bool {
        lock(&self.lanes).iter().any(|lane| lane.handler.is_serf())
    }

    /// Queues an event for every handler that matches. Reports of missed events run no handler.
    pub(crate) fn notify(&self, event: EventObject) {
        if ["missed", USER_EVENTS_MISSED].contains(&event.event.as_str()) {
            return;
        }
        self.enqueue(event, |handler| !handler.is_serf());
    }

    /// Like `notify`, but for the handlers in Serf's style, which need the member's address and tags.
    pub(super) fn notify_serf(&self, event: EventObject) {
        self.enqueue(event, Handler::is_serf);
    }

    fn enqueue(&self, event: EventObject, has_style: fn(&Handler) -> bool) {
        let event = Arc::new(event);
        for lane in self.matching(&event).filter(|it| has_style(&it.handler)) {
            match lane.queue.backlog.admit(event.detail.payload.bytes()) {
                Ok(room) => {
                    let ticket = self.ledger.open(&lane.handler, &event);
                    // This fails only while the runtime shuts down.
                    let _ = lane.queue.tickets.send((ticket, room));
                }
                Err(Skipped::FirstOfBurst) => {
                    let reason = format!(
                        "skipped, because {} MiB of events are already waiting. Until the handler \
                         catches up, further events are skipped without a warning",
                        backlog::BYTES_MAX >> 20
                    );
                    (self.runner.report)(&lane.handler, &event, Err(&reason));
                }
                Err(Skipped::Further) => {}
            }
        }
    }

    /// Runs every handler that matches a query or call, and passes the first non-empty output to
    /// `reply`. If there is no such output, passes a handler's failure, or empty output if no
    /// handler failed. Dropping the future kills the programs that are not detached.
    pub(crate) fn request<F: FnOnce(Reply)>(
        &self,
        event: EventObject,
        reply: F,
    ) -> impl Future<Output = ()> + use<F> {
        let event = Arc::new(event);
        let tickets = self
            .matching(&event)
            .map(|lane| self.ledger.open(&lane.handler, &event));
        let tickets: Vec<_> = tickets.collect();
        let (runner, admitted) = (
            self.runner.clone(),
            self.requests.clone().try_acquire_owned(),
        );
        let deadline = Instant::now() + Duration::from_millis(event.detail.timeout_ms.unwrap_or(0));
        async move {
            if admitted.is_err() && !tickets.is_empty() {
                let reason = format!("{REQUESTS_MAX} queries and calls are already in progress");
                (runner.report)(&tickets[0].run.handler, &event, Err(&reason));
                return reply(Err(reason));
            }
            let runs = (tickets.into_iter()).map(|ticket| runner.clone().serve(ticket, deadline));
            let mut runs: FuturesUnordered<_> = runs.collect();
            let mut outcome = Ok(Vec::new());
            while let Some(result) = runs.next().await {
                match result {
                    Ok(output) if output.is_empty() => {}
                    Err(reason) => outcome = Err(reason),
                    answer => {
                        outcome = answer;
                        break;
                    }
                }
            }
            reply(outcome);
            while runs.next().await.is_some() {}
        }
    }

    /// Whether no run is queued or in progress, other than detached ones that have started.
    pub(crate) fn is_idle(&self) -> bool {
        self.ledger.is_empty()
    }

    /// Waits for [`Self::is_idle`]. Cancel safe.
    pub(crate) async fn idle(&self) {
        self.ledger.emptied().await;
    }

    /// Ends the runs that [`Self::idle`] waits for, reports them, and returns their number.
    pub(crate) fn abandon(&self) -> usize {
        let (runs, report) = (self.ledger.abandon(), &self.runner.report);
        for run in runs.iter().filter(|run| run.has_started) {
            report(
                &run.handler,
                &run.event,
                Err("abandoned and killed at shutdown"),
            );
        }
        let mut queued = Vec::from_iter(runs.iter().filter(|run| !run.has_started));
        while let Some(first) = queued.first().copied() {
            let same = queued.extract_if(.., |run| Arc::ptr_eq(&run.handler, &first.handler));
            let more = same.count() - 1;
            let reason = format!("abandoned at shutdown while queued, with {more} more behind it");
            report(&first.handler, &first.event, Err(&reason));
        }
        runs.len()
    }

    fn matching(&self, event: &EventObject) -> impl Iterator<Item = Lane> + use<> {
        let lanes = lock(&self.lanes);
        let matching = lanes
            .iter()
            .filter(|lane| lane.handler.filter.matches(event));
        Vec::from_iter(matching.cloned()).into_iter()
    }
}

impl Runner {
    /// Starts a worker task and returns its queue. The task ends once the queue is closed and empty.
    fn queue(self: &Arc<Self>) -> Queue {
        let (tickets, mut waiting) = mpsc::unbounded_channel();
        let runner = self.clone();
        tokio::spawn(async move {
            while let Some((ticket, _room)) = waiting.recv().await {
                let _ = runner.run(ticket, None).await;
            }
        });
        let backlog = self.budget.backlog();
        Queue { tickets, backlog }
    }

    /// Returns whether the limits have changed. A lower concurrency takes effect as runs end.
    fn set_limits(self: &Arc<Self>, limits: Limits) -> bool {
        let old = std::mem::replace(&mut *lock(&self.limits), limits);
        (self.running).add_permits(limits.concurrency.saturating_sub(old.concurrency));
        for _ in limits.concurrency..old.concurrency {
            let runner = self.clone();
            tokio::spawn(async move { runner.running.acquire().await.map(|it| it.forget()) });
        }
        old != limits
    }

    /// Runs a handler for a query or call.
    async fn serve(self: Arc<Self>, ticket: Ticket, deadline: Instant) -> Reply {
        if !ticket.run.handler.is_detached {
            return self.run(ticket, Some(deadline)).await;
        }
        // Spawn a task, so that the run still counts against the concurrency limit after the sender
        // has given up.
        let run = tokio::spawn(async move { self.run(ticket, Some(deadline)).await });
        run.await.unwrap_or_else(|error| Err(error.to_string()))
    }

    async fn run(&self, ticket: Ticket, deadline: Option<Instant>) -> Reply {
        let Run {
            handler,
            event,
            abandoned,
            ..
        } = &ticket.run;
        let run = async {
            let _turn = (before(deadline, self.running.acquire()).await).ok_or(
                "not started by the sender's deadline, because the concurrency limit was reached",
            )?;
            let program = match handler.is_serf() {
                true => &serf::program(&handler.program, event),
                false => &handler.program,
            };
            let run = self.run_when_possible(program, &ticket, deadline);
            (before(deadline.filter(|_| !handler.is_detached), run).await)
                .ok_or("killed at the sender's deadline")?
        };
        // An abandoned run returns here without a report, because `abandon` has already made one.
        let result = (abandoned.run_until_cancelled(run).await)
            .ok_or("abandoned, because the node is stopping")?;
        (self.report)(handler, event, result.as_deref().map_err(String::as_str));
        result
    }

    /// Retries a start that has failed for a shortage, within the time limit and the sender's deadline.
    /// The run keeps its place in the queue, and has its whole time limit once it has started.
    async fn run_when_possible(
        &self,
        program: &Program,
        ticket: &Ticket,
        deadline: Option<Instant>,
    ) -> Reply {
        let Run { handler, event, .. } = &ticket.run;
        let limit = Instant::now() + lock(&self.limits).timeout;
        let limit = deadline.map_or(limit, |deadline| deadline.min(limit));
        let mut is_reported = false;
        loop {
            let input = self.input(handler, event);
            match program.attempt(input, || ticket.started()).await {
                Ok(output) => return Ok(output),
                Err(Failure::Temporary(reason)) if Instant::now() + RETRY_INTERVAL < limit => {
                    if !is_reported {
                        self.report_delay(handler, &reason);
                    }
                    is_reported = true;
                    sleep(RETRY_INTERVAL).await;
                }
                Err(Failure::Temporary(reason)) => {
                    return Err(format!(
                        "{reason}. If this lasts, raise the limits of this process or restart it"
                    ));
                }
                Err(Failure::Final(reason)) => return Err(reason),
            }
        }
    }

    fn report_delay(&self, handler: &Handler, reason: &str) {
        let message = format!(
            "the handler {} has not started, and is retried: {reason}",
            handler.name()
        );
        match self.local {
            Local::Agent(_) => tracing::warn!("{message}"),
            Local::Client(_) => logging::print_warning(&format!("convoke: {message}\n")),
        }
    }

    fn input(&self, handler: &Handler, event: &EventObject) -> Input {
        let (kind, detail) = (event.event.as_str(), &event.detail);
        let show = |name: &Option<NodeName>| name.as_ref().map(NodeName::to_string);
        let sequence = detail.sequence.map(|sequence| sequence.to_string());
        // Always set, so that a handler never inherits the values of another event.
        let mut environment = vec![
            ("CONVOKE_EVENT", kind.to_owned()),
            (
                "CONVOKE_EVENT_NAME",
                detail.name.clone().unwrap_or_default(),
            ),
            ("CONVOKE_EVENT_NODE", show(&detail.node).unwrap_or_default()),
            ("CONVOKE_EVENT_SEQUENCE", sequence.unwrap_or_default()),
        ];
        let local = match &self.local {
            Local::Agent(node) => Some(node.name().to_string()),
            Local::Client(name) => show(name),
        };
        environment.extend(local.map(|node| ("CONVOKE_NODE_NAME", node)));
        let environment = environment.into_iter();
        let mut environment: Vec<_> = environment
            .map(|(name, value)| (name.into(), value))
            .collect();
        if let (true, Local::Agent(node)) = (handler.is_serf(), &self.local) {
            environment.extend(serf::environment(event, node));
        }
        let stdin = match kind {
            _ if handler.is_serf() => serf::stdin(event),
            USER_EVENT | QUERY | CALL => detail.payload.to_vec(),
            _ => format!("{}\n", serde_json::json!(event)).into_bytes(),
        };
        Input {
            environment,
            stdin,
            timeout: lock(&self.limits).timeout,
            is_detached: handler.is_detached,
            // Too much output does not kill a handler, because its work may not be safe to interrupt.
            ends_at_output_limit: false,
            quotes_stdout: false,
            output_bytes_max: if kind == CALL {
                CALL_BYTES_MAX
            } else {
                PAYLOAD_BYTES_MAX
            },
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The result of `work`, or `None` if the deadline comes first.
async fn before<T>(deadline: Option<Instant>, work: impl Future<Output = T>) -> Option<T> {
    match deadline {
        Some(deadline) => timeout_at(deadline, work).await.ok(),
        None => Some(work.await),
    }
}
