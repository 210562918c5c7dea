//! The calls that may still be on their way to a member.
//!
//! A member that withdraws its tags asks the others to confirm it, and may stop once they have. A node
//! therefore confirms only when that member has acknowledged the calls that were sent before the
//! withdrawal was known. Later calls do not count, so a steady flow of them delays nothing.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke_core::{Life, NodeId};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(crate) struct RecentCalls(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    next: u64,
    calls: BTreeSet<Key>,
}

/// A call's member, the version of that member which this node knew, and a number.
type Key = (NodeId, Life, u64);

/// Dropping it means that the call has arrived or ended.
pub(crate) struct OpenCall<'a>(&'a RecentCalls, Key);

impl RecentCalls {
    pub(crate) fn begin(&self, member: NodeId, life: Life) -> OpenCall<'_> {
        let mut open = self.lock();
        let key = (member, life, open.next);
        open.next += 1;
        open.calls.insert(key);
        OpenCall(self, key)
    }

    /// Waits for the calls that were sent to this member before its version `life` was known.
    pub(crate) async fn arrived(&self, member: NodeId, life: Life) {
        let earlier = (member, Life::ZERO, 0)..(member, life, 0);
        let is_on_its_way = || self.lock().calls.range(earlier.clone()).next().is_some();
        while is_on_its_way() {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        self.0.lock().calls.remove(&self.1);
    }
}
