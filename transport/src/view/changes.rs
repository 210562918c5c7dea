//! The recent changes that can move the ownership of keys, so that a reader which looks only now and then
//! also learns of a change that has been undone.

use std::sync::Arc;

use convoke_core::Profile;
use rpds::ListSync;

use super::serves;

/// A view has between this many recent changes and twice as many.
const KEPT: usize = 128;

/// A member's profile before and after a change. `None` while it is not running.
#[derive(Debug)]
pub(crate) struct MemberChange {
    pub(crate) before: Option<Arc<Profile>>,
    pub(crate) after: Option<Arc<Profile>>,
}

/// Views share the entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changes {
    /// The number of changes of members so far.
    pub(crate) count: u64,
    /// How often the node has ceased or begun to name the owners of keys.
    pub(crate) upsets: u64,
    /// Newest first.
    recent: ListSync<MemberChange>,
    earlier: ListSync<MemberChange>,
}

impl Changes {
    /// Records a change, unless the same process keeps running with the same tags, and serves as before.
    pub(super) fn note(&mut self, before: Option<&Arc<Profile>>, after: Option<&Arc<Profile>>) {
        let is_same = match (before, after) {
            (Some(a), Some(b)) => {
                Arc::ptr_eq(a, b)
                    || (a.instance, &a.tags, serves(a)) == (b.instance, &b.tags, serves(b))
            }
            (before, after) => before.is_none() && after.is_none(),
        };
        if is_same {
            return;
        }
        if self.recent.len() == KEPT {
            self.earlier = std::mem::take(&mut self.recent);
        }
        let (before, after) = (before.cloned(), after.cloned());
        self.recent.push_front_mut(MemberChange { before, after });
        self.count += 1;
    }

    /// The changes after the first `count`. `None` if some of them are no longer kept.
    pub(crate) fn after(&self, count: u64) -> Option<impl Iterator<Item = &MemberChange>> {
        let wanted = usize::try_from(self.count.saturating_sub(count)).ok()?;
        let kept = self.recent.iter().chain(&self.earlier);
        (wanted <= self.recent.len() + self.earlier.len()).then(|| kept.take(wanted))
    }
}
