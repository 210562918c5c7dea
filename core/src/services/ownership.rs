//! Assigns keys to members by rendezvous hashing, a form of consistent hashing.
//!
//! Each member gets a score from its id and the key, and the highest scores win. A member's score
//! does not depend on the others, so a join or a failure moves only the keys of that member.
//!
//! Source: Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates".

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::hash::BuildHasherDefault;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::model::id_map::IdHasher;
use crate::model::name::NodeId;

/// The tag that names a member's failure zone.
pub const ZONE_TAG: &str = "zone";

/// A candidate's score, its id to break a tie, and its position among the admitted values.
type Rank = (u64, NodeId, usize);

/// The first `count` owners of a key, primary first. Each candidate is an id, a hash of its zone, and a
/// handle. `admit` turns a handle into the value to return, or refuses it. It is asked only about the
/// candidates that beat the best ones so far, which are few unless it refuses most.
///
/// Every zone supplies one owner before any zone supplies a second. A candidate without a zone is a
/// zone of its own. The result does not depend on the order of the candidates, and a larger `count`
/// only extends it. The hash is stable across releases.
pub fn owners<H, T>(
    key: &[u8],
    count: usize,
    candidates: impl IntoIterator<Item = (NodeId, Option<u64>, H)>,
    mut admit: impl FnMut(H) -> Option<T>,
) -> Vec<T> {
    let seed = xxh3_64(key);
    let mut admitted = Vec::new();
    // The best `count` of each zone, with the worst of them on top.
    let mut zones: HashMap<_, BinaryHeap<Reverse<Rank>>, BuildHasherDefault<IdHasher>> =
        HashMap::default();
    candidates.into_iter().for_each(|(id, zone, handle)| {
        let score = xxh3_64_with_seed(&id.0.to_le_bytes(), seed);
        let rank = (score, id, admitted.len());
        let best = zones.entry(zone).or_default();
        let has_room = best.len() < count;
        if (has_room || best.peek().is_some_and(|worst| worst.0 < rank))
            && let Some(value) = admit(handle)
        {
            if !has_room {
                best.pop();
            }
            best.push(Reverse(rank));
            admitted.push(Some(value));
        }
    });
    let mut ranked = Vec::new();
    for (zone, best) in zones {
        let in_order = best.into_sorted_vec().into_iter().enumerate();
        ranked.extend(in_order.map(|(round, rank)| (zone.map_or(0, |_| round), rank)));
    }
    ranked.sort_unstable();
    let first = ranked.into_iter().take(count);
    first
        .filter_map(|(_, Reverse((.., place)))| admitted[place].take())
        .collect()
}
