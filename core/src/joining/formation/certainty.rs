//! Whether the local member list reflects the whole cluster, so that the node may answer from it.
//!
//! A node that lists only itself may be the whole cluster, or may not have found the rest. It tells
//! these cases apart by its voter set, so a node without one is never certain. If the operator has
//! chosen a rule that gives quorum to a lone node, such a node answers for the members that it lists.
//!
//! A node has reached its cluster when it has the member list and a quorum of the voters has confirmed
//! it. After a restart, it waits up to `probe_interval` for the other members that it remembers.
//! Without that confirmation, it has reached its cluster once it has had a voter set, and a peer or
//! quorum, for `suspicion_min`.

use super::Backing;
use crate::context::Context;
use crate::members::Roster;
use crate::model::time::Instant;
use crate::model::uncertainty::Support;

#[derive(Debug, Default)]
pub(super) struct Certainty {
    pub(super) is_isolated: bool,
    /// Whether the node was admitted by a member that had reached the cluster and so had the full list.
    pub(super) has_list: bool,
    /// Whether a member has shown the same list.
    pub(super) has_agreed: bool,
    /// Since when the node has had a peer or quorum.
    contact_since: Option<Instant>,
    /// Whether that contact has lasted for `probe_interval`, and for `suspicion_min`.
    has_waited: [bool; 2],
}

impl Certainty {
    /// Returns when the next wait ends.
    pub(super) fn update(&mut self, cx: &Context<'_>, backing: Backing) -> Option<Instant> {
        let has_contact = match backing.support {
            Support::None => false,
            Support::Unconfirmed => cx.roster.present() > 1 || backing.has_quorum,
            Support::Partial | Support::Confirmed => true,
        };
        self.contact_since = has_contact.then(|| self.contact_since.unwrap_or(cx.now));
        let waits = [cx.config.probe_interval, cx.config.suspicion_min];
        let ends = waits.map(|wait| Some(self.contact_since? + wait));
        self.has_waited = ends.map(|end| end.is_some_and(|end| end <= cx.now));
        ends.into_iter().flatten().filter(|&end| end > cx.now).min()
    }

    /// Updates `is_isolated`, and returns whether the member list is as complete as it will get.
    pub(super) fn assess(&mut self, roster: &Roster, backing: Backing, is_isolated: bool) -> bool {
        let is_confirmed = backing.support == Support::Confirmed
            || (backing.support == Support::Partial && self.has_list);
        let may_run = || {
            let mut members = roster.members();
            roster.has_unseen() || members.any(|(_, it)| it.is_failed() && !it.refused)
        };
        self.is_isolated = !is_confirmed
            && !backing.has_quorum
            && (is_isolated || (roster.present() == 1 && may_run()));
        // After a restart, one neighbor can confirm the quorum before the member list has arrived.
        let [briefly, in_full] = self.has_waited;
        in_full || (is_confirmed && (!roster.has_unseen() || (briefly && self.has_agreed)))
    }
}
