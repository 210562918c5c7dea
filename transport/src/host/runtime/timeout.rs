//! A timeout that does not count local stalls.
//!
//! The limit is divided into steps, and a step that ends late still counts as only one step. A paused or
//! overloaded process therefore does not give up on an answer that it had no chance to read.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

/// The number of steps in a time limit.
const STEPS: u32 = 8;

/// Runs a future with a time limit. Returns `None` on timeout.
pub(crate) async fn within<F: Future>(limit: Duration, future: F) -> Option<F::Output> {
    let mut future = pin!(future);
    for _ in 0..STEPS {
        if let Ok(done) = timeout(limit / STEPS, future.as_mut()).await {
            return Some(done);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::{Instant, advance, sleep};

    use super::*;

    const LIMIT: Duration = Duration::from_secs(2);

    #[tokio::test(start_paused = true)]
    async fn it_times_out_at_the_limit() {
        let began = Instant::now();
        assert_eq!(within(LIMIT, pending::<()>()).await, None);
        let took = began.elapsed();
        assert!(took >= LIMIT && took < LIMIT + LIMIT / 10, "{took:?}");
        assert_eq!(within(LIMIT, sleep(LIMIT / 2)).await, Some(()));
        assert_eq!(within(LIMIT, sleep(LIMIT * 2)).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_local_stall_does_not_count() {
        let answer = sleep(LIMIT * 11 / 2);
        let waiting = tokio::spawn(within(LIMIT, answer));
        tokio::task::yield_now().await;
        // Like a stall, this makes all timers expire at once.
        advance(LIMIT * 5).await;
        assert_eq!(waiting.await.unwrap(), Some(()));
    }
}
