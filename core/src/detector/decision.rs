//! What the detector asks the engine to do.

use super::report::Report;
use crate::model::name::NodeId;
use crate::wire::message::Failed;

#[derive(Debug)]
#[must_use]
pub(crate) enum Decision {
    /// Mark the member as suspected, then call [`Detector::on_marked`](super::Detector::on_marked).
    Suspect(Report),
    /// Clear the member's suspect flag, then call [`Detector::start_queued`](super::Detector::start_queued).
    Clear(NodeId),
    /// Merge and gossip a local declaration, then call [`Detector::start_queued`](super::Detector::start_queued).
    Fail(Failed),
    /// Merge and gossip a declaration.
    Accept { failed: Failed, from: NodeId },
    /// Gossip a declaration without merging it yet.
    Forward { failed: Failed, from: NodeId },
    /// Merge a declaration that was forwarded earlier.
    Commit { failed: Failed, from: NodeId },
    /// Count a declaration as received again.
    Duplicate(Failed),
}
