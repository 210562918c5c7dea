//! `convoke_core::sim`: chaos schedules.

use std::fmt::{Debug, Display};
use std::time::Duration;

use convoke_core::sim::Violation;
use convoke_core::sim::chaos::{Clock, Minimised, Outcome, Place, Schedule, Step};
use convoke_core::sim::report::Net;

use super::{has, is};

const _: fn(&Schedule) -> Option<Minimised> = convoke_core::sim::chaos::minimise;
const _: fn(&Schedule) -> Outcome = convoke_core::sim::chaos::run;

fn uses_minimised(value: Minimised)
where
    Minimised: Send + Sync + Clone + Debug,
{
    let _ = Minimised {
        schedule: is::<Schedule>(value.schedule),
        outcome: is::<Outcome>(value.outcome),
        runs: is::<usize>(value.runs),
    };
}

fn uses_clock(value: Clock)
where
    Clock: Send + Sync + Copy + Debug + Eq,
{
    let _ = Clock {
        ahead: is::<i64>(value.ahead),
        ppm: is::<i64>(value.ppm),
    };
}

fn uses_place(value: Place)
where
    Place: Send + Sync + Copy + Debug + Eq,
{
    match value {
        Place::Same => {}
        Place::New(a) => has::<u8>(a),
        Place::Of(a) => has::<usize>(a),
    }
}

fn uses_schedule(value: Schedule)
where
    Schedule: Send + Sync + Clone + Debug + PartialEq + Display,
{
    let _ = Schedule {
        seed: is::<u64>(value.seed),
        nodes: is::<usize>(value.nodes),
        forgets_after: is::<Duration>(value.forgets_after),
        steps: is::<Vec<(Duration, Step)>>(value.steps),
    };
    let _: fn(u64) -> Schedule = Schedule::draw;
}

fn uses_step(value: Step)
where
    Step: Send + Sync + Clone + Debug + PartialEq + Display,
{
    match value {
        Step::Crash(a) => has::<usize>(a),
        Step::Kill(a) => has::<usize>(a),
        Step::Shutdown(a) => has::<usize>(a),
        Step::Start {
            node,
            place,
            forgets,
            clock,
        } => has::<(usize, Place, bool, Option<Clock>)>((node, place, forgets, clock)),
        Step::Freeze(a) => has::<usize>(a),
        Step::Block(a) => has::<usize>(a),
        Step::Suspend(a) => has::<usize>(a),
        Step::Resume(a) => has::<usize>(a),
        Step::Slow(a, b) => has::<(usize, u32)>((a, b)),
        Step::Quicken => {}
        Step::Jump(a, b) => has::<(usize, Duration)>((a, b)),
        Step::Drift(a, b) => has::<(usize, i64)>((a, b)),
        Step::Join { node, by } => has::<(usize, usize)>((node, by)),
        Step::Leave(a) => has::<usize>(a),
        Step::ForceLeave { node, by } => has::<(usize, usize)>((node, by)),
        Step::Cut(a) => has::<Vec<Vec<usize>>>(a),
        Step::CutOneWay(a) => has::<Vec<Vec<usize>>>(a),
        Step::CutPair(a, b) => has::<(usize, usize)>((a, b)),
        Step::CutLink(a, b) => has::<(usize, usize)>((a, b)),
        Step::CutDatagrams(a, b) => has::<(usize, usize)>((a, b)),
        Step::Mend => {}
        Step::Loss(a) => has::<u8>(a),
        Step::HostLoss {
            node,
            sent,
            received,
        } => has::<(usize, u8, u8)>((node, sent, received)),
        Step::Repeat(a) => has::<u8>(a),
        Step::HoldUp(a) => has::<u8>(a),
        Step::Bandwidth(a) => has::<Option<u64>>(a),
        Step::HostBandwidth(a, b) => has::<(usize, Option<u64>)>((a, b)),
        Step::Backlog(a) => has::<u64>(a),
        Step::Socket(a) => has::<usize>(a),
        Step::Travel(a) => has::<Net>(a),
    }
}

fn uses_outcome(value: Outcome)
where
    Outcome: Send + Sync + Clone + Debug + Default,
{
    let _ = Outcome {
        trace: is::<u64>(value.trace),
        violations: is::<Vec<Violation>>(value.violations),
        story: is::<String>(value.story),
        converged_after: is::<Option<Duration>>(value.converged_after),
        lasted: is::<Duration>(value.lasted),
        applied: is::<usize>(value.applied),
    };
}
