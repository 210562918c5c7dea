//! The queue of broadcasts, which are piggybacked on pings, acks and gossip.
//!
//! A broadcast is dropped after a bounded number of transmissions. The least transmitted broadcasts
//! go first. Ties go to the longest one that fits, and then to the newest. A new broadcast about a
//! member replaces the older one, so there is at most one per member.
//!
//! Sources: SWIM §4.1, and memberlist's transmit-limited queue.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::model::name::NodeId;

use super::members::ById;
use super::message::{COMPOUND_PART_BYTES, Message};

/// The sending order: by transmission count, then length, then sequence number.
type Rank = (u32, Reverse<usize>, Reverse<u64>);

#[derive(Debug, Default)]
pub(super) struct Broadcasts {
    queue: BTreeMap<Rank, (NodeId, Message)>,
    ranks: ById<Rank>,
    last: u64,
}

impl Broadcasts {
    /// Queues a broadcast, replacing any earlier one about the same member.
    pub(super) fn push(&mut self, about: NodeId, message: Message) {
        self.last += 1;
        let rank = (0, Reverse(message.bytes()), Reverse(self.last));
        if let Some(older) = self.ranks.insert(about, rank) {
            self.queue.remove(&older);
        }
        self.queue.insert(rank, (about, message));
    }

    /// Takes the broadcasts that fit into `room` bytes, including framing. Drops those that reach
    /// `transmits_max` transmissions.
    pub(super) fn take(&mut self, transmits_max: u32, room: usize) -> Vec<Message> {
        let mut taken = Vec::new();
        let mut used = 0;
        let mut tier = 0;
        while let Some(free) = room.checked_sub(used + COMPOUND_PART_BYTES) {
            let fits = (tier, Reverse(free), Reverse(u64::MAX));
            let Some((&rank, _)) = self.queue.range(fits..).next() else {
                break;
            };
            if rank.0 > tier {
                // Nothing with this count fits. Continue with the next higher count.
                tier = rank.0;
                continue;
            }
            let (about, message) = self.queue.remove(&rank).expect("just found");
            used += COMPOUND_PART_BYTES + rank.1.0;
            taken.push((rank, about, message));
        }
        let mut messages = Vec::with_capacity(taken.len());
        for ((sent, length, number), about, message) in taken {
            if sent + 1 < transmits_max {
                let rank = (sent + 1, length, number);
                self.ranks.insert(about, rank);
                self.queue.insert(rank, (about, message.clone()));
            } else {
                self.ranks.remove(&about);
            }
            messages.push(message);
        }
        messages
    }

    /// Whether a broadcast about this member is queued.
    pub(super) fn contains(&self, about: NodeId) -> bool {
        self.ranks.contains_key(&about)
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }
}

#[cfg(test)]
mod tests {
    use super::super::message::Claim;
    use super::*;
    use crate::model::name::NodeName;

    const ROOM: usize = 1400;

    fn name(number: u64) -> NodeName {
        format!("n{number}@h").parse().unwrap()
    }

    fn news(number: u64, incarnation: u32) -> (NodeId, Message) {
        let claim = Claim {
            node: name(number),
            incarnation,
            by: name(0),
        };
        (claim.node.id(), Message::Suspect(claim))
    }

    fn push(queue: &mut Broadcasts, number: u64, incarnation: u32) {
        let (about, message) = news(number, incarnation);
        queue.push(about, message);
    }

    /// The member and the incarnation that a message is about.
    fn subject(message: &Message) -> (NodeName, u32) {
        match message {
            Message::Suspect(claim) => (claim.node.clone(), claim.incarnation),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_newer_broadcast_about_a_member_replaces_the_older_one() {
        let mut queue = Broadcasts::default();
        push(&mut queue, 1, 1);
        queue.take(12, ROOM);
        push(&mut queue, 1, 2);
        assert_eq!(queue.len(), 1);
        let messages = queue.take(12, ROOM);
        assert_eq!(
            messages.iter().map(subject).collect::<Vec<_>>(),
            [(name(1), 2)]
        );
    }

    #[test]
    fn a_broadcast_is_dropped_after_its_last_transmission() {
        let mut queue = Broadcasts::default();
        push(&mut queue, 1, 1);
        for _ in 0..4 {
            assert!(queue.contains(name(1).id()));
            assert_eq!(queue.take(4, ROOM).len(), 1);
        }
        assert_eq!(queue.len(), 0);
        assert!(queue.take(4, ROOM).is_empty());
    }

    #[test]
    fn the_least_transmitted_broadcast_goes_first_and_then_the_newest() {
        let mut queue = Broadcasts::default();
        push(&mut queue, 1, 1);
        queue.take(12, ROOM);
        push(&mut queue, 2, 1);
        push(&mut queue, 3, 1);
        let order: Vec<_> = queue.take(12, ROOM).iter().map(|m| subject(m).0).collect();
        assert_eq!(order, [name(3), name(2), name(1)]);
    }

    #[test]
    fn a_packet_is_filled_and_never_overfilled() {
        let mut queue = Broadcasts::default();
        for number in 0..100 {
            push(&mut queue, number, 1);
        }
        let messages = queue.take(12, ROOM);
        let cost = |m: &Message| m.bytes() + COMPOUND_PART_BYTES;
        let used: usize = messages.iter().map(cost).sum();
        assert!(used <= ROOM && used + 60 > ROOM, "{used}");
        assert_eq!(queue.len(), 100);
        // The broadcasts that did not fit go first in the next packet.
        let again = queue.take(12, ROOM);
        let twice = again.iter().filter(|m| messages.contains(m)).count();
        assert_eq!(twice, 0);
    }

    #[test]
    fn a_shorter_broadcast_fills_the_space_that_a_longer_one_does_not_fit() {
        let mut queue = Broadcasts::default();
        push(&mut queue, 1_000_000_000, 1);
        push(&mut queue, 1, 1);
        let room = news(1, 1).1.bytes() + COMPOUND_PART_BYTES;
        let messages = queue.take(12, room);
        assert_eq!(
            messages.iter().map(subject).collect::<Vec<_>>(),
            [(name(1), 1)]
        );
    }
}
