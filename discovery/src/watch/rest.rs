//! When a loop rests, so that the load on a source does not grow with the cluster.
//!
//! A resting loop closes its watch. It runs a pass on request, when the node's address or its seeds
//! change, and about once in as many intervals as there are members.
//!
//! A loop that watches its source runs a pass after each change. It first waits 30 ms for each member
//! beyond 16, and at most one interval. A node that has just registered usually joins by itself in that
//! time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::watch as cell;
use tokio::time::Instant;

/// In a cluster of up to this size, a change of the source starts a pass at once.
const PROMPT_MEMBERS_MAX: usize = 16;
const CHANGE_DELAY_PER_MEMBER: Duration = Duration::from_millis(30);

/// The side of the [`Watch`](super::Watch).
#[derive(Debug)]
pub(super) struct RestHandle {
    members: cell::Sender<Option<usize>>,
    is_resting: Arc<AtomicBool>,
    settled: Arc<AtomicUsize>,
}

/// The side of the loop.
pub(super) struct Rest {
    /// The size of the cluster, while the loop is allowed to rest.
    members: cell::Receiver<Option<usize>>,
    is_resting: Arc<AtomicBool>,
    /// The size of the cluster in which the node has settled, or 0.
    settled: Arc<AtomicUsize>,
    /// When the rest began, and a random factor for its length.
    began: Option<(Instant, f64)>,
}

impl RestHandle {
    pub(super) fn allow(&self, members: Option<usize>) {
        // A change of size alone does not wake the task.
        let set =
            |it: &mut Option<usize>| std::mem::replace(it, members).is_some() != members.is_some();
        self.members.send_if_modified(set);
    }

    pub(super) fn set_settled(&self, members: usize) {
        self.settled.store(members, Relaxed);
    }

    pub(super) fn is_resting(&self) -> bool {
        self.is_resting.load(Relaxed)
    }
}

impl Rest {
    pub(super) fn new() -> (RestHandle, Self) {
        let ((sender, members), is_resting) = (cell::channel(None), Arc::default());
        let settled = Arc::default();
        let handle = RestHandle {
            members: sender,
            is_resting: Arc::clone(&is_resting),
            settled: Arc::clone(&settled),
        };
        let began = None;
        (
            handle,
            Self {
                members,
                is_resting,
                settled,
                began,
            },
        )
    }

    pub(super) fn is_allowed(&self) -> bool {
        self.members.borrow().is_some()
    }

    /// Returns when [`Self::is_allowed`] has changed, or with an error once the handle is gone. Cancel safe.
    pub(super) async fn changed(&mut self) -> Result<(), cell::error::RecvError> {
        self.members.changed().await
    }

    /// How long a change of the source waits for its pass. A pass takes time in proportion to the members,
    /// and a node that has just registered joins by itself meanwhile, so that nobody has to dial it.
    pub(super) fn change_delay(&self, interval: Duration) -> Duration {
        let members = self
            .settled
            .load(Relaxed)
            .saturating_sub(PROMPT_MEMBERS_MAX);
        CHANGE_DELAY_PER_MEMBER
            .mul_f64(members as f64)
            .min(interval)
    }

    pub(super) fn has_begun(&self) -> bool {
        self.began.is_some()
    }

    pub(super) fn begin(&mut self, rng: &mut fastrand::Rng) {
        self.began = Some((Instant::now(), 0.5 + rng.f64()));
        self.is_resting.store(true, Relaxed);
    }

    pub(super) fn end(&mut self) {
        self.began = None;
        self.is_resting.store(false, Relaxed);
    }

    /// Whether a pass is due. All resting members together run about one per interval, in case their
    /// sources differ.
    pub(super) fn is_over(&self, interval: Duration) -> bool {
        let members = self.members.borrow().unwrap_or_default() as f64;
        let length = |factor| interval.as_secs_f64() * members * factor;
        (self.began).is_none_or(|(at, factor)| at.elapsed().as_secs_f64() >= length(factor))
    }
}
