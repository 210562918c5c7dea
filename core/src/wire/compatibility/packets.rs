//! The bytes of whole packets, in both directions.

use std::collections::BTreeSet;

use super::golden::{assert_golden, golden};
use super::samples::{messages, packet};
use crate::wire::codec::{
    DecodeError, HEADER_BYTES, IDENTITY_BYTES_MAX, decode, decode_marker, encode, encode_marker,
};
use crate::wire::marker::{Marker, MarkerPacket};
use crate::wire::message::{ClusterTag, Packet};

#[test]
fn messages_encode_to_the_released_bytes() {
    for (name, message) in messages() {
        assert_golden(name, &encode(&packet([message])));
    }
}

#[test]
fn released_bytes_of_all_16_kinds_decode() {
    let mut kinds = BTreeSet::new();
    for (name, message) in messages() {
        let bytes = golden(name);
        assert_eq!(decode(&bytes), Ok(packet([message])), "{name}");
        kinds.insert(bytes[HEADER_BYTES]);
    }
    assert_eq!(kinds, (1..=16).collect());
}

#[test]
fn messages_are_concatenated_after_one_header() {
    let mut bytes = encode(&packet([]));
    for (name, _) in messages() {
        bytes.truncate(bytes.len() - IDENTITY_BYTES_MAX);
        bytes.extend(&golden(name)[HEADER_BYTES..]);
    }
    let all = packet(messages().into_iter().map(|(_, message)| message));
    assert_eq!(encode(&all), bytes);
    assert_eq!(decode(&bytes), Ok(all));
}

#[test]
fn a_cluster_that_has_not_voted_states_an_empty_identity() {
    let packet = Packet {
        identity: None,
        ..packet([])
    };
    assert_golden("identity.empty", &encode(&packet));
    assert_eq!(decode(&golden("identity.empty")), Ok(packet));
}

/// The join messages of such a release also lack the side, which must not hide the cause.
#[test]
fn a_packet_without_an_identity_is_refused_with_the_upgrade_step() {
    for name in ["old.ping", "old.join", "old.wrong_cluster"] {
        assert_eq!(
            decode(&golden(name)),
            Err(DecodeError::OldRelease),
            "{name}"
        );
    }
    let message = DecodeError::OldRelease.to_string();
    assert!(message.ends_with("upgrade it to 0.2.0 first"), "{message}");
}

#[test]
fn an_unknown_kind_is_skipped() {
    let ping = golden("ping");
    let (header, message) = ping.split_at(HEADER_BYTES);
    let extended = [header, &[255, 2, 0xaa, 0xbb], message].concat();
    assert_eq!(decode(&extended).unwrap(), decode(&ping).unwrap());
}

#[test]
fn a_marker_has_the_released_bytes() {
    let packet = MarkerPacket {
        cluster: ClusterTag(0xc1c2_c3c4),
        marker: Marker {
            run: 0x1112_1314_1516_1718,
            index: 300,
        },
    };
    assert_golden("marker", &encode_marker(&packet));
    assert_eq!(decode_marker(&golden("marker")), Ok(Some(packet)));
}
