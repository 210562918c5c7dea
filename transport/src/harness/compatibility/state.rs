//! `state.json` as release 0.1.0 wrote it for a member and for a node that was removed, and as 0.1.5
//! wrote it with the node's address.

use std::collections::BTreeMap;
use std::fs;

use convoke_core::member::Standing;
use convoke_core::output::Keys;
use convoke_core::{
    Admission, ClusterId, Incarnation, KnownPeer, Life, Membership, NodeName, State,
};
use ring::digest::{SHA256, digest};
use serde_json::Value;
use serde_json::value::RawValue;
use tempfile::TempDir;

use crate::storage::file::{Store, StoredState};

const MEMBER: &str = include_str!("state.json");
const REMOVED: &str = include_str!("state-removed.json");
const WITH_ADDRESS: &str = include_str!("state-address.json");
/// As 0.1.7 wrote it.
const SEPARATION: &str = r#"{"former": {"life": {"admission": 1, "incarnation": 1798833228458}, "members": [[42, 11, 186, 31, 123, 249, 2, 17]]}, "has_replaced_secret": false}"#;

#[test]
fn the_released_state_of_a_member_is_read() {
    let (_folder, _, state) = open(MEMBER, 11);
    let membership = Membership {
        cluster: ClusterId(0xe3eb_06fc_8356_6c13_85e9_4d0c_5b94_52d5),
        admission: Admission(2),
        admitted: true,
        incarnation: Incarnation(1_798_193_058_837),
        discovery: true,
        withdrawn: false,
        withdrawal: None,
        down: false,
    };
    let peers = [
        peer(12, 1_798_193_058_210, State::Alive),
        peer(13, 1_798_193_058_625, State::Left),
        peer(14, 1_798_193_059_026, State::Failed),
        peer(16, 1_798_193_059_830, State::Alive),
    ];
    assert_eq!(state.membership, membership);
    assert_eq!(state.contacts, peers);
    assert_eq!(state.tombstones, [(name(15).id(), Admission(1))]);
    assert!(!state.discovery_stopped);
}

#[test]
fn a_node_that_the_release_removed_stays_removed() {
    let (_folder, _, state) = open(REMOVED, 15);
    assert!(state.membership.withdrawn);
    assert!(!state.membership.admitted && !state.membership.discovery);
    assert_eq!(state.contacts, []);
}

#[test]
fn the_released_address_is_read() {
    assert_eq!(open(MEMBER, 11).2.address, None);
    let (_folder, _, state) = open(WITH_ADDRESS, 17);
    assert_eq!(state.address, Some([127, 0, 0, 18].into()));
}

#[test]
fn rewritten_state_keeps_the_format_checksum_and_released_fields() {
    for (released, n) in [(MEMBER, 11), (REMOVED, 15), (WITH_ADDRESS, 17)] {
        let (folder, store, state) = open(released, n);
        let file = folder.path().join("state.json");
        fs::remove_file(&file).unwrap();
        store.write(&state).unwrap();
        let text = fs::read_to_string(file).unwrap();

        let frame: BTreeMap<&str, &RawValue> = serde_json::from_str(&text).unwrap();
        let sum = checksum(frame["state"].get());
        let [written, released] = [&*text, released].map(|text| text.parse::<Value>().unwrap());
        assert_eq!(written["format"], 1);
        assert_eq!(written["sha256"], sum);
        for (key, value) in released["state"].as_object().unwrap() {
            assert_eq!(&written["state"][key], value, "{key}");
        }
    }
}

/// Release 0.1.7 stores this mark only between a move and the next write of its keys.
#[test]
fn the_released_mark_of_former_keys_is_read() {
    let mut state = MEMBER.parse::<Value>().unwrap()["state"].take();
    state["has_former_keys"] = true.into();
    assert_eq!(open(&frame(&state), 11).2.pending_keys, Keys::Replaced);
    assert_eq!(open(MEMBER, 11).2.pending_keys, Keys::Kept);
}

/// Release 0.2.0 stores this mark between a node's entry into its first cluster and the next write of its keys.
#[test]
fn the_released_mark_of_lone_keys_is_read() {
    let mut state = MEMBER.parse::<Value>().unwrap()["state"].take();
    state["has_lone_keys"] = true.into();
    assert_eq!(open(&frame(&state), 11).2.pending_keys, Keys::Demoted);
}

/// After a rollback, the previous release must not take keys that are only to lose conflicts for former ones.
#[test]
fn each_kind_of_pending_keys_gets_its_released_mark() {
    for keys in [Keys::Kept, Keys::Demoted, Keys::Replaced] {
        let (folder, store, mut state) = open(MEMBER, 11);
        state.pending_keys = keys;
        store.write(&state).unwrap();
        let text = fs::read_to_string(folder.path().join("state.json")).unwrap();
        assert_eq!(text.contains("has_former_keys"), keys == Keys::Replaced);
        assert_eq!(text.contains("has_lone_keys"), keys == Keys::Demoted);
        assert_eq!(open(&text, 11).2, state);
    }
}

/// Releases up to 0.1.11 stored these for rules of meetings that no longer exist.
#[test]
fn a_released_state_with_a_separation_and_a_founded_origin_is_read() {
    let mut state = WITH_ADDRESS.parse::<Value>().unwrap()["state"].take();
    state["votes"]["origin"] = "joined".into();
    let expected = open(&frame(&state), 17).2;
    state["votes"]["origin"] = "founded".into();
    state["separation"] = SEPARATION.parse().unwrap();
    assert_eq!(open(&frame(&state), 17).2, expected);
}

fn frame(state: &Value) -> String {
    let sum = checksum(&state.to_string());
    format!(r#"{{"format": 1, "sha256": "{sum}", "state": {state}}}"#)
}

fn checksum(state: &str) -> String {
    let sum = digest(&SHA256, state.as_bytes());
    sum.as_ref().iter().map(|b| format!("{b:02x}")).collect()
}

fn open(text: &str, n: u8) -> (TempDir, Store, StoredState) {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("state.json"), text).unwrap();
    let (store, state) = Store::open(folder.path(), &name(n), "prod").unwrap();
    (folder, store, state.unwrap())
}

fn name(n: u8) -> NodeName {
    format!("convoke{n}@127.0.0.{n}").parse().unwrap()
}

fn peer(n: u8, incarnation: u64, state: State) -> KnownPeer {
    let life = Life {
        admission: Admission(1),
        incarnation: Incarnation(incarnation),
    };
    KnownPeer {
        name: name(n),
        address: ([127, 0, 0, n], 4370 + u16::from(n)).into(),
        standing: Standing { life, state },
        forgotten: false,
        crashed: state == State::Failed,
    }
}
