//! Replies to commands that wait for the engine or for the disk.

use std::collections::BTreeMap;
use std::time::Duration;

use convoke_core::voting::Removal;
use convoke_core::{Departure, NodeId, NodeName};

use crate::host::runtime::tasks::Tasks;
use crate::links::shared::command::{LeaveEnd, LeaveReply, RemovalReply, Reply};
use crate::storage::writer::StateWriter;

/// How long a reply waits for the disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);

/// The callers that wait for a leave or a removal to finish.
pub(crate) struct Replies {
    writer: StateWriter,
    tasks: Tasks,
    /// Shutdowns can overlap a leave and each other. A single `Signal::LeaveEnded` ends them all.
    leaving: Vec<(Departure, LeaveReply)>,
    /// The removals that wait for a vote. Each ends within `suspicion_max` of the first command to remove
    /// that member.
    removing: Vec<(NodeName, RemovalReply)>,
}

/// A removal that has its result, and whose caller has not been told yet.
pub(crate) type EndedRemoval = (NodeName, Removal, RemovalReply);

impl Replies {
    pub(crate) fn new(writer: StateWriter, tasks: Tasks) -> Self {
        Self {
            writer,
            tasks,
            leaving: Vec::new(),
            removing: Vec::new(),
        }
    }

    pub(crate) fn await_leave(&mut self, departure: Departure, reply: LeaveReply) {
        self.leaving.retain(|(_, reply)| !reply.is_closed());
        self.leaving.push((departure, reply));
    }

    pub(crate) fn await_removal(&mut self, name: NodeName, reply: RemovalReply) {
        self.removing.push((name, reply));
    }

    /// Takes the callers that wait for these results, in the order of their commands.
    pub(crate) fn take_removals(&mut self, ended: &BTreeMap<NodeId, Removal>) -> Vec<EndedRemoval> {
        let callers = (self.removing).extract_if(.., |(name, _)| ended.contains_key(&name.id()));
        let with_result = |(name, reply): (NodeName, _)| {
            let removal = ended[&name.id()];
            (name, removal, reply)
        };
        callers.map(with_result).collect()
    }

    /// `withdrawn` is false if a shutdown overtook the leave, and the node will then rejoin at its
    /// next start. In that case the reply to the leave is dropped, so its caller sees that the node
    /// has stopped.
    pub(crate) fn end_leave(&mut self, end: LeaveEnd, withdrawn: bool) {
        for (departure, reply) in std::mem::take(&mut self.leaving) {
            match departure {
                Departure::Shutdown => answer(reply, Ok(end)),
                Departure::Leave if withdrawn => self.answer_when_written(reply, Ok(end)),
                Departure::Leave => {}
            }
        }
    }

    /// Replies once the pending write has ended. The command has taken effect even if the write
    /// failed; [`Node::flush`](crate::Node::flush) reports that.
    pub(crate) fn answer_when_written<T: Send + 'static>(&self, reply: Reply<T>, value: T) {
        if !self.writer.is_kept() {
            return answer(reply, value);
        }
        let written = self.writer.written();
        self.tasks.spawn(async move {
            let _ = tokio::time::timeout(DISK_TIMEOUT, written).await;
            answer(reply, value);
        });
    }
}

/// Replies, unless the caller has stopped waiting.
pub(crate) fn answer<T>(reply: Reply<T>, value: T) {
    let _ = reply.send(value);
}
