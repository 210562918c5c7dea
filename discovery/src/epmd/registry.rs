//! The nodes that are registered with an embedded server.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::codec::{self, Entry, Registered};

/// Maximum number of registrations. Each holds a connection, and the usual descriptor limit is 1,024.
const ENTRIES_MAX: usize = 512;

/// The registered nodes, newest last. The lock is held only for one read or update.
#[derive(Debug, Default)]
pub(super) struct Registry {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    entries: Vec<Entry>,
    creation: u32,
}

/// Keeps a node registered until this guard is dropped.
#[derive(Debug)]
pub(super) struct Guard {
    registry: Arc<Registry>,
    name: String,
}

impl Registry {
    /// Registers a node, unless its name is taken or the registry is full.
    pub(super) fn register(self: &Arc<Self>, entry: Entry) -> (Registered, Option<Guard>) {
        let mut inner = self.inner();
        let is_name_free = inner.entries.iter().all(|other| other.name != entry.name);
        let is_accepted = is_name_free && inner.entries.len() < ENTRIES_MAX;
        inner.creation = inner.creation.wrapping_add(1).max(1);
        let answer = Registered {
            taken_in: is_accepted,
            creation: inner.creation,
        };
        let guard = is_accepted.then(|| {
            let name = entry.name.clone();
            inner.entries.push(entry);
            Guard {
                registry: self.clone(),
                name,
            }
        });
        (answer, guard)
    }

    /// The encoded response to a lookup.
    pub(super) fn found(&self, name: &str) -> Vec<u8> {
        let inner = self.inner();
        let found = inner.entries.iter().find(|entry| entry.name == name);
        codec::encode_found(found)
    }

    /// The encoded list of names, newest first.
    pub(super) fn names(&self, port: u16) -> Vec<u8> {
        codec::encode_names(port, self.inner().entries.iter().rev())
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        // Each update is a single call, so the list is consistent even after a panic.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let name = &self.name;
        let mut inner = self.registry.inner();
        inner.entries.retain(|entry| entry.name != *name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_free_again_when_its_guard_is_dropped() {
        let registry = Arc::new(Registry::default());
        let (first, guard) = registry.register(Entry::of("a", 1));
        let (second, refused) = registry.register(Entry::of("a", 2));
        assert!(first.taken_in && !second.taken_in && refused.is_none());
        drop(guard);
        assert_eq!(registry.found("a"), codec::encode_found(None));
        let (third, guard) = registry.register(Entry::of("a", 2));
        assert!(third.taken_in && third.creation != first.creation);
        let expected = codec::encode_found(Some(&Entry::of("a", 2)));
        assert_eq!(registry.found("a"), expected);
        drop(guard);
    }

    #[test]
    fn the_registry_is_bounded_and_lists_the_newest_first() {
        let registry = Arc::new(Registry::default());
        let register = |n: usize| registry.register(Entry::of(&format!("n{n}"), 1)).1;
        let guards: Vec<_> = (0..ENTRIES_MAX).map(register).collect();
        assert!(guards.iter().all(Option::is_some) && register(ENTRIES_MAX).is_none());
        let listed = codec::decode_names(&registry.names(4369)).unwrap();
        let newest = format!("n{}", ENTRIES_MAX - 1);
        assert_eq!((listed.len(), &listed[0].0), (ENTRIES_MAX, &newest));
    }
}
