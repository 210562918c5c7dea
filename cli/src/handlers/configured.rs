//! Runs the handlers of the configuration inside the agent.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use convoke::{Call, Node};
use futures_util::StreamExt as _;
use tokio::sync::{mpsc, oneshot};
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::{Dispatcher, Handler, Limits, Local, serf};
use crate::events::EventFilter;
use crate::events::feed::{self, Item, Queries};
use crate::events::journal::Journal;
use crate::model::EventObject;

/// The agent's handlers, which may be none. Dropping it abandons their runs.
pub(crate) struct Handlers(Option<Running>);

struct Running {
    dispatcher: Arc<Dispatcher>,
    /// The reader replies when it has dispatched everything that the node has delivered.
    catch_up: mpsc::Sender<oneshot::Sender<()>>,
    is_stopping: Arc<AtomicBool>,
    _reader: AbortOnDropHandle<()>,
}

impl Handlers {
    /// Completes when every event that the node has delivered is handled. It does not wait for
    /// detached runs that have started. Cancel safe.
    pub(crate) async fn idle(&self) {
        let Some(running) = &self.0 else { return };
        loop {
            running.dispatcher.idle().await;
            // Membership events pass through the journal's task, which runs on this thread.
            tokio::task::yield_now().await;
            let (sender, caught_up) = oneshot::channel();
            // Errors mean that the node has stopped and everything has been read.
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
        let Some(running) = &self.0 else { return 0 };
        running.is_stopping.store(true, Ordering::Relaxed);
        running.dispatcher.abandon()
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
    if handlers.is_empty() {
        return Handlers(None);
    }
    // From the first event, because a restarted node may have met members already.
    let journal = journal.read_after(Some(0));
    let filter = EventFilter::all_for(handlers.iter().map(|handler| &handler.filter));
    let mut items = feed::merged(node, journal, filter, Queries::Answer);
    let local = Local::Agent(node.clone());
    let dispatcher = Arc::new(Dispatcher::new(handlers, limits, local, Box::new(log)));
    for name in handlers.iter().flat_map(|handler| handler.filter.calls()) {
        let (dispatcher, handler_name) = (dispatcher.clone(), name.to_owned());
        let serve = move |call| serve_call(dispatcher.clone(), handler_name.clone(), call);
        node.handle_calls(name, serve)
            .expect("a filter's names are checked when it is parsed");
    }
    let (catch_up, mut waiting) = mpsc::channel::<oneshot::Sender<()>>(1);
    let (target, node) = (dispatcher.clone(), node.clone());
    let mut members = (handlers.iter().any(Handler::is_serf)).then(serf::Members::default);
    let mut own_events = Box::pin(serf::own_events(&node));
    let is_stopping = Arc::new(AtomicBool::new(false));
    let stopping = is_stopping.clone();
    let reader = tokio::spawn(async move {
        loop {
            tokio::select! {
                biased;
                Some(event) = own_events.next(), if members.is_some() => target.notify_serf(event),
                item = items.next() => {
                    let Some(item) = item else { return };
                    if let Some(members) = &mut members {
                        for event in members.translate(&item.event, &node, stopping.load(Ordering::Relaxed)) {
                            target.notify_serf(event);
                        }
                    }
                    dispatch(&target, item);
                }
                Some(caught_up) = waiting.recv() => {
                    let _ = caught_up.send(());
                }
            }
        }
    });
    Handlers(Some(Running {
        dispatcher,
        catch_up,
        is_stopping,
        _reader: AbortOnDropHandle::new(reader),
    }))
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
    let (program, name, event) = (&handler.program, &event.detail.name, &event.event);
    match result {
        Ok(output) => {
            debug!(%program, %event, name, output_bytes = output.len(), "handler succeeded");
        }
        Err(reason) => warn!(%program, %event, name, "handler failed: {reason}"),
    }
}
