//! Voting messages. Each travels alone in a packet.

pub(super) mod nonce;
pub(super) mod outbox;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::counting::disks::DiskReports;
use super::counting::disputes::Rules;
use super::lease::{Handover, LeaseMessage};
use super::message::nonce::Nonce;
use super::paxos::amendment::Amendment;
use super::paxos::record::{Ballot, Proposal};
use super::voters::{Version, VoterSet};
use crate::model::identity::Identity;
use crate::model::name::NodeId;
use crate::wire::message::Class;
use crate::wire::message::ClusterTag;

/// A voting message. [`codec::encode_vote`](crate::codec::encode_vote) and
/// [`codec::decode_vote`](crate::codec::decode_vote) convert it to bytes and back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VotePacket {
    pub(crate) cluster: ClusterTag,
    pub(crate) vote: Vote,
    /// Encoded after the vote. Omitted if it is empty and no other field follows.
    pub(crate) disks: DiskReports,
    /// Encoded after `disks`, in an `Accepted` or a `Chosen`.
    pub(crate) handover: Option<Handover>,
    /// Encoded after `disks`, in a `Query` or a `Status`.
    pub(crate) rules: Option<Rules>,
    /// Encoded after `rules`: the sender's [`Instant`](crate::Instant) in microseconds.
    pub(crate) clock: Option<u64>,
    /// Encoded after `disks`, in a `Prepare` for a first set: the members that the proposer has heard
    /// of, in order. Absent if there are more of them than fit in a voter set.
    pub(crate) known: Option<Vec<NodeId>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Vote {
    pub(super) sender: Sender,
    pub(super) body: Body,
}

/// The sender's state when it composed the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Sender {
    pub(super) version: Version,
    /// It is on the side that holds a quorum of that version.
    pub(super) confirmed: bool,
    /// It remembers all of its votes.
    pub(super) intact: bool,
    /// It accepted a successor to that version.
    pub(super) pending: bool,
    /// It has been waiting too long for a successor to that version.
    pub(super) overdue: bool,
}

/// Append variants only: their order is the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) enum Body {
    /// Asks for a `Status` that echoes this nonce.
    Query(Nonce),
    Status(Option<Nonce>),
    /// Asks for the receiver's voter set.
    Fetch,
    Chosen(Arc<VoterSet>),
    Prepare(Ballot),
    Promise(Ballot, Option<Proposal>),
    Accept(Proposal),
    Accepted(Ballot),
    /// The sender has promised this higher ballot.
    Rejected(Ballot),
    Amended(Box<Amendment>),
    Lease(Box<LeaseMessage>),
}

impl Body {
    /// Whether the sender is about to join another cluster.
    pub(super) fn announces_move(&self) -> bool {
        matches!(self, Self::Query(Nonce::Moving(_)))
    }

    /// Whether the receiver needs the leases that the sender backs.
    pub(super) fn hands_over(&self) -> bool {
        match self {
            Self::Amended(amendment) => amendment.is_chosen(),
            body => matches!(body, Self::Accepted(_) | Self::Chosen(_)),
        }
    }
}

impl From<LeaseMessage> for Body {
    fn from(message: LeaseMessage) -> Self {
        Self::Lease(Box::new(message))
    }
}

impl Vote {
    /// Whether the sender's [`Rules`] may follow this vote in the packet.
    pub(crate) fn states_rules(&self) -> bool {
        matches!(self.body, Body::Query(_) | Body::Status(_))
    }

    /// Whether a list of the members that the sender has heard of may follow this vote in the packet.
    pub(crate) fn states_members(&self) -> bool {
        matches!(self.body, Body::Prepare(_))
    }

    /// The versions of the voters that the message lists.
    pub(crate) fn lives(&self) -> impl Iterator<Item = crate::model::member::Life> {
        let voters = match &self.body {
            Body::Chosen(set) => &set.voters[..],
            Body::Accept(proposal) | Body::Promise(_, Some(proposal)) => &proposal.set.voters[..],
            Body::Amended(amendment) => &amendment.added[..],
            _ => &[],
        };
        voters.iter().map(|voter| voter.life)
    }

    /// Whether the versions in the message are consistent.
    pub(super) fn is_consistent(&self) -> bool {
        let version = self.sender.version;
        let follows = |set: &VoterSet| set.version.founded.is_some() && set.version > version;
        let carried = match &self.body {
            Body::Chosen(set) => set.version.founded.is_some(),
            Body::Accept(proposal) | Body::Promise(_, Some(proposal)) => follows(&proposal.set),
            _ => true,
        };
        carried && (version.founded.is_some() || version == Version::none(version.generation))
    }
}

impl VotePacket {
    /// A packet without trailing fields.
    #[cfg(test)]
    pub(super) fn bare(cluster: ClusterTag, vote: Vote) -> Self {
        Self {
            cluster,
            vote,
            disks: DiskReports::default(),
            handover: None,
            rules: None,
            clock: None,
            known: None,
        }
    }

    /// The identity of the sender's cluster, if it has one.
    pub(crate) fn identity(&self) -> Option<Identity> {
        match &self.vote.body {
            Body::Chosen(set) => set.version.identity(),
            _ => self.vote.sender.version.identity(),
        }
    }

    /// How the packet must be carried.
    pub fn class(&self) -> Class {
        match &self.vote.body {
            Body::Query(_) | Body::Status(_) | Body::Fetch => Class::Datagram,
            Body::Lease(message) if !message.needs_stream() => Class::Datagram,
            _ => Class::Reliable,
        }
    }
}
