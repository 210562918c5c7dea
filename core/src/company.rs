//! Rumors in company: what the deaths and returns of many take on the wire.
//!
//! When a rack dies, or the sides of a partition meet again, nearly all that is sent is who is dead or
//! alive, to members who know all of them. So where a packet has several of such, they don't say what
//! their receiver holds already: they name a member by the first three bytes of its id, and what changed.
//!
//! Who holds nobody of that prefix to whom it applies passes over it: it has missed something before, and a
//! comparison will tell. Of 5,800 members one pair shares a prefix; what changed tells which of them is meant.

#[cfg(test)]
mod compatibility;
mod refutations;
mod verdicts;

use serde::{Deserialize, Serialize};

use crate::codec::{MESSAGES_MAX, REFUTATIONS_MAX, VERDICTS_MAX, message_bytes};
use crate::message::{Message, Range, Rumor};
use crate::name::NodeId;

pub use refutations::{Refutation, Refutations};
use verdicts::SHORT_BYTES;
pub use verdicts::Short;
pub(crate) use verdicts::mark;

const PREFIX_BYTES: usize = 3;
/// A packet has no more, however large it may be: as many as the shortest list may have.
const RUMORS_MAX: usize = least([MESSAGES_MAX, VERDICTS_MAX, REFUTATIONS_MAX]);

const fn least([a, b, c]: [usize; 3]) -> usize {
    let least = if a < b { a } else { b };
    if least < c { least } else { c }
}

/// The first bytes of an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IdPrefix(pub [u8; PREFIX_BYTES]);

impl IdPrefix {
    pub(crate) fn of(id: NodeId) -> Self {
        let bytes = id.0.to_be_bytes();
        Self(std::array::from_fn(|n| bytes[n]))
    }

    /// The ids that begin with it.
    pub(crate) fn range(self) -> Range {
        let mut first = [0; size_of::<u64>()];
        first[..PREFIX_BYTES].copy_from_slice(&self.0);
        Range {
            prefix: u64::from_be_bytes(first),
            bits: 8 * PREFIX_BYTES as u8,
        }
    }

    /// The first of them, for one whom nobody knows.
    pub(crate) fn unknown(self) -> NodeId {
        self.range().first()
    }
}

/// The rumors of one packet.
#[derive(Debug, Default)]
pub(crate) struct Company {
    /// What is said in full.
    whole: Vec<Message>,
    refutations: Refutations,
    verdicts: Vec<Short>,
    /// The first one, which is said in full where it stays alone.
    living: Option<Rumor>,
    /// The same of the dead.
    dead: Option<Rumor>,
    count: usize,
    /// What they take, at the most.
    bytes: usize,
}

impl Company {
    /// Takes a rumor in, unless that makes more than `room` bytes, or more than a packet may have; the
    /// first one always has room. `restated`: whether those who hear that a member lives know all that it
    /// says of itself, but the life.
    pub(crate) fn take(&mut self, rumor: &Rumor, restated: bool, room: usize) -> bool {
        let in_full = || message_bytes(&Message::Rumor(rumor.clone()));
        let bytes = match rumor {
            Rumor::Failed(_) if self.dead.is_some() => SHORT_BYTES,
            Rumor::Alive(profile) if restated && self.living.is_some() => {
                self.refutations.bytes_of(profile)
            }
            _ => in_full(),
        };
        if !self.is_empty() && (self.bytes + bytes > room || self.count == RUMORS_MAX) {
            return false;
        }
        self.bytes += bytes;
        self.count += 1;
        match rumor {
            Rumor::Alive(profile) if restated => {
                self.refutations.push(profile);
                self.living.get_or_insert_with(|| rumor.clone());
            }
            Rumor::Failed(failed) => {
                self.verdicts.push(Short::of(failed));
                self.dead.get_or_insert_with(|| rumor.clone());
            }
            _ => self.whole.push(Message::Rumor(rumor.clone())),
        }
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// What is sent of them: who lives before who is dead, for a verdict counts less where its judge has
    /// just come back.
    pub(crate) fn into_messages(self) -> Vec<Message> {
        let mut messages = self.whole;
        messages.extend(match self.refutations.living.len() {
            0 | 1 => self.living.map(Message::Rumor),
            _ => Some(Message::Refutations(self.refutations)),
        });
        messages.extend(match self.verdicts.len() {
            0 | 1 => self.dead.map(Message::Rumor),
            _ => Some(Message::Verdicts(self.verdicts)),
        });
        messages
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use super::*;
    use crate::codec::{decode, encode};
    use crate::member::{Admission, Fingerprint, Incarnation, Life, Profile};
    use crate::message::{ClusterTag, Failed, Packet};
    use crate::roster::tests::profile;

    const ROOM: usize = 1200;

    fn life(n: u64) -> Life {
        Life {
            admission: Admission(1),
            incarnation: Incarnation(1_782_120_000_000 + n * 100),
        }
    }

    fn verdict(n: u64) -> Rumor {
        Rumor::Failed(Failed {
            id: NodeId(n.wrapping_mul(0x9e37_79b9_7f4a_7c15)),
            life: life(n),
            by: NodeId((n % 5) << 48),
            accusers: 3,
            doubtful: false,
            refused: n.is_multiple_of(2),
            heard: n.is_multiple_of(3),
        })
    }

    fn living(n: u64) -> Arc<Profile> {
        let mut said = (*profile(&format!("node-{n}@10.0.0.1"), life(n))).clone();
        said.side = Some(NodeId(n % 2));
        said.into()
    }

    fn refutation(n: u64) -> Rumor {
        Rumor::Alive(living(n))
    }

    /// How many rumors a packet takes, and the messages that it has then.
    fn full(rumors: impl Fn(u64) -> Rumor, restated: bool) -> (usize, Vec<Message>) {
        let mut packet = Company::default();
        let taken = (0..).take_while(|&n| packet.take(&rumors(n), restated, ROOM));
        (taken.count(), packet.into_messages())
    }

    fn bytes(messages: &[Message]) -> usize {
        messages.iter().map(message_bytes).sum()
    }

    #[test]
    fn a_packet_has_room_for_many_more_in_company_and_keeps_to_it() {
        for ((count, messages), alone, times) in [
            (full(verdict, true), verdict(1), 3),
            (full(refutation, true), refutation(1), 5),
        ] {
            let apart = ROOM / message_bytes(&Message::Rumor(alone));
            assert!(count >= apart * times, "{count}, {apart} apart");
            assert_eq!(messages.len(), 1);
            assert!((ROOM * 9 / 10..=ROOM).contains(&bytes(&messages)));
        }
        let mixed = |n: u64| match n % 3 {
            0 => verdict(n),
            1 => refutation(n),
            _ => Rumor::Left {
                id: NodeId(n),
                life: life(n),
            },
        };
        for size in 1..120 {
            let mut packet = Company::default();
            let fit = (0..size).all(|n| packet.take(&mixed(n), true, ROOM));
            let sent = bytes(&packet.into_messages());
            assert!(sent <= ROOM, "{sent} of {size} rumors");
            assert!(fit || sent > ROOM * 3 / 4, "{sent} of {size} rumors");
        }
        assert_eq!(full(refutation, false).1[0], Message::Rumor(refutation(0)));
    }

    #[test]
    fn a_packet_as_large_as_may_be_is_read() {
        const LARGE: usize = 65_000;
        let left = |n| Rumor::Left {
            id: NodeId(n),
            life: life(n),
        };
        for rumor in [verdict, refutation, left] {
            let mut company = Company::default();
            let count = (0..).take_while(|&n| company.take(&rumor(n), true, LARGE));
            assert_eq!(count.count(), RUMORS_MAX);
            let packet = Packet {
                cluster: ClusterTag(1),
                fingerprint: Fingerprint(2),
                messages: company.into_messages().into(),
            };
            assert_eq!(decode(&encode(&packet)), Ok(packet));
        }
    }

    #[test]
    fn whoever_is_alone_is_told_of_in_full_and_whoever_lives_first() {
        let mut packet = Company::default();
        assert!(packet.is_empty() && packet.take(&verdict(1), true, 1));
        assert!(
            !packet.take(&verdict(2), true, 1),
            "only the first always has room"
        );
        let mut packet = Company::default();
        packet.take(&verdict(1), false, ROOM);
        packet.take(&refutation(2), true, ROOM);
        let alone = [refutation(2), verdict(1)].map(Message::Rumor);
        assert_eq!(packet.into_messages(), alone);
    }

    #[test]
    fn verdicts_say_what_they_said() {
        let (count, messages) = full(verdict, false);
        let [Message::Verdicts(verdicts)] = &messages[..] else {
            panic!("{messages:?}");
        };
        assert_eq!(verdicts.len(), count);
        for (short, n) in verdicts.iter().zip(0..) {
            let Rumor::Failed(said) = verdict(n) else {
                unreachable!();
            };
            let by = short.judge.unknown();
            assert_eq!(
                (short.prefix, short.life),
                (IdPrefix::of(said.id), mark(said.id, said.life))
            );
            assert_eq!(short.about(said.id, said.life, by), said);
        }
    }

    #[test]
    fn refutations_say_what_they_said_to_those_who_hold_what_was_said_before() {
        let (count, messages) = full(refutation, true);
        let [Message::Refutations(refutations)] = &messages[..] else {
            panic!("{messages:?}");
        };
        assert_eq!(refutations.living.len(), count);
        for (short, n) in refutations.living.iter().zip(0..) {
            let side = refutations.sides[usize::from(short.side)];
            let told = |held: Profile| short.restate(&held.into(), side);
            let said = living(n);
            let at = |ahead: i64| {
                let mut held = (*said).clone();
                held.life.incarnation.0 = held.life.incarnation.0.strict_sub_signed(ahead);
                held.side = None;
                held
            };
            for ahead in [1, 2, 9999, 32_767] {
                assert!(said.restates(&at(ahead)));
                assert_eq!(told(at(ahead)), Some(said.clone()));
            }
            assert!(!said.restates(&at(32_768)) && told(at(32_768)).is_none());
            assert!(told(at(-1)).is_none(), "a later one is held");
            assert_eq!(told((*said).clone()), Some(said.clone()), "it is known");
            assert_eq!(told(at(0)), None, "at this life it said something else");
            let mut others = [at(1), at(1), at(1)];
            others[0].tags = BTreeMap::from([("a".into(), "b".into())]);
            others[1].rpc_port += 1;
            others[2].life.admission.0 += 1;
            for other in others {
                assert!(!said.restates(&other));
                assert_eq!(told(other), None);
            }
        }
    }
}
