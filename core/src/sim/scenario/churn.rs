//! Members continually crash, leave and return, and new nodes join.

use std::collections::VecDeque;
use std::time::Duration;

use super::super::protocol::Protocol;
use super::super::world::World;
use super::stage::Stage;
use crate::model::time::Instant;

const LENGTH: Duration = Duration::from_secs(60);
const RECOVERY: Duration = Duration::from_secs(60);
/// The default number of changes per minute, as a fraction of the cluster size.
const SHARE: f64 = 0.2;
/// How long a stopped node stays down.
const AWAY: Duration = Duration::from_secs(8);
/// The time from the start of a graceful shutdown until the process ends.
const SHUTDOWN_TIME: Duration = Duration::from_secs(1);

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>) {
    let time = stage.params.duration.unwrap_or(LENGTH);
    stage.plan(time + Duration::from_secs(40));
    stage.settle();
    stage.measure();
    stage.mark("churn");
    let happenings = (stage.nodes as f64 * stage.params.share.unwrap_or(SHARE)).max(1.0);
    let pause = LENGTH.div_f64(happenings);
    let end = stage.world.now + time;
    let mut next = stage.world.now;
    let mut gone = Gone::default();
    while next < end {
        gone.pass_until(stage, next);
        gone.come_back(stage, false);
        gone.happen(stage);
        next += pause.mul_f64(0.5 + stage.rng.f64());
    }
    gone.pass_until(stage, end + SHUTDOWN_TIME);
    gone.come_back(stage, true);
    stage.stop_measuring();
    stage.mark("calm");
    let whole = stage.time(RECOVERY, World::is_converged);
    stage.run.healed.extend(whole);
    stage.conclude(&stage.world.running(), whole.is_some());
}

/// The nodes that are stopped or shutting down, with the time at which that phase ends.
#[derive(Default)]
struct Gone {
    /// The nodes that are shutting down, earliest end first.
    leaving: VecDeque<(Instant, usize)>,
    away: Vec<(Instant, usize)>,
}

impl Gone {
    /// Causes a crash, a graceful shutdown or a new node's join, with equal probability.
    fn happen<P: Protocol>(&mut self, stage: &mut Stage<'_, P>) {
        let now = stage.world.now;
        let mut running = stage.world.running();
        running.retain(|number| self.leaving.iter().all(|(_, leaver)| leaver != number));
        let number = running[stage.rng.usize(..running.len())];
        match stage.rng.u32(..3) {
            0 if running.len() > 2 => {
                stage.world.crash(number);
                self.away.push((now + AWAY, number));
            }
            1 if running.len() > 2 => {
                stage.world.tell(number, Protocol::shut_down);
                self.leaving.push_back((now + SHUTDOWN_TIME, number));
            }
            _ => {
                let joiner = stage.world.add();
                stage.world.send_join(joiner, number);
            }
        }
    }

    /// Advances time to `until`, and stops each process whose shutdown ends by then.
    fn pass_until<P: Protocol>(&mut self, stage: &mut Stage<'_, P>, until: Instant) {
        while let Some((end, number)) = self.leaving.pop_front() {
            if end > until {
                self.leaving.push_front((end, number));
                break;
            }
            stage.pass(end.since(stage.world.now));
            stage.world.crash(number);
            self.away.push((end + AWAY, number));
        }
        stage.pass(until.since(stage.world.now));
    }

    /// Restarts the nodes whose downtime is over, or `all` stopped nodes.
    fn come_back<P: Protocol>(&mut self, stage: &mut Stage<'_, P>, all: bool) {
        let now = stage.world.now;
        let due: Vec<_> = self
            .away
            .extract_if(.., |(at, _)| all || *at <= now)
            .map(|(_, number)| number)
            .collect();
        for number in due {
            super::restart_all::restart(stage, number);
        }
    }
}
