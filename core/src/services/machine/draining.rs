//! The steps of a graceful stop.
//!
//! A node that stops must not take accepted work with it. It first refuses new work, then hands off its
//! data, and leaves when nothing is outstanding. [`SoleCopy`](crate::services::sole_copy::SoleCopy) decides
//! whether the data is safe.

use std::collections::BTreeSet;

use super::Services;
use crate::model::name::NodeId;
use crate::services::context::Now;
use crate::services::handoff::Handoff;
use crate::services::lifecycle::Outstanding;
use crate::services::output::Rejected;
use crate::services::sole_copy::Holdings;

impl Services {
    /// Refuses new writes, events and queries from now on, and [hands off](Services::hand_off). The
    /// node may leave when nothing is [outstanding](Services::outstanding).
    pub fn drain(&mut self, now: Now) {
        let was_draining = std::mem::replace(&mut self.cx.is_draining, true);
        if std::mem::take(&mut self.is_handing_over) || !was_draining {
            self.hand_off(now);
        }
    }

    /// Like [`Services::drain`], but accepts this node's own writes, events and queries until
    /// `drain` is called, so that a leader can finish its work.
    pub fn drain_after_handover(&mut self, now: Now) {
        if !self.cx.is_draining {
            self.drain(now);
            self.is_handing_over = true;
        }
    }

    /// Asks another member to confirm that it holds all keys and events that this node holds now.
    /// [`Services::outstanding`] reports the progress.
    pub fn hand_off(&mut self, now: Now) {
        self.hand_off_without(now, BTreeSet::new());
    }

    /// Like [`Services::hand_off`], but the `excluded` members do not count. A draining node excludes
    /// nobody, because any copy is better than none.
    #[doc(hidden)]
    pub fn hand_off_without(&mut self, now: Now, excluded: BTreeSet<NodeId>) {
        self.cx.now = now;
        let writes = self.kv.version_vector();
        let events = self.events.active_heads(now.instant);
        let mut handoff = Handoff::new(writes, events, now.instant);
        if !self.cx.is_draining {
            handoff.excluded = excluded;
        }
        self.sole_copy.begin_handoff(handoff);
    }

    /// Stops asking for a confirmation, unless the node is draining.
    pub fn cancel_handoff(&mut self) {
        self.sole_copy.handoff.take_if(|_| !self.cx.is_draining);
    }

    /// The work that this node has accepted and not finished.
    pub fn outstanding(&self) -> Outstanding {
        let handoff = self.sole_copy.handoff.as_ref();
        Outstanding {
            writes: self.kv.unreplicated(),
            events: self.events.unreplicated(),
            queries: self.queries.in_progress(&self.cx),
            holds_events: !self.events.is_empty(),
            is_replicated: handoff.is_some_and(Handoff::is_confirmed),
            is_only_copy: self.kv.usage().keys > 0
                && self.sole_copy.is_only_copy(|| self.kv.version_vector()),
            owes_writes: self.owes_writes(),
            is_handing_off: handoff.is_some_and(|handoff| !handoff.is_finished(&self.cx)),
        }
    }

    /// A hash of the node's writes, if it [owes](Outstanding::owes_writes) none. Store it at a stop.
    pub fn receipt(&self) -> Option<u64> {
        (self.kv.run_count() > 0 && !self.owes_writes()).then(|| self.kv.hash_of_writes())
    }

    /// Passes the [receipt](Services::receipt) of the last run. An outdated one is ignored.
    pub fn restore_receipt(&mut self, receipt: u64) {
        if receipt == self.kv.hash_of_writes() {
            self.sole_copy.on_receipt();
        }
    }

    /// Fails if the node accepts no new work.
    pub(super) fn admit(&mut self, now: Now) -> Result<(), Rejected> {
        self.cx.now = now;
        (!self.cx.is_draining || self.is_handing_over).ok_or(Rejected::Draining)
    }

    fn owes_writes(&self) -> bool {
        self.sole_copy.owes_writes(Holdings {
            has_writes: self.kv.run_count() > 0,
            has_unreplicated: self.kv.unreplicated() > 0,
            is_alone: self.cx.peers.is_empty(),
        })
    }
}
