//! A report that a member is unresponsive.

use crate::context::decision_log::Way;
use crate::model::member::Life;
use crate::model::name::NodeId;

#[derive(Debug)]
pub(crate) struct Report {
    pub(super) id: NodeId,
    pub(super) life: Life,
    /// Whether the reporter found the member's port closed.
    pub(super) refused: bool,
    pub(super) source: Source,
}

#[derive(Debug)]
pub(super) enum Source {
    Local(Way),
    /// The local probe after a crash hint. It is `conclusive` if the port check was refused too.
    Hint {
        conclusive: bool,
    },
    /// A suspect message from `by`, or its unconfirmed declaration as forwarded by `via`.
    Peer {
        by: NodeId,
        via: Option<NodeId>,
    },
}

impl Report {
    pub(crate) fn suspect(&self) -> NodeId {
        self.id
    }
}
