//! Merges rumors into the roster.
//!
//! Rumors arrive late, twice and in any order, so the roster keeps the one with the highest [`Standing`]
//! for each node (SWIM §4.2). All nodes that have heard the same rumors then agree.
//!
//! A node that is not listed has no state to compare with. Its tombstone or its entry in the address book
//! takes that place.
//!
//! Merging returns a [`Transition`], from which the engine derives events, timers and gossip.

use std::sync::Arc;
use std::time::Duration;

use super::Roster;
use crate::members::address_book::KnownPeer;
use crate::model::member::{Admission, Member, Profile, Standing, State};
use crate::model::name::NodeId;
use crate::model::time::Instant;
use crate::wire::message::{Failed, Rumor};

/// The effect of merging a rumor.
#[derive(Debug)]
pub(crate) enum Transition {
    /// No change: the rumor was known or has lower precedence.
    Stale,
    /// No change: the rumor carries no profile, and the node is unknown.
    Unknown,
    /// No change: the roster is full.
    Full,
    /// No change: the node was reaped at this version or a later one, and has to refute that itself.
    BelowFloor(KnownPeer),
    /// A new, failed, left or removed node is live.
    Joined {
        /// Its previous state, if it was a member.
        was: Option<State>,
    },
    /// An unknown node is now known as failed or left. This emits no event.
    Learned,
    /// A live member has a higher version.
    Renewed {
        was_suspected: bool,
        /// It is a different process.
        restarted: bool,
        /// The profile that it had.
        previous: Arc<Profile>,
    },
    Failed(Change),
    Left(Change),
    /// A tombstone was added. Holds the member that it removed, if there was one.
    Removed(Option<Box<Member>>),
}

/// A member failed or left.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    /// Whether it was live until now, so that the fingerprint changed.
    pub(crate) was_present: bool,
}

impl Roster {
    /// Merges a rumor.
    pub(crate) fn apply(&mut self, now: Instant, rumor: &Rumor) -> Transition {
        let transition = match rumor {
            Rumor::Alive(profile) => {
                self.apply_profile(now, profile, Standing::alive(profile.life), 0)
            }
            Rumor::Absent {
                profile,
                standing,
                age,
                ..
            } => self.apply_profile(now, profile, *standing, *age),
            Rumor::Failed(_) | Rumor::Left { .. } => {
                self.apply_standing(now, rumor.id(), rumor.standing())
            }
            Rumor::Removed { id, admission } => self.apply_removal(*id, *admission),
        };
        if let Transition::Failed(_) | Transition::Learned = transition
            && let Rumor::Failed(Failed { refused, heard, .. })
            | Rumor::Absent { refused, heard, .. } = rumor
        {
            self.add_failure_details(rumor.id(), *refused, *heard);
        }
        transition
    }

    /// Whether merging a rumor about a member would change nothing.
    pub(crate) fn is_known(&self, rumor: &Rumor) -> bool {
        let Some(member) = self.member(rumor.id()) else {
            return false;
        };
        let later = match rumor {
            Rumor::Alive(profile) | Rumor::Absent { profile, .. } => {
                profile.supersedes(&member.profile)
            }
            Rumor::Failed(_) | Rumor::Left { .. } => false,
            Rumor::Removed { .. } => true,
        };
        !later && rumor.standing() <= member.standing
    }

    /// Adds what is known about a failed member: whether its port was closed (`refused`), and
    /// whether its packets still arrive (`heard`). Returns whether anything changed.
    pub(crate) fn add_failure_details(&mut self, id: NodeId, refused: bool, heard: bool) -> bool {
        let member = self.table.get_mut(id);
        let member = member.filter(|member| member.standing.state == State::Failed);
        member.is_some_and(|member| {
            let is_new = (refused && !member.refused) || (heard && !member.heard);
            member.refused |= refused;
            member.heard |= heard;
            is_new
        })
    }

    /// Takes back the failure of exactly this version. Returns whether there was one. This is the only
    /// change that lowers a member's state.
    pub(crate) fn retract(&mut self, now: Instant, profile: &Arc<Profile>) -> bool {
        let id = profile.id();
        let life = profile.life;
        let has_failed = self.member(id).map(|it| it.standing) == Some(Standing::failed(life));
        if has_failed {
            self.table.offer_profile(id, profile);
            self.change(id, |it| {
                it.table.set_standing(now, id, Standing::alive(life));
            });
        }
        has_failed
    }

    /// Sets a live member's suspect flag. Returns whether it changed.
    pub(crate) fn set_suspected(&mut self, now: Instant, id: NodeId, suspected: bool) -> bool {
        self.table.set_suspected(now, id, suspected)
    }

    /// Merges a rumor that carries a profile, and so can introduce a node. `age` is in seconds.
    fn apply_profile(
        &mut self,
        now: Instant,
        profile: &Arc<Profile>,
        standing: Standing,
        age: u32,
    ) -> Transition {
        let id = profile.id();
        if self.tombstones.cover(id, standing.life.admission) {
            return Transition::Stale;
        }
        // A newer profile is kept even if the state that comes with it is stale.
        let Some(before) = self.table.offer_profile(id, profile) else {
            return self.admit(now, id, profile, standing, age);
        };
        if standing <= before.standing {
            return Transition::Stale;
        }
        if standing.is_present() && before.is_present() {
            self.change(id, |roster| roster.table.set_standing(now, id, standing));
            let restarted = profile.instance != before.profile.instance;
            if restarted {
                self.table.mark_restarted(now, id);
            }
            return Transition::Renewed {
                was_suspected: before.suspected,
                restarted,
                previous: before.profile,
            };
        }
        self.apply_standing(now, id, standing)
    }

    /// Adds a node that is not listed, unless the address book has a later state for it.
    fn admit(
        &mut self,
        now: Instant,
        id: NodeId,
        profile: &Arc<Profile>,
        standing: Standing,
        age: u32,
    ) -> Transition {
        if let Some(floor) = self.book.get(id) {
            if standing < floor.standing && standing.is_present() {
                // The node may be running, and has to learn which version to exceed.
                return Transition::BelowFloor(floor.clone());
            }
            // Accept a failure record that equals the stored state, unless the member was reaped. An
            // entry that was not reaped is in the address book only because the local node restarted.
            let is_reaped = floor.forgotten && standing == floor.standing && !standing.is_present();
            if standing < floor.standing || is_reaped {
                return Transition::Stale;
            }
        }
        if self.is_full() {
            return Transition::Full;
        }
        let member = Member {
            profile: profile.clone(),
            standing,
            suspected: false,
            since: now.before(Duration::from_secs(age.into())),
            refused: false,
            heard: false,
            held: false,
        };
        self.change(id, |roster| roster.table.insert(id, member));
        if standing.is_present() {
            self.arrivals.push(id, now);
            return Transition::Joined { was: None };
        }
        Transition::Learned
    }

    /// Changes the state of a listed member.
    fn apply_standing(&mut self, now: Instant, id: NodeId, standing: Standing) -> Transition {
        let Some(member) = self.table.get(id) else {
            return Transition::Unknown;
        };
        let was = member.standing;
        if standing <= was {
            return Transition::Stale;
        }
        self.change(id, |roster| roster.table.set_standing(now, id, standing));
        let change = Change {
            was_present: was.is_present(),
        };
        match standing.state {
            State::Alive => Transition::Joined {
                was: Some(was.state),
            },
            State::Failed => Transition::Failed(change),
            State::Left | State::Removed => Transition::Left(change),
        }
    }

    /// Adds a tombstone, and drops what it covers.
    fn apply_removal(&mut self, id: NodeId, admission: Admission) -> Transition {
        if self.tombstones.cover(id, admission) {
            return Transition::Stale;
        }
        self.change(id, |roster| roster.tombstones.put(id, admission));
        self.book.remove_up_to(id, admission);
        let outlived = self
            .member(id)
            .is_some_and(|member| member.standing.life.admission > admission);
        if outlived {
            // The node has rejoined since, so the tombstone covers only its earlier admission.
            return Transition::Stale;
        }
        let removed = self.change(id, |roster| roster.table.take(id));
        if let Some(member) = &removed {
            self.tombstones.put_process(id, member.profile.instance);
        }
        Transition::Removed(removed.map(Box::new))
    }
}
