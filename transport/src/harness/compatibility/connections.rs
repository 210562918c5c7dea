//! Protocol names, close codes and the introduction.

use convoke_core::ClusterId;

use super::golden::{assert_golden, golden};
use crate::identity::{GOSSIP_ALPN, HELLO_ALPN, RPC_ALPN, SERVICES_ALPN};
use crate::links::quic::hello::{Hello, Introduction, RpcHello};
use crate::links::quic::link::Close;

#[test]
fn alpn_names_match_the_release() {
    assert_eq!(GOSSIP_ALPN, b"convoke/1");
    assert_eq!(RPC_ALPN, b"convoke-rpc/1");
    assert_eq!(HELLO_ALPN, b"convoke-hello/1");
    assert_eq!(SERVICES_ALPN, b"convoke-services/1");
}

#[test]
fn close_codes_match_the_release() {
    use Close::*;
    let reasons = [
        Shutdown, OtherNode, Duplicate, Gone, Crowded, Unnamed, Failed,
    ];
    assert_eq!(reasons.map(|reason| reason as u32), [0, 1, 2, 3, 4, 5, 6]);
    let since_0_1_1 = [Rejected, Renewed, SourceLimit];
    assert_eq!(since_0_1_1.map(|reason| reason as u32), [7, 8, 9]);
}

#[test]
fn introductions_match_the_release() {
    let conflict = "[2001:db8::2]:4372".parse().unwrap();
    for (name, same_name_at) in [
        ("introduction", None),
        ("introduction.conflict", Some(conflict)),
    ] {
        let introduction = Hello {
            version: "7.8.9".into(),
            protocol: "convoke/1".into(),
            cluster_name: "prod".into(),
            cluster: ClusterId(0x3132_3334_3536_3738_393a_3b3c_3d3e_3f40),
            size: 70_001,
            same_name_at,
            seen_at: "192.0.2.1:4371".parse().unwrap(),
            reached_back: same_name_at.is_none(),
        };
        assert_golden(name, &postcard::to_vec(&introduction).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(introduction));
    }
}

#[test]
fn the_rpc_port_follows_the_introduction_since_0_1_3() {
    let hello: Hello = postcard::from_bytes(&golden("introduction")).unwrap();
    let blocked = "192.0.2.1:5372".parse().unwrap();
    for (name, unreached) in [
        ("introduction.rpc", None),
        ("introduction.rpc.unreached", Some(blocked)),
    ] {
        let port = 5371;
        let message = (hello.clone(), Some(RpcHello { port, unreached }));
        assert_golden(name, &postcard::to_vec(&message).unwrap());
        assert_eq!(postcard::from_bytes(&golden(name)), Ok(message));
    }
}

#[test]
fn the_identity_follows_the_rpc_port_since_0_3_0() {
    let (hello, rpc): (Hello, Option<RpcHello>) =
        postcard::from_bytes(&golden("introduction.rpc")).unwrap();
    for (name, identity) in [
        ("introduction.identity", Some("d1d2d3d4".to_owned())),
        ("introduction.no_identity", None),
    ] {
        let introduction = Introduction {
            hello: hello.clone(),
            rpc,
            identity,
        };
        assert_golden(name, &postcard::to_vec(&introduction).unwrap());
        assert_eq!(Introduction::decode(&golden(name)), Some(introduction));
    }
}

#[test]
fn a_release_that_is_too_old_still_states_its_version() {
    for name in ["introduction", "introduction.rpc"] {
        let introduction = Introduction::decode(&golden(name)).unwrap();
        assert_eq!(introduction.hello.version, "7.8.9");
    }
}
