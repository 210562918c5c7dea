//! A voter set sent as its difference from the receiver's set. A full set of 127 takes about 5 KB,
//! and a vote sends the set to every voter twice.
//!
//! This is only an encoding. Before the voting rule sees the message, the receiver rebuilds the set
//! and checks it against the digest in the amendment's version.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::record::{Ballot, Proposal};
use crate::voting::message::Body;
use crate::voting::voters::{VOTERS_MAX, Version, Voter, VoterSet};

/// Stands for a [`Body::Accept`] or a [`Body::Chosen`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(in crate::voting) struct Amendment {
    /// `None` for a chosen set.
    ballot: Option<Ballot>,
    version: Version,
    keep_oldest: bool,
    /// The seats in the previous set of the voters that are dropped.
    dropped: Vec<u8>,
    pub(in crate::voting) added: Vec<Voter>,
}

impl Amendment {
    /// The short form of `body` for a node that has `base`, if most of the set stays the same.
    pub(in crate::voting) fn of(body: &Body, base: &VoterSet) -> Option<Self> {
        let (ballot, set) = match body {
            Body::Accept(proposal) => (Some(proposal.ballot), &proposal.set),
            Body::Chosen(set) => (None, set),
            _ => return None,
        };
        let lacks = |set: &VoterSet, voter: &Voter| set.voter(voter.id()) != Some(voter);
        let seats = (0..).zip(&base.voters);
        let dropped = seats.filter_map(|(seat, voter)| lacks(set, voter).then_some(seat));
        let added = set.voters.iter().filter(|voter| lacks(base, voter));
        let amendment = Self {
            ballot,
            version: set.version,
            keep_oldest: set.keep_oldest,
            dropped: dropped.collect(),
            added: added.cloned().collect(),
        };
        (amendment.added.len() * 2 < set.voters.len()).then_some(amendment)
    }

    pub(in crate::voting) fn is_chosen(&self) -> bool {
        self.ballot.is_none()
    }

    /// Rebuilds the full message. `None` if the sender assumed a different `base`.
    pub(in crate::voting) fn apply(&self, base: &VoterSet) -> Option<Body> {
        if self.added.len().max(self.dropped.len()) > VOTERS_MAX {
            return None;
        }
        let seats = (0..).zip(&base.voters);
        let kept = seats.filter(|(seat, _)| !self.dropped.contains(seat));
        let voters = kept.map(|(_, voter)| voter).chain(&self.added).cloned();
        let set = VoterSet::new(self.version, self.keep_oldest, voters.collect());
        let is_intended = set.version == self.version && Voter::are_well_formed(&set.voters);
        let set = is_intended.then(|| Arc::new(set))?;
        Some(match self.ballot {
            Some(ballot) => Body::Accept(Proposal { ballot, set }),
            None => Body::Chosen(set),
        })
    }
}
