//! The baselines' messages and their sizes.
//!
//! Packets travel as values, and [`Packet::bytes`] is the length that memberlist's encoding would
//! have. In that encoding, a message is a type byte and a msgpack map with full field names and
//! member names. A datagram with several messages adds a type, a count, and two bytes of length per
//! message. Each datagram starts with a five-byte checksum.
//!
//! LZW compression is estimated by linear fits to its results on such packets and member lists. It
//! applies only if it saves bytes, as it does for datagrams with three or more broadcasts and for
//! member lists, which shrink to about a fifth.

use std::net::SocketAddr;
use std::sync::Arc;

use crate::context::output::Class;
use crate::model::member::Profile;
use crate::model::name::{NodeId, NodeName};
use crate::wire::message::Contact;

use super::members::State;

/// The header of a datagram with several messages: a type and a count.
pub(super) const COMPOUND_BYTES: usize = 2;
/// The length prefix of each message in such a datagram.
pub(super) const COMPOUND_PART_BYTES: usize = 2;
/// A type byte and a CRC-32 at the start of each datagram.
const CHECKSUM_BYTES: usize = 5;
/// A message's type byte and its map header.
const HEAD_BYTES: usize = 2;
/// Six protocol version bytes, and their length prefix.
const VERSIONS_BYTES: usize = 7;

/// A baseline packet. It is not encoded, but has the estimated size of memberlist's encoding.
#[derive(Clone, Debug)]
pub struct Packet {
    pub(super) messages: Vec<Message>,
    bytes: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Message {
    /// A probe. Only the named node answers.
    Ping {
        /// The sequence number, which the ack repeats.
        seq: u32,
        /// The target.
        node: NodeName,
        /// The sender.
        source: Box<Contact>,
    },
    /// A request to probe `target` for the sender.
    IndirectPing {
        /// The sequence number, which the ack or nack repeats.
        seq: u32,
        target: Box<Contact>,
        /// Whether to send a nack if the target does not answer.
        nack: bool,
        /// The sender.
        source: Box<Contact>,
    },
    /// The answer to a ping, from its target or from a relay.
    Ack(u32),
    /// A relay's report that the target did not answer in time.
    Nack(u32),
    /// A member is suspected.
    Suspect(Claim),
    /// A member is dead. If the member made the claim itself, it has left.
    Dead(Claim),
    /// A member is alive at this incarnation.
    Alive {
        profile: Arc<Profile>,
        incarnation: u32,
    },
    /// The sender's full member list.
    PushPull {
        list: Arc<List>,
        /// Whether this is a reply. Otherwise the receiver replies with its own list.
        answer: bool,
    },
}

/// A claim that a member is suspect or dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Claim {
    pub(super) node: NodeName,
    /// The incarnation that the claim applies to.
    pub(super) incarnation: u32,
    /// The node that makes the claim.
    pub(super) by: NodeName,
}

/// One node's member list.
#[derive(Debug, PartialEq)]
pub(super) struct List {
    pub(super) records: Vec<Record>,
    bytes: usize,
}

/// An entry of a [`List`].
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Record {
    pub(super) id: NodeId,
    pub(super) profile: Arc<Profile>,
    pub(super) incarnation: u32,
    pub(super) state: State,
}

impl Packet {
    /// Computes the size of a packet, with compression if that is enabled and saves bytes.
    pub(super) fn new(messages: Vec<Message>, class: Class, compression: bool) -> Self {
        let plain = match &messages[..] {
            [message] => message.bytes(),
            many => {
                let part = |m: &Message| COMPOUND_PART_BYTES + m.bytes();
                COMPOUND_BYTES + many.iter().map(part).sum::<usize>()
            }
        };
        let sent = if compression {
            plain.min(compressed(plain, class))
        } else {
            plain
        };
        let bytes = match class {
            Class::Datagram => CHECKSUM_BYTES + sent,
            Class::Reliable => sent,
        };
        Self { messages, bytes }
    }

    /// The encoded length.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// The estimated size after LZW compression, including its envelope.
fn compressed(bytes: usize, class: Class) -> usize {
    match class {
        Class::Datagram => 74 + bytes * 38 / 100,
        Class::Reliable => 314 + bytes * 18 / 100,
    }
}

impl List {
    pub(super) fn new(records: Vec<Record>) -> Self {
        let bytes = records.iter().map(Record::bytes).sum();
        Self { records, bytes }
    }
}

impl Record {
    fn bytes(&self) -> usize {
        let profile = &self.profile;
        1 + field("Name", text(profile.name.as_str()))
            + address_fields("Addr", "Port", profile.address)
            + field("Meta", raw(meta_bytes(profile)))
            + field("Incarnation", number(self.incarnation))
            + field("State", 1)
            + field("Vsn", VERSIONS_BYTES)
    }
}

impl Message {
    /// The encoded length, including the type byte.
    pub(super) fn bytes(&self) -> usize {
        HEAD_BYTES
            + match self {
                Self::Ping { seq, node, source } => {
                    field("SeqNo", number(*seq))
                        + field("Node", text(node.as_str()))
                        + source_fields(source)
                }
                Self::IndirectPing {
                    seq,
                    target,
                    nack: _,
                    source,
                } => {
                    field("SeqNo", number(*seq))
                        + address_fields("Target", "Port", target.address)
                        + field("Node", text(target.name.as_str()))
                        + field("Nack", 1)
                        + source_fields(source)
                }
                Self::Ack(seq) => field("SeqNo", number(*seq)) + field("Payload", 1),
                Self::Nack(seq) => field("SeqNo", number(*seq)),
                Self::Suspect(claim) | Self::Dead(claim) => {
                    field("Incarnation", number(claim.incarnation))
                        + field("Node", text(claim.node.as_str()))
                        + field("From", text(claim.by.as_str()))
                }
                Self::Alive {
                    profile,
                    incarnation,
                } => {
                    field("Incarnation", number(*incarnation))
                        + field("Node", text(profile.name.as_str()))
                        + address_fields("Addr", "Port", profile.address)
                        + field("Meta", raw(meta_bytes(profile)))
                        + field("Vsn", VERSIONS_BYTES)
                }
                Self::PushPull { list, answer: _ } => {
                    let count = u32::try_from(list.records.len()).unwrap_or(u32::MAX);
                    field("Nodes", number(count))
                        + field("UserStateLen", 1)
                        + field("Join", 1)
                        + list.bytes
                }
            }
    }
}

fn field(name: &str, value: usize) -> usize {
    text(name) + value
}

fn source_fields(source: &Contact) -> usize {
    address_fields("SourceAddr", "SourcePort", source.address)
        + field("SourceNode", text(source.name.as_str()))
}

fn address_fields(ip: &str, port: &str, address: SocketAddr) -> usize {
    let ip_bytes = if address.is_ipv4() { 4 } else { 16 };
    field(ip, raw(ip_bytes)) + field(port, number(address.port().into()))
}

/// The size of the tags in Serf's encoding: a marker byte and a map, or nothing without tags.
fn meta_bytes(profile: &Profile) -> usize {
    if profile.tags.is_empty() {
        return 0;
    }
    let pair = |(key, value): (&str, &str)| text(key) + text(value);
    2 + profile.tags.iter().map(pair).sum::<usize>()
}

fn text(text: &str) -> usize {
    raw(text.len())
}

/// The size of a msgpack string or byte array, including its length prefix.
fn raw(bytes: usize) -> usize {
    bytes + if bytes < 32 { 1 } else { 3 }
}

/// The size of a msgpack unsigned integer.
fn number(value: u32) -> usize {
    match value {
        0..=0x7f => 1,
        0x80..=0xff => 2,
        0x100..=0xffff => 3,
        _ => 5,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contact(number: u8) -> Contact {
        Contact {
            name: format!("n{number}@10.0.0.{number}").parse().unwrap(),
            address: ([10, 0, 0, number], 4370).into(),
        }
    }

    fn suspect(number: u8) -> Message {
        Message::Suspect(Claim {
            node: contact(number).name,
            incarnation: 1,
            by: contact(9).name,
        })
    }

    #[test]
    fn field_names_and_member_names_are_spelled_out() {
        // The exact lengths of these messages in msgpack.
        assert_eq!(suspect(5).bytes(), 49);
        let ping = Message::Ping {
            seq: 300,
            node: contact(5).name,
            source: contact(9).into(),
        };
        assert_eq!(ping.bytes(), 81);
        assert_eq!(Message::Ack(300).bytes(), 20);
        assert_eq!(Message::Nack(5).bytes(), 9);
    }

    #[test]
    fn a_datagram_of_one_message_is_not_framed_and_one_of_many_is() {
        let packet = |messages| Packet::new(messages, Class::Datagram, false).bytes();
        let one = suspect(5).bytes();
        assert_eq!(packet(vec![suspect(5)]), 5 + one);
        assert_eq!(packet(vec![suspect(5), suspect(6)]), 5 + 2 + 2 * (2 + one));
    }

    #[test]
    fn compression_is_used_where_it_gains_something() {
        let packet =
            |n, compression| Packet::new(vec![suspect(5); n], Class::Datagram, compression).bytes();
        assert_eq!(packet(1, true), packet(1, false));
        assert!(packet(20, true) < packet(20, false) * 6 / 10);
    }
}
