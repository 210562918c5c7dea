//! Whether the local member list reflects the whole cluster, so that the node may answer from it.
//!
//! A node that lists only itself may be the whole cluster, or may not have found the rest. Every
//! interface that answers questions about the whole cluster tells these cases apart by the node's
//! `Uncertainty`. That value depends on the voter set and not on the quorum rule, because some
//! rules report quorum even for a lone node.
//!
//! ```text
//!   NotReached ─▶ certain ◀─▶ Isolated
//!        ▲───────────┘ change of cluster
//! ```

use crate::context::Context;
use crate::members::Roster;
use crate::time::Instant;
use crate::uncertainty::{Support, Uncertainty};

#[derive(Debug, Default)]
pub(super) struct Certainty {
    has_reached: bool,
    is_isolated: bool,
    /// Whether the node was admitted by a member that had reached the cluster and so had the full list.
    has_list: bool,
    /// Since when the node has had a peer or a quorum. It matters only until `has_reached` is set.
    contact_since: Option<Instant>,
    /// Whether that contact has lasted long enough for the other running members to appear.
    has_waited: bool,
}

impl Certainty {
    /// The result of the last [`Self::assess`].
    pub(super) fn uncertainty(&self) -> Option<Uncertainty> {
        match self.has_reached {
            true => self.is_isolated.then_some(Uncertainty::Isolated),
            false => Some(Uncertainty::NotReached),
        }
    }

    pub(super) fn on_granted(&mut self, has_quorum: bool) {
        self.has_list |= has_quorum;
    }

    pub(super) fn sweep(&mut self, cx: &Context<'_>, support: Support) {
        let has_contact = match support {
            Support::None => false,
            Support::Unconfirmed => cx.roster.present() > 1,
            Support::Partial | Support::Confirmed => true,
        };
        self.contact_since = has_contact.then(|| self.contact_since.unwrap_or(cx.now));
        let waited = self.contact_since.map(|since| cx.now.since(since));
        self.has_waited = waited.is_some_and(|time| time >= cx.config.suspicion_min);
    }

    /// Updates the state. `is_isolated` is true if the failure detector hears no member, whatever
    /// the roster says.
    pub(super) fn assess(
        &mut self,
        roster: &Roster,
        support: Support,
        is_catching_up: bool,
        is_isolated: bool,
    ) {
        let is_alone = roster.present() == 1;
        let is_confirmed =
            support == Support::Confirmed || (support == Support::Partial && self.has_list);
        // Wait for the unseen members too: after a restart, one neighbor can confirm the quorum
        // before the member list has arrived.
        let is_complete = is_confirmed && !roster.has_unseen();
        self.has_reached |= !is_catching_up && (is_complete || self.has_waited);
        let may_run = || {
            let mut members = roster.members();
            roster.has_unseen() || members.any(|(_, it)| it.is_failed() && !it.refused)
        };
        self.is_isolated = !is_confirmed && (is_isolated || (is_alone && may_run()));
    }
}
