//! Values that every node computes independently and compares with its peers.

use super::golden::assert_golden;
use super::samples::{ID, LIFE, ipv6_profile, profile, states};
use crate::members::Roster;
use crate::model::member::Standing;
use crate::wire::message::Rumor;
use crate::{ClusterId, Config, Instant, NodeId, NodeName, Profile, observers, reconcile};

#[test]
fn node_ids_hash_the_normalized_name() {
    for (written, normalized) in [
        ("convoke@127.0.0.1", "convoke@127.0.0.1"),
        ("App-1@Node.Example.ORG.", "App-1@node.example.org"),
        ("a_2@[2001:DB8:0:0:0:0:0:1]", "a_2@2001:db8::1"),
    ] {
        let name: NodeName = written.parse().unwrap();
        assert_eq!(name.as_str(), normalized);
        assert_golden(&format!("id.{normalized}"), &name.id().0.to_be_bytes());
    }
}

#[test]
fn cluster_id_and_tag_match_the_release() {
    let id = ClusterId::from_name("Prod-1");
    assert_golden("cluster.id", &id.0.to_be_bytes());
    assert_golden("cluster.tag", &id.tag().0.to_be_bytes());
}

#[test]
fn rings_select_the_released_observers_in_order() {
    for subject in [0, 77, 199] {
        let found = observers(NodeId(subject), (0..200).map(NodeId));
        let found: Vec<u8> = found.iter().map(|id| id.0 as u8).collect();
        assert_golden(&format!("observers.{subject}"), &found);
    }
}

#[test]
fn state_digests_match_the_release() {
    for (id, standing) in states() {
        let name = format!("digest.{:?}", standing.state).to_lowercase();
        assert_golden(&name, &standing.digest(id).to_be_bytes());
    }
}

#[test]
fn fingerprint_absent_digest_and_range_sums_match_the_release() {
    let absent = |name: &str, standing| Rumor::Absent {
        profile: Profile {
            name: name.parse().unwrap(),
            ..profile()
        }
        .into(),
        standing,
        age: 0,
        refused: false,
        heard: false,
    };
    let now = Instant::ORIGIN;
    let mut roster = Roster::new(&Config::lan());
    for rumor in [
        Rumor::Alive(profile().into()),
        Rumor::Alive(ipv6_profile().into()),
        absent("failed@192.0.2.3", Standing::failed(LIFE)),
        absent("left@192.0.2.4", Standing::left(LIFE)),
        Rumor::Removed {
            id: ID,
            admission: LIFE.admission,
        },
    ] {
        roster.apply(now, &rumor);
    }
    roster.sweep(now);
    assert_golden("roster.fingerprint", &roster.fingerprint().0.to_be_bytes());
    assert_golden("roster.absent", &roster.absent_digest().to_be_bytes());
    let ranges = reconcile::opening(&roster.compared(now));
    assert_eq!(ranges.iter().map(|range| range.count).sum::<u32>(), 5);
    assert_golden("roster.ranges", &postcard::to_vec(&ranges).unwrap());
}
