//! The strategy that finds nothing, for clusters that operators join by hand.

use crate::Seed;
use crate::strategy::{BoxFuture, DiscoverError, Strategy};

/// A strategy that finds no seeds, for clusters whose nodes are joined explicitly.
#[derive(Clone, Copy, Debug, Default)]
pub struct Manual;

impl Strategy for Manual {
    fn name(&self) -> &'static str {
        "manual"
    }

    fn discover(&self) -> BoxFuture<'_, Result<Vec<Seed>, DiscoverError>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}
