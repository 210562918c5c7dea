//! One member leaves gracefully.

use std::time::Duration;

use super::super::protocol::{Health, Protocol};
use super::stage::Stage;

/// Time before the leave, in which the nodes already meet the packet loss.
const LEAD_IN: Duration = Duration::from_secs(10);
/// Traffic counts for at least this long, because gossip goes on after all nodes know.
const WINDOW: Duration = Duration::from_secs(10);
const LIMIT: Duration = Duration::from_secs(60);

/// Idle traffic is not subtracted: under loss, it varies by more than a leave costs.
pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    stage.plan(Duration::from_secs(40));
    stage.settle();
    stage.pass(LEAD_IN);
    stage.measure();
    let leaver = stage.draw(1)[0];
    let others: Vec<_> = (0..stage.nodes).filter(|&n| n != leaver).collect();
    stage.mark("leave");
    let now = stage.world.now;
    stage.world.ledger.watch(leaver, Health::Left, now);
    stage.world.tell(leaver, Protocol::leave);
    stage.await_watches(&others, LIMIT);
    let took = stage.world.now - now;
    stage.pass(WINDOW.saturating_sub(took));
    stage.stop_measuring();
    stage.conclude(&others, true);
}
