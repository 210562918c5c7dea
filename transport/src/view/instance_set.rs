//! A set of the instances of services, which views share.
//!
//! A tree with a node for each instance would take more memory than the member itself. So each service's
//! instances are in a few sorted arrays, and a change copies one of them.

use std::sync::Arc;

use convoke_core::NodeId;
use rpds::RedBlackTreeMapSync;

/// The leading bits of a member's ID that choose its array.
const SHARD_BITS: u32 = 6;

/// A service's name in lower case, a member and a port.
pub(super) type Entry<'a> = (&'a str, NodeId, u16);
/// A service's name in lower case, and the number of one of its arrays.
type Shard = (Arc<str>, u64);

/// The entries are sorted, and no array is empty.
#[derive(Clone, Debug, Default)]
pub(super) struct InstanceSet(RedBlackTreeMapSync<Shard, Vec<(NodeId, u16)>>);

impl InstanceSet {
    pub(super) fn insert(&mut self, (service, id, port): Entry<'_>) {
        let shard = shard(service, id);
        let Some(instances) = self.0.get_mut(&shard) else {
            return self.0.insert_mut(shard, vec![(id, port)]);
        };
        if let Err(place) = instances.binary_search(&(id, port)) {
            // Doubling would waste a quarter of the memory on average.
            if instances.len() == instances.capacity() {
                instances.reserve_exact(instances.len() / 8 + 1);
            }
            instances.insert(place, (id, port));
        }
    }

    pub(super) fn remove(&mut self, (service, id, port): Entry<'_>) {
        let shard = shard(service, id);
        let Some(instances) = self.0.get_mut(&shard) else {
            return;
        };
        if let Ok(place) = instances.binary_search(&(id, port)) {
            instances.remove(place);
        }
        if instances.is_empty() {
            self.0.remove_mut(&shard);
        }
    }

    /// The entries of one service, whatever its case, or of all.
    pub(super) fn of<'a>(
        &'a self,
        service: Option<&str>,
    ) -> impl Iterator<Item = Entry<'a>> + use<'a> {
        let first = shard(service.unwrap_or_default(), NodeId(0));
        let wanted = service.map(|_| first.0.clone());
        let shards = self.0.range(first..);
        let shards =
            shards.take_while(move |(it, _)| wanted.as_ref().is_none_or(|name| it.0 == *name));
        shards.flat_map(|((service, _), instances)| {
            instances.iter().map(|&(id, port)| (&**service, id, port))
        })
    }

    /// Each service in order, with the number of its instances.
    pub(super) fn counts(&self) -> Vec<(&str, usize)> {
        let mut counts: Vec<(&str, usize)> = Vec::new();
        for ((service, _), instances) in &self.0 {
            match counts.last_mut() {
                Some((last, count)) if **last == **service => *count += instances.len(),
                _ => counts.push((service, instances.len())),
            }
        }
        counts
    }
}

fn shard(service: &str, id: NodeId) -> Shard {
    let number = id.0 >> (u64::BITS - SHARD_BITS);
    (service.to_ascii_lowercase().into(), number)
}
