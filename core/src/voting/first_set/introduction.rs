//! How a node learns what a seed's side has to lose, before either joins the other.
//!
//! A join grant does not say whether the seed has voted, or in which history. The node therefore sends
//! the seed a `Query` with a reserved nonce and no version of its own. The seed answers with a `Status`,
//! which an [`Introduction`] follows.

use serde::{Deserialize, Serialize};

use crate::member::Instance;
use crate::message::ClusterTag;
use crate::voting::message::nonce::Nonce;
use crate::voting::message::{Body, Sender, Vote, VotePacket};
use crate::voting::voters::Version;

/// What a side has to lose, from least to most. The order of the variants is also the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum SideStanding {
    /// It has neither voted nor quorum.
    New,
    /// It has voted, and lacks too many of its voters.
    Stale,
    /// It has voted and has its voters, but too few members for a static quorum.
    Forming,
    /// It has quorum as a cluster of one, and has never voted.
    Lone,
    /// It has voted, and has quorum.
    Established,
}

/// What keeps a side in its cluster when it meets one particular node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ties {
    Free,
    /// It has seeds in its own cluster, which it founded because they led to no other.
    Founder,
    /// It has seeds in its own cluster, or no discovery.
    Bound,
}

/// What a node says about its side to a node outside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    pub(crate) standing: SideStanding,
    pub(crate) ties: Ties,
}

/// A seed's answer to [`VotePacket::introduction_request`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Background {
    pub(crate) cluster: ClusterTag,
    /// Identifies the history of its voter set, if it has one.
    pub(crate) history: Option<Instance>,
    pub(crate) has_voted: bool,
    pub(crate) introduction: Introduction,
}

impl SideStanding {
    pub(crate) fn of(has_voted: bool, has_quorum: bool, is_confirmed: bool) -> Self {
        match (has_voted, has_quorum) {
            (true, true) => Self::Established,
            (false, true) => Self::Lone,
            (true, false) if is_confirmed => Self::Forming,
            (true, false) => Self::Stale,
            (false, false) => Self::New,
        }
    }

    pub(crate) fn has_voted(self) -> bool {
        !matches!(self, Self::New | Self::Lone)
    }
}

impl VotePacket {
    /// The request for a node in `cluster`.
    pub(in crate::voting) fn introduction_request(cluster: ClusterTag) -> Self {
        let sender = Sender {
            version: Version::default(),
            confirmed: false,
            intact: true,
            pending: false,
            overdue: false,
        };
        let body = Body::Query(Nonce::Introduction);
        Self::bare(cluster, Vote { sender, body })
    }

    pub(crate) fn is_introduction_request(&self) -> bool {
        self.vote.body == Body::Query(Nonce::Introduction)
    }

    /// The answer to such a request, if this packet is one.
    pub(crate) fn background(&self) -> Option<Background> {
        let introduction = self.introduction?;
        (self.vote.body == Body::Status(Some(Nonce::Introduction))).then(|| Background {
            cluster: self.cluster,
            history: self.vote.sender.version.founded,
            has_voted: self.is_from_voted_set(),
            introduction,
        })
    }

    /// Whether the sender has a voter set that a vote has chosen.
    pub(crate) fn is_from_voted_set(&self) -> bool {
        self.vote.sender.version.epoch > 0
    }
}
