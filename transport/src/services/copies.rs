//! The writes that wait for a second member to store them.
//!
//! A peer reports only whole messages, and on a narrow link one can take longer than a write waits. The
//! counters of the connections tell such a link from a dead one.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::services::WriteId;
use convoke_core::{Instant, NodeId, NodeName};
use tokio::sync::oneshot;

use super::error::ServiceError;
use super::links::{Links, Traffic};
use crate::view::View;

/// Minimum time between two looks at the counters.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(500);
/// Bytes between two samples that count as a transfer. Repeated requests and digests stay far below that.
const TRANSFER_BYTES_MIN: u64 = 4 << 10;

#[derive(Debug, Default)]
pub(super) struct Copies {
    waiting: BTreeMap<WriteId, oneshot::Sender<Result<(), Vec<NodeName>>>>,
    /// While writes wait: when the next sample is due, and the last one.
    sampling: Option<(Instant, Option<Traffic>)>,
}

/// Waits for the copy of one write.
pub(super) struct PendingCopy(oneshot::Receiver<Result<(), Vec<NodeName>>>);

impl Copies {
    pub(super) fn expect(&mut self, write: WriteId) -> PendingCopy {
        let (reply, outcome) = oneshot::channel();
        self.waiting.insert(write, reply);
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

    /// Whether writes are waiting, and peers have been receiving data since the last sample.
    pub(super) fn sample_transfer(&mut self, now: Instant, links: &Links) -> bool {
        if self.waiting.is_empty() {
            self.sampling = None;
            return false;
        }
        let (due, last) = self.sampling.get_or_insert((now + SAMPLE_INTERVAL, None));
        if now < *due {
            return false;
        }
        *due = now + SAMPLE_INTERVAL;
        let traffic = links.traffic();
        // A dead link still carries retransmissions, but no acknowledgements.
        last.replace(traffic).is_some_and(|last| {
            traffic.bytes_sent >= last.bytes_sent + TRANSFER_BYTES_MIN
                && traffic.datagrams_received > last.datagrams_received
        })
    }

    fn end(&mut self, write: WriteId, outcome: Result<(), Vec<NodeName>>) {
        if let Some(reply) = self.waiting.remove(&write) {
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
