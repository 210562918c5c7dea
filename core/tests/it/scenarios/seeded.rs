//! The source of every scenario's random numbers.
//!
//! `SEED_OFFSET=N` moves all seeds by N million, which shows whether a result depends on the choice of
//! seeds. Replays of recorded chaos seeds bypass this module.

use std::sync::LazyLock;

use convoke_core::Config;

use super::World;

/// Exceeds the number of seeds that any scenario uses, so that two offsets share no seed.
const SEEDS_PER_OFFSET: u64 = 1_000_000;

static OFFSET: LazyLock<u64> = LazyLock::new(|| {
    let set = std::env::var("SEED_OFFSET").ok();
    set.map_or(0, |set| set.parse().expect("SEED_OFFSET is a number"))
});

/// The seed that stands for `seed` at the current offset.
pub(super) fn shift(seed: u64) -> u64 {
    seed + *OFFSET * SEEDS_PER_OFFSET
}

/// The first `count` seeds at the current offset, for the simulator's own campaigns.
pub(super) fn first(count: u64) -> impl Iterator<Item = u64> {
    (0..count).map(shift)
}

pub(super) fn rng(seed: u64) -> fastrand::Rng {
    fastrand::Rng::with_seed(shift(seed))
}

/// See [`World::empty`].
pub(super) fn empty(seed: u64, config: Config) -> World {
    World::empty(shift(seed), config)
}

/// The empty world and the generator of a recorded seed, which are the same at every offset.
pub(super) fn replay(seed: u64, config: Config) -> (World, fastrand::Rng) {
    (World::empty(seed, config), fastrand::Rng::with_seed(seed))
}

/// See [`World::new`].
pub(super) fn new(seed: u64) -> World {
    World::new(shift(seed))
}

/// See [`World::cluster`].
pub(super) fn cluster(seed: u64, size: usize) -> World {
    World::cluster(shift(seed), size)
}
