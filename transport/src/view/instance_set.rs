//! A set of the instances of services, which views share.
//!
//! A tree with a node for each instance would take more memory than the member itself. So the tree's nodes hold
//! short sorted arrays, and a change copies one of them.

use std::sync::Arc;

use convoke_core::NodeId;
use rpds::RedBlackTreeMapSync;

/// A full array is split in two. The allocator is much slower with blocks above a kilobyte.
const CHUNK_MAX: usize = 48;

/// A service's name in lower case, a member and a port.
pub(super) type Entry<'a> = (&'a str, NodeId, u16);
type Instance = (NodeId, u16);
/// A service's name in lower case, and the lowest instance that belongs into an array.
type Start = (Arc<str>, Instance);

/// The entries are sorted, and no array is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct InstanceSet(RedBlackTreeMapSync<Start, Vec<Instance>>);

impl InstanceSet {
    pub(super) fn insert(&mut self, (service, id, port): Entry<'_>) {
        let instance = (id, port);
        let start = self.start_of(service, instance);
        let Some(chunk) = self.0.get_mut(&start) else {
            return self.0.insert_mut(start, vec![instance]);
        };
        if let Err(place) = chunk.binary_search(&instance) {
            chunk.reserve_exact(1);
            chunk.insert(place, instance);
        }
        if chunk.len() == CHUNK_MAX {
            let upper = chunk.split_off(CHUNK_MAX / 2);
            chunk.shrink_to_fit();
            self.0.insert_mut((start.0, upper[0]), upper);
        }
    }

    pub(super) fn remove(&mut self, (service, id, port): Entry<'_>) {
        let start = self.start_of(service, (id, port));
        if let Some(chunk) = self.0.get_mut(&start) {
            chunk.retain(|&it| it != (id, port));
            if chunk.is_empty() {
                self.0.remove_mut(&start);
            }
        }
    }

    /// The entries of one service, whatever its case, or of all.
    pub(super) fn of<'a>(
        &'a self,
        service: Option<&str>,
    ) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        let first = lowest(service.unwrap_or_default());
        let wanted = service.map(|_| first.0.clone());
        let chunks = self.0.range(first..);
        let chunks =
            chunks.take_while(move |(it, _)| wanted.as_ref().is_none_or(|name| it.0 == *name));
        chunks.flat_map(|((service, _), chunk)| {
            chunk.iter().map(|&(id, port)| (&**service, id, port))
        })
    }

    /// Each service in order, with the number of its instances.
    pub(super) fn counts(&self) -> Vec<(&str, usize)> {
        let mut counts: Vec<(&str, usize)> = Vec::new();
        for ((service, _), chunk) in &self.0 {
            match counts.last_mut() {
                Some((last, count)) if **last == **service => *count += chunk.len(),
                _ => counts.push((service, chunk.len())),
            }
        }
        counts
    }

    /// The start of the array into which an instance belongs. That array may not exist yet.
    fn start_of(&self, service: &str, instance: Instance) -> Start {
        let lowest = lowest(service);
        let last = self.0.range(..=(lowest.0.clone(), instance)).next_back();
        last.filter(|(start, _)| start.0 == lowest.0)
            .map_or(lowest, |(start, _)| start.clone())
    }
}

fn lowest(service: &str) -> Start {
    (service.to_ascii_lowercase().into(), (NodeId(0), 0))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn after_any_history_the_set_has_what_a_plain_one_has() {
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut set, mut plain) = (InstanceSet::default(), BTreeSet::new());
        for percent in [90, 50, 0, 0, 0, 60, 100, 2] {
            let (earlier, plain_earlier) = (set.clone(), plain.clone());
            for _ in 0..2000 {
                let entry = (
                    ["a", "b"][rng.usize(..2)],
                    NodeId(rng.u64(..200)),
                    rng.u16(..2),
                );
                if rng.u8(..100) < percent {
                    set.insert(entry);
                    plain.insert(entry);
                } else {
                    set.remove(entry);
                    plain.remove(&entry);
                }
            }
            assert!(earlier.of(None).eq(plain_earlier));
            assert!(set.of(None).eq(plain.iter().copied()));
            assert!(
                set.of(Some("A"))
                    .eq(plain.iter().copied().filter(|it| it.0 == "a"))
            );
            assert_eq!(
                set.counts().iter().map(|it| it.1).sum::<usize>(),
                plain.len()
            );
        }
    }
}
