//! Whether data would be lost with this node.
//!
//! Before a node stops for good or replaces its keys, it has to know whether another member has them. The
//! best evidence is a peer's answer to a [handoff](super::handoff). A node that gets no answer goes by what
//! it has seen earlier.
//!
//! - It has the *only copy* unless a member has confirmed all of its keys.
//! - It *owes writes* if some may never have been stored elsewhere. This is the narrower claim: the last
//!   running member has the only copy, but owes nothing if the stopped ones had received its writes.

use super::context::{Seen, covers};
use super::handoff::Handoff;
use super::inventory::Inventory;
use crate::model::name::NodeId;

#[derive(Debug)]
pub(super) struct SoleCopy {
    pub(super) handoff: Option<Handoff>,
    /// The writes of the latest handoff, if a member that keeps running has confirmed it.
    confirmed: Option<Seen>,
    /// The writes that the node's former cluster confirmed before the node left it, while it stays alone.
    left_behind: Option<Seen>,
    /// Whether the node has started with writes that no member is known to have.
    has_unshared_stored_writes: bool,
    /// Whether a peer has ended since another was last seen to have all writes. It may have handed its
    /// writes to this node alone.
    has_lost_peer: bool,
}

/// What [`SoleCopy::owes_writes`] needs to know of the replica and the members.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holdings {
    /// The node holds any member's writes, even if they are all deletions.
    pub(super) has_writes: bool,
    /// This process has made writes that no other member is known to have.
    pub(super) has_unreplicated: bool,
    /// No other member is running.
    pub(super) is_alone: bool,
}

impl SoleCopy {
    pub(super) fn new(has_stored_writes: bool) -> Self {
        Self {
            handoff: None,
            confirmed: None,
            left_behind: None,
            has_unshared_stored_writes: has_stored_writes,
            has_lost_peer: false,
        }
    }

    /// Whether nobody else is known to have the node's keys. `writes` gives its version vector, which
    /// is rarely needed.
    pub(super) fn is_only_copy(&self, writes: impl FnOnce() -> Seen) -> bool {
        if self.handoff.as_ref().is_some_and(Handoff::has_copy) {
            return false;
        }
        // The former cluster's copy counts until the node writes something new.
        let has_all = |theirs: &Seen| {
            let ours = writes();
            ours.iter().all(|(run, last)| covers(theirs, *run, *last))
        };
        !self.left_behind.as_ref().is_some_and(has_all)
    }

    /// Whether the node may hold a write that no other member has ever stored.
    pub(super) fn owes_writes(&self, holdings: Holdings) -> bool {
        if !holdings.has_writes {
            return false;
        }
        // An answer to the handoff is direct evidence, either way.
        if let Some(are_stored) = self.handoff.as_ref().and_then(Handoff::are_writes_stored) {
            return !are_stored;
        }
        // The writes of other members normally count as stored, on their writers' disks. But a peer that has
        // ended may have handed its writes to this node alone, and the running members go on without them.
        let may_hold_peers_writes = self.has_lost_peer && !holdings.is_alone;
        holdings.has_unreplicated || self.has_unshared_stored_writes || may_hold_peers_writes
    }

    /// Replaces the handoff. An earlier confirmation does not cover the new one.
    pub(super) fn begin_handoff(&mut self, handoff: Handoff) {
        self.handoff = Some(handoff);
        self.confirmed = None;
    }

    /// Records a peer's answer to the handoff, if there is one.
    pub(super) fn on_inventory(&mut self, from: NodeId, inventory: &Inventory) {
        let Some(handoff) = &mut self.handoff else {
            return;
        };
        handoff.on_inventory(from, inventory);
        if self.confirmed.is_none() && handoff.is_confirmed() {
            self.confirmed = Some(handoff.writes().clone());
        }
    }

    /// Records that a peer has every write that this node holds.
    pub(super) fn on_shared(&mut self) {
        self.has_unshared_stored_writes = false;
        self.has_lost_peer = false;
    }

    /// Records that the node owed none of its stored writes when it last stopped.
    pub(super) fn on_receipt(&mut self) {
        self.has_unshared_stored_writes = false;
    }

    /// Records that a peer's process ended while this node held writes.
    pub(super) fn on_peer_ended(&mut self) {
        self.has_lost_peer = true;
    }

    /// Records that the node has moved to another cluster.
    pub(super) fn on_cluster_changed(&mut self) {
        self.left_behind = self.confirmed.take();
    }

    /// Records that the node has peers. Its former cluster may have joined it, and then no longer holds a
    /// copy of its own.
    pub(super) fn on_peers(&mut self) {
        self.left_behind = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::time::Instant;
    use crate::services::context::RunId;

    /// How far a handoff has come.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Answer {
        NotAsked,
        Awaited,
        Lacking,
        StoredByStoppingPeer,
        Stored,
    }
    use Answer::{Awaited, Lacking, NotAsked, Stored, StoredByStoppingPeer};

    const ANSWERS: [Answer; 5] = [NotAsked, Awaited, Lacking, StoredByStoppingPeer, Stored];

    fn writes(count: u64) -> Seen {
        Seen::from([(RunId::EXAMPLE, count)])
    }

    /// Hands off two writes.
    fn hand_off(copy: &mut SoleCopy, answer: Answer) {
        if answer == NotAsked {
            return;
        }
        copy.begin_handoff(Handoff::new(writes(2), Seen::new(), Instant::ORIGIN));
        if answer != Awaited {
            let inventory = Inventory {
                writes: Some(writes(if answer == Lacking { 1 } else { 2 })),
                events: Some(Seen::new()),
                is_draining: answer == StoredByStoppingPeer,
                ..Inventory::default()
            };
            copy.on_inventory(NodeId(1), &inventory);
        }
    }

    /// Every combination of `N` conditions.
    fn combinations<const N: usize>() -> impl Iterator<Item = [bool; N]> {
        (0..1 << N).map(|bits: u32| std::array::from_fn(|at| (bits >> at) & 1 == 1))
    }

    #[test]
    fn an_answer_decides_whether_writes_are_owed_and_otherwise_the_history_does() {
        for answer in ANSWERS {
            for inputs in combinations() {
                let [
                    has_writes,
                    has_unreplicated,
                    restarted,
                    lost_peer,
                    shared,
                    is_alone,
                ] = inputs;
                let mut copy = SoleCopy::new(restarted);
                if lost_peer {
                    copy.on_peer_ended();
                }
                if shared {
                    copy.on_shared();
                }
                hand_off(&mut copy, answer);
                let expected = match (answer, inputs) {
                    // Columns: writes, unreplicated, restarted, lost a peer, shared since, alone.
                    (_, [false, ..]) | (Stored | StoredByStoppingPeer, _) => false,
                    (Lacking, _) => true,
                    (NotAsked | Awaited, [_, true, _, _, _, _]) => true,
                    (NotAsked | Awaited, [_, _, true, _, false, _]) => true,
                    (NotAsked | Awaited, [_, _, _, true, false, false]) => true,
                    (NotAsked | Awaited, _) => false,
                };
                let holdings = Holdings {
                    has_writes,
                    has_unreplicated,
                    is_alone,
                };
                assert_eq!(
                    copy.owes_writes(holdings),
                    expected,
                    "{answer:?} {inputs:?}"
                );
            }
        }
    }

    #[test]
    fn a_receipt_settles_the_stored_writes_but_not_those_of_a_lost_peer() {
        let holdings = Holdings {
            has_writes: true,
            has_unreplicated: false,
            is_alone: false,
        };
        for lost_peer in [false, true] {
            let mut copy = SoleCopy::new(true);
            if lost_peer {
                copy.on_peer_ended();
            }
            copy.on_receipt();
            assert_eq!(copy.owes_writes(holdings), lost_peer);
        }
    }

    #[test]
    fn a_copy_is_the_only_one_unless_a_peer_or_the_former_cluster_has_all_of_it() {
        for former in ANSWERS {
            for current in ANSWERS {
                for inputs in combinations() {
                    let [has_moved, has_peers, has_written] = inputs;
                    let mut copy = SoleCopy::new(false);
                    hand_off(&mut copy, former);
                    copy.handoff = None;
                    if has_moved {
                        copy.on_cluster_changed();
                    }
                    if has_peers {
                        copy.on_peers();
                    }
                    hand_off(&mut copy, current);
                    let expected = match (former, current, inputs) {
                        (_, Stored | StoredByStoppingPeer, _) => false,
                        // Columns: moved, has peers again, has written since.
                        (Stored, _, [true, false, false]) => false,
                        (_, NotAsked | Awaited | Lacking, _) => true,
                    };
                    let is_only = copy.is_only_copy(|| writes(2 + u64::from(has_written)));
                    assert_eq!(is_only, expected, "{former:?} {current:?} {inputs:?}");
                }
            }
        }
    }
}
