//! Which voters the cluster should have next. Safety does not depend on this choice.

use super::fleet::Fleet;
use super::record::VoteRecord;
use super::tally::Tally;
use super::voters::{VOTERS_MAX, Voter};
use crate::config::{QuorumTie, SplitBrain};
use crate::member::State;

/// The members with the lowest ids, failed ones included. Ids are hashes, so this is a random
/// sample on which all nodes with the same member list agree.
pub(super) fn founders(fleet: Fleet<'_>) -> Vec<Voter> {
    let members = fleet.roster.by_id().map(|(_, member)| member);
    let members = members.filter(|member| member.standing.state != State::Left);
    members
        .take(VOTERS_MAX)
        .map(|member| Voter::of(&member.profile))
        .collect()
}

/// The voters that match the member list, sorted by id.
pub(super) fn successors(fleet: Fleet<'_>, record: &VoteRecord, tally: &Tally) -> Vec<Voter> {
    let Some(set) = record.set() else {
        return founders(fleet);
    };
    let staying = set.voters.iter().filter(|voter| stays(fleet, voter, tally));
    let mut voters: Vec<_> = staying.map(|voter| renewed(fleet, record, voter)).collect();
    let healthy = || {
        fleet
            .roster
            .by_id()
            .map(|(_, member)| member)
            .filter(|member| member.is_healthy())
    };
    let age_decides = set.keep_oldest || fleet.config.quorum_tie == QuorumTie::Oldest;
    let oldest =
        age_decides.then(|| healthy().min_by_key(|member| member.profile.instance.started_ms()));
    let candidates = healthy().take(VOTERS_MAX).chain(oldest.flatten());
    voters.extend(candidates.map(|member| Voter::of(&member.profile)));
    // Seniority must not pass to a voter on another side when the oldest leaves or restarts.
    if age_decides {
        let oldest = voters
            .iter()
            .filter(|voter| fleet.is_healthy(voter.id()))
            .map(Voter::seniority)
            .min();
        let incumbent = set.voters.iter().map(Voter::seniority).min();
        if !voters
            .iter()
            .any(|voter| Some(voter.seniority()) == incumbent)
        {
            voters.retain(|voter| Some(voter.seniority()) >= oldest);
        }
    }
    // The sort is stable, so a sitting voter keeps its entry.
    voters.sort_by_key(Voter::id);
    voters.dedup_by_key(|voter| voter.id());
    // The oldest voter keeps a seat whatever its id, because it may break ties.
    let oldest = (0..voters.len()).min_by_key(|&seat| voters[seat].seniority());
    if let Some(seat) = oldest.filter(|&seat| seat >= VOTERS_MAX) {
        voters.swap(seat, VOTERS_MAX - 1);
    }
    voters.truncate(VOTERS_MAX);
    voters
}

fn stays(fleet: Fleet<'_>, voter: &Voter, tally: &Tally) -> bool {
    let config = fleet.config;
    match fleet.roster.member(voter.id()) {
        _ if fleet.is_removed(voter) => false,
        // Gossip has yet to bring what the voter set already shows.
        Some(member) if member.standing.life < voter.life => true,
        // These policies may not survive a second missing voter, so a single one is voted out
        // without waiting for autoclean.
        Some(member) if member.is_failed() => {
            !matches!(
                config.split_brain,
                SplitBrain::KeepOldest | SplitBrain::DownAll
            ) || tally.missing().len() > 1
                || fleet.now.since(member.since) < config.stable_after
        }
        Some(member) => member.is_present(),
        None if fleet.is_reaped(voter.id()) => false,
        None => {
            fleet.catching_up
                || fleet.restarting
                || fleet.now.since(tally.since()) < config.suspicion_max
        }
    }
}

/// A voter that restarted or rejoined is seated again, in case it lost its record.
fn renewed(fleet: Fleet<'_>, record: &VoteRecord, voter: &Voter) -> Voter {
    let lost_record = voter.id() == fleet.me() && !record.is_intact(fleet.me());
    let profile = lost_record
        .then_some(fleet.local)
        .or(fleet.restarted(voter));
    profile.map_or_else(|| voter.clone(), Voter::of)
}
