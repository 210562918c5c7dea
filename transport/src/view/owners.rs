//! Key ownership over the members of a view.

use std::collections::BTreeMap;

use convoke_core::services::{ZONE_TAG, owners};
use convoke_core::{NodeId, Uncertainty};

use super::running::digest;
use super::{MemberView, ServiceInstance, View};

impl View {
    /// The `count` [serving](MemberView::is_serving) members that own a key, primary first; fewer if there are not enough.
    ///
    /// Nodes with equal views get equal answers. When a member joins or stops, only the keys that
    /// it gains or loses move. Owners are spread over the values of the tag `zone`. A lookup
    /// hashes the ID of every member, which takes about a millisecond among 100,000.
    ///
    /// This is the node's own answer, even if it has not found the other members or has no quorum. To
    /// divide work, use [`View::try_owners`].
    pub fn owners(&self, key: impl AsRef<[u8]>, count: usize) -> Vec<&MemberView> {
        self.owners_tagged(key, count, &BTreeMap::new())
    }

    /// Like [`View::owners`], among the members that have all of these tags.
    pub fn owners_tagged(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Vec<&MemberView> {
        self.rank(key.as_ref(), count, tags, |_| true)
    }

    /// Like [`View::owners_tagged`], but fails if this view might not reflect the whole cluster.
    ///
    /// # Errors
    /// The view's [uncertainty](View::uncertainty), or [`Uncertainty::Outvoted`] without quorum.
    pub fn try_owners(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Result<Vec<&MemberView>, Uncertainty> {
        self.certain()?;
        Ok(self.owners_tagged(key, count, tags))
    }

    /// Like [`View::owners_tagged`], with the members of the [local zone](View::local_zone) first. Other
    /// members follow, in their usual order, if that zone has fewer than `count` eligible members.
    ///
    /// Each zone thus has its own primary owner of a key, and only nodes in the same zone are sure to get
    /// equal answers. A node without a zone has no preference. If the local node has not found the other
    /// members, this names it as the owner of every key; see [`View::try_owners_preferring_local_zone`].
    pub fn owners_preferring_local_zone(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Vec<&MemberView> {
        let key = key.as_ref();
        let local = self.local_zone().map(digest);
        let is_local = |zone| local.is_some() && zone == local;
        let mut owners = self.rank(key, count, tags, is_local);
        if owners.len() < count {
            owners.extend(self.rank(key, count - owners.len(), tags, |zone| !is_local(zone)));
        }
        owners
    }

    /// Like [`View::owners_preferring_local_zone`], but fails if this view might not reflect the whole
    /// cluster.
    ///
    /// # Errors
    /// The view's [uncertainty](View::uncertainty), or [`Uncertainty::Outvoted`] without quorum.
    pub fn try_owners_preferring_local_zone(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        tags: &BTreeMap<String, String>,
    ) -> Result<Vec<&MemberView>, Uncertainty> {
        self.certain()?;
        Ok(self.owners_preferring_local_zone(key, count, tags))
    }

    /// Like [`View::owners_tagged`] or [`View::owners_preferring_local_zone`], among the [instances](View::instances)
    /// of a service. Each gets an equal share of the keys. Those of a member without a zone are one zone.
    #[doc(hidden)]
    pub fn instance_owners(
        &self,
        key: impl AsRef<[u8]>,
        count: usize,
        service: &str,
        tags: &BTreeMap<String, String>,
        prefers_local_zone: bool,
    ) -> Vec<ServiceInstance<'_>> {
        let zone = self.local_zone().filter(|_| prefers_local_zone);
        let rank = |count, wants_local| {
            // Like the hash, the id of an instance is the same in every release.
            let entries = self.members.instances().serving.of(Some(service));
            let candidates = entries.map(|entry @ (_, id, port)| {
                // Zones decide only the owners after the first.
                let member = (count > 1).then(|| self.members.by_id(id)).flatten();
                let zone = member.map(|it| digest(it.zone().unwrap_or(it.name.as_str())));
                (NodeId(id.0 ^ u64::from(port)), zone, entry)
            });
            owners(key.as_ref(), count, candidates, |entry| {
                let instance = self.instance(entry).filter(|it| it.has_all(tags))?;
                let is_local = zone.is_some() && instance.member.zone() == zone;
                (is_local == wants_local).then_some(instance)
            })
        };
        let mut owners = zone.map_or_default(|_| rank(count, true));
        if owners.len() < count {
            owners.extend(rank(count - owners.len(), false));
        }
        owners
    }

    /// The [zone](MemberView::zone) of the node that produced this view.
    pub fn local_zone(&self) -> Option<&str> {
        self.member(&self.local)?.zone()
    }

    /// Checks that this node may name the owners of keys.
    ///
    /// # Errors
    /// The same as for [`View::try_owners`].
    #[doc(hidden)]
    pub fn certain(&self) -> Result<(), Uncertainty> {
        let without_quorum = (!self.quorum).then_some(Uncertainty::Outvoted);
        self.uncertainty.or(without_quorum).map_or(Ok(()), Err)
    }

    /// The running members that have all of these tags, in no particular order.
    #[doc(hidden)]
    pub fn running_with<'a>(
        &'a self,
        tags: &BTreeMap<String, String>,
    ) -> impl Iterator<Item = &'a MemberView> {
        let likely = self.members.running().likely_with(tags);
        let members = likely.filter_map(|it| self.members.by_id(it.id));
        members.filter(|it| it.has_tags(tags))
    }

    fn rank(
        &self,
        key: &[u8],
        count: usize,
        tags: &BTreeMap<String, String>,
        is_in_zone: impl Fn(Option<u64>) -> bool,
    ) -> Vec<&MemberView> {
        let likely = self.members.running().likely_with(tags);
        let candidates = likely.filter(|it| is_in_zone(it.zone()));
        // Zones decide only the owners after the first.
        let candidates = candidates.map(|it| (it.id, it.zone().filter(|_| count > 1), it.id));
        owners(key, count, candidates, |id| {
            let member = self.members.by_id(id);
            member.filter(|it| it.is_serving() && it.has_tags(tags))
        })
    }
}

impl MemberView {
    /// The member's failure zone: the value of its tag `zone`.
    pub fn zone(&self) -> Option<&str> {
        zone_of(self.profile())
    }

    pub(crate) fn has_tags(&self, tags: &BTreeMap<String, String>) -> bool {
        (tags.iter()).all(|(key, value)| self.tags().get(key) == Some(value))
    }
}

pub(crate) fn zone_of(profile: &convoke_core::Profile) -> Option<&str> {
    profile.tags.get(ZONE_TAG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::fixture::{History, should_serve};

    #[test]
    fn exactly_the_serving_members_are_owners() {
        for seed in 0..40 {
            let mut history = History::new(seed);
            for _ in 0..50 {
                let view = history.step();
                let mut owners = view.owners("key", usize::MAX);
                owners.sort_by_key(|it| &it.name);
                let expected: Vec<_> = view.members().filter(|it| should_serve(it)).collect();
                assert_eq!(owners, expected, "seed {seed}");
            }
        }
    }

    #[test]
    fn a_member_is_ranked_by_its_id_and_an_instance_by_that_and_its_port() {
        let mut history = History::new(7);
        let view = (0..40).map(|_| history.step()).last().unwrap();
        let tags = &BTreeMap::new();
        for key in ["a", "b", "c", "d"] {
            let by_score = |id: u64, zone: Option<&str>| (NodeId(id), zone.map(digest));
            let members = view.members().filter(|it| it.is_serving()).map(|it| {
                let (id, zone) = by_score(it.name.id().0, it.zone());
                (id, zone, it)
            });
            assert_eq!(
                view.owners(key, 3),
                owners(key.as_bytes(), 3, members, Some)
            );
            let instances = view.instances(Some("http"), tags).into_iter().map(|it| {
                let zone = it.member.zone().unwrap_or(it.member.name.as_str());
                let (id, zone) = by_score(it.member.name.id().0 ^ u64::from(it.port), Some(zone));
                (id, zone, (&it.member.name, it.port))
            });
            let expected = owners(key.as_bytes(), 3, instances, Some);
            let found = view.instance_owners(key, 3, "http", tags, false);
            assert_eq!(found.len(), 3);
            assert!(
                found
                    .iter()
                    .map(|it| (&it.member.name, it.port))
                    .eq(expected)
            );
        }
    }

    #[test]
    fn exactly_the_instances_own_keys_and_one_that_stays_loses_keys_only_to_a_new_one() {
        let tags = &BTreeMap::new();
        let named = |instances: Vec<ServiceInstance<'_>>| -> Vec<_> {
            let instances = instances.into_iter();
            instances
                .map(|it| (it.member.name.clone(), it.port))
                .collect()
        };
        let owners =
            |view: &View, count| named(view.instance_owners("key", count, "http", tags, false));
        for seed in 0..40 {
            let mut history = History::new(seed);
            let mut before = Vec::new();
            for _ in 0..50 {
                let view = history.step();
                let after = owners(&view, usize::MAX);
                assert_eq!(owners(&view, 1), after[..after.len().min(1)], "seed {seed}");
                if let (Some(old), Some(new)) = (before.first(), after.first()) {
                    assert!(old == new || !after.contains(old) || !before.contains(new));
                }
                let preferred = view.instance_owners("key", usize::MAX, "http", tags, true);
                let zone = view.local_zone();
                assert!(
                    preferred.is_sorted_by_key(|it| zone.is_some() && it.member.zone() != zone)
                );
                let lists = [
                    after.clone(),
                    named(preferred),
                    named(view.instances(Some("http"), tags)),
                ];
                let [all, preferred, expected] = lists.map(std::collections::BTreeSet::from_iter);
                assert_eq!([&all, &preferred], [&expected; 2], "seed {seed}");
                before = after;
            }
        }
    }

    /// With a preference, the owners are the usual ones with the local zone moved to the front.
    #[test]
    fn the_local_zone_comes_first_and_nothing_else_changes() {
        let (mut preferred, mut fallbacks, mut unzoned) = (0, 0, 0);
        for seed in 0..40 {
            let mut history = History::new(seed);
            for step in 0..100 {
                let (view, key) = (history.step(), format!("key{}", step % 7));
                let tags = &History::eligible();
                let zone = view
                    .member(view.local())
                    .and_then(|it| it.tags().get("zone"));
                let is_local = |it: &&MemberView| zone.is_some() && it.tags().get("zone") == zone;
                let usual = view.owners_tagged(&key, usize::MAX, tags);
                let (local, others): (Vec<_>, Vec<_>) = usual.into_iter().partition(is_local);
                match (zone, local.is_empty()) {
                    (None, _) => unzoned += 1,
                    (_, true) => fallbacks += 1,
                    (_, false) => preferred += 1,
                }
                let expected = [local, others].concat();
                for count in (0..=expected.len()).chain([usize::MAX]) {
                    let found = view.owners_preferring_local_zone(&key, count, tags);
                    assert_eq!(found, expected[..count.min(expected.len())], "seed {seed}");
                    let checked = view.try_owners_preferring_local_zone(&key, count, tags);
                    assert_eq!(checked, view.uncertainty().map_or(Ok(found), Err));
                }
            }
        }
        assert!(preferred.min(fallbacks).min(unzoned) > 100);
    }

    #[test]
    fn a_key_moves_only_from_or_to_a_member_that_changed() {
        let tags = &History::eligible();
        for seed in 0..40 {
            let mut history = History::new(seed);
            let mut before = history.step();
            for _ in 0..100 {
                let after = history.step();
                let has_changed =
                    |it: &&MemberView| before.member(&it.name) != after.member(&it.name);
                for key in ["a", "b", "c"] {
                    let [old, new] =
                        [&before, &after].map(|it| it.owners_preferring_local_zone(key, 1, tags));
                    let may_move = before.local_zone() != after.local_zone()
                        || old.iter().chain(&new).any(has_changed);
                    assert!(old == new || may_move, "seed {seed}");
                }
                before = after;
            }
        }
    }
}
