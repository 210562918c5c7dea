//! The bytes of a voting packet, which has the header and the framing of a gossip packet.

use super::{Handover, Vote, VotePacket};
use crate::model::member::Fingerprint;
use crate::wire::codec::{DecodeError, kind, put, put_header, take_sole_message};

/// Encodes a voting packet. Its header carries no fingerprint.
pub fn encode_vote(packet: &VotePacket) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    put_header(packet.cluster, Fingerprint::default(), &mut out);
    let (vote, disks) = (&packet.vote, &packet.disks);
    match (&packet.handover, packet.rules, &packet.known) {
        (Some(handover), ..) => match handover.earlier {
            Some(earlier) => put(kind::VOTE, &(vote, disks, handover, earlier), &mut out),
            None => put(kind::VOTE, &(vote, disks, handover), &mut out),
        },
        (_, Some(rules), _) => match packet.clock {
            Some(clock) => put(kind::VOTE, &(vote, disks, rules, clock), &mut out),
            None => put(kind::VOTE, &(vote, disks, rules), &mut out),
        },
        (.., Some(known)) => put(kind::VOTE, &(vote, disks, known), &mut out),
        _ if disks.is_empty() => put(kind::VOTE, vote, &mut out),
        _ => put(kind::VOTE, &(vote, disks), &mut out),
    }
    out
}

/// Decodes a voting packet. Returns `None` for any other input, which should go to [`decode`](crate::codec::decode).
///
/// # Errors
/// If a voting packet is malformed or exceeds a limit.
pub fn decode_vote(bytes: &[u8]) -> Result<Option<VotePacket>, DecodeError> {
    let Some((cluster, mut reader)) = take_sole_message(bytes, kind::VOTE)? else {
        return Ok(None);
    };
    let packet = reader.take().map(|vote: Vote| {
        // The fields after the vote are optional. The vote is accepted even if they are malformed.
        let disks = reader.take().ok();
        let (mut handover, rules, known): (Option<Handover>, Option<_>, _) = match disks {
            None => (None, None, None),
            Some(_) if vote.states_rules() => (None, reader.take().ok(), None),
            Some(_) if vote.states_members() => (None, None, reader.take().ok()),
            Some(_) => (reader.take().ok(), None, None),
        };
        if let Some(handover) = &mut handover {
            handover.earlier = reader.take().ok();
        }
        let clock = rules.and_then(|_| reader.take().ok());
        VotePacket {
            cluster,
            vote,
            disks: disks.unwrap_or_default(),
            handover: handover.filter(Handover::is_plausible),
            rules,
            clock,
            known,
        }
    });
    packet.map(Some).map_err(|fault| fault.of(kind::VOTE))
}
