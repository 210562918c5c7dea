//! The order in which candidates claim a free lease.
//!
//! The members are ordered on a ring by a hash that is seeded with the election's name. Turns follow
//! the ring, starting after the last holder, which therefore comes last. Candidates do not know of
//! each other, so every member has a place on the ring.

use std::time::Duration;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::ElectionName;
use crate::model::name::NodeId;
use crate::voting::fleet::Fleet;

/// A step is the time that other candidates need to learn of a claim: the gossip interval divided by
/// this, or 10 ms on a LAN.
const STEPS_PER_GOSSIP_INTERVAL: u32 = 20;

pub(super) fn step(fleet: Fleet<'_>) -> Duration {
    fleet.config.gossip_interval / STEPS_PER_GOSSIP_INTERVAL
}

/// How long this node waits for the members ahead of it. Each step admits twice as many members as the
/// step before, so few claims collide even if all members campaign. Within a step, the order is random.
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
