//! Keeps gossip from drawing a lone node into a cluster before the sides have been compared.
//!
//! A *lone* node has started as a cluster of one, and has never had a peer. A cluster with the same id may
//! take it for a member that once had its name or address.

use super::Passage;
use crate::context::Context;
use crate::formation::Formation;
use crate::local::{History, LocalNode};
use crate::message::{Contact, Intent, Message, Packet, Rumor};
use crate::voting::VotePacket;

#[inline]
pub(crate) fn applies(local: &LocalNode) -> bool {
    !local.is_admitted() && local.history() == History::Unvoted
}

/// A lone node handles a packet with its cluster id only if the sender is joining it, or has done so.
pub(crate) fn passage(from: &Contact, packet: &Packet) -> Passage {
    let is_joining = packet.messages.iter().any(|message| match message {
        Message::JoinRequest(request) => request.intent != Intent::Return,
        Message::JoinGranted(_) | Message::JoinRefused(_) => true,
        Message::Rumor(Rumor::Alive(profile)) => profile.id() == from.id(),
        _ => false,
    });
    Passage::open_if(is_joining)
}

/// A voter set that others have voted on would replace the node's own.
pub(crate) fn vote_passage(packet: &VotePacket) -> Passage {
    Passage::open_if(!packet.is_from_voted_set())
}

/// Asks any other sender for admission, so that its grant leads to a meeting.
pub(crate) fn on_stranger(
    cx: &mut Context<'_>,
    formation: &mut Formation,
    from: &Contact,
    is_idle: bool,
) {
    cx.stats.unbelieved += 1;
    if is_idle && cx.may_notify(from) {
        formation.on_yielded(cx, from.clone());
    }
}
