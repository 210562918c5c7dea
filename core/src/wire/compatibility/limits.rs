//! Size limits. A lower limit drops packets from released nodes; a higher one allows packets that
//! released nodes drop.

use std::assert_matches;

use super::samples::*;
use crate::wire::codec::{DecodeError, decode, encode};
use crate::wire::message::{Intent, Message, Range, Refusal, Rumor};
use crate::{NodeName, Profile};

#[track_caller]
fn assert_limit(limit: usize, message: impl Fn(usize) -> Message) {
    let error = |size| decode(&encode(&packet([message(size)]))).err();
    assert_eq!(error(limit), None);
    assert_matches!(error(limit + 1), Some(DecodeError::Rule { .. }));
}

#[test]
fn lists_have_the_released_limits() {
    let left = Rumor::Left { id: ID, life: LIFE };
    assert_limit(1024, |n| granted(vec![profile().into(); n]));
    assert_limit(4096, |n| compare(vec![RANGE_HASH; n]));
    assert_limit(4096, |n| summaries(vec![Range::ALL; n], vec![]));
    assert_limit(8192, |n| summaries(vec![], vec![states()[0]; n]));
    assert_limit(8192, |n| Message::Records(vec![left.clone(); n]));
    assert_limit(8192, |n| Message::Want(vec![ID; n]));
    assert_limit(1024, |n| Message::Failures(vec![SHORT; n]));
    assert_limit(1024, |n| refutations(vec![None; n], vec![]));
    assert_limit(1024, |n| refutations(vec![None; 2], vec![REFUTATION; n]));
}

#[test]
fn strings_have_the_released_limits() {
    let alive = |profile: Profile| Message::Rumor(Rumor::Alive(profile.into()));
    // Release 0.3.0 accepts 64 bytes, so no node sends more. The rest is room for a later release.
    assert_limit(128, |n| {
        alive(Profile {
            version: "v".repeat(n).into(),
            ..profile()
        })
    });
    assert_limit(512, |n| {
        // A tag counts as its key, its value and two bytes.
        let tags = [("k".into(), "v".repeat(n - 3))].into();
        alive(Profile { tags, ..profile() })
    });
    assert_limit(255, |n| join_request(Intent::Explicit, &"c".repeat(n)));
    assert_limit(255, |n| {
        refused(Refusal::ClusterName {
            theirs: "c".repeat(n).into(),
            ours: "d".repeat(n).into(),
        })
    });
}

#[test]
fn a_name_has_at_most_64_bytes_before_a_host_of_253() {
    let parses = |local: usize, host: usize| {
        let host = "h.".repeat(100) + &"h".repeat(host - 200);
        let name = format!("{}@{host}", "n".repeat(local));
        name.parse::<NodeName>().is_ok()
    };
    assert!(parses(64, 253));
    assert!(!parses(65, 252));
    assert!(!parses(63, 254));
}

#[test]
fn a_packet_has_at_most_1024_messages_with_its_identity() {
    let error = |n| decode(&encode(&packet(vec![Message::WrongCluster(PROCESS); n]))).err();
    assert_eq!(error(1023), None);
    assert_eq!(error(1024), Some(DecodeError::TooManyMessages));
}

#[test]
fn a_packet_has_at_most_one_mebibyte() {
    let error = |size: usize| {
        let mut bytes = encode(&packet([]));
        // One message of an unknown kind, with a three-byte length, fills the packet.
        let body = vec![0_u8; size - bytes.len() - 4];
        bytes.extend(postcard::to_vec(&(255_u8, body)).unwrap());
        decode(&bytes).err()
    };
    let bytes = (1 << 20) + 1;
    assert_eq!(error(bytes - 1), None);
    assert_eq!(error(bytes), Some(DecodeError::TooLarge { bytes }));
}
