//! Pins the fields that releases since 0.1.3 append to a vote, after the disk reports.

use super::{BALLOT, body_of, confirmed, fixture, fixture_name, packet, voter};
use crate::codec::{decode_vote, encode_vote};
use crate::model::config::{Config, QuorumRule, SplitBrain};
use crate::voting::counting::disputes::Rules;
use crate::voting::lease::{Earlier, Handover};
use crate::voting::message::{Body, Sender, VotePacket};

/// An empty list of disk reports.
const NO_DISKS: &[u8] = &[0];

#[track_caller]
fn assert_trailer(packet: VotePacket, trailer: &[u8]) {
    let (plain, bytes) = (
        fixture(fixture_name(&packet.vote.body)),
        encode_vote(&packet),
    );
    assert_eq!(
        body_of(&bytes),
        [body_of(&plain), NO_DISKS, trailer].concat()
    );
    assert_eq!(decode_vote(&bytes), Ok(Some(packet)));
}

#[test]
fn the_rules_follow_a_query_and_a_status() {
    for (quorum, split_brain, trailer) in [
        (QuorumRule::Majority, SplitBrain::Off, [0, 0]),
        (QuorumRule::Majority, SplitBrain::KeepMajority, [0, 1]),
        (QuorumRule::Majority, SplitBrain::KeepOldest, [0, 2]),
        (QuorumRule::None, SplitBrain::DownAll, [1, 3]),
        (QuorumRule::Static(3), SplitBrain::StaticQuorum(5), [5, 9]),
    ] {
        let rules = Some(Rules::of(&Config {
            quorum,
            split_brain,
            ..Config::lan()
        }));
        for body in [Body::Query(300.into()), Body::Status(Some(300.into()))] {
            let plain = packet(confirmed(), body);
            assert_trailer(VotePacket { rules, ..plain }, &trailer);
        }
    }
}

#[test]
fn the_known_members_follow_a_prepare() {
    let prepare = VotePacket {
        known: Some(vec![voter(1).id()]),
        ..packet(confirmed(), Body::Prepare(BALLOT))
    };
    assert_trailer(
        prepare,
        &[1, 0x08, 0x9d, 0xfb, 0x01, 0xf9, 0x24, 0x38, 0x61],
    );
}

#[test]
fn the_clock_follows_the_rules() {
    let status = VotePacket {
        rules: Some(Rules::of(&Config::lan())),
        clock: Some(300),
        ..packet(confirmed(), Body::Status(Some(300.into())))
    };
    assert_trailer(status, &[0, 0, 0xac, 0x02]);
}

/// A later release may append further fields.
#[test]
fn what_follows_the_clock_is_ignored() {
    let status = VotePacket {
        rules: Some(Rules::of(&Config::lan())),
        clock: Some(7),
        ..packet(confirmed(), Body::Status(Some(300.into())))
    };
    let mut bytes = encode_vote(&status);
    bytes[crate::codec::HEADER_BYTES + 1] += 2;
    bytes.extend([4, 2]);
    assert_eq!(decode_vote(&bytes), Ok(Some(status)));
}

#[test]
fn the_earlier_tokens_follow_the_leases() {
    let earlier = Earlier {
        floor: 5,
        last: 300,
    };
    let pending = Sender {
        confirmed: false,
        pending: true,
        ..confirmed()
    };
    let accepted = VotePacket {
        handover: Some(Handover::of_tokens(Some(earlier))),
        ..packet(pending, Body::Accepted(BALLOT))
    };
    assert_trailer(accepted, &[0, 0, 5, 0xac, 0x02]);
}
