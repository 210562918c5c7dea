//! The handler runs that a stopping agent must either wait for or abandon.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::handler::Handler;
use crate::model::EventObject;

#[derive(Clone, Default)]
pub(super) struct Ledger(watch::Sender<Runs>);

#[derive(Default)]
struct Runs {
    open: BTreeMap<u64, Run>,
    last_id: u64,
}

/// One handler's run for one event, from the moment it is queued.
#[derive(Clone)]
pub(super) struct Run {
    pub(super) handler: Arc<Handler>,
    pub(super) event: Arc<EventObject>,
    pub(super) has_started: bool,
    pub(super) abandoned: CancellationToken,
}

/// Keeps a run in the ledger until it is dropped.
pub(super) struct Ticket {
    pub(super) run: Run,
    id: u64,
    ledger: Ledger,
}

impl Ledger {
    pub(super) fn open(&self, handler: &Arc<Handler>, event: &Arc<EventObject>) -> Ticket {
        let run = Run {
            handler: handler.clone(),
            event: event.clone(),
            has_started: false,
            abandoned: CancellationToken::new(),
        };
        let mut id = 0;
        self.0.send_modify(|runs| {
            runs.last_id += 1;
            id = runs.last_id;
            runs.open.insert(id, run.clone());
        });
        let ledger = self.clone();
        Ticket { run, id, ledger }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().open.is_empty()
    }

    /// Cancel safe.
    pub(super) async fn emptied(&self) {
        let _ = self.0.subscribe().wait_for(|it| it.open.is_empty()).await;
    }

    /// Cancels every run, and returns them, oldest first.
    pub(super) fn abandon(&self) -> Vec<Run> {
        let mut abandoned = Vec::new();
        (self.0).send_modify(|runs| abandoned.extend(std::mem::take(&mut runs.open).into_values()));
        abandoned.iter().for_each(|run| run.abandoned.cancel());
        abandoned
    }
}

impl Ticket {
    /// Marks the run as started. A detached run leaves the ledger instead, because it may itself be
    /// waiting for the agent to stop.
    pub(super) fn started(&self) {
        if self.run.handler.is_detached {
            return self.close();
        }
        self.ledger.0.send_modify(|runs| {
            runs.open
                .entry(self.id)
                .and_modify(|run| run.has_started = true);
        });
    }

    fn close(&self) {
        (self.ledger.0).send_modify(|runs| drop(runs.open.remove(&self.id)));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.close();
    }
}
