//! A resettable timer that never wakes its thread early.
//!
//! When a Tokio timer is postponed, the runtime still wakes at the old deadline. An idle node postpones a
//! timer with every packet, so this type replaces its Tokio timer instead of resetting it.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Instant;

use quinn::AsyncTimer;
use tokio::time::{Sleep, sleep_until};

#[derive(Debug)]
pub(crate) struct Timer(Pin<Box<Sleep>>);

impl Timer {
    pub(crate) fn new(deadline: tokio::time::Instant) -> Self {
        Self(Box::pin(sleep_until(deadline)))
    }

    /// Sets a new deadline, even if the timer has expired.
    pub(crate) fn change(&mut self, deadline: tokio::time::Instant) {
        self.0.set(sleep_until(deadline));
    }

    /// Whether the timer is pending with this deadline.
    pub(crate) fn awaits(&self, deadline: tokio::time::Instant) -> bool {
        self.0.deadline() == deadline && !self.0.is_elapsed()
    }
}

impl Future for Timer {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self.0.as_mut(), context)
    }
}

impl AsyncTimer for Timer {
    fn reset(mut self: Pin<&mut Self>, deadline: Instant) {
        self.change(deadline.into());
    }

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Future::poll(self, context)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::runtime::Handle;
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_postponed_timer_wakes_once() {
        let (early, late) = (Duration::from_millis(20), Duration::from_millis(40));
        let woken = || Handle::current().metrics().worker_park_count(0);
        let start = Instant::now();
        let mut timer = Timer::new(start + early);
        assert!(futures_util::poll!(&mut timer).is_pending());
        timer.change(start + late);
        let before = woken();
        timer.await;
        assert_eq!(start.elapsed(), late);
        assert_eq!(woken() - before, 1);
    }
}
