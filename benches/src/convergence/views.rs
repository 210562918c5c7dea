//! The status of every node in the view of every other, and when it last changed.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::harness::log::Status;
use crate::harness::record::{NEVER, Samples};

/// How often conditions are checked. Measured times come from events, and do not depend on it.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Views {
    rows: Vec<Mutex<Vec<Entry>>>,
    /// The number of ordered pairs that are up.
    up: AtomicUsize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    status: Status,
    since: Instant,
    failures: u32,
}

/// Records the events of one node.
#[derive(Clone, Debug)]
pub(super) struct Watcher {
    views: Arc<Views>,
    observer: usize,
}

impl Views {
    pub(super) fn new(nodes: usize) -> Arc<Self> {
        let unknown = Entry {
            status: Status::Gone,
            since: Instant::now(),
            failures: 0,
        };
        Arc::new(Self {
            rows: Vec::from_iter((0..nodes).map(|_| Mutex::new(vec![unknown; nodes]))),
            up: AtomicUsize::new(0),
        })
    }

    pub(super) fn watcher(self: &Arc<Self>, observer: usize) -> Watcher {
        let views = self.clone();
        Watcher { views, observer }
    }

    /// The share of ordered pairs in which one node sees the other as up.
    pub(super) fn share_up(&self) -> f64 {
        let nodes = self.rows.len();
        self.up.load(Ordering::Acquire) as f64 / (nodes * (nodes - 1)) as f64
    }

    pub(super) fn is_converged(&self) -> bool {
        self.share_up() == 1.0
    }

    /// For each observer and each other node in `members`, the milliseconds from `since` until the
    /// node got the wanted status. Times are rounded up to four significant digits, which bounds
    /// the number of distinct samples.
    pub(super) fn times(
        &self,
        observers: &[usize],
        members: &[usize],
        since: Instant,
        wanted: fn(Status) -> bool,
    ) -> Samples {
        let times = observers.iter().flat_map(|&observer| {
            let row = self.row(observer).clone();
            let others = members.iter().filter(move |member| **member != observer);
            others.map(move |&member| {
                let micros = row[member].since.duration_since(since).as_micros();
                let step = 10_u128.pow(micros.max(1).ilog10().saturating_sub(3));
                match wanted(row[member].status) {
                    true => (micros.div_ceil(step) * step) as f64 / 1e3,
                    false => NEVER,
                }
            })
        });
        times.collect()
    }

    /// Whether no observer lists any of the members as up.
    pub(super) fn are_down(&self, observers: &[usize], members: &[usize]) -> bool {
        observers.iter().all(|&observer| {
            let row = self.row(observer);
            members.iter().all(|&it| row[it].status != Status::Up)
        })
    }

    /// The number of failure events since the last call, and the number of members that those
    /// events were about.
    pub(super) fn take_failures(&self) -> (u32, usize) {
        let mut totals = vec![0; self.rows.len()];
        for observer in 0..self.rows.len() {
            for (total, entry) in totals.iter_mut().zip(self.row(observer).iter_mut()) {
                *total += std::mem::take(&mut entry.failures);
            }
        }
        let members = totals.iter().filter(|total| **total > 0).count();
        (totals.iter().sum(), members)
    }

    fn row(&self, observer: usize) -> MutexGuard<'_, Vec<Entry>> {
        let row = self.rows[observer].lock();
        row.unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watcher {
    /// The number of the node.
    pub(super) fn observer(&self) -> usize {
        self.observer
    }

    /// Records a member's new status. The node itself and unknown numbers are ignored.
    pub(super) fn saw(&self, member: usize, status: Status) {
        self.saw_at(member, status, Instant::now());
    }

    pub(super) fn saw_at(&self, member: usize, status: Status, at: Instant) {
        let mut row = self.views.row(self.observer);
        let Some(entry) = row.get_mut(member).filter(|_| member != self.observer) else {
            return;
        };
        entry.failures += u32::from(status == Status::Failed);
        match (entry.status, status) {
            (before, _) if before == status => return,
            (_, Status::Up) => self.views.up.fetch_add(1, Ordering::AcqRel),
            (Status::Up, _) => self.views.up.fetch_sub(1, Ordering::AcqRel),
            _ => 0,
        };
        (entry.status, entry.since) = (status, at);
    }
}

/// Waits until the condition holds or the timeout passes.
pub(super) async fn until(timeout: Duration, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + timeout;
    while !condition() && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_has_converged_when_every_ordered_pair_is_up() {
        let views = Views::new(3);
        for observer in 0..3 {
            for member in 0..3 {
                assert_eq!(views.is_converged(), (observer, member) == (2, 2));
                views.watcher(observer).saw(member, Status::Up);
                views.watcher(observer).saw(member, Status::Up);
            }
        }
        views.watcher(1).saw(2, Status::Failed);
        views.watcher(1).saw(2, Status::Gone);
        assert_eq!(views.share_up(), 5.0 / 6.0);
        assert!(views.are_down(&[1], &[2]) && !views.are_down(&[0, 1], &[2]));
    }

    #[test]
    fn each_pair_of_different_nodes_is_a_sample() {
        let (began, views) = (Instant::now(), Views::new(3));
        let at = began + Duration::from_micros(123_456);
        views.watcher(0).saw_at(1, Status::Up, at);
        let times = views.times(&[0, 1, 2], &[0, 1, 2], began, |it| it == Status::Up);
        assert_eq!(Vec::from_iter(times.cumulative()), [(123.5, 1)]);
        assert_eq!(times.count(), 6);
    }

    #[test]
    fn failures_are_counted_by_event_and_by_member() {
        let views = Views::new(3);
        views.watcher(1).saw(2, Status::Failed);
        for status in [Status::Failed, Status::Up, Status::Failed] {
            views.watcher(0).saw(2, status);
        }
        assert_eq!(views.take_failures(), (3, 1));
        assert_eq!(views.take_failures(), (0, 0));
    }
}
