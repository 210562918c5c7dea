//! Measures for how long disconnected nodes have both made a claim, such as having quorum.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::engine::Engine;
use crate::model::time::Instant;
use crate::sim::World;

/// Since when each disconnected pair has made the claim without interruption.
#[derive(Default)]
pub(super) struct Overlap(BTreeMap<(usize, usize), Instant>);

impl Overlap {
    /// The longest current overlap among `claimants`. A new overlap is dated back to `disturbed`, the
    /// last change of the network. That also catches a claim that comes and goes during a stable
    /// partition.
    pub(super) fn sample(
        &mut self,
        world: &World<Engine>,
        claimants: &[usize],
        disturbed: Instant,
    ) -> Option<(Duration, (usize, usize))> {
        let pairs = claimants
            .iter()
            .flat_map(|&a| claimants.iter().map(move |&b| (a, b)));
        let apart = pairs.filter(|&(a, b)| a < b && world.network.is_cut(a, b));
        self.0 = apart
            .map(|pair| (pair, self.0.get(&pair).copied().unwrap_or(disturbed)))
            .collect();
        self.0
            .iter()
            .map(|(&pair, &since)| (world.now.since(since), pair))
            .max()
    }
}
