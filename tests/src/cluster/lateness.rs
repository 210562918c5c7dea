//! Measures how late the machine runs timers, independently of the nodes.
//!
//! A node that reports overload is right only if the machine was late. Its own word is no evidence,
//! because the fault under test may be that it mistakes silence for overload.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_millis(20);
/// No node withholds quorum unless its timers are this late, or its replies are 200 ms late.
const LATE: Duration = Duration::from_millis(80);

/// A thread that sleeps repeatedly, and records when it last woke late. It ends after the drop.
#[derive(Debug)]
pub(super) struct Lateness {
    last: Arc<Mutex<Option<Instant>>>,
}

impl Lateness {
    pub(super) fn measure() -> Self {
        let last = Arc::default();
        let shared = Arc::downgrade(&last);
        std::thread::spawn(move || {
            let mut before = Instant::now();
            while let Some(last) = shared.upgrade() {
                std::thread::sleep(TICK);
                let now = Instant::now();
                if now - std::mem::replace(&mut before, now) >= TICK + LATE {
                    *lock(&last) = Some(now);
                }
            }
        });
        Self { last }
    }

    /// Forgets lateness that is older than `age`.
    pub(super) fn forget_older_than(&self, age: Duration) {
        lock(&self.last).take_if(|at| at.elapsed() > age);
    }

    pub(super) fn was_late(&self) -> bool {
        lock(&self.last).is_some()
    }
}

fn lock(last: &Mutex<Option<Instant>>) -> MutexGuard<'_, Option<Instant>> {
    last.lock().unwrap_or_else(PoisonError::into_inner)
}
