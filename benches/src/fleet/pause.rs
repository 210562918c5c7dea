//! Both sides of a suspicion timeout: how soon a frozen agent is known to all, and how long a pause it survives.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::agents::Agents;
use crate::harness::namespace::submit;
use crate::harness::record::Record;
use crate::harness::report::Run;

const LONGEST: &str = "Pause: longest survived";
/// Freezes that last until all agents know.
const FREEZES: usize = 11;
/// A pause counts as survived if this many agents in a row survive it.
const SURVIVORS: usize = 8;
/// The resolution of the search.
const STEP: Duration = Duration::from_millis(100);
/// The least time after a pause in which a verdict still counts.
const AFTERMATH: Duration = Duration::from_secs(2);

pub(super) fn measure(agents: &mut Agents) -> anyhow::Result<()> {
    // The agents take turns, because a detector may treat one that has just failed differently.
    let mut victims = agents
        .numbers()
        .split_off(agents.permanent())
        .into_iter()
        .rev()
        .cycle();
    let mut victim = || {
        victims
            .next()
            .expect("a fleet has more than its permanent agents")
    };
    let (mut earliest, mut known) = (Duration::MAX, Vec::new());
    for _ in 0..FREEZES {
        let (number, began) = (victim(), Instant::now());
        agents.freeze(number)?;
        agents.wait_for_verdict(number);
        earliest = earliest.min(began.elapsed());
        agents.wait_until_gone(number);
        known.push(began.elapsed().as_secs_f64());
        agents.replace(number)?;
        rest();
    }
    submit(Record::new("Pause: a freeze is known to all", "s", known));
    let longest = search(earliest, |pause| survives(agents, victim(), pause))?;
    submit(Record::new(LONGEST, "s", [longest.as_secs_f64()]));
    Ok(())
}

/// The `tolerate_pause` with which Convoke survives the same pause as Serf, given their runs with defaults.
pub(super) fn equal_tolerance(convoke: &Run, serf: &Run) -> Option<Duration> {
    let longest = |run: &Run| Some(run.record(LONGEST)?.samples.median());
    let default = convoke_core::Config::lan().tolerate_pause().as_secs_f64();
    let seconds = default + longest(serf)? - longest(convoke)?;
    Some(STEP * ((seconds / STEP.as_secs_f64()).round() as u32).max(1))
}

fn survives(agents: &mut Agents, number: usize, pause: Duration) -> anyhow::Result<bool> {
    agents.freeze(number)?;
    sleep(pause);
    agents.resume(number)?;
    rest();
    let has_failed = agents.has_verdict(number);
    agents.converge();
    Ok(!has_failed)
}

/// Waits for late verdicts, and for a random point of the probe schedule.
fn rest() {
    sleep(AFTERMATH + Duration::from_millis(fastrand::u64(..1000)));
}

/// Shortens the pause from `too_long` until it is survived.
fn search(
    too_long: Duration,
    mut survives: impl FnMut(Duration) -> anyhow::Result<bool>,
) -> anyhow::Result<Duration> {
    let (mut pause, mut survivors) = (STEP * too_long.div_duration_f64(STEP) as u32, 0);
    while survivors < SURVIVORS && !pause.is_zero() {
        if survives(pause)? {
            survivors += 1;
        } else {
            (pause, survivors) = (pause - STEP, 0);
        }
    }
    Ok(pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_that_only_some_agents_survive_is_too_long() {
        let ms = Duration::from_millis;
        let mut limits = [4400, 3450, 3900].into_iter().cycle();
        let found = search(ms(4030), |pause| Ok(pause <= ms(limits.next().unwrap())));
        assert_eq!(found.unwrap(), ms(3400));
        assert_eq!(search(ms(4030), |_| Ok(false)).unwrap(), Duration::ZERO);
    }

    #[test]
    fn the_setting_rises_by_the_measured_difference() {
        let [convoke, serf] = [3.4, 9.3].map(|seconds| {
            let mut run = Run::new("");
            run.add(Record::new(LONGEST, "s", [seconds]));
            run
        });
        assert_eq!(
            equal_tolerance(&convoke, &serf),
            Some(Duration::from_millis(8900))
        );
        assert_eq!(equal_tolerance(&convoke, &Run::new("")), None);
    }
}
