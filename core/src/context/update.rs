//! What a running member has changed in its profile, and whether that matters to those who look it up.

use std::sync::Arc;

use crate::model::member::Profile;

/// A running member has announced other tags, another status, or another address for its tags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Update {
    /// Its previous profile.
    pub before: Arc<Profile>,
    /// Its new profile, from the same process.
    pub after: Arc<Profile>,
    /// Whether a lookup by tag now has another answer: the tags have changed, or a member with tags has
    /// changed its address, or has begun or ceased to serve.
    pub affects_lookups: bool,
}

impl Update {
    /// The update from one profile of a process to a later one. `None` if there is nothing to report, as
    /// after a refutation.
    #[inline]
    pub(crate) fn between(before: Arc<Profile>, after: &Arc<Profile>) -> Option<Self> {
        let [old, new] = [&before, after].map(|profile| profile.version.state());
        // No lookup finds a member without tags, wherever it is and whether or not it serves.
        let affects_lookups = before.tags != after.tags
            || (!after.tags.is_empty()
                && (old.is_serving() != new.is_serving() || before.address != after.address));
        (affects_lookups || old.status != new.status).then(|| Self {
            before,
            after: after.clone(),
            affects_lookups,
        })
    }
}
