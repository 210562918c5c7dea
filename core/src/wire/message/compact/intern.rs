//! Lets the nodes of a simulation share one copy of each rebuilt profile.
//!
//! Without this, 10,000 nodes that each expand 10,000 compact refutations would need 12 GB.

use std::cell::RefCell;
use std::sync::Arc;

use crate::model::id_map::IdMap;
use crate::model::member::Profile;

thread_local! {
    /// Each member's latest profile, if this thread runs a simulation.
    static LATEST: RefCell<Option<IdMap<Arc<Profile>>>> = const { RefCell::new(None) };
}

/// Enables sharing on this thread.
pub(crate) fn begin() {
    LATEST.set(Some(IdMap::default()));
}

/// Returns the shared copy of a profile.
pub(crate) fn share(profile: Arc<Profile>) -> Arc<Profile> {
    LATEST.with_borrow_mut(|last| {
        let Some(last) = last else {
            return profile;
        };
        let last = last.entry(profile.id()).or_insert_with(|| profile.clone());
        if *last != profile {
            *last = profile;
        }
        last.clone()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::fixtures::member;

    #[test]
    fn equal_profiles_are_shared_only_in_a_simulation() {
        let profile = |incarnation| member("n1@10.0.0.1", incarnation).profile;
        // Another test may have run a simulation on this thread.
        LATEST.set(None);
        let [first, again] = [1, 1].map(|life| share(profile(life)));
        assert!(!Arc::ptr_eq(&first, &again), "no sharing on a real node");
        begin();
        let [first, again, later] = [1, 1, 2].map(|life| share(profile(life)));
        assert!(Arc::ptr_eq(&first, &again));
        assert_eq!((first, later), (profile(1), profile(2)));
    }
}
