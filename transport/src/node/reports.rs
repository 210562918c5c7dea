//! Joins and leaves that report what the node has given up, so that the agent can tell the way back.

use convoke_core::output::{self, Keys};

use super::Node;
use crate::error::{JoinError, LeaveError};
use crate::links::shared::command::JoinEnd;
use crate::net::peer::Peer;
use crate::services::ReplacedKeys;
use crate::view::{MemberView, View};

/// What a join has changed.
#[derive(Debug)]
pub struct JoinReport {
    /// What became of the keys. The only error is [`Incomplete`](output::JoinError::Incomplete), after which
    /// the node is in the new cluster all the same.
    pub keys: Result<Keys, output::JoinError>,
    /// `None` if the node has lost no key.
    pub replaced: Option<ReplacedKeys>,
    /// The members of the former cluster that do not run in the new one, sorted by name. Empty if the node
    /// has not moved.
    pub left_behind: Vec<MemberView>,
}

/// What a leave has changed.
#[derive(Debug)]
pub struct LeaveReport {
    /// Whether no member has acknowledged the leave, so that the others may still count the node as a voter.
    pub is_unconfirmed: bool,
    /// The other members of the former cluster, sorted by name.
    pub left_behind: Vec<MemberView>,
}

impl Node {
    /// Like [`Node::join`], but an incomplete join has a report instead of an error.
    #[doc(hidden)]
    pub async fn join_with_report(&self, peer: &Peer) -> Result<JoinReport, JoinError> {
        let earlier_joins = self.view().moves.entries.replaced;
        let JoinEnd { result, former } = self.run_join(peer).await?;
        let keys = match result {
            Ok(_) | Err(output::JoinError::Incomplete(_)) => result,
            Err(error) => return Err(error.into()),
        };
        let services = &self.0.started.services;
        Ok(JoinReport {
            keys,
            replaced: services.keys_replaced_after(earlier_joins).await,
            left_behind: former.map_or_default(|former| left_behind(&former, &self.view())),
        })
    }

    /// Like [`Node::leave`], or like [`Node::leave_without_handoff`] if `is_forced`.
    #[doc(hidden)]
    pub async fn leave_with_report(&self, is_forced: bool) -> Result<LeaveReport, LeaveError> {
        let former = self.view();
        let end = self.run_leave(is_forced).await?;
        Ok(LeaveReport {
            is_unconfirmed: end.is_unconfirmed,
            left_behind: left_behind(&former, &self.view()),
        })
    }
}

/// The new cluster may still list such a member as stopped, from an earlier visit.
fn left_behind(former: &View, current: &View) -> Vec<MemberView> {
    let is_gone = |member: &&MemberView| current.running_member(&member.name).is_none();
    former.members().filter(is_gone).cloned().collect()
}
