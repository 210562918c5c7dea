//! A few nodes have degraded links (Rapid §7). No other node should be declared failed.

use std::time::Duration;

use super::super::protocol::Protocol;
use super::super::report::Cut;
use super::super::world::World;
use super::stage::Stage;

const LENGTH: Duration = Duration::from_secs(120);
const RECOVERY: Duration = Duration::from_secs(60);
/// The default fraction of nodes affected.
const SHARE: f64 = 0.01;
/// The packet loss on the links of the affected nodes.
const LOST: f64 = 0.8;
/// The length of the alternating periods with and without inbound loss.
const FLIP_FLOP: Duration = Duration::from_secs(20);
/// The length of the alternating periods in which a flapping node is disconnected and connected.
const FLAP: Duration = Duration::from_secs(5);

/// The affected nodes lose 80% of their packets or, with [`Cut::OneWay`], receive nothing in
/// alternate periods of 20 s.
pub(super) fn asymmetric<P: Protocol>(stage: &mut Stage<'_, P>) {
    let hit = begin(stage);
    if stage.params.cut == Some(Cut::OneWay) {
        alternate(stage, &hit, FLIP_FLOP, true);
    } else {
        let lossy = hit.iter().map(|&host| (host, LOST, LOST)).collect();
        stage.world.network.host_loss = lossy;
        stage.pass(stage.params.duration.unwrap_or(LENGTH));
        stage.world.network.host_loss.clear();
    }
    end(stage);
}

/// One node, or a fraction of them, is disconnected in alternate periods of 5 s.
pub(super) fn flapping<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.params.share.get_or_insert(0.0);
    let hit = begin(stage);
    let one_way = stage.params.cut == Some(Cut::OneWay);
    alternate(stage, &hit, FLAP, one_way);
    end(stage);
}

fn begin<P: Protocol>(stage: &mut Stage<'_, P>) -> Vec<usize> {
    let time = stage.params.duration.unwrap_or(LENGTH);
    stage.plan(time + Duration::from_secs(40));
    stage.settle();
    stage.measure();
    let share = stage.params.share.unwrap_or(SHARE);
    let count = (stage.nodes as f64 * share).round() as usize;
    let hit = stage.draw(count.clamp(1, stage.nodes - 1));
    stage.world.ledger.unwell = hit.iter().copied().collect();
    stage.mark(match hit.len() {
        1 => "one node has degraded links".to_owned(),
        count => format!("{count} nodes have degraded links"),
    });
    hit
}

fn alternate<P: Protocol>(stage: &mut Stage<'_, P>, hit: &[usize], turn: Duration, one_way: bool) {
    let end = stage.world.now + stage.params.duration.unwrap_or(LENGTH);
    stage.world.ledger.counts_inbound_loss = one_way;
    let others: Vec<_> = (0..stage.nodes).filter(|n| !hit.contains(n)).collect();
    let groups = [hit.to_vec(), others];
    loop {
        // Drop the packets to the affected nodes, or those in both directions.
        let network = &mut stage.world.network;
        if one_way {
            network.cut_into_one_way(&groups);
        } else {
            network.cut_into(&groups);
        }
        stage.pass(turn);
        stage.world.network.mend();
        // End right after a faulty period, because the healing time is measured from here.
        if stage.world.now + turn >= end {
            break;
        }
        stage.pass(turn);
    }
}

fn end<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.stop_measuring();
    stage.mark("links restored");
    let healed = stage.time(RECOVERY, World::is_converged);
    stage.run.healed.extend(healed);
    stage.conclude(&stage.world.running(), healed.is_some());
}
