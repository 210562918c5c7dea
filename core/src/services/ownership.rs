//! Assigns keys to members by rendezvous hashing, a form of consistent hashing.
//!
//! Each member gets a score from its id and the key, and the highest scores win. A member's score
//! does not depend on the others, so a join or a failure moves only the keys of that member.
//!
//! Source: Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates".

use std::cmp::Reverse;
use std::collections::BTreeMap;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::name::NodeId;

/// The tag that names a member's failure zone.
pub const ZONE_TAG: &str = "zone";

/// The first `count` owners of a key, primary first. Each candidate is an id, a zone and the value to
/// return for it.
///
/// Every zone supplies one owner before any zone supplies a second. A candidate without a zone is a
/// zone of its own. The result does not depend on the order of the candidates, and a larger `count`
/// only extends it. The hash is stable across releases.
pub fn owners<'a, T>(
    key: &[u8],
    count: usize,
    candidates: impl IntoIterator<Item = (NodeId, Option<&'a str>, T)>,
) -> Vec<T> {
    let seed = xxh3_64(key);
    let score = |id: NodeId| Reverse((xxh3_64_with_seed(&id.0.to_le_bytes(), seed), id));
    let scored = candidates
        .into_iter()
        .map(|(id, zone, value)| (score(id), zone, value));
    if count == 1 {
        let best = scored.min_by_key(|(score, ..)| *score);
        return best.into_iter().map(|(.., value)| value).collect();
    }
    let mut scored: Vec<_> = scored.collect();
    scored.sort_unstable_by_key(|(score, ..)| *score);
    let mut taken = BTreeMap::new();
    let mut round = |zone| *taken.entry(zone).and_modify(|n| *n += 1).or_insert(0_usize);
    let mut ranked: Vec<_> = scored
        .into_iter()
        .map(|(_, zone, value)| (zone.map_or(0, &mut round), value))
        .collect();
    // The sort is stable, so scores still order each round.
    ranked.sort_by_key(|(round, _)| *round);
    let first = ranked.into_iter().take(count);
    first.map(|(_, value)| value).collect()
}
