//! Pins the nonces to which release 0.1.6 gives a meaning.

use super::{confirmed, packet};
use crate::message::ClusterTag;
use crate::time::Instant;
use crate::voting::message::nonce::Nonce;
use crate::voting::message::{Body, VotePacket};
use crate::voting::reconfiguration::leaving::Leaving;
use crate::voting::voters::Version;
use crate::voting::{Introduction, SideStanding, Ties};

#[test]
fn the_highest_nonce_asks_for_an_introduction() {
    let request = VotePacket::introduction_request(ClusterTag(1)).vote;
    assert_eq!(request.body, Body::Query(u64::MAX.into()));
    assert_eq!(request.sender.version, Version::default());
    for (nonce, is_reserved) in [(u64::MAX, true), (u64::MAX - 1, false)] {
        let query = packet(confirmed(), Body::Query(nonce.into()));
        assert_eq!(query.is_introduction_request(), is_reserved);
        let answer = VotePacket {
            introduction: Some(Introduction {
                standing: SideStanding::New,
                ties: Ties::Free,
            }),
            ..packet(confirmed(), Body::Status(Some(nonce.into())))
        };
        assert_eq!(answer.background().is_some(), is_reserved);
    }
}

#[test]
fn the_upper_half_of_a_nonce_announces_a_move() {
    let (first, last) = (0xffff_fffe_0000_0000, 0xffff_fffe_ffff_ffff);
    assert_eq!(
        Leaving::for_move(Instant::ORIGIN).query(),
        Body::Query(first.into())
    );
    let nonces = [first - 1, first, last, last + 1];
    let moves = nonces.map(|nonce| Body::Query(nonce.into()).announces_move());
    assert_eq!(moves, [false, true, true, false]);
}

#[test]
fn every_kind_of_nonce_is_echoed_as_the_number_that_arrived() {
    for number in [0, 300, 0xffff_fffe_0000_0007, u64::MAX - 1, u64::MAX] {
        let bytes = postcard::to_allocvec(&number).unwrap();
        let nonce: Nonce = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(nonce, number.into());
        assert_eq!(postcard::to_allocvec(&nonce).unwrap(), bytes);
    }
}
