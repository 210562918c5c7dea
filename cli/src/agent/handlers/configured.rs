//! Runs the handlers of the configuration inside the agent.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use convoke::{Call, Node};
use futures_util::StreamExt as _;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::{Dispatcher, Local, serf};
use crate::agent::events::feed::{self, Item, Queries};
use crate::agent::events::journal::Journal;
use crate::agent::events::leaders;
use crate::config::handler::{Handler, Limits};
use crate::model::EventFilter;
use crate::model::EventObject;

/// The agent's handlers, which may be none. Dropping it abandons their runs.
pub(crate) struct Handlers {
    node: Node,
    journal: Journal,
    /// Absent until there is a handler.
    running: Option<Running>,
}

struct Running {
    dispatcher: Arc<Dispatcher>,
    /// Asks the reader task to reply once it has dispatched everything that the node has delivered.
    catch_up: mpsc::Sender<oneshot::Sender<()>>,
    is_stopping: Arc<AtomicBool>,
    /// The names of the calls that are served.
    calls: BTreeSet<String>,
    /// A task that observes the elections while some filter names leader events. Without it, only
    /// voters would be sure to get those events.
    leaders: Option<AbortOnDropHandle<()>>,
    _reader: AbortOnDropHandle<()>,
}

impl Handlers {
    /// Replaces the handlers and limits for future events. Returns whether anything has changed.
    pub(crate) fn reload(&mut self, handlers: &[Handler], limits: Limits) -> bool {
        match &mut self.running {
            Some(running) => {
                running.subscribe(&self.node, handlers);
                running.dispatcher.reconfigure(handlers, limits)
            }
            None => {
                self.launch(handlers, limits, false);
                self.running.is_some()
            }
        }
    }

    /// Completes when every event that the node has delivered is handled. It does not wait for
    /// detached runs that have started. Cancel safe.
    pub(crate) async fn idle(&self) {
        let Some(running) = &self.running else { return };
        loop {
            running.dispatcher.idle().await;
            // Membership events pass through the journal's task, which runs on this thread.
            tokio::task::yield_now().await;
            let (sender, caught_up) = oneshot::channel();
            // Both steps fail only if the node has stopped and the reader task has read everything.
            let _ = running.catch_up.send(sender).await;
            let _ = caught_up.await;
            if running.dispatcher.is_idle() {
                return;
            }
        }
    }

    /// Kills or discards the runs that [`Self::idle`] waits for, logs them, and returns their
    /// number. The agent calls it just before the node stops. Later events are still handled.
    pub(crate) fn abandon(&self) -> usize {
        let Some(running) = &self.running else {
            return 0;
        };
        running.is_stopping.store(true, Ordering::Relaxed);
        running.dispatcher.abandon()
    }

    /// Starts the reader task, unless there is no handler. With `replays`, it begins at the node's
    /// first event.
    fn launch(&mut self, handlers: &[Handler], limits: Limits, replays: bool) {
        if handlers.is_empty() {
            return;
        }
        let journal = self.journal.read_after(replays.then_some(0));
        let mut items = feed::merged(&self.node, journal, EventFilter::all(), Queries::Answer);
        let local = Local::Agent(self.node.clone());
        let dispatcher = Arc::new(Dispatcher::new(handlers, limits, local, Box::new(log)));
        let (catch_up, mut waiting) = mpsc::channel::<oneshot::Sender<()>>(1);
        let (target, node) = (dispatcher.clone(), self.node.clone());
        let mut members = serf::Members::default();
        let own_join = replays.then(|| serf::own_join(&node)).flatten();
        let is_stopping = Arc::new(AtomicBool::new(false));
        let stopping = is_stopping.clone();
        let reader = tokio::spawn(async move {
            if let Some(event) = own_join {
                target.notify_serf(event);
            }
            loop {
                tokio::select! {
                    biased;
                    item = items.next() => {
                        let Some(item) = item else { return };
                        if target.has_serf() {
                            for event in members.translate(&item.event, &node, stopping.load(Ordering::Relaxed)) {
                                target.notify_serf(event);
                            }
                        } else {
                            members = serf::Members::default();
                        }
                        dispatch(&target, item);
                    }
                    Some(caught_up) = waiting.recv() => {
                        let _ = caught_up.send(());
                    }
                }
            }
        });
        let running = self.running.insert(Running {
            dispatcher,
            catch_up,
            is_stopping,
            calls: BTreeSet::new(),
            leaders: None,
            _reader: AbortOnDropHandle::new(reader),
        });
        running.subscribe(&self.node, handlers);
    }
}

impl Drop for Handlers {
    fn drop(&mut self) {
        self.abandon();
    }
}

/// Serves events, queries and calls until the result is dropped.
pub(crate) fn start(
    node: &Node,
    journal: &Journal,
    handlers: &[Handler],
    limits: Limits,
) -> Handlers {
    let mut started = Handlers {
        node: node.clone(),
        journal: journal.clone(),
        running: None,
    };
    // Replay from the first event, because a restarted node may have met members already.
    started.launch(handlers, limits, true);
    started
}

impl Running {
    /// Serves exactly the calls that these handlers name, and observes the elections if any of them
    /// selects leader events.
    fn subscribe(&mut self, node: &Node, handlers: &[Handler]) {
        let names = handlers.iter().flat_map(|handler| handler.filter.calls());
        let calls = BTreeSet::from_iter(names.map(str::to_owned));
        for name in self.calls.difference(&calls) {
            node.remove_call_handler(name);
        }
        for name in calls.difference(&self.calls) {
            let (dispatcher, handler_name) = (self.dispatcher.clone(), name.clone());
            let serve = move |call| serve_call(dispatcher.clone(), handler_name.clone(), call);
            node.handle_calls(name, serve)
                .expect("a filter's names are checked when it is parsed");
        }
        self.calls = calls;
        let interest = handlers
            .iter()
            .map(|handler| handler.filter.leaders())
            .max();
        let observe = |interest| tokio::spawn(leaders::observe(node.clone(), interest));
        self.leaders = interest.map(observe).map(AbortOnDropHandle::new);
    }
}

fn dispatch(dispatcher: &Dispatcher, Item { event, query }: Item) {
    if let Some(query) = query {
        tokio::spawn(dispatcher.request(event, |reply| feed::reply(query, reply)));
    } else if event.event == "missed" {
        warn!(
            count = event.detail.count,
            "handlers missed events because the agent fell behind"
        );
    } else {
        dispatcher.notify(event);
    }
}

async fn serve_call(
    dispatcher: Arc<Dispatcher>,
    name: String,
    call: Call,
) -> Result<Vec<u8>, String> {
    let mut outcome = Ok(Vec::new());
    let event = EventObject::of_call(name, &call);
    dispatcher.request(event, |reply| outcome = reply).await;
    outcome
}

fn log(handler: &Handler, event: &EventObject, result: Result<&[u8], &str>) {
    let program = handler.name();
    let name = &event.detail.name;
    let event = &event.event;
    match result {
        Ok(output) => {
            debug!(%program, %event, name, output_bytes = output.len(), "handler succeeded");
        }
        Err(reason) => warn!(%program, %event, name, "handler failed: {reason}"),
    }
}
