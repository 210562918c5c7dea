//! The bounded queue through which other tasks reach the driver.

use std::sync::Arc;

use convoke_core::voting::VotePacket;
use convoke_core::{Class, Contact, NodeId, Packet, Target};

use crate::command::Command;
use crate::quic::attempt::DialError;
use crate::quic::link::Link;

/// Inputs that may wait for the driver. Beyond it streams and commands wait. Datagrams wait in
/// their connections.
pub(crate) const INPUTS_MAX: usize = 16_384;

/// One input.
#[derive(Debug)]
pub(crate) enum Input {
    /// A packet came.
    Packet {
        /// Whose certificate vouches for it, and where it came from.
        from: Contact,
        /// How it came.
        class: Class,
        /// What it says.
        packet: Packet,
    },
    /// A voting packet from this authenticated peer.
    Vote(Contact, Box<VotePacket>),
    /// This revision of the vote record is durable.
    VotesStored(u64),
    /// A connection is open, and its datagrams are to be read.
    Opened(Arc<Link>),
    /// A dial has ended.
    Dialed {
        /// Whom it was for.
        target: Target,
        /// The connection, or why there is none.
        result: Result<Arc<Link>, DialError>,
    },
    /// A packet could not be sent, or a connection was refused after all.
    Unreachable {
        /// Whom it was for.
        target: Target,
        /// Why.
        cause: String,
    },
    /// A port check found the port closed.
    Refused(Contact),
    /// A member's TCP connection was closed, and a new one was refused.
    CrashHint(Contact),
    /// A peer closed its connection, for it holds this node as failed.
    HungUp(Contact),
    /// The program has prepared for a change of cluster.
    Prepared,
    /// A member that left has had time to read the answers.
    Parted(NodeId),
    /// The program wants something.
    Command(Command),
}
