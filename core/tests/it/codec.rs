//! The wire format: messages survive a round trip, and malformed input is rejected safely.

use std::assert_matches;

use convoke_core::codec::{
    DecodeError, HEADER_BYTES, MESSAGES_MAX, PACKET_BYTES_MAX, decode, encode, encode_into,
    message_bytes,
};
use convoke_core::identity::IdentityTag;
use convoke_core::member::Standing;
use convoke_core::message::{
    Ack, ClusterTag, Intent, JoinRequest, Message, Nack, Packet, Ping, Range, Rumor, SeqNo,
    Summaries,
};
use convoke_core::{Admission, ClusterId, Fingerprint, Incarnation, Instance, Life, NodeId};
use proptest::prelude::*;

use crate::messages::{any_message, profile};

const EMPTY_IDENTITY: [u8; 2] = [19, 0];

fn packet(messages: Vec<Message>) -> Packet {
    Packet {
        cluster: ClusterTag(7),
        identity: None,
        fingerprint: Fingerprint(9),
        messages: messages.into(),
    }
}

/// The bytes of a packet with one message of this kind and body.
fn raw(kind: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = encode(&packet(Vec::new()))[..HEADER_BYTES].to_vec();
    bytes.push(kind);
    bytes.extend(postcard::to_vec(&body.len()).expect("a length is always encoded"));
    bytes.extend_from_slice(body);
    if kind != EMPTY_IDENTITY[0] {
        bytes.extend(EMPTY_IDENTITY);
    }
    bytes
}

/// Packets of up to six messages.
fn any_packet() -> impl Strategy<Value = Packet> {
    let messages = prop::collection::vec(any_message(), 0..6);
    (any::<u32>(), any::<u64>(), messages).prop_map(|(tag, fingerprint, messages)| Packet {
        cluster: ClusterTag(tag),
        identity: None,
        fingerprint: Fingerprint(fingerprint),
        messages: messages.into(),
    })
}

#[test]
fn the_identity_ends_a_packet_in_the_form_of_a_message() {
    for (tag, body) in [(None, &[][..]), (Some(0x0403_0201), &[1, 2, 3, 4])] {
        let stated = Packet {
            identity: tag.map(IdentityTag),
            ..packet(Vec::new())
        };
        assert_eq!(encode(&stated), raw(19, body));
        assert_eq!(decode(&raw(19, body)), Ok(stated));
    }
}

proptest! {
    #[test]
    fn what_is_encoded_decodes_to_the_same(mut packet in any_packet(), tag: Option<u32>) {
        packet.identity = tag.map(IdentityTag);
        let bytes = encode(&packet);
        prop_assert_eq!(decode(&bytes), Ok(packet));
    }

    #[test]
    fn message_bytes_equals_the_encoded_length(message in any_message()) {
        let bytes = encode(&packet(vec![message.clone()]));
        prop_assert_eq!(bytes.len(), HEADER_BYTES + message_bytes(&message) + EMPTY_IDENTITY.len());
    }

    #[test]
    fn encoding_appends_to_the_buffer(packet in any_packet(), before in any::<[u8; 3]>()) {
        let mut out = before.to_vec();
        encode_into(&packet, &mut out);
        prop_assert_eq!(&out[..3], &before);
        prop_assert_eq!(&out[3..], encode(&packet));
    }

    #[test]
    fn a_packet_cut_short_is_refused(packet in any_packet()) {
        let bytes = encode(&packet);
        for end in 0..bytes.len() {
            prop_assert!(decode(&bytes[..end]).is_err(), "cut at {}", end);
        }
    }

    #[test]
    fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let _ = decode(&bytes);
    }

    #[test]
    fn arbitrary_bodies_never_panic(kind in 0..22u8, body in prop::collection::vec(any::<u8>(), 0..200)) {
        let _ = decode(&raw(kind, &body));
    }

    #[test]
    fn corrupted_packets_never_panic_and_decode_within_bounds(
        packet in any_packet(),
        spoil in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..6),
    ) {
        let mut bytes = encode(&packet);
        for (at, byte) in spoil {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        if let Ok(packet) = decode(&bytes) {
            prop_assert_eq!(decode(&encode(&packet)), Ok(packet));
        }
    }

    #[test]
    fn unknown_kinds_are_skipped(packet in any_packet(), body in prop::collection::vec(any::<u8>(), 0..300)) {
        let mut bytes = encode(&packet);
        bytes.extend_from_slice(&raw(99, &body)[HEADER_BYTES..]);
        bytes.extend_from_slice(&raw(4, &[7])[HEADER_BYTES..]);
        let mut expected = packet;
        expected.messages.push(Message::Nack(Nack { seq: SeqNo(7) }));
        prop_assert_eq!(decode(&bytes), Ok(expected));
    }

    #[test]
    fn fields_that_a_later_version_appends_are_ignored(mut message in any_message(), more in any::<[u8; 5]>()) {
        // It must send this optional field before its own.
        if let Message::JoinGranted(granted) = &mut message {
            granted.is_dead_end = true;
        }
        let known = encode(&packet(vec![message.clone()]));
        let known = known.strip_suffix(&EMPTY_IDENTITY).unwrap();
        let kind = known[HEADER_BYTES];
        let body_bytes = postcard::take_from_bytes::<usize>(&known[HEADER_BYTES + 1..]).unwrap().0;
        let mut body = known[known.len() - body_bytes..].to_vec();
        body.extend_from_slice(&more);
        prop_assert_eq!(decode(&raw(kind, &body)), Ok(packet(vec![message])));
    }
}

/// These sizes are a reference, not a limit. Every member sends and receives about one ping and one
/// ack per second, so each extra byte adds to the idle traffic of all.
#[test]
fn a_ping_and_an_ack_have_these_sizes() {
    let ping = Message::Ping(Ping {
        seq: SeqNo(100_000),
        suspect: None,
        taken: u32::MAX,
        round_trip: 1,
    });
    let ack = Message::Ack(Ack {
        seq: SeqNo(100_000),
        absent: u32::MAX,
        turn: 1000,
    });
    assert_eq!(HEADER_BYTES, 13);
    assert_eq!(encode(&packet(vec![ping])).len(), 25 + EMPTY_IDENTITY.len());
    assert_eq!(encode(&packet(vec![ack])).len(), 25 + EMPTY_IDENTITY.len());
}

#[test]
fn rumors_have_these_sizes() {
    let profile = profile("convoke1@10.0.0.1", 1_782_120_000_000);
    let (id, life) = (profile.id(), profile.life);
    let alive = Message::Rumor(Rumor::Alive(profile));
    let left = Message::Rumor(Rumor::Left { id, life });
    assert_eq!(message_bytes(&alive), 53);
    assert_eq!(message_bytes(&left), 18);
}

#[test]
fn another_version_is_named_in_the_error() {
    let mut bytes = encode(&packet(Vec::new()));
    bytes[0] = 2;
    assert_eq!(decode(&bytes), Err(DecodeError::Version { theirs: 2 }));
    assert_eq!(decode(&[2]), Err(DecodeError::Version { theirs: 2 }));
}

#[test]
fn no_bytes_and_half_a_header_are_refused() {
    assert_eq!(decode(&[]), Err(DecodeError::Header));
    assert_eq!(
        decode(&encode(&packet(Vec::new()))[..12]),
        Err(DecodeError::Header)
    );
}

#[test]
fn a_packet_over_the_limit_is_refused_unread() {
    let mut bytes = raw(
        99,
        &vec![0; PACKET_BYTES_MAX - HEADER_BYTES - 4 - EMPTY_IDENTITY.len()],
    );
    assert_eq!(bytes.len(), PACKET_BYTES_MAX);
    assert_eq!(decode(&bytes), Ok(packet(Vec::new())));
    bytes.push(0);
    assert_eq!(
        decode(&bytes),
        Err(DecodeError::TooLarge {
            bytes: PACKET_BYTES_MAX + 1
        })
    );
}

#[test]
fn unknown_messages_count_towards_the_limit() {
    // The identity counts too.
    let messages = vec![Message::WrongCluster(Instance::new(1, 1)); MESSAGES_MAX - 1];
    let mut bytes = encode(&packet(messages));
    assert_eq!(decode(&bytes).unwrap().messages.len(), MESSAGES_MAX - 1);
    bytes.extend_from_slice(&[99, 0]);
    assert_eq!(decode(&bytes), Err(DecodeError::TooManyMessages));
}

#[test]
fn a_claimed_length_without_content_is_refused() {
    // `Records` and `Want` are plain lists. These claim 4,294,967,295 and 8,000 items, but have
    // none.
    for kind in [12, 13] {
        let huge = decode(&raw(kind, &[0xff, 0xff, 0xff, 0xff, 0x0f]));
        assert_matches!(huge, Err(DecodeError::Rule { .. }));
        let plausible = decode(&raw(kind, &[0xc0, 0x3e]));
        assert_eq!(plausible, Err(DecodeError::Malformed { kind }));
    }
    // A message that claims to be longer than the packet.
    let mut bytes = encode(&packet(Vec::new()));
    bytes.extend_from_slice(&[1, 0xff, 0xff, 0xff, 0xff, 0x0f, 0]);
    assert_eq!(decode(&bytes), Err(DecodeError::Truncated { kind: 1 }));
    // A length that is not a valid varint.
    let mut bytes = encode(&packet(Vec::new()));
    bytes.extend_from_slice(&[1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
    assert_eq!(decode(&bytes), Err(DecodeError::Malformed { kind: 1 }));
}

#[test]
fn invalid_ranges_are_refused() {
    let decoded = |bits: u8, fixed: u64| {
        let bytes = postcard::to_vec(&(bits, fixed)).expect("two numbers");
        postcard::from_bytes::<Range>(&bytes).ok()
    };
    let range = |prefix, bits| Some(Range { prefix, bits });
    assert_eq!(decoded(0, 0), range(0, 0));
    assert_eq!(decoded(8, 0x12), range(0x12 << 56, 8));
    assert_eq!(decoded(64, u64::MAX), range(u64::MAX, 64));
    for (bits, fixed) in [(0, 1), (8, 0x112), (63, u64::MAX), (65, 0), (255, 1)] {
        assert_eq!(decoded(bits, fixed), None, "{bits} {fixed}");
    }
}

#[test]
fn profiles_over_their_bounds_are_refused_wherever_they_are() {
    let mut large = (*profile("a@10.0.0.1", 1)).clone();
    large.tags = [("k".into(), "v".repeat(2000))].into();
    let large = std::sync::Arc::new(large);
    let failed = Standing::failed(large.life);
    let joining = JoinRequest {
        side: Default::default(),
        seq: SeqNo(1),
        intent: Intent::Explicit,
        cluster_name: "convoke".into(),
        cluster: ClusterId(1),
        size: 1,
        admitted: false,
        profile: large.clone(),
    };
    let absent = Rumor::Absent {
        profile: large.clone(),
        standing: failed,
        age: 7,
        refused: false,
        heard: false,
    };
    for message in [
        Message::Rumor(Rumor::Alive(large.clone())),
        Message::Rumor(absent.clone()),
        Message::Records(vec![Rumor::Alive(large), absent]),
        Message::JoinRequest(Box::new(joining)),
    ] {
        let decoded = decode(&encode(&packet(vec![message])));
        assert_matches!(decoded, Err(DecodeError::Rule { .. }));
    }
}

#[test]
fn an_invalid_name_is_refused() {
    let bytes = encode(&packet(vec![Message::Rumor(Rumor::Alive(profile(
        "node@10.0.0.1",
        1,
    )))]));
    let at = bytes.windows(5).position(|w| w == b"node@").unwrap();
    let mut spoilt = bytes.clone();
    spoilt[at + 4] = b'.';
    assert!(decode(&bytes).is_ok());
    assert_eq!(decode(&spoilt), Err(DecodeError::Malformed { kind: 6 }));
}

#[test]
fn impossible_member_states_are_refused() {
    let life = Life {
        admission: Admission(1),
        incarnation: Incarnation(5),
    };
    let mut removed = Standing::removed(Admission(1));
    removed.life = life;
    let summaries = |item| {
        let cluster = ClusterId(1);
        Message::Summaries(Summaries {
            cluster,
            ranges: Vec::new(),
            items: vec![(NodeId(1), item)],
        })
    };
    let absent = |standing| {
        Message::Rumor(Rumor::Absent {
            profile: profile("a@h", 5),
            standing,
            age: 0,
            refused: false,
            heard: false,
        })
    };
    let decoded = |message| decode(&encode(&packet(vec![message])));
    assert!(decoded(summaries(Standing::removed(Admission(1)))).is_ok());
    assert!(decoded(summaries(removed)).is_err());
    assert!(decoded(absent(Standing::left(life))).is_ok());
    assert!(decoded(absent(Standing::alive(life))).is_err());
}

#[test]
fn errors_say_what_is_wrong_in_words() {
    assert_eq!(
        DecodeError::Version { theirs: 9 }.to_string(),
        "unsupported wire version 9: this node uses version 1"
    );
    assert_eq!(
        decode(&[1; 14]).unwrap_err().to_string(),
        "truncated message of kind 1"
    );
}
