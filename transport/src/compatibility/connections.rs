//! Protocol names, close codes and the introduction.

use convoke_core::ClusterId;

use super::golden::{assert_golden, golden};
use crate::identity::{GOSSIP_ALPN, RPC_ALPN};
use crate::introduction::{INTRODUCTION_ALPN, Introduction};
use crate::link::Close;

#[test]
fn alpn_names_match_the_release() {
    assert_eq!(GOSSIP_ALPN, b"convoke/1");
    assert_eq!(RPC_ALPN, b"convoke-rpc/1");
    assert_eq!(INTRODUCTION_ALPN, b"convoke-hello/1");
}

#[test]
fn close_codes_match_the_release() {
    use Close::*;
    let reasons = [Bye, OtherNode, Duplicate, Gone, Crowded, Unnamed, Failed];
    assert_eq!(reasons.map(|reason| reason as u32), [0, 1, 2, 3, 4, 5, 6]);
}

#[test]
fn introductions_match_the_release() {
    let conflict = "[2001:db8::2]:4372".parse().unwrap();
    for (name, namesake) in [
        ("introduction", None),
        ("introduction.conflict", Some(conflict)),
    ] {
        let introduction = Introduction {
            version: "7.8.9".into(),
            protocol: "convoke/1".into(),
            cluster_name: "prod".into(),
            cluster: ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40),
            size: 70_001,
            namesake,
            seen_at: "192.0.2.1:4371".parse().unwrap(),
            hailed: namesake.is_none(),
        };
        assert_golden(name, &postcard::to_stdvec(&introduction).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(introduction));
    }
}
