//! The writes that wait for a second member to store them.

use std::collections::BTreeMap;

use convoke_core::services::WriteId;
use convoke_core::{NodeId, NodeName};
use tokio::sync::oneshot;

use super::error::ServiceError;
use crate::view::View;

#[derive(Debug, Default)]
pub(super) struct Copies(BTreeMap<WriteId, oneshot::Sender<Result<(), Vec<NodeName>>>>);

/// Waits for the copy of one write.
pub(super) struct PendingCopy(oneshot::Receiver<Result<(), Vec<NodeName>>>);

impl Copies {
    pub(super) fn expect(&mut self, write: WriteId) -> PendingCopy {
        let (reply, outcome) = oneshot::channel();
        self.0.insert(write, reply);
        PendingCopy(outcome)
    }

    pub(super) fn on_confirmed(&mut self, write: WriteId) {
        self.end(write, Ok(()));
    }

    pub(super) fn on_unconfirmed(&mut self, write: WriteId, asked: &[NodeId], view: &View) {
        let members = asked.iter().filter_map(|id| view.members.by_id(*id));
        let mut names: Vec<_> = members.map(|member| member.name.clone()).collect();
        names.sort_unstable();
        self.end(write, Err(names));
    }

    fn end(&mut self, write: WriteId, outcome: Result<(), Vec<NodeName>>) {
        if let Some(reply) = self.0.remove(&write) {
            // The caller may have stopped waiting.
            let _ = reply.send(outcome);
        }
    }
}

impl PendingCopy {
    pub(super) async fn done(self) -> Result<(), ServiceError> {
        let outcome = self.0.await.or(Err(ServiceError::Stopped))?;
        outcome.map_err(ServiceError::NotReplicated)
    }
}
