//! When a loop rests, so that the load on a source does not grow with the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tokio::sync::watch as cell;
use tokio::time::Instant;

/// The side of the [`Watch`](super::Watch).
#[derive(Debug)]
pub(super) struct RestHandle {
    members: cell::Sender<Option<usize>>,
    is_resting: Arc<AtomicBool>,
}

/// The side of the loop.
pub(super) struct Rest {
    /// The size of the cluster, while the loop is allowed to rest.
    members: cell::Receiver<Option<usize>>,
    is_resting: Arc<AtomicBool>,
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

    pub(super) fn is_resting(&self) -> bool {
        self.is_resting.load(Relaxed)
    }
}

impl Rest {
    pub(super) fn new() -> (RestHandle, Self) {
        let ((sender, members), is_resting) = (cell::channel(None), Arc::default());
        let handle = RestHandle {
            members: sender,
            is_resting: Arc::clone(&is_resting),
        };
        let began = None;
        (
            handle,
            Self {
                members,
                is_resting,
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
