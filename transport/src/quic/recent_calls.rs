//! The calls that may still be on their way to a member.
//!
//! A member that withdraws its tags asks the others to confirm it, and may stop once they have. A node
//! therefore confirms only when its recent calls to that member have ended, or have had the time to
//! arrive despite a lost packet.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use convoke_core::NodeId;
use tokio::time::{Instant, sleep};

/// A call that has not ended within this time is taken to have arrived.
const ARRIVAL: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Debug, Default)]
pub(crate) struct RecentCalls(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    next: u64,
    /// When each call began, by its member and its number.
    calls: BTreeMap<(NodeId, u64), Instant>,
}

/// Dropping it ends the call.
pub(crate) struct OpenCall<'a>(&'a RecentCalls, (NodeId, u64));

impl RecentCalls {
    pub(crate) fn begin(&self, member: NodeId) -> OpenCall<'_> {
        let mut open = self.lock();
        let key = (member, open.next);
        open.next += 1;
        open.calls.insert(key, Instant::now());
        OpenCall(self, key)
    }

    /// Waits for the calls to this member that have begun so far, for at most [`ARRIVAL`].
    pub(crate) async fn arrived(&self, member: NodeId) {
        let end = self.lock().next;
        let is_on_its_way = || {
            let open = self.lock();
            let newest = open.calls.range((member, 0)..(member, end)).next_back();
            newest.is_some_and(|(_, began)| began.elapsed() < ARRIVAL)
        };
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
