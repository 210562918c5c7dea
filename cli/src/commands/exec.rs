//! `convoke monitor --exec`: runs a handler in the client, and sends its replies to the node.

use std::io;
use std::time::Duration;

use convoke::services::PAYLOAD_BYTES_MAX;
use tokio::sync::oneshot;

use super::payload;
use crate::agent::handlers::{Dispatcher, Local, Report};
use crate::args::MonitorArgs;
use crate::client::{Channel, Client, Url};
use crate::config::handler::{Handler, Limits, Style};
use crate::host::logging;
use crate::host::supervision::Program;
use crate::model::EventObject;
use crate::model::services::QUERY;

pub(super) struct Exec {
    client: Client,
    dispatcher: Dispatcher,
}

impl Exec {
    pub(super) fn new(client: &Client, program: &Program, args: &MonitorArgs) -> Self {
        let handler = Handler {
            filter: args.filter.clone(),
            program: program.clone(),
            is_detached: args.detached,
            style: Style::Convoke,
        };
        let limits = Limits {
            timeout: args.timeout,
            concurrency: args.concurrency.into(),
        };
        let is_local = matches!(client.channel(), Channel::Local { .. });
        let node = is_local.then(|| client.name().clone());
        let report: Report = Box::new(report);
        Self {
            client: client.clone(),
            dispatcher: Dispatcher::new(&[handler], limits, Local::Client(node), report),
        }
    }

    pub(super) fn handle(&self, event: EventObject) {
        if event.is_reset() {
            return;
        }
        if event.event.ends_with("missed") {
            let line = super::monitor::human(&event);
            return logging::print_warning(&format!("convoke: {line}\n"));
        }
        if event.event != QUERY {
            return self.dispatcher.notify(event);
        }
        let Some(id) = event.detail.id else {
            return;
        };
        let (sender, outcome) = oneshot::channel();
        tokio::spawn(
            self.dispatcher
                .request(event, |reply| drop(sender.send(reply))),
        );
        let client = self.client.clone();
        tokio::spawn(async move {
            let (failed, body) = match outcome.await {
                Ok(Ok(output)) if output.len() <= PAYLOAD_BYTES_MAX => (false, output),
                Ok(Ok(_)) => (
                    true,
                    format!("the answer exceeds {PAYLOAD_BYTES_MAX} bytes").into(),
                ),
                Ok(Err(reason)) => (true, reason.into()),
                Err(_) => return,
            };
            let url = Url::new("/v1/replies", &[&id.to_string()]).with("failed", [failed]);
            if let Err(error) = client.post_bytes(&url, body, Duration::ZERO).await {
                logging::print_warning(&format!("convoke: cannot reply: {error:#}\n"));
            }
        });
    }
}

impl Drop for Exec {
    fn drop(&mut self) {
        self.dispatcher.abandon();
    }
}

fn report(_: &Handler, event: &EventObject, result: Result<&[u8], &str>) {
    match result {
        Ok([]) => {}
        Ok(output) => {
            // The handlers keep running even if nobody reads their output.
            let _ = payload::print(&mut io::stdout(), output);
        }
        Err(reason) => {
            let kind = &event.event;
            logging::print_warning(&format!(
                "convoke: the handler failed on {kind}: {reason}\n"
            ));
        }
    }
}
