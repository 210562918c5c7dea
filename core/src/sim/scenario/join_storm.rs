//! Many nodes join one seed at the same time. The seed is alone or in a settled cluster.

use std::time::Duration;

use super::super::protocol::Protocol;
use super::super::world::World;
use super::stage::Stage;

const LIMIT: Duration = Duration::from_secs(120);
/// The bin width of the traffic series. A small cluster converges within a few bins.
const BIN: Duration = Duration::from_millis(1);

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.plan(Duration::from_secs(10));
    let nodes = stage.nodes;
    let share = stage.params.share.unwrap_or(1.0);
    let joiners = (nodes as f64 * share).round().max(1.0) as usize;
    let there = nodes.saturating_sub(joiners);
    if there > 0 {
        stage.settle_first(there);
    }
    stage.world.add_many(nodes - there);
    stage.pass(Duration::from_secs(1));
    stage.bin = BIN;
    stage.measure();
    stage.mark("join");
    for joiner in there.max(1)..nodes {
        stage.world.send_join(joiner, 0);
    }
    let took = stage.time(LIMIT, World::is_converged);
    stage.run.known_by_all.extend(took);
    stage.stop_measuring();
    stage.pass(Duration::from_secs(5));
    stage.conclude(&stage.world.running(), took.is_some());
}
