//! The running members as flat arrays, for questions about all of them.
//!
//! A walk through the member trie misses the cache at every member, and takes tens of milliseconds among
//! 100,000. These arrays hold just enough to rank a member or to rule it out, and are read in a fraction of
//! a millisecond. Views share each array until one of its members changes, which also makes it cheap to
//! find the difference between two views.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::net::SocketAddr;
use std::sync::Arc;

use convoke_core::NodeId;

use super::MemberView;

/// The number of groups into which a member's ID sorts it. A change searches one of them.
const SHARDS: usize = 64;
/// The most entries in one array. A change copies one array.
const CHUNK_MAX: usize = 128;

/// An array stays in its place when it is empty, so that two views can be compared array by array.
type Shard = Option<Arc<Vec<Arc<[Entry]>>>>;

/// A running member.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) id: NodeId,
    /// The [`digest`] of its zone. An `Option` would take eight more bytes.
    zone: u64,
    tags: TagFilter,
    /// Differs after each change of the member's state, process, address, version or tags.
    revision: u32,
    /// A part of the [`digest`] of its gossip address.
    address: u16,
    has_zone: bool,
}

impl Entry {
    pub(super) fn zone(&self) -> Option<u64> {
        self.has_zone.then_some(self.zone)
    }
}

/// A Bloom filter of tags, with three bits for each.
#[derive(Clone, Copy, Debug)]
struct TagFilter(u64);

/// The entries are in no particular order.
#[derive(Clone, Debug)]
pub(crate) struct Running {
    shards: Arc<[Shard; SHARDS]>,
    revision: u32,
}

impl Default for Running {
    fn default() -> Self {
        Self {
            shards: Arc::new([const { None }; SHARDS]),
            revision: 0,
        }
    }
}

impl Running {
    /// Follows the change of one member.
    pub(super) fn replace(&mut self, before: Option<&MemberView>, after: Option<&MemberView>) {
        let [before, after] = [before, after].map(|it| it.filter(|it| it.state.is_running()));
        let Some(id) = before.or(after).map(|it| it.name.id()) else {
            return;
        };
        self.revision = self.revision.wrapping_add(1);
        let after = after.map(|member| Entry {
            id,
            zone: member.zone().map_or(0, digest),
            tags: TagFilter::of(member.tags()),
            revision: self.revision,
            address: digest(member.address) as u16,
            has_zone: member.zone().is_some(),
        });
        let shard = &mut Arc::make_mut(&mut self.shards)[id.0 as usize % SHARDS];
        let chunks = Arc::make_mut(shard.get_or_insert_default());
        let found = before.and_then(|_| {
            (chunks.iter().enumerate())
                .find_map(|(n, chunk)| Some((n, chunk.iter().position(|it| it.id == id)?)))
        });
        match (found, after) {
            (Some((n, place)), Some(after)) => Arc::make_mut(&mut chunks[n])[place] = after,
            (Some((n, place)), None) => {
                let mut entries = chunks[n].to_vec();
                entries.swap_remove(place);
                chunks[n] = entries.into();
            }
            (None, Some(after)) => match chunks.iter_mut().find(|it| it.len() < CHUNK_MAX) {
                Some(chunk) => *chunk = chunk.iter().copied().chain([after]).collect(),
                None => chunks.push([after].into()),
            },
            (None, None) => {}
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.shards.iter().flat_map(chunks).flat_map(|it| &**it)
    }

    /// Every member that has all of these tags, and a few that do not.
    pub(crate) fn likely_with<'a>(
        &'a self,
        tags: &BTreeMap<String, String>,
    ) -> impl Iterator<Item = &'a Entry> + use<'a> {
        let TagFilter(wanted) = TagFilter::of(tags);
        self.iter().filter(move |it| it.tags.0 & wanted == wanted)
    }

    /// Every member that advertises this address, and a few that do not.
    pub(super) fn likely_at(&self, address: SocketAddr) -> impl Iterator<Item = &Entry> {
        let wanted = digest(address) as u16;
        self.iter().filter(move |it| it.address == wanted)
    }

    /// Every member whose entry differs from that in an earlier list of the same node, and a few others.
    /// Each is named once.
    pub(crate) fn changed_since(&self, earlier: &Self) -> Vec<NodeId> {
        let mut changed = Vec::new();
        for shards in self.shards.iter().zip(earlier.shards.iter()) {
            let [now, before] = [shards.0, shards.1].map(chunks);
            if std::ptr::eq(now, before) {
                continue;
            }
            for n in 0..now.len().max(before.len()) {
                let [now, before] = [now, before].map(|it| it.get(n).map_or(&[][..], |it| it));
                if !std::ptr::eq(now, before) {
                    add_differences(now, before, &mut changed);
                }
            }
        }
        changed.sort_unstable();
        changed.dedup();
        changed
    }
}

impl TagFilter {
    fn of(tags: impl IntoIterator<Item = impl Hash>) -> Self {
        let bits = |hash: u64| 1 << (hash & 63) | 1 << (hash >> 6 & 63) | 1 << (hash >> 12 & 63);
        Self(tags.into_iter().fold(0, |all, tag| all | bits(digest(tag))))
    }
}

/// A hash that is only compared within this process.
pub(super) fn digest(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

fn chunks(shard: &Shard) -> &[Arc<[Entry]>] {
    shard.as_ref().map_or(&[], |it| it)
}

fn add_differences(now: &[Entry], before: &[Entry], changed: &mut Vec<NodeId>) {
    for place in 0..now.len().max(before.len()) {
        let both = [now, before].map(|it| it.get(place).map(|it| (it.id, it.revision)));
        if both[0] != both[1] {
            changed.extend(both.into_iter().flatten().map(|(id, _)| id));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::view::View;
    use crate::view::fixture::History;

    #[test]
    fn the_difference_between_two_views_has_every_changed_member() {
        let describe = |view: &View, id| {
            let member = view.members.by_id(id).filter(|it| it.state.is_running())?;
            let profile = member.profile();
            let announced = (profile.version.clone(), profile.tags.clone());
            Some((member.state, profile.instance, profile.address, announced))
        };
        for seed in 0..40 {
            let mut history = History::new(seed);
            let views: Vec<_> = (0..40).map(|_| history.step()).collect();
            let ids = views.iter().flat_map(View::members).map(|it| it.name.id());
            let ids: BTreeSet<_> = ids.collect();
            for (place, view) in views.iter().enumerate() {
                let running = view.members.running();
                assert_eq!(running.iter().count(), view.running().count());
                assert_eq!(running.changed_since(running), []);
                for earlier in &views[..place] {
                    let changed = running.changed_since(earlier.members.running());
                    for &id in ids.iter().filter(|id| !changed.contains(id)) {
                        assert_eq!(describe(view, id), describe(earlier, id), "seed {seed}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_shard_of_several_arrays_has_its_members_and_their_changes() {
        let view = History::new(1).step();
        let template = view.members().next().unwrap();
        let members = (0..).map(|n| MemberView {
            name: format!("n{n}@h").parse().unwrap(),
            state: crate::MemberState::Alive,
            ..template.clone()
        });
        let members = members.filter(|it| (it.name.id().0 as usize).is_multiple_of(SHARDS));
        let members: Vec<_> = members.take(3 * CHUNK_MAX).collect();
        let mut rng = fastrand::Rng::with_seed(1);
        let (mut running, mut ids) = (Running::default(), BTreeSet::new());
        for percent in [100, 90, 0, 0, 50, 100] {
            let (earlier, mut changed) = (running.clone(), BTreeSet::new());
            for member in rng.choose_multiple(&members, 2 * CHUNK_MAX + 50) {
                let before = ids.remove(&member.name.id()).then_some(member);
                let after = (rng.u8(..100) < percent).then_some(member);
                running.replace(before, after);
                ids.extend(after.map(|it| it.name.id()));
                changed.extend(before.or(after).map(|it| it.name.id()));
            }
            let mut listed: Vec<_> = running.iter().map(|it| it.id).collect();
            listed.sort_unstable();
            assert!(listed.iter().eq(&ids));
            assert!(changed.is_subset(&running.changed_since(&earlier).into_iter().collect()));
        }
    }

    #[test]
    fn a_member_is_found_by_its_tags_and_its_address() {
        for seed in 0..40 {
            let mut history = History::new(seed);
            for _ in 0..50 {
                let view = history.step();
                for member in view.members() {
                    let is_there = |it: &&MemberView| it.address == member.address;
                    let there = view
                        .members()
                        .filter(|it| it.state.is_running())
                        .filter(is_there);
                    assert_eq!(view.running_at(member.address).count(), there.count());
                    let tags = &member.tags().to_map();
                    let mut found: Vec<_> = view.running_with(tags).collect();
                    found.sort_by_key(|it| &it.name);
                    let has = |it: &&MemberView| it.state.is_running() && it.has_tags(tags);
                    assert!(view.members().filter(has).eq(found), "seed {seed}");
                }
            }
        }
    }
}
