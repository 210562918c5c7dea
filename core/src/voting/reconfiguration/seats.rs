//! Who may have a seat in the next voter set.
//!
//! A *worker* asks not to be chosen. If it has a seat all the same, it votes like any other member.
//!
//! A worker gives up its seat only if the remaining voters can serve, and the last voter keeps its seat
//! when it stops. A cluster without voters could not tell its sides apart, so workers get new seats
//! while no other member has one, as after every voter has been removed.

use std::cell::LazyCell;

use crate::member::{Member, State};
use crate::members::Roster;
use crate::name::NodeId;
use crate::release::{Announcement, Capability};
use crate::voting::voters::{Voter, VoterSet};

/// Returns whether a member may have a seat. A worker may only beside an earlier release, or if the
/// `current` set rests on workers. The roster is read at most once, however many members are tested.
pub(in crate::voting) fn may_sit(
    roster: &Roster,
    current: Option<&VoterSet>,
) -> impl Fn(NodeId) -> bool {
    let seats_workers = LazyCell::new(move || {
        has_earlier_release(roster) || current.is_some_and(|set| rests_on_workers(roster, set))
    });
    move |id| !roster.is_worker(id) || *seats_workers
}

/// Whether one of these voters would seat workers again, because it takes a remembered member for an
/// earlier release.
pub(in crate::voting) fn would_reseat(roster: &Roster, set: &VoterSet) -> bool {
    let is_mistaken = |id| {
        roster.is_present(id)
            && !roster
                .supports(id, Capability::WorkersBesideUnknown)
                .is_yes()
    };
    set.voters.iter().map(Voter::id).any(is_mistaken)
        && roster
            .announcements()
            .any(|(member, announced)| is_remembered(member, announced))
}

/// Whether a member would seat the workers again after every vote that leaves them out.
fn has_earlier_release(roster: &Roster) -> bool {
    roster.announcements().any(|(member, announced)| {
        !announced.supports(Capability::Workers).is_yes()
            && member.standing.state != State::Left
            && !is_remembered(member, announced)
    })
}

/// A failed member that is known only from storage proposes nothing until it returns with a version.
fn is_remembered(member: &Member, announced: Announcement) -> bool {
    member.is_failed() && announced.is_unknown()
}

/// Whether only workers are known to have seats in `set`. Other workers must then be able to succeed them.
pub(super) fn rests_on_workers(roster: &Roster, set: &VoterSet) -> bool {
    let voters = set
        .voters
        .iter()
        .map(|voter| roster.announcement(voter.id()));
    let mut known = voters.filter(|voter| !voter.is_unknown()).peekable();
    known.peek().is_some() && known.all(|voter| voter.words.is_worker)
}
