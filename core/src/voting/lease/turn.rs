//! The order in which candidates claim a free lease.
//!
//! The members lie on a ring that is drawn from the name, and the turn passes along it from the last
//! holder, which comes last. Candidates are unknown to each other, so every member has a place.

use std::time::Duration;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::ElectionName;
use crate::name::NodeId;
use crate::voting::fleet::Fleet;

/// The time that a claim takes to be seen, as a fraction of the gossip interval.
const STEPS_PER_GOSSIP_INTERVAL: u32 = 20;

pub(super) fn step(fleet: Fleet<'_>) -> Duration {
    fleet.config.gossip_interval / STEPS_PER_GOSSIP_INTERVAL
}

/// How long the other members go first. Each step admits twice as many as the one before, so few
/// claims collide even if all members campaign. Chance decides within a step.
pub(super) fn delay(
    fleet: Fleet<'_>,
    name: &ElectionName,
    predecessor: Option<NodeId>,
    rng: &mut fastrand::Rng,
) -> Duration {
    let seed = xxh3_64(name.as_str().as_bytes());
    let place = |id: NodeId| xxh3_64_with_seed(&id.0.to_le_bytes(), seed);
    let first = predecessor.map_or(0, |id| place(id).wrapping_add(1));
    let distance = |id| place(id).wrapping_sub(first);
    let mine = distance(fleet.me());
    let ahead = fleet.roster.healthy_ids().filter(|&id| distance(id) < mine);
    let steps = (ahead.count() + 1).next_power_of_two().ilog2();
    step(fleet) * steps + step(fleet).mul_f64(rng.f64()) * u32::from(steps > 1)
}
