//! Runs the handlers of the configuration inside the agent.

use std::sync::Arc;

use convoke::{Call, Node};
use futures_util::StreamExt as _;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, warn};

use super::{Dispatcher, EventFilter, Handler, Limits};
use crate::api::feed::{self, Item};
use crate::api::journal::Journal;
use crate::api::model::EventObject;

/// Serves events, queries and calls until the handle is dropped. `None` if there are no handlers.
pub(crate) fn start(
    node: &Node,
    journal: &Journal,
    handlers: &[Handler],
    limits: Limits,
) -> Option<AbortOnDropHandle<()>> {
    if handlers.is_empty() {
        return None;
    }
    let name = Some(node.name().clone());
    let dispatcher = Arc::new(Dispatcher::new(handlers, limits, name, Box::new(log)));
    for name in handlers.iter().flat_map(|handler| handler.filter.calls()) {
        let (dispatcher, handler_name) = (dispatcher.clone(), name.to_owned());
        let serve = move |call| serve_call(dispatcher.clone(), handler_name.clone(), call);
        node.handle_calls(name, serve)
            .expect("a filter's names are checked when it is parsed");
    }
    // From the first event, because a restarted node may have met members already.
    let mut items = feed::merged(node, journal.read_after(Some(0)), EventFilter::all());
    let task = tokio::spawn(async move {
        while let Some(Item { event, query }) = items.next().await {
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
    });
    Some(AbortOnDropHandle::new(task))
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
