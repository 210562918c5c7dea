//! The size below which absent voters keep their seats.
//!
//! | The voter | Keeps its seat down to | So that |
//! |---|---|---|
//! | Has failed, or was reaped | [`Config::intended_voters`](crate::Config::intended_voters), and at least three | Any majority of those hosts has quorum |
//! | Has stopped | Three | A reboot is no worse than a crash |
//!
//! An even size is rounded down, because its last seat adds no margin. No seat is kept if the set would then
//! lack quorum, so planned stops can still shrink it to one voter.

use std::cmp::Reverse;

use super::change::Change;
use crate::model::member::State;
use crate::model::name::NodeId;
use crate::model::sizes::{SEATS_MIN, VOTERS_MAX};
use crate::voting::voters::{Voter, VoterSet};

/// The voters of `set` that keep their seats beside the `next` ones. Only those that `may_stay` can.
pub(super) fn kept(
    change: &Change<'_>,
    set: &VoterSet,
    next: &[Voter],
    may_stay: impl Fn(NodeId) -> bool,
) -> Vec<Voter> {
    let fleet = change.fleet;
    let mut sitting: Vec<_> = set.voters.iter().collect();
    sitting.retain(|voter| may_stay(voter.id()) && !fleet.is_removed(voter));
    if sitting.len() < SEATS_MIN || fleet.counts_missing(set) {
        return Vec::new();
    }
    let intended = match set.seat(fleet.me()) {
        Some(_) => fleet.config.intended_voters as usize,
        // A node without a seat may lack the voters' settings, and leaves the choice to them.
        None => VOTERS_MAX,
    };
    let intended = (intended.clamp(SEATS_MIN, sitting.len()) - 1) | 1;

    // The voter that went last is the most likely to return.
    sitting.retain(|voter| next.binary_search_by_key(&voter.id(), Voter::id).is_err());
    sitting.sort_by_key(|voter| Reverse(fleet.roster.member(voter.id()).map(|it| it.since)));
    let (stopped, failed): (Vec<_>, Vec<_>) = sitting
        .into_iter()
        .partition(|voter| fleet.state(voter.id()) == Some(State::Left));
    let mut kept = Vec::new();
    for (size, absent) in [(intended, failed), (SEATS_MIN, stopped)] {
        let lacking = size.saturating_sub(next.len() + kept.len());
        kept.extend(absent.into_iter().take(lacking).cloned());
    }
    kept
}
