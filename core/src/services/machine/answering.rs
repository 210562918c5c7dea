//! Whether the node may answer, and the requests that depend on that.
//!
//! Four parts take this decision:
//!
//! | Module | Decides |
//! |---|---|
//! | [`readiness`](crate::services::readiness) | Whether the node has the cluster's keys |
//! | [`evidence`](crate::services::evidence) | Whether keys exist although no running member has them |
//! | [`waivers`](crate::services::waivers) | When a node without quorum goes on without the keys |
//! | [`access`](crate::services::access) | Which requests that allows |
//!
//! The driver only supplies facts. It calls [`Services::review_evidence`] when members or files have changed,
//! [`Services::assess`] before a request, and [`Services::advance_waivers`] at the end of each turn.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Services;
use crate::model::name::NodeName;
use crate::model::time::Instant;
use crate::model::uncertainty::Uncertainty;
use crate::services::access::{Access, Denial, Need};
use crate::services::cluster_view::ClusterView;
use crate::services::context::Now;
use crate::services::evidence::Evidence;
use crate::services::kv::{Entry, Key, Replica, Selection};
use crate::services::payload::Payload;

/// What the driver has reported of the node's place in its cluster.
#[derive(Debug)]
pub(super) struct Membership {
    /// Whether the node was in a cluster when it started.
    was_member: bool,
    /// Why the peer list may lack running members.
    uncertainty: Option<Uncertainty>,
    has_quorum: bool,
    is_down: bool,
    is_removed: bool,
}

impl Membership {
    pub(super) const AT_START: Self = Self {
        was_member: false,
        uncertainty: Some(Uncertainty::NotReached),
        has_quorum: false,
        is_down: false,
        is_removed: false,
    };

    fn has_reached(&self) -> bool {
        self.uncertainty != Some(Uncertainty::NotReached)
    }
}

#[doc(hidden)]
impl Services {
    // ---- the driver's facts ----

    /// Reports, at the start, that the node was in a cluster in an earlier run.
    pub fn restore_membership(&mut self) {
        self.membership.was_member = true;
    }

    /// Passes the [evidence](Services::evidence) of the last run, before any other input.
    pub fn restore_evidence(&mut self, evidence: Evidence) {
        // The stored keys are then only a part of the cluster's, so the node must not offer them as a holder.
        if !evidence.is_empty() {
            self.kv.has_copy = false;
            self.holder_ticks = 0;
        }
        self.evidence = evidence;
    }

    /// Reports why the [peers](Services::set_peers) may not be all running members. Call it with them.
    pub fn set_uncertainty(&mut self, uncertainty: Option<Uncertainty>) {
        self.membership.uncertainty = uncertainty;
    }

    /// Updates the evidence of missing keys. `has_files` is [`Evidence::has_files`].
    pub fn review_evidence(&mut self, view: &impl ClusterView, has_files: bool) {
        self.evidence.has_files = has_files;
        if self.kv.has_copy {
            self.evidence.waiting_member = None;
        } else {
            self.evidence.collect(view);
        }
        self.readiness.are_keys_missing = !self.kv.has_copy && !self.evidence.is_empty();
    }

    /// Stops waiting for holders that an operator has removed. [Review](Services::review_evidence) next.
    pub fn forget_holders(&mut self, removed: &[NodeName]) {
        self.evidence.holders.retain(|name| !removed.contains(name));
    }

    /// Returns what the node may answer now. Call it after [`Services::poll_output`] has returned `None`.
    pub fn assess(&mut self, view: &impl ClusterView) -> Access {
        // From here on, anti-entropy brings the node whatever it lacks.
        if self.kv.has_copy {
            self.evidence = Evidence::default();
        }
        self.membership.has_quorum = view.has_quorum();
        self.membership.is_down = view.is_down();
        self.membership.is_removed = view.is_removed();
        self.access()
    }

    /// Runs the timers of the waivers, updates what the node announces, and returns what it may answer now.
    pub fn advance_waivers(&mut self, now: Instant, view: &impl ClusterView) -> Access {
        let is_member = self.membership.was_member || self.membership.has_reached();
        let phase = self.lifecycle().phase;
        self.waivers
            .follow(now, phase, view.has_quorum(), is_member);
        self.lacks_keys = self.evidence.is_to_announce(self.lacks_keys, view);
        self.access()
    }

    /// When to call [`Services::advance_waivers`] at the latest. Unlike [`Services::deadline`], it can be set
    /// while the services are unused.
    pub fn waivers_deadline(&self) -> Option<Instant> {
        self.waivers.due()
    }

    // ---- what to announce and to store ----

    /// Whether this node's profile should announce that it waits for the keys of a member that is down.
    pub fn lacks_keys(&self) -> bool {
        self.lacks_keys
    }

    /// Whether this node's profile should announce that it has fetched the keys for too long to serve.
    pub fn is_unready(&self) -> bool {
        self.waivers.is_unready()
    }

    /// The evidence of keys that this node has never received.
    pub fn evidence(&self) -> &Evidence {
        &self.evidence
    }

    // ---- reads ----

    /// The needs that the node meets.
    pub fn access(&self) -> Access {
        Access {
            is_synchronized: self.readiness.is_synchronized(),
            has_reached: self.membership.has_reached(),
            has_quorum: self.membership.has_quorum,
            is_down: self.membership.is_down,
            are_keys_waived: self.waivers.is_waived(),
            are_reads_waived: self.waivers.are_reads_waived(),
            has_evidence: !self.evidence.is_empty(),
            has_files: self.evidence.has_files,
        }
    }

    /// The need of a read of this key, on a node that does not meet [`Need::Keys`].
    pub fn need_to_get(&self, key: &Key) -> Need {
        if self.get(key).is_none() {
            Need::Keys
        } else if key.owner.as_ref() == Some(&self.cx.me) {
            // No other node writes this key, so no member has a later value.
            Need::Nothing
        } else {
            Need::StoredKey
        }
    }

    /// [`Services::get`], if the node meets the need and can vouch for the answer.
    pub fn try_get(&self, key: &Key, need: Need) -> Result<Option<&Arc<Entry>>, Denial> {
        if need == Need::Nothing {
            return Ok(self.get(key));
        }
        self.check_not_removed()?;
        self.access().check(need)?;
        match (self.get(key), self.doubt_about(key)) {
            (None, Some(cause)) => Err(Denial::Uncertain(cause)),
            (entry, _) => Ok(entry),
        }
    }

    /// Checks that the node meets the need, and that a listing would leave out no key whose owner may be running.
    pub fn check_listing(&self, selection: &Selection, need: Need) -> Result<(), Denial> {
        self.access().check(need)?;
        match self.membership.uncertainty {
            Some(cause) if need != Need::Nothing && self.kv.hides_any(&self.cx, selection) => {
                Err(Denial::Uncertain(cause))
            }
            _ => Ok(()),
        }
    }

    /// Why this key may exist although the node does not show it. A node-owned key is hidden while its owner
    /// is not running, which a node that is out of contact cannot tell.
    pub fn doubt_about(&self, key: &Key) -> Option<Uncertainty> {
        let is_of_other = || key.owner.as_ref().is_some_and(|it| *it != self.cx.me);
        self.membership.uncertainty.filter(|_| is_of_other())
    }

    // ---- writes and events ----

    /// [`Services::write`], if the node meets the need.
    pub fn try_write(
        &mut self,
        now: Now,
        key: Key,
        value: Option<Payload>,
        need: Need,
    ) -> Result<bool, Denial> {
        self.check_not_removed()?;
        // An invalid request fails at once, because no wait would help it.
        Replica::check_write(&self.cx, &key, value.as_ref())?;
        self.access().check(need)?;
        Ok(self.write(now, key, value)?)
    }

    /// [`Services::write_all`], if the node meets the need.
    pub fn try_write_all(
        &mut self,
        now: Now,
        writes: BTreeMap<Key, Payload>,
        need: Need,
    ) -> Result<(), Denial> {
        self.check_not_removed()?;
        if let Err(lack) = self.access().check(need) {
            // The write checks the batch itself, so a large one is checked here only before a wait.
            Replica::check_batch(&self.cx, &writes)?;
            return Err(lack.into());
        }
        Ok(self.write_all(now, writes)?)
    }

    /// [`Services::send_event`], if the node meets the need.
    pub fn try_send_event(
        &mut self,
        now: Now,
        name: &str,
        payload: Payload,
        need: Need,
    ) -> Result<u64, Denial> {
        self.check_not_removed()?;
        self.access().check(need)?;
        Ok(self.send_event(now, name, payload)?)
    }

    /// A removed node gets no more updates, and its next join drops what it would write or send.
    fn check_not_removed(&self) -> Result<(), Denial> {
        (!self.membership.is_removed).ok_or(Denial::Removed)
    }
}
