//! The strategy that returns the seeds from the configuration.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use arc_swap::ArcSwap;

use crate::Seed;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};

/// A strategy that returns a fixed list of seeds. The list may be partial and may include the local
/// node: one reachable member is enough to join.
#[derive(Debug)]
pub struct Static {
    seeds: ArcSwap<Vec<Seed>>,
    /// No pass has returned these seeds yet.
    is_replaced: AtomicBool,
}

impl Static {
    /// Creates the strategy with these seeds.
    pub fn new(seeds: Vec<Seed>) -> Self {
        Self {
            seeds: ArcSwap::from_pointee(seeds),
            is_replaced: AtomicBool::new(false),
        }
    }

    /// Replaces the seeds, starting with the next pass.
    pub fn replace(&self, seeds: Vec<Seed>) {
        self.seeds.store(seeds.into());
        self.is_replaced.store(true, Relaxed);
    }
}

impl Strategy for Static {
    fn name(&self) -> &'static str {
        "static"
    }

    fn source(&self) -> String {
        "the configured seeds".to_owned()
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        self.is_replaced.store(false, Relaxed);
        let seeds = self.seeds.load().to_vec();
        Box::pin(async { Ok(seeds) })
    }

    fn may_rest(&self) -> bool {
        !self.is_replaced.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_replaced_list_is_found_at_the_next_pass() {
        let seed = |text: &str| text.parse::<Seed>().expect(text);
        let strategy = Static::new(vec![seed("a@h1"), seed("b@h2")]);
        assert_eq!(
            strategy.discover().await.expect("a list answers"),
            [seed("a@h1"), seed("b@h2")]
        );
        strategy.replace(vec![seed("10.0.0.7:4370")]);
        assert_eq!(
            strategy.discover().await.expect("a list answers"),
            [seed("10.0.0.7:4370")]
        );
    }
}
