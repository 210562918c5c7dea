//! A discovery source that a test can make late or failing.

use std::sync::Mutex;
use std::time::Duration;

use crate::discovery::{BoxFuture, DiscoverError, Seed, Strategy};
use crate::services::lock;

/// The strategy of one host. It keeps its condition when the host's node restarts.
#[derive(Debug, Default)]
pub(super) struct SeedSource(Mutex<Answer>);

/// The response to the next discovery passes.
#[derive(Clone, Debug, Default)]
pub(super) struct Answer {
    pub(super) seeds: Vec<Seed>,
    pub(super) delay: Duration,
    pub(super) is_failing: bool,
}

impl SeedSource {
    pub(super) fn change(&self, change: impl FnOnce(&mut Answer)) {
        change(&mut lock(&self.0));
    }
}

impl Strategy for SeedSource {
    fn name(&self) -> &'static str {
        "testing"
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        let answer = lock(&self.0).clone();
        Box::pin(async move {
            tokio::time::sleep(answer.delay).await;
            match answer.is_failing {
                true => Err(DiscoverError::source("the test made discovery fail")),
                false => Ok(answer.seeds),
            }
        })
    }

    fn may_rest(&self) -> bool {
        true
    }
}
