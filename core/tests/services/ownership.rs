//! Key ownership: balance, zones, minimal movement and a stable hash.

use std::collections::BTreeSet;

use convoke_core::NodeId;
use convoke_core::services::owners;

fn owners_among(members: impl Iterator<Item = u64>, key: u32, count: usize) -> Vec<u64> {
    let candidates = members.map(|id| (NodeId(id), Some(id % 3), id));
    owners(key.to_string().as_bytes(), count, candidates, Some)
}

#[test]
fn keys_are_balanced_and_replicas_are_in_distinct_zones() {
    let mut load = [0; 12];
    for key in 0..12_000 {
        let three = owners_among(0..12, key, 3);
        assert_eq!(BTreeSet::from_iter(three.iter().map(|id| id % 3)).len(), 3);
        assert_eq!(three, owners_among((0..12).rev(), key, 3));
        assert_eq!(three[..1], owners_among(0..12, key, 1));
        assert_eq!(three, owners_among(0..12, key, 99)[..3]);
        load[three[0] as usize] += 1;
    }
    assert!(
        load.iter().all(|keys| (880..1120).contains(keys)),
        "{load:?}"
    );
}

#[test]
fn losing_a_member_moves_only_its_keys() {
    for (key, count) in (0..4000).zip([1, 2, 3, 5].into_iter().cycle()) {
        let before = owners_among(0..10, key, count);
        let after = owners_among((0..10).filter(|id| *id != 4), key, count);
        assert_eq!(after.len(), count);
        assert!(before.iter().all(|id| *id == 4 || after.contains(id)));
    }
}

#[test]
fn the_assignment_never_changes_between_releases() {
    let primaries = (0..8).flat_map(|key| owners_among(0..10, key, 1));
    assert_eq!(Vec::from_iter(primaries), [8, 3, 6, 1, 3, 7, 8, 7]);
    let unzoned = (0..10).map(|id| (NodeId(id), None, id));
    assert_eq!(owners(b"0", 9, unzoned, Some), [8, 1, 3, 6, 5, 4, 0, 7, 2]);
    let uneven = (0..10).map(|id| (NodeId(id), Some(id / 8), id));
    assert_eq!(owners(b"0", 9, uneven, Some), [8, 1, 3, 9, 6, 5, 4, 0, 7]);
    assert_eq!(owners_among(0..0, 1, 2), [0; 0]);
    assert_eq!(owners_among(0..3, 1, 0), [0; 0]);
}

#[test]
fn few_candidates_are_examined_and_refusing_one_equals_leaving_it_out() {
    for (zones, count) in [(1, 1), (1, 3), (2, 3), (3, 3), (3, 7)] {
        let all = || (0..10_000).map(|id| (NodeId(id), Some(id % zones), id));
        let is_eligible = |id: &u64| !id.is_multiple_of(5);
        let mut examined = 0;
        let chosen = owners(b"key", count, all(), |id| {
            examined += 1;
            Some(id).filter(is_eligible)
        });
        let eligible = all().filter(|(.., id)| is_eligible(id));
        assert_eq!(chosen, owners(b"key", usize::MAX, eligible, Some)[..count]);
        assert!(examined < 300, "{examined} for {count} in {zones} zones");
    }
}
