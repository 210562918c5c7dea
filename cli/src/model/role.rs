//! Whether a member votes.

use std::collections::BTreeSet;

use convoke::{MemberView, View};
use convoke_core::{NodeId, NodeName};
use strum::VariantArray;

#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub(crate) enum Role {
    /// It is in the voter set, whatever its `cluster.voter` says.
    Voter,
    /// It may vote, but is not in the set.
    Standby,
    /// It has `cluster.voter = false`, and is not in the set.
    Worker,
}

impl Role {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Voter => "voter",
            Self::Standby => "standby",
            Self::Worker => "worker",
        }
    }
}

/// The voter set of a view, indexed to look up many members.
pub(crate) struct Seats(BTreeSet<NodeId>);

impl Seats {
    pub(crate) fn of(view: &View) -> Self {
        Self(view.quorum_status().voters().map(NodeName::id).collect())
    }

    /// `None` for a member without a seat that is known only from before a restart.
    pub(crate) fn role(&self, member: &MemberView) -> Option<Role> {
        if self.0.contains(&member.name.id()) {
            Some(Role::Voter)
        } else if member.may_vote() {
            (!member.version.is_empty()).then_some(Role::Standby)
        } else {
            Some(Role::Worker)
        }
    }
}
