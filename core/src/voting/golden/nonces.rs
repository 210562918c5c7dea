//! Pins the nonces to which release 0.1.6 gives a meaning.

use crate::model::time::Instant;
use crate::voting::message::Body;
use crate::voting::message::nonce::Nonce;
use crate::voting::reconfiguration::leaving::Leaving;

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
        let bytes = postcard::to_vec(&number).unwrap();
        let nonce: Nonce = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(nonce, number.into());
        assert_eq!(postcard::to_vec(&nonce).unwrap(), bytes);
    }
}
