//! Shortens a history for as long as it still fails.

use super::history::{History, Setup, on};

pub(super) fn shorten(
    mut history: History,
    tries_max: u64,
    mut fails: impl FnMut(&History) -> bool,
) -> History {
    let mut tries = 0;
    let mut accept = |history: &mut History, simpler: History| {
        let is_worth_trying = simpler != *history && tries < tries_max;
        tries += u64::from(is_worth_trying);
        let is_accepted = is_worth_trying && fails(&simpler);
        if is_accepted {
            *history = simpler;
        }
        is_accepted
    };
    loop {
        let before = history.clone();
        // Long runs of steps go first, from the end, because all that follows a failure is of no use.
        let mut length = history.steps.len().next_power_of_two() / 2;
        while length > 0 {
            for start in (0..history.steps.len()).step_by(length).rev() {
                let mut simpler = history.clone();
                simpler
                    .steps
                    .drain(start..history.steps.len().min(start + length));
                accept(&mut history, simpler);
            }
            length /= 2;
        }
        for simplify in SIMPLER_SETUPS {
            let mut simpler = history.clone();
            simplify(&mut simpler.setup);
            accept(&mut history, simpler);
        }
        for at in 0..history.steps.len() {
            for n in history.steps[at].machines().iter() {
                let mut simpler = history.clone();
                let machines = simpler.steps[at].machines_mut().unwrap();
                if machines.len() > 1 {
                    *machines = machines.without(on([n]));
                    accept(&mut history, simpler);
                }
            }
        }
        if history == before {
            return history;
        }
    }
}

const SIMPLER_SETUPS: [fn(&mut Setup); 7] = [
    |it| it.workers = 0,
    |it| it.has_candidates = false,
    |it| it.has_writers = false,
    |it| it.has_host_names = false,
    |it| it.has_founder = false,
    |it| it.closes_founding = false,
    |it| it.latency_ms = 0,
];

#[test]
fn only_the_steps_and_machines_of_the_failure_remain() {
    use super::history::Step::{Cut, Kill};

    let mut history = super::draw::history(1);
    history.steps.insert(0, Cut(on([20, 21, 22])));
    history.steps.push(Kill(on([23])));
    let fails = |history: &History| {
        let mut steps = history.steps.iter();
        steps.any(|it| it.machines().has(21)) && steps.any(|it| *it == Kill(on([23])))
    };
    let short = shorten(history, 1000, fails);
    assert_eq!(short.steps, [Cut(on([21])), Kill(on([23]))]);
    assert!(!short.setup.has_writers);
}
