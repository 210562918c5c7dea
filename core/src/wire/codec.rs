//! The wire format: encodes and decodes packets.
//!
//! A packet is a header followed by messages. Each message starts with its kind and length, so a
//! node can skip kinds that a later release added.
//!
//! ```text
//!   packet   version u8 │ cluster tag u32 LE │ fingerprint u64 LE │ message … │ identity
//!   message  kind u8 │ length varint u32 │ body
//! ```
//!
//! - The identity has the form of a message. Its body is the sender's identity tag, or empty. Votes and
//!   markers have none.
//! - A body is the [postcard](https://postcard.jamesmunns.com/wire-format) encoding of the
//!   message's payload.
//! - Bytes after the last known field of a body are ignored, so later releases can append fields.
//! - The decoder enforces every limit in this module, and rejects the whole packet if one is
//!   exceeded. The encoder does not check them.
//! - A length field never causes an allocation. Lists grow as their elements are decoded.

use std::sync::Arc;

use postcard::DecodeError::Pop;
use postcard::DeserializerError::Decode;
use postcard::UnexpectedEnd;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::model::identity::{IdentityTag, Side};
use crate::model::member::{Fingerprint, Profile, Standing, State};
use crate::model::name::NodeId;
use crate::wire::marker::MarkerPacket;
#[doc(hidden)]
pub use crate::wire::message::limits::{ITEMS_MAX, RANGES_MAX, RECORDS_MAX, WANT_MAX};
use crate::wire::message::{
    ClusterTag, Compare, JoinGranted, JoinRequest, Message, Messages, Packet, Refusal, Refutation,
    Refutations, Rumor, Summaries,
};

/// The version of the wire format. Packets with any other version are rejected.
pub const WIRE_VERSION: u8 = 1;
/// Size of the packet header, in bytes.
pub const HEADER_BYTES: usize = 1 + 4 + 8;
/// Maximum size of the identity at the end of a packet, in bytes.
pub(crate) const IDENTITY_BYTES_MAX: usize = identity_bytes(Some(IdentityTag(0)));
/// Maximum size of a packet, in bytes. Datagrams have the lower limit
/// [`Config::datagram_bytes_max`](crate::Config::datagram_bytes_max).
pub const PACKET_BYTES_MAX: usize = 1 << 20;
/// Maximum number of messages in a packet, including its identity and those of unknown kinds.
#[doc(hidden)]
pub const MESSAGES_MAX: usize = 1024;
/// Maximum number of failure declarations in a [`Message::Failures`].
#[doc(hidden)]
pub const FAILURES_MAX: usize = 1024;
/// Maximum number of refutations in a [`Message::Refutations`].
#[doc(hidden)]
pub const REFUTATIONS_MAX: usize = 1024;
/// Maximum number of members in a [`JoinGranted`].
#[doc(hidden)]
pub const GRANTED_MEMBERS_MAX: usize = 1024;
/// Maximum length of a cluster name, in bytes.
#[doc(hidden)]
pub const CLUSTER_NAME_BYTES_MAX: usize = 255;

/// Why a packet could not be decoded. None of its messages is returned.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// The packet exceeds [`PACKET_BYTES_MAX`].
    #[error("packet of {bytes} bytes exceeds the limit of {PACKET_BYTES_MAX}")]
    TooLarge {
        /// The size of the packet, in bytes.
        bytes: usize,
    },
    /// The packet is shorter than [`HEADER_BYTES`].
    #[error("truncated packet header")]
    Header,
    /// The packet's version is not [`WIRE_VERSION`].
    #[error("unsupported wire version {theirs}: this node uses version {WIRE_VERSION}")]
    Version {
        /// The version in the packet.
        theirs: u8,
    },
    /// The packet states no identity, as those of releases before 0.2.0 do not.
    #[error("the sender runs 0.1.11 or earlier: upgrade it to 0.2.0 first")]
    OldRelease,
    /// There are more than [`MESSAGES_MAX`] messages.
    #[error("the packet has more than {MESSAGES_MAX} messages")]
    TooManyMessages,
    /// The packet ends inside a message.
    #[error("truncated message of kind {kind}")]
    Truncated {
        /// The message's kind.
        kind: u8,
    },
    /// A message's length or body is not a valid encoding for its kind.
    #[error("malformed message of kind {kind}")]
    Malformed {
        /// The message's kind.
        kind: u8,
    },
    /// A message is well formed, but exceeds a limit or has an invalid value.
    #[error("invalid message of kind {kind}: {rule}")]
    Rule {
        /// The message's kind.
        kind: u8,
        /// A description of the violated rule.
        rule: &'static str,
    },
}

/// Encodes a packet.
pub fn encode(packet: &Packet) -> Vec<u8> {
    let mut out = Vec::with_capacity(128);
    encode_into(packet, &mut out);
    out
}

/// Encodes a packet and appends it to `out`.
pub fn encode_into(packet: &Packet, out: &mut Vec<u8>) {
    put_header(packet.cluster, packet.fingerprint, out);
    for message in &packet.messages {
        encode_message(message, out);
    }
    match packet.identity {
        None => out.extend_from_slice(&[kind::IDENTITY, 0]),
        Some(tag) => {
            let [a, b, c, d] = tag.0.to_le_bytes();
            out.extend_from_slice(&[kind::IDENTITY, 4, a, b, c, d]);
        }
    }
}

/// Decodes a gossip packet, skipping messages of unknown kinds. Try [`decode_vote`](crate::codec::decode_vote) and
/// [`decode_marker`] first.
///
/// # Errors
/// If the bytes are malformed or exceed a limit: see [`DecodeError`].
pub fn decode(bytes: &[u8]) -> Result<Packet, DecodeError> {
    let (cluster, fingerprint, mut rest) = take_header(bytes)?;
    let mut messages = Messages::new();
    let mut identity = None;
    let mut invalid = None;
    for _ in 0..MESSAGES_MAX {
        let Some((kind, body)) = take_message(&mut rest)? else {
            break;
        };
        if kind == kind::IDENTITY {
            let tag = body.first_chunk().copied().map(u32::from_le_bytes);
            identity = Some(tag.map(IdentityTag));
        } else if invalid.is_none() {
            match decode_body(kind, &mut Reader { rest: body }) {
                Ok(message) => messages.extend(message),
                // An old release is the better explanation, and shows only at the end.
                Err(fault) => invalid = Some(fault.of(kind)),
            }
        }
    }
    if !rest.is_empty() {
        return Err(DecodeError::TooManyMessages);
    }
    let identity = identity.ok_or(DecodeError::OldRelease)?;
    match invalid {
        Some(error) => Err(error),
        None => Ok(Packet {
            cluster,
            identity,
            fingerprint,
            messages,
        }),
    }
}

/// Encodes a marker packet. Its header carries no fingerprint.
pub fn encode_marker(packet: &MarkerPacket) -> Vec<u8> {
    let mut out = Vec::with_capacity(32);
    put_header(packet.cluster, Fingerprint::default(), &mut out);
    put(kind::MARKER, &packet.marker, &mut out);
    out
}

/// Decodes a marker packet. Returns `None` for any other input, which should go to [`decode`].
///
/// # Errors
/// If a marker packet is malformed.
pub fn decode_marker(bytes: &[u8]) -> Result<Option<MarkerPacket>, DecodeError> {
    let Some((cluster, mut reader)) = take_sole_message(bytes, kind::MARKER)? else {
        return Ok(None);
    };
    let marker = reader.take().map_err(|fault| fault.of(kind::MARKER))?;
    Ok(Some(MarkerPacket { cluster, marker }))
}

pub(crate) fn put_header(cluster: ClusterTag, fingerprint: Fingerprint, out: &mut Vec<u8>) {
    out.push(WIRE_VERSION);
    out.extend_from_slice(&cluster.0.to_le_bytes());
    out.extend_from_slice(&fingerprint.0.to_le_bytes());
}

/// Encoded size of a packet's identity, in bytes.
pub(crate) const fn identity_bytes(identity: Option<IdentityTag>) -> usize {
    if identity.is_some() { 2 + 4 } else { 2 }
}

/// Encoded size of a message in bytes, including its kind and length.
pub fn message_bytes(message: &Message) -> usize {
    let body = match message {
        Message::Ping(ping) => size(ping),
        Message::Ack(ack) => size(ack),
        Message::PingRequest(request) => size(request),
        Message::Nack(nack) => size(nack),
        Message::Suspect(suspect) => size(suspect),
        Message::Rumor(rumor) => size(rumor),
        Message::JoinRequest(request) => size(request),
        Message::JoinGranted(granted) => size(granted),
        Message::JoinRefused(refused) => size(refused),
        Message::Compare(compare) => size(compare),
        Message::Summaries(summaries) => size(summaries),
        Message::Records(rumors) => size(rumors),
        Message::Want(ids) => size(ids),
        Message::WrongCluster(process) => size(process),
        Message::QuorumQuery(seq) => size(seq),
        Message::QuorumProof(proof) => size(proof),
        Message::Failures(failures) => size(failures),
        Message::Refutations(refutations) => size(refutations),
    };
    1 + varint(body).1 + body
}

/// The wire numbers of the message kinds. A retired number is never reused.
pub(crate) mod kind {
    pub(super) const PING: u8 = 1;
    pub(super) const ACK: u8 = 2;
    pub(super) const PING_REQUEST: u8 = 3;
    pub(super) const NACK: u8 = 4;
    pub(super) const SUSPECT: u8 = 5;
    pub(super) const RUMOR: u8 = 6;
    pub(super) const JOIN_REQUEST: u8 = 7;
    pub(super) const JOIN_GRANTED: u8 = 8;
    pub(super) const JOIN_REFUSED: u8 = 9;
    pub(super) const COMPARE: u8 = 10;
    pub(super) const SUMMARIES: u8 = 11;
    pub(super) const RECORDS: u8 = 12;
    pub(super) const WANT: u8 = 13;
    pub(super) const WRONG_CLUSTER: u8 = 14;
    pub(super) const FAILURES: u8 = 15;
    pub(super) const REFUTATIONS: u8 = 16;
    pub(crate) const VOTE: u8 = 17;
    pub(super) const MARKER: u8 = 18;
    pub(super) const IDENTITY: u8 = 19;
    pub(super) const QUORUM_QUERY: u8 = 20;
    pub(super) const QUORUM_PROOF: u8 = 21;
}

fn encode_message(message: &Message, out: &mut Vec<u8>) {
    match message {
        Message::Ping(ping) => put(kind::PING, ping, out),
        Message::Ack(ack) => put(kind::ACK, ack, out),
        Message::PingRequest(request) => put(kind::PING_REQUEST, request, out),
        Message::Nack(nack) => put(kind::NACK, nack, out),
        Message::Suspect(suspect) => put(kind::SUSPECT, suspect, out),
        Message::Rumor(rumor) => put(kind::RUMOR, rumor, out),
        Message::JoinRequest(request) => put(kind::JOIN_REQUEST, request, out),
        Message::JoinGranted(granted) => put(kind::JOIN_GRANTED, granted, out),
        Message::JoinRefused(refused) => put(kind::JOIN_REFUSED, refused, out),
        Message::Compare(compare) => put(kind::COMPARE, compare, out),
        Message::Summaries(summaries) => put(kind::SUMMARIES, summaries, out),
        Message::Records(rumors) => put(kind::RECORDS, rumors, out),
        Message::Want(ids) => put(kind::WANT, ids, out),
        Message::Failures(failures) => put(kind::FAILURES, failures, out),
        Message::Refutations(refutations) => put(kind::REFUTATIONS, refutations, out),
        Message::WrongCluster(process) => put(kind::WRONG_CLUSTER, process, out),
        Message::QuorumQuery(seq) => put(kind::QUORUM_QUERY, seq, out),
        Message::QuorumProof(proof) => put(kind::QUORUM_PROOF, proof, out),
    }
}

/// Appends a message, and fills in its length afterwards. One byte is reserved for the length,
/// which nearly always suffices. Moving a longer body costs less than measuring every body first.
pub(crate) fn put(kind: u8, body: &impl Serialize, out: &mut Vec<u8>) {
    out.extend_from_slice(&[kind, 0]);
    let start = out.len();
    postcard::to_extend(body, out).expect("a Vec takes every byte");
    let (length, digits) = varint(out.len() - start);
    out[start - 1] = length[0];
    if digits > 1 {
        out.splice(start..start, length[1..digits].iter().copied());
    }
}

fn size(body: &impl Serialize) -> usize {
    postcard::serialized_size(body).expect("counting bytes does not fail")
}

/// Encodes a length as a varint. Returns the bytes, and how many of them are used.
fn varint(length: usize) -> ([u8; 5], usize) {
    let length = u32::try_from(length).expect("a message is shorter than 4 GiB");
    let mut digits = [0; 5];
    let used = postcard::to_slice(&length, &mut digits)
        .expect("a u32 takes 5 bytes")
        .len();
    (digits, used)
}

/// Returns the header's fields, and the bytes after it.
fn take_header(bytes: &[u8]) -> Result<(ClusterTag, Fingerprint, &[u8]), DecodeError> {
    if bytes.len() > PACKET_BYTES_MAX {
        return Err(DecodeError::TooLarge { bytes: bytes.len() });
    }
    let (&version, rest) = bytes.split_first().ok_or(DecodeError::Header)?;
    if version != WIRE_VERSION {
        return Err(DecodeError::Version { theirs: version });
    }
    let (&tag, rest) = rest.split_first_chunk().ok_or(DecodeError::Header)?;
    let (&fingerprint, rest) = rest.split_first_chunk().ok_or(DecodeError::Header)?;
    let cluster = ClusterTag(u32::from_le_bytes(tag));
    Ok((cluster, Fingerprint(u64::from_le_bytes(fingerprint)), rest))
}

/// Takes the kind and the body of the next message, if there is one.
#[inline]
fn take_message<'a>(rest: &mut &'a [u8]) -> Result<Option<(u8, &'a [u8])>, DecodeError> {
    let Some((&kind, after)) = rest.split_first() else {
        return Ok(None);
    };
    let truncated = DecodeError::Truncated { kind };
    let (length, after) = match postcard::take_from_bytes::<u32>(after) {
        Ok((length, after)) => (length as usize, after),
        Err(Decode(Pop(UnexpectedEnd))) => return Err(truncated),
        Err(_) => return Err(DecodeError::Malformed { kind }),
    };
    let (body, after) = after.split_at_checked(length).ok_or(truncated)?;
    *rest = after;
    Ok(Some((kind, body)))
}

/// The cluster of a packet that begins with a message of this kind, and that message's body.
pub(crate) fn take_sole_message(
    bytes: &[u8],
    kind: u8,
) -> Result<Option<(ClusterTag, Reader<'_>)>, DecodeError> {
    if bytes.get(HEADER_BYTES) != Some(&kind) {
        return Ok(None);
    }
    let (cluster, _, mut rest) = take_header(bytes)?;
    Ok(take_message(&mut rest)?.map(|(_, rest)| (cluster, Reader { rest })))
}

/// Decodes a message body. Returns `None` for a kind that this version does not know.
fn decode_body(kind: u8, body: &mut Reader<'_>) -> Result<Option<Message>, Fault> {
    Ok(Some(match kind {
        kind::PING => Message::Ping(body.take()?),
        kind::ACK => Message::Ack(body.take()?),
        kind::PING_REQUEST => Message::PingRequest(body.take()?),
        kind::NACK => Message::Nack(body.take()?),
        kind::SUSPECT => Message::Suspect(body.take()?),
        kind::RUMOR => Message::Rumor(body.rumor()?),
        kind::JOIN_REQUEST => Message::JoinRequest(Box::new(body.join_request()?)),
        kind::JOIN_GRANTED => Message::JoinGranted(Box::new(body.join_granted()?)),
        kind::JOIN_REFUSED => {
            let refused: crate::wire::message::JoinRefused = body.take()?;
            check_refusal(&refused.refusal)?;
            Message::JoinRefused(refused)
        }
        kind::COMPARE => Message::Compare(body.compare()?),
        kind::SUMMARIES => Message::Summaries(body.summaries()?),
        kind::RECORDS => Message::Records(body.list(RECORDS_MAX, Reader::rumor)?),
        kind::WANT => Message::Want(body.list(WANT_MAX, Reader::take)?),
        kind::WRONG_CLUSTER => Message::WrongCluster(body.take()?),
        kind::FAILURES => Message::Failures(body.list(FAILURES_MAX, Reader::take)?),
        kind::REFUTATIONS => Message::Refutations(body.refutations()?),
        kind::QUORUM_QUERY => Message::QuorumQuery(body.take()?),
        kind::QUORUM_PROOF => Message::QuorumProof(body.take()?),
        _ => return Ok(None),
    }))
}

/// A [`DecodeError`] for a body, before the message kind is added.
pub(crate) enum Fault {
    Malformed,
    Rule(&'static str),
}

impl Fault {
    pub(crate) fn of(self, kind: u8) -> DecodeError {
        match self {
            Self::Malformed => DecodeError::Malformed { kind },
            Self::Rule(rule) => DecodeError::Rule { kind, rule },
        }
    }
}

fn rule(holds: bool, rule: &'static str) -> Result<(), Fault> {
    if holds {
        Ok(())
    } else {
        Err(Fault::Rule(rule))
    }
}

/// Reads a body's fields in declaration order. Structs without lists use their derived
/// implementation. Lists, and the structs that contain them, are decoded here to enforce limits.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn take<T: Deserialize<'a>>(&mut self) -> Result<T, Fault> {
        let (value, rest) = postcard::take_from_bytes(self.rest).map_err(|_| Fault::Malformed)?;
        self.rest = rest;
        Ok(value)
    }

    /// Reads a list in postcard's format: a count, followed by the elements.
    fn list<T>(
        &mut self,
        count_max: usize,
        mut element: impl FnMut(&mut Self) -> Result<T, Fault>,
    ) -> Result<Vec<T>, Fault> {
        let count: u64 = self.take()?;
        rule(count <= count_max as u64, "a list has too many elements")?;
        // Collecting results allocates as elements are read, so a false count reserves no memory.
        (0..count).map(|_| element(self)).collect()
    }

    fn profile(&mut self) -> Result<Arc<Profile>, Fault> {
        let profile: Profile = self.take()?;
        rule(
            profile.is_within_bounds(),
            "a profile's tags or version are too long",
        )?;
        Ok(Arc::new(profile))
    }

    fn rumor(&mut self) -> Result<Rumor, Fault> {
        let rumor: Rumor = self.take()?;
        if let Rumor::Alive(profile) | Rumor::Absent { profile, .. } = &rumor {
            rule(
                profile.is_within_bounds(),
                "a profile's tags or version are too long",
            )?;
        }
        if let Rumor::Absent { standing, .. } = &rumor {
            let absent = matches!(standing.state, State::Failed | State::Left);
            rule(
                absent,
                "an absent member must be in the failed or left state",
            )?;
        }
        Ok(rumor)
    }

    fn join_request(&mut self) -> Result<JoinRequest, Fault> {
        let request: JoinRequest = self.take()?;
        rule(
            request.profile.is_within_bounds(),
            "a profile's tags or version are too long",
        )?;
        check_cluster_name(&request.cluster_name)?;
        Ok(request)
    }

    fn join_granted(&mut self) -> Result<JoinGranted, Fault> {
        Ok(JoinGranted {
            seq: self.take()?,
            cluster: self.take()?,
            admission: self.take()?,
            floor: self.take()?,
            size: self.take()?,
            quorum: self.take()?,
            members: self.list(GRANTED_MEMBERS_MAX, Self::profile)?,
            side: self.take::<Option<Side>>()?.ok_or(Fault::Malformed)?,
            is_dead_end: !self.rest.is_empty() && self.take()?,
        })
    }

    fn compare(&mut self) -> Result<Compare, Fault> {
        Ok(Compare {
            cluster: self.take()?,
            ranges: self.list(RANGES_MAX, Self::take)?,
        })
    }

    fn summaries(&mut self) -> Result<Summaries, Fault> {
        Ok(Summaries {
            cluster: self.take()?,
            ranges: self.list(RANGES_MAX, Self::take)?,
            items: self.list(ITEMS_MAX, Self::item)?,
        })
    }

    fn refutations(&mut self) -> Result<Refutations, Fault> {
        let sides = self.list(REFUTATIONS_MAX, Self::take)?;
        let living = self.list(REFUTATIONS_MAX, |body| {
            let refutation: Refutation = body.take()?;
            let listed = usize::from(refutation.side) < sides.len();
            rule(listed, "a refutation must refer to a listed partition side")?;
            Ok(refutation)
        })?;
        Ok(Refutations { sides, living })
    }

    fn item(&mut self) -> Result<(NodeId, Standing), Fault> {
        let (id, standing): (NodeId, Standing) = self.take()?;
        let removal = Standing::removed(standing.life.admission);
        let one_fact = standing.state != State::Removed || standing == removal;
        rule(one_fact, "a removal must not carry an incarnation")?;
        Ok((id, standing))
    }
}

fn check_refusal(refusal: &Refusal) -> Result<(), Fault> {
    match refusal {
        Refusal::ClusterName { theirs, ours } => {
            check_cluster_name(theirs)?;
            check_cluster_name(ours)
        }
        _ => Ok(()),
    }
}

fn check_cluster_name(name: &str) -> Result<(), Fault> {
    rule(
        name.len() <= CLUSTER_NAME_BYTES_MAX,
        "the cluster name is too long",
    )
}
