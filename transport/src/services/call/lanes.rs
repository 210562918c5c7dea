//! Back-pressure for callers. Each handler of each member has a lane of its own, so that calls to a slow
//! handler hold up no others.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use convoke_core::NodeId;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::services::lock;

/// Calls from this node to one handler of one member. Further callers wait.
const CALLS_MAX: usize = 64;

/// The lanes that have callers.
#[derive(Default)]
pub(in crate::services) struct Lanes(Mutex<BTreeMap<(NodeId, String), Used>>);

struct Used {
    turns: Arc<Semaphore>,
    callers: usize,
}

/// One caller's place in a lane.
pub(super) struct Lane<'a> {
    lanes: &'a Lanes,
    key: (NodeId, String),
    turns: Arc<Semaphore>,
}

impl Lanes {
    pub(super) fn enter(&self, member: NodeId, handler: &str) -> Lane<'_> {
        let (key, mut all) = ((member, handler.to_owned()), lock(&self.0));
        let used = all.entry(key.clone()).or_insert_with(|| Used {
            turns: Arc::new(Semaphore::new(CALLS_MAX)),
            callers: 0,
        });
        used.callers += 1;
        Lane {
            lanes: self,
            key,
            turns: used.turns.clone(),
        }
    }
}

impl Lane<'_> {
    /// `None` if the lane is closed.
    pub(super) async fn turn(&self) -> Option<SemaphorePermit<'_>> {
        self.turns.acquire().await.ok()
    }

    /// Refuses the waiting callers, because the member is draining. If they went on to ask it, it could
    /// exit with their calls on the way. The lane opens again once it has no callers.
    pub(super) fn close(&self) {
        self.turns.close();
    }
}

impl Drop for Lane<'_> {
    fn drop(&mut self) {
        let mut all = lock(&self.lanes.0);
        let used = all
            .get_mut(&self.key)
            .expect("a lane with callers is listed");
        used.callers -= 1;
        if used.callers == 0 {
            all.remove(&self.key);
        }
    }
}
