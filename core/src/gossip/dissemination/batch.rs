//! Packs rumors into one datagram, using the [compact forms](crate::message::compact) where it can.

use crate::wire::codec::{FAILURES_MAX, MESSAGES_MAX, REFUTATIONS_MAX, message_bytes};
use crate::wire::message::compact::SHORT_BYTES;
use crate::wire::message::{Message, Refutations, Rumor, Short};

/// Maximum rumors per packet: the smallest list limit of the codec. A probe and the identity count as messages.
const RUMORS_MAX: usize = least([MESSAGES_MAX - 2, FAILURES_MAX, REFUTATIONS_MAX]);

const fn least([a, b, c]: [usize; 3]) -> usize {
    let least = if a < b { a } else { b };
    if least < c { least } else { c }
}

/// The rumors of one packet.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    full_form: Vec<Message>,
    refutations: Refutations,
    failures: Vec<Short>,
    /// Sent in full if it is the batch's only refutation.
    first_refutation: Option<Rumor>,
    /// Sent in full if it is the batch's only declaration.
    first_failure: Option<Rumor>,
    count: usize,
    /// An upper bound on the encoded size.
    bytes: usize,
}

impl Batch {
    /// Adds a rumor unless the batch would exceed `room` bytes or [`RUMORS_MAX`]. The first rumor
    /// always fits. `restated` means that only the version in the rumor's profile is new.
    pub(crate) fn push(&mut self, rumor: &Rumor, restated: bool, room: usize) -> bool {
        // Rule: compact-refutations
        let in_full = || message_bytes(&Message::Rumor(rumor.clone()));
        let bytes = match rumor {
            // Rule: compact-declarations
            Rumor::Failed(_) if self.first_failure.is_some() => SHORT_BYTES,
            Rumor::Alive(profile) if restated && self.first_refutation.is_some() => {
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
                self.first_refutation.get_or_insert_with(|| rumor.clone());
            }
            // Rule: compact-declarations
            Rumor::Failed(failed) => {
                self.failures.push(Short::of(failed));
                self.first_failure.get_or_insert_with(|| rumor.clone());
            }
            _ => self.full_form.push(Message::Rumor(rumor.clone())),
        }
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The batch as messages. Refutations precede failures, so that the receiver knows whether a
    /// declaration's author has just returned, and then treats the declaration as a suspicion.
    pub(crate) fn into_messages(self) -> Vec<Message> {
        let mut messages = self.full_form;
        messages.extend(match self.refutations.living.len() {
            0 | 1 => self.first_refutation.map(Message::Rumor),
            _ => Some(Message::Refutations(self.refutations)),
        });
        messages.extend(match self.failures.len() {
            0 | 1 => self.first_failure.map(Message::Rumor),
            _ => Some(Message::Failures(self.failures)),
        });
        messages
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::members::fixtures::profile;
    use crate::model::identity::IdentityTag;
    use crate::model::member::{Admission, Fingerprint, Incarnation, Life, Profile};
    use crate::model::name::NodeId;
    use crate::wire::codec::{decode, encode};
    use crate::wire::message::compact::version_tag;
    use crate::wire::message::{ClusterTag, Failed, IdPrefix, Packet};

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
            reporters: 3,
            may_be_isolated: false,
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

    fn full(rumors: impl Fn(u64) -> Rumor, restated: bool) -> (usize, Vec<Message>) {
        let mut packet = Batch::default();
        let taken = (0..).take_while(|&n| packet.push(&rumors(n), restated, ROOM));
        (taken.count(), packet.into_messages())
    }

    fn bytes(messages: &[Message]) -> usize {
        messages.iter().map(message_bytes).sum()
    }

    #[test]
    fn compact_forms_fit_many_more_rumors_within_the_limit() {
        for ((count, messages), alone, times) in [
            (full(verdict, true), verdict(1), 3),
            (full(refutation, true), refutation(1), 5),
        ] {
            let apart = ROOM / message_bytes(&Message::Rumor(alone));
            assert!(count >= apart * times, "{count}, {apart} in full form");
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
            let mut packet = Batch::default();
            let fit = (0..size).all(|n| packet.push(&mixed(n), true, ROOM));
            let sent = bytes(&packet.into_messages());
            assert!(sent <= ROOM, "{sent} of {size} rumors");
            assert!(fit || sent > ROOM * 3 / 4, "{sent} of {size} rumors");
        }
        assert_eq!(full(refutation, false).1[0], Message::Rumor(refutation(0)));
    }

    #[test]
    fn the_largest_batch_decodes() {
        const LARGE: usize = 65_000;
        let left = |n| Rumor::Left {
            id: NodeId(n),
            life: life(n),
        };
        for rumor in [verdict, refutation, left] {
            let mut batch = Batch::default();
            let count = (0..).take_while(|&n| batch.push(&rumor(n), true, LARGE));
            assert_eq!(count.count(), RUMORS_MAX);
            let packet = Packet {
                cluster: ClusterTag(1),
                identity: Some(IdentityTag(3)),
                fingerprint: Fingerprint(2),
                messages: batch.into_messages().into(),
            };
            assert_eq!(decode(&encode(&packet)), Ok(packet));
        }
    }

    #[test]
    fn single_rumors_are_sent_in_full_and_refutations_first() {
        let mut packet = Batch::default();
        assert!(packet.is_empty() && packet.push(&verdict(1), true, 1));
        assert!(
            !packet.push(&verdict(2), true, 1),
            "only the first always has room"
        );
        let mut packet = Batch::default();
        packet.push(&verdict(1), false, ROOM);
        packet.push(&refutation(2), true, ROOM);
        let alone = [refutation(2), verdict(1)].map(Message::Rumor);
        assert_eq!(packet.into_messages(), alone);
    }

    #[test]
    fn compact_failures_round_trip() {
        let (count, messages) = full(verdict, false);
        let [Message::Failures(failures)] = &messages[..] else {
            panic!("{messages:?}");
        };
        assert_eq!(failures.len(), count);
        for (short, n) in failures.iter().zip(0..) {
            let Rumor::Failed(said) = verdict(n) else {
                unreachable!();
            };
            let by = short.judge.unknown();
            assert_eq!(
                (short.prefix, short.life),
                (IdPrefix::of(said.id), version_tag(said.id, said.life))
            );
            assert_eq!(short.about(said.id, said.life, by), said);
        }
    }

    #[test]
    fn compact_refutations_round_trip_given_the_previous_profile() {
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
            assert_eq!(told((*said).clone()), Some(said.clone()), "a duplicate");
            assert_eq!(told(at(0)), None, "another profile has this version");
            let mut others = [at(1), at(1), at(1)];
            others[0].tags = [("a".into(), "b".into())].into();
            others[1].rpc_port += 1;
            others[2].life.admission.0 += 1;
            for other in others {
                assert!(!said.restates(&other));
                assert_eq!(told(other), None);
            }
        }
    }
}
