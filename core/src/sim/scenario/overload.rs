//! All nodes share a CPU budget, and CPU or bandwidth runs short for a while.
//!
//! Idle load takes about a quarter of the budget, as it does with 1,000 processes on two cores. Any
//! reaction to the shortage that costs four times the idle load can therefore keep the fleet saturated
//! for good.

use std::time::Duration;

use super::super::cpu::Machine;
use super::super::protocol::Protocol;
use super::super::report::Resource;
use super::super::world::World;
use super::stage::Stage;

const LENGTH: Duration = Duration::from_secs(60);
const RECOVERY_MAX: Duration = Duration::from_secs(300);
/// The period over which traffic is compared with idle traffic.
const WINDOW: Duration = Duration::from_secs(10);
/// Traffic up to this multiple of the idle traffic counts as idle.
const IDLE_MARGIN: f64 = 1.5;

/// CPU time per packet and handshake at each end, among [`REFERENCE_NODES`] processes on two cores.
/// With fewer nodes these times are scaled up, so that the budget per node stays the same.
const PACKET: Duration = Duration::from_micros(200);
const HANDSHAKE: Duration = Duration::from_micros(2500);
const REFERENCE_NODES: f64 = 1000.0;
/// The share of the CPU budget that is left during starvation. Idle load needs more.
const CPU_SHARE: f64 = 0.2;
/// Bandwidth of each host during starvation, in bytes per second. Idle load needs more.
const BANDWIDTH: u64 = 100;
const QUEUE_BYTES: u64 = 3000;

pub(super) fn play<P: Protocol>(stage: &mut Stage<'_, P>, starved: Resource) {
    let time = stage.params.duration.unwrap_or(LENGTH);
    stage.plan(time + Duration::from_secs(100));
    stage.settle();
    stage.world.machine = shared_cpu(stage.nodes, 1.0);
    stage.measure();
    let idle = messages_in_window(stage);

    let queue_bytes = stage.world.network.backlog_bytes_max;
    match starved {
        Resource::Cpu => stage.world.machine = shared_cpu(stage.nodes, CPU_SHARE),
        Resource::Bandwidth => stage.world.set_bandwidth(Some(BANDWIDTH), QUEUE_BYTES),
    }
    stage.mark("starvation");
    stage.pass(time);
    stage.world.machine = shared_cpu(stage.nodes, 1.0);
    stage.world.set_bandwidth(None, queue_bytes);
    stage.mark("capacity restored");

    let recovered = recover(stage, idle);
    stage.stop_measuring();
    stage.run.healed.extend(recovered);
    if recovered.is_none() {
        stage.give_up(RECOVERY_MAX);
    }
    stage.conclude(&stage.world.running(), recovered.is_some());
}

/// The time until the first window that has idle traffic and in which `is_ready` holds at both the
/// start and the end.
fn recover<P: Protocol>(stage: &mut Stage<'_, P>, idle: f64) -> Option<Duration> {
    let restored = stage.world.now;
    loop {
        let left = RECOVERY_MAX.checked_sub(stage.world.now.since(restored))?;
        stage.until(left, World::is_converged)?;
        let (began, was_ready) = (stage.world.now, is_ready(&mut stage.world));
        let is_idle = messages_in_window(stage) <= idle * IDLE_MARGIN;
        if was_ready && is_idle && is_ready(&mut stage.world) {
            return Some(began.since(restored));
        }
    }
}

/// Whether all views agree, and every engine has quorum.
fn is_ready<P: Protocol>(world: &mut World<P>) -> bool {
    let processes = world.nodes.iter_mut().flat_map(|node| &mut node.process);
    let mut engines = processes.filter_map(|process| process.engine.as_engine());
    engines.all(|engine| engine.has_quorum()) && world.is_converged()
}

fn messages_in_window<P: Protocol>(stage: &mut Stage<'_, P>) -> f64 {
    let (before, _) = stage.sent();
    stage.pass(WINDOW);
    (stage.sent().0 - before) as f64
}

fn shared_cpu(nodes: usize, share: f64) -> Machine {
    let scale = REFERENCE_NODES / nodes as f64 / share;
    Machine {
        packet: PACKET.mul_f64(scale),
        handshake: HANDSHAKE.mul_f64(scale),
        ..Machine::CROWDED
    }
}
