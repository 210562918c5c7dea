//! Draws a history from a seed.
//!
//! Each round uses only a few kinds of fault, so that it can repeat them and pile them up (swarm testing, Groce
//! et al., ISSTA 2012). A fault is undone at a random later step, or by the round's repair.

use fastrand::Rng;

use super::history::Step::*;
use super::history::{Discovery, History, Machines, Rule, SPARES, Setup, Step, on};

/// Draws a fault of these machines, and the step that undoes it.
type Fault = fn(&mut Rng, Machines, &Setup) -> (Step, Option<Step>);

/// Ordinary faults, of which nearly every round has some.
const OUTAGES: &[Fault] = &[
    |_, it, _| (Stop(it), Some(Start(it))),
    |_, it, _| (Kill(it), Some(Start(it))),
    |_, it, _| (PowerOff(it), Some(Start(it))),
    |_, it, _| (Erase(it), Some(Start(it))),
    |_, it, _| (Cut(it), Some(Heal)),
];

const OTHERS: &[Fault] = &[
    |_, it, _| (Pause(it), Some(Resume(it))),
    |rng, it, _| (DamageLog(it, rng.usize(..100)), Some(Start(it))),
    |_, it, _| (DamageState(it), Some(Start(it))),
    |_, it, _| (Move(it), Some(Start(it))),
    |rng, it, _| {
        (
            pick(rng, [RunWithoutSeeds(it), RunWithOtherSecret(it)]),
            Some(Start(it)),
        )
    },
    |_, it, _| (FillDisk(it), Some(RepairDisk(it))),
    |rng, it, _| {
        (
            SlowDisk(it, pick(rng, [20, 700, 8000])),
            Some(RepairDisk(it)),
        )
    },
    |_, it, _| (Deafen(it), Some(Heal)),
    |_, it, _| (Mute(it), Some(Heal)),
    |_, it, _| (BlockRpc(it), Some(Heal)),
    |rng, it, _| (Narrow(it, pick(rng, [8_000, 32_000])), Some(Heal)),
    |rng, _, _| (Lose(rng.u8(1..30)), Some(Heal)),
    |rng, it, _| {
        (
            DelayDiscovery(it, pick(rng, [40, 3500, 4900, 11_000])),
            Some(RepairDiscovery),
        )
    },
    |_, it, _| (FailDiscovery(it), Some(RepairDiscovery)),
    |_, it, _| (EmptyDiscovery(it), Some(RepairDiscovery)),
    |_, it, _| (Unresolve(it), Some(RepairDiscovery)),
    |rng, it, setup| (Join(it, rng.usize(..setup.size())), None),
    |rng, it, setup| (Leave(it), Some(Join(it, rng.usize(..setup.size())))),
    |_, it, _| (Retire(it), None),
    |rng, _, setup| {
        (
            Start(on(setup.size()..=setup.size() + rng.usize(..SPARES))),
            None,
        )
    },
    |_, it, _| (Maintenance(it, true), Some(Maintenance(it, false))),
    |rng, it, _| (Serve(it, rng.bool()), Some(Serve(it, true))),
];

fn remove(rng: &mut Rng, machines: Machines, setup: &Setup) -> (Step, Option<Step>) {
    let others = on(0..setup.size()).without(machines);
    let by = rng.choice(others.iter().collect::<Vec<_>>()).unwrap_or(0);
    (
        Remove(machines, by),
        rng.bool().then_some(Join(machines, by)),
    )
}

/// A cluster without writers gets its keys only from this.
const WRITE: Fault = |_, it, _| (Write(it), None);

pub(super) fn history(seed: u64) -> History {
    let rng = &mut Rng::with_seed(seed);
    let setup = setup(rng);
    let mut steps = Vec::new();
    // A large cluster takes much CPU time for each round.
    let rounds = if setup.size() > 7 {
        1
    } else {
        pick(rng, [1, 1, 2, 2, 3])
    };
    for round in 0..rounds {
        // Without a first repair, the faults meet the cluster's first start.
        let is_first_start = round == 0 && chance(rng, 25);
        if !is_first_start {
            steps.extend([Repair, Wait(gap(rng, &setup))]);
        }
        draw_round(rng, &setup, is_first_start, &mut steps);
    }
    History { seed, setup, steps }
}

fn setup(rng: &mut Rng) -> Setup {
    let voters = pick(rng, [1, 2, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 7, 10, 13]);
    let some = rng.usize(1..=voters.min(3));
    let discovery = match rng.u8(..10) {
        0 | 1 => Discovery::Manual,
        2 | 3 => Discovery::Static(some),
        4..7 => Discovery::Static(voters),
        _ => Discovery::Dynamic,
    };
    let has_discovery = discovery != Discovery::Manual;
    let is_expected = match discovery {
        Discovery::Manual => false,
        Discovery::Static(_) => voters == 1 || chance(rng, 25),
        Discovery::Dynamic => chance(rng, 80) || voters == 1,
    };
    let expected = if chance(rng, 85) { voters } else { some };
    let rule = match rng.u8(..16) {
        0 => Rule::Always,
        1 => Rule::StaticOne,
        _ => Rule::Majority,
    };
    Setup {
        voters,
        workers: pick(rng, [0, 0, 0, 0, 1, 3]),
        app: rng.lowercase(),
        has_host_names: chance(rng, 35),
        discovery,
        expect: is_expected.then_some(expected as u32),
        has_founder: has_discovery && chance(rng, 15),
        closes_founding: has_discovery && chance(rng, 30),
        rule,
        autoclean_s: pick(rng, [20, 300, 300]),
        latency_ms: pick(rng, [0, 0, 5, 40]),
        has_writers: chance(rng, 70),
        has_candidates: rule == Rule::Majority && chance(rng, 60),
    }
}

fn draw_round(rng: &mut Rng, setup: &Setup, is_first_start: bool, steps: &mut Vec<Step>) {
    let mut faults = Vec::new();
    for (kinds, count) in [
        (OUTAGES, pick(rng, [0, 1, 1, 2, 3])),
        (OTHERS, pick(rng, [0, 1, 2, 2, 4])),
    ] {
        faults.extend((0..count).map(|_| kinds[rng.usize(..kinds.len())]));
    }
    if chance(rng, 25) {
        faults.push(remove);
    }
    if !setup.has_writers || faults.is_empty() {
        faults.push(WRITE);
    }
    let mut pending = Vec::new();
    if is_first_start {
        let early = on((0..setup.size()).filter(|_| chance(rng, 70)));
        pending.extend([Start(early), Start(on(0..setup.size()))]);
    }
    // A round stays with one group of machines to this degree, and is hasty to that one.
    let loyalty = pick(rng, [0, 0, 50, 100]);
    let haste = pick(rng, [0, 40, 90]);
    let mut victims = machines(rng, setup);
    for _ in 0..rng.usize(2..12) {
        if !pending.is_empty() && chance(rng, 40) {
            steps.push(pending.swap_remove(rng.usize(..pending.len())));
        } else {
            if !chance(rng, loyalty) {
                victims = machines(rng, setup);
            }
            let (fault, undo) = faults[rng.usize(..faults.len())](rng, victims, setup);
            // A hasty fault often meets a write in progress.
            if chance(rng, haste / 2) {
                steps.extend([Write(victims), Wait(moment(rng))]);
            }
            steps.push(fault);
            pending.extend(undo);
        }
        victims = Some(steps[steps.len() - 1].machines())
            .filter(|it| it.len() > 0)
            .unwrap_or(victims);
        let wait = if chance(rng, haste) {
            moment(rng)
        } else {
            gap(rng, setup)
        };
        steps.extend((wait > 0).then_some(Wait(wait)));
    }
    // Shows what the cluster can do while faults last: either the round's, or the absence of a minority.
    let majority = on(rng.choose_multiple(0..setup.voters, setup.voters / 2 + 1));
    let minority = on(0..setup.voters).without(majority);
    match rng.u8(..4) {
        0 => steps.push(Wait(31_000)),
        1 => steps.extend([
            Heal,
            RepairDisk(majority),
            Resume(majority),
            PowerOff(minority),
            Start(majority),
            Wait(31_000),
        ]),
        _ => {}
    }
}

fn machines(rng: &mut Rng, setup: &Setup) -> Machines {
    let size = setup.size();
    let count = match (rng.u8(..20), setup.discovery) {
        (0, _) => size,
        (1..5, Discovery::Static(seeds)) if seeds < size => return on(0..seeds),
        (5 | 6, _) => rng.usize(1..=size),
        (7..13, _) if size > 3 => rng.usize(2..=size / 2),
        _ => 1,
    };
    on(rng.choose_multiple(0..size, count))
}

/// A time within which one step can still overtake the effects of another.
fn moment(rng: &mut Rng) -> u64 {
    let longest = pick(rng, [0, 5, 50, 50, 500, 3000]);
    rng.u64(..=longest)
}

/// A time near one of the protocol's limits.
fn gap(rng: &mut Rng, setup: &Setup) -> u64 {
    let limit = match rng.u8(..100) {
        0..20 => return moment(rng),
        20..55 => 3,
        55..85 => 12,
        85..96 => 30,
        96..99 => 60,
        _ => setup.autoclean_s * 5 / 4,
    };
    rng.u64(limit * 800..limit * 1200)
}

fn pick<T, const N: usize>(rng: &mut Rng, choices: [T; N]) -> T {
    rng.choice(choices).unwrap()
}

fn chance(rng: &mut Rng, percent: u8) -> bool {
    rng.u8(..100) < percent
}
