//! The local node's tags, by source: the plain ones, and those of each holder.
//!
//! Three invariants hold. The plain tags and the tags of all holders, active or not, together fit the size
//! limit. No key is both plain and held. Holders that share a key agree on its value, unless the values
//! are [ports](crate::ports), each of which then reserves a key of its own, and its scopes. So activating or
//! dropping a holder cannot fail.

use std::collections::BTreeMap;

use convoke_core::member::TAGS_BYTES_MAX;
use convoke_core::services::Rejected;

use crate::ports::{instance_key, scopes};
use crate::services::ServiceError;
use crate::storage::tags::{Changes, apply};

pub(super) type Tags = BTreeMap<String, String>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HolderId(u64);

/// After an error, every method leaves the table unchanged.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    plain: Tags,
    /// Changes to `plain` that wait for the disk. The invariant holds with and without them.
    pending: Changes,
    holders: BTreeMap<HolderId, Holder>,
    last_id: HolderId,
    is_draining: bool,
    /// The node is in maintenance.
    is_suspended: bool,
    /// Set while changes are batched.
    batch: Option<Batch>,
}

/// The tags from before a batch, which stay published until it ends.
#[derive(Clone, Debug)]
struct Batch {
    plain: Tags,
    held: Tags,
    scopes: Tags,
    /// Number of overlapping batches.
    count: usize,
}

#[derive(Clone, Debug, Default)]
struct Holder {
    tags: Tags,
    is_active: bool,
}

impl Table {
    pub(super) fn new(plain: Tags) -> Self {
        Self {
            plain,
            ..Self::default()
        }
    }

    /// The tags to gossip.
    pub(super) fn published(&self) -> Tags {
        let plain = self.batch.as_ref().map_or(&self.plain, |it| &it.plain);
        let scopes = match &self.batch {
            _ if self.is_draining || self.is_suspended => Tags::new(),
            Some(batch) => batch.scopes.clone(),
            None => self.active_scopes(),
        };
        let tags = plain.clone().into_iter().chain(self.held());
        tags.chain(scopes).collect()
    }

    /// The tags of the active holders.
    pub(super) fn held(&self) -> Tags {
        match &self.batch {
            _ if self.is_draining || self.is_suspended => Tags::new(),
            Some(batch) => batch.held.clone(),
            None => self.active(),
        }
    }

    pub(super) fn begin_batch(&mut self) {
        let batch = Batch {
            plain: self.plain.clone(),
            held: self.active(),
            scopes: self.active_scopes(),
            count: 0,
        };
        self.batch.get_or_insert(batch).count += 1;
    }

    pub(super) fn end_batch(&mut self) {
        self.batch.take_if(|batch| {
            batch.count -= 1;
            batch.count == 0
        });
    }

    pub(super) fn suspend(&mut self, is_suspended: bool) {
        self.is_suspended = is_suspended;
    }

    /// Replaces the plain tags. Held keys are skipped, so that a caller who edits a copy of all tags
    /// does not make the held ones permanent.
    pub(super) fn set_plain(&mut self, mut tags: Tags) -> Result<(), ServiceError> {
        tags.retain(|key, _| !self.is_held(key));
        self.edit(|table| table.plain = tags)
    }

    /// Reserves keys and space for changes to the plain tags, until [`Self::finish_changes`].
    pub(super) fn begin_changes(&mut self, changes: &Changes) -> Result<(), ServiceError> {
        if let Some(key) = changes.keys().find(|key| self.is_held(key)) {
            return Err(ServiceError::TagHeld(key.clone()));
        }
        self.edit(|table| table.pending = changes.clone())
    }

    pub(super) fn finish_changes(&mut self, are_applied: bool) {
        let changes = std::mem::take(&mut self.pending);
        if are_applied {
            self.plain = apply(std::mem::take(&mut self.plain), &changes);
        }
    }

    /// Adds an inactive holder.
    pub(super) fn reserve(&mut self, tags: Tags) -> Result<HolderId, ServiceError> {
        let id = HolderId(self.last_id.0 + 1);
        self.replace(id, tags)?;
        self.last_id = id;
        Ok(id)
    }

    pub(super) fn replace(&mut self, id: HolderId, tags: Tags) -> Result<(), ServiceError> {
        check_keys(tags.keys())?;
        if self.is_draining {
            return Err(Rejected::Draining.into());
        }
        self.edit(|table| table.holders.entry(id).or_default().tags = tags)
    }

    /// Returns whether the holder's state has changed.
    pub(super) fn set_active(&mut self, id: HolderId, is_active: bool) -> bool {
        let holder = self.holders.get_mut(&id);
        holder.is_some_and(|it| std::mem::replace(&mut it.is_active, is_active) != is_active)
    }

    pub(super) fn remove(&mut self, id: HolderId) {
        self.holders.remove(&id);
    }

    /// Withdraws all held tags for good.
    pub(super) fn drain(&mut self) {
        self.is_draining = true;
    }

    /// Of several ports under one key, that of the oldest active holder keeps the key.
    fn active(&self) -> Tags {
        let mut tags = Tags::new();
        let active = self.holders.values().filter(|holder| holder.is_active);
        for (key, value) in active.flat_map(|holder| &holder.tags) {
            if tags.entry(key.clone()).or_insert_with(|| value.clone()) != value {
                tags.extend(instance_key(key, value).map(|key| (key, value.clone())));
            }
        }
        tags
    }

    fn active_scopes(&self) -> Tags {
        scopes(self.holders.values().map(|it| (&it.tags, it.is_active)))
    }

    fn reserved_scopes(&self) -> Tags {
        scopes(self.holders.values().map(|it| (&it.tags, true)))
    }

    /// The tags of all holders, each with the key that it has at most: that of a further instance if
    /// the holders have several ports under its key.
    fn reserved(&self) -> impl Iterator<Item = (&String, String, &String)> {
        let all = || self.holders.values().flat_map(|holder| &holder.tags);
        all().map(move |(key, value)| {
            let others = || all().filter(|it| it.0 == key && it.1 != value);
            let is_port = |(key, value): (&String, &String)| instance_key(key, value).is_some();
            let own = instance_key(key, value);
            let own = own.filter(|_| others().next().is_some() && others().all(is_port));
            (key, own.unwrap_or_else(|| key.clone()), value)
        })
    }

    fn is_held(&self, key: &str) -> bool {
        self.reserved().any(|it| it.0 == key || it.1 == key)
            || (key.ends_with(']') && self.reserved_scopes().contains_key(key))
    }

    fn edit(&mut self, edit: impl FnOnce(&mut Self)) -> Result<(), ServiceError> {
        let mut next = self.clone();
        edit(&mut next);
        next.check_with(apply(next.plain.clone(), &next.pending))?;
        next.check_with(next.plain.clone())?;
        *self = next;
        Ok(())
    }

    fn check_with(&self, mut plain: Tags) -> Result<(), ServiceError> {
        let mut held = Tags::new();
        let scopes = self.reserved_scopes();
        let scopes = scopes.iter().map(|(key, ports)| (key, key.clone(), ports));
        let reserved = Vec::from_iter(self.reserved());
        for (key, own, value) in reserved.into_iter().chain(scopes) {
            if let Some(set) = [key, &own].into_iter().find(|it| plain.contains_key(*it)) {
                return Err(ServiceError::TagSet(set.clone()));
            }
            if held.entry(own.clone()).or_insert_with(|| value.clone()) != value {
                return Err(ServiceError::TagHeld(own));
            }
        }
        plain.extend(held);
        Ok(check_size(&plain)?)
    }
}

pub(super) fn check_keys<'a>(
    mut keys: impl Iterator<Item = &'a String>,
) -> Result<(), ServiceError> {
    match keys.any(|key| key.is_empty() || key.contains('=')) {
        true => Err(ServiceError::InvalidTag),
        false => Ok(()),
    }
}

pub(super) fn check_size(tags: &Tags) -> Result<(), Rejected> {
    let bytes = tags.iter().map(|(key, value)| key.len() + value.len() + 2);
    let (what, bytes, limit) = ("set of tags", bytes.sum(), TAGS_BYTES_MAX);
    if bytes > limit {
        return Err(Rejected::TooLarge { what, bytes, limit });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_port_under_one_key_is_published_and_reserves_its_size() {
        let port = |value: &str| Tags::from([("a_port".into(), value.into())]);
        let shown = |table: &Table| {
            let tags = table.published().into_iter();
            Vec::from_iter(tags.map(|(key, value)| format!("{key}={value}"))).join(" ")
        };
        let mut table = Table::default();
        let ids = ["1", "22", "22"].map(|it| table.reserve(port(it)).unwrap());
        for (index, is_active, expected) in [
            (1, true, "a_port=22"),
            (0, true, "a_port=1 a_port.22=22"),
            (2, true, "a_port=1 a_port.22=22"),
            (0, false, "a_port=22"),
            (0, true, "a_port=1 a_port.22=22"),
        ] {
            table.set_active(ids[index], is_active);
            assert_eq!(shown(&table), expected);
        }
        let is_held = ServiceError::TagHeld("a_port".into());
        assert_eq!(table.reserve(port("none")), Err(is_held));
        table.set_plain(table.published()).unwrap();
        assert_eq!(table.plain, Tags::new());
        // Both ports count with their longer keys: 11 and 13 bytes.
        let filler = |bytes| Tags::from([("x".into(), "x".repeat(bytes))]);
        assert!(table.set_plain(filler(486)).is_err());
        table.set_plain(filler(485)).unwrap();
        assert!(table.reserve(port("3")).is_err());
    }

    fn parse(text: &str) -> Tags {
        let tags = text
            .split_whitespace()
            .map(|it| it.split_once('=').unwrap());
        tags.map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    #[test]
    fn scopes_appear_only_where_the_holders_of_one_service_differ() {
        // A holder that begins with `!` is inactive.
        for (holders, expected) in [
            ("a=1 x_port=1, b=1 x_port=2", "x_port[a]=1 x_port[b]=2"),
            ("a=1 x_port=1, a=1 b=1 x_port=2", "x_port[b]=2"),
            ("a=1 x_port=1, a=1 x_port=2", ""),
            ("a=1 x_port=1, x_port=2 y_port=3", ""),
            ("a=1 x_port=1, b=1 x_port=1", ""),
            ("a=1 x_port=1, b=1 y_port=2", ""),
            ("a=1 x_port=1, !b=1 x_port=2", ""),
            ("a=1 x_port=1, a=1 x_port=2, b=1", ""),
            ("a=1 x_port=1, !b=1 x_port=2, b=1", "x_port[b]="),
            (
                "a=1 x_port=1, b=1 x_port=2, x_port=3",
                "x_port[a]=1+3 x_port[b]=2+3",
            ),
        ] {
            let mut table = Table::default();
            for holder in holders.split(", ") {
                let id = table.reserve(parse(holder.trim_start_matches('!')));
                table.set_active(id.unwrap(), !holder.starts_with('!'));
            }
            let (mut scopes, held) = (table.published(), table.held());
            scopes.retain(|key, _| !held.contains_key(key));
            assert_eq!(scopes, parse(expected), "{holders}");
            table.set_plain(table.published()).unwrap();
            table.suspend(true);
            assert_eq!(table.published(), Tags::new(), "{holders}");
        }
    }

    #[test]
    fn in_a_full_table_the_scopes_of_any_holders_fit() {
        for seed in 0..200 {
            let (mut rng, mut table) = (fastrand::Rng::with_seed(seed), Table::default());
            let ids = [(); 5].map(|()| {
                let port = format!("x_port={}", rng.u8(1..4));
                let tags = ["a=1", "b=1", "y_port=9", &port, &port];
                let tags = Vec::from_iter(tags.into_iter().filter(|_| rng.bool()));
                table.reserve(parse(&tags.join(" "))).unwrap()
            });
            let filler = |bytes| Tags::from([("z".into(), "z".repeat(bytes))]);
            let sizes = Vec::from_iter(0..TAGS_BYTES_MAX);
            let fitting = sizes.partition_point(|it| table.clone().set_plain(filler(*it)).is_ok());
            table.set_plain(filler(fitting - 1)).unwrap();
            for _ in 0..50 {
                match (rng.u8(..20), ids[rng.usize(..ids.len())]) {
                    (0, id) => table.remove(id),
                    (_, id) => _ = table.set_active(id, rng.bool()),
                }
                assert_eq!(check_size(&table.published()), Ok(()), "seed {seed}");
            }
        }
    }

    #[test]
    fn a_batch_publishes_nothing_before_its_end_except_a_suspension() {
        let tags = |key: &str| Tags::from([(key.into(), "1".into())]);
        let mut table = Table::new(tags("a"));
        table.begin_batch();
        table.set_plain(Tags::new()).unwrap();
        assert_eq!(table.published(), tags("a"));
        let id = table.reserve(tags("b")).unwrap();
        table.set_active(id, true);
        table.end_batch();
        assert_eq!(table.published(), tags("b"));
        table.begin_batch();
        table.suspend(true);
        assert_eq!(table.published(), Tags::new());
    }

    #[test]
    fn in_seeded_histories_the_tags_fit_and_are_those_of_their_holders() {
        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let (mut table, mut holders) = (Table::default(), Vec::<(_, Tags, bool)>::new());
            for _ in 0..100 {
                let tag = (rng.char('a'..='f').into(), "x".repeat(rng.usize(..3) * 120));
                let (tags, index) = (Tags::from([tag.clone()]), rng.usize(..=holders.len()));
                match (rng.u8(..7), holders.get_mut(index)) {
                    (0, _) => {
                        holders.extend(table.reserve(tags.clone()).map(|id| (id, tags, false)));
                    }
                    (1, Some((id, _, is_active))) => {
                        *is_active = !*is_active;
                        assert!(table.set_active(*id, *is_active));
                    }
                    (2, Some(_)) => table.remove(holders.remove(index).0),
                    (3, Some((id, held, _))) if table.replace(*id, tags.clone()).is_ok() => {
                        *held = tags;
                    }
                    (4, _) => drop(table.set_plain(table.published())),
                    (5, _) => {
                        drop(table.begin_changes(&[(tag.0, rng.bool().then_some(tag.1))].into()));
                    }
                    _ => table.finish_changes(rng.bool()),
                }
                let published = table.published();
                assert_eq!(check_size(&published), Ok(()), "seed {seed}");
                for (key, value) in holders.iter().flat_map(|(_, tags, _)| tags) {
                    let is_active = holders.iter().any(|it| it.2 && it.1.contains_key(key));
                    assert_eq!(
                        published.get(key),
                        is_active.then_some(value),
                        "seed {seed}"
                    );
                }
            }
            table.drain();
            assert_eq!(table.published(), table.plain);
        }
    }
}
