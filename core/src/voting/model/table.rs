//! Interning, which keeps a state of the search to a few small numbers.

use std::hash::{BuildHasherDefault, Hash, Hasher};
use std::ops::Index;

use indexmap::IndexSet;
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) type Id = u32;
pub(super) type Map<K, V> = std::collections::HashMap<K, V, BuildHasherDefault<Xxh3>>;

/// Numbers values in the order of their first insertion. Compares values, not only hashes.
pub(super) struct Table<T>(IndexSet<T, BuildHasherDefault<Xxh3>>);

impl<T: Hash + Eq> Table<T> {
    pub(super) fn new() -> Self {
        Self(IndexSet::default())
    }

    pub(super) fn id(&mut self, value: T) -> Id {
        self.0.insert_full(value).0 as Id
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }
}

impl<T> Index<Id> for Table<T> {
    type Output = T;

    fn index(&self, id: Id) -> &T {
        &self.0[id as usize]
    }
}

#[derive(Default)]
pub(super) struct Xxh3(u64);

impl Hasher for Xxh3 {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
