//! The chaos campaign: runs thousands of random fault schedules in the simulator.

use std::collections::BTreeMap;
use std::io::Write;
use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser};
use convoke_core::sim::chaos::quorum::{self, Report, Rule};
use convoke_core::sim::chaos::{Outcome, Schedule, minimise, run};

/// Maximum number of failing seeds whose schedules are reduced.
const MINIMISED_MAX: usize = 3;
/// The interval between progress reports.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

/// Runs random fault schedules on simulated clusters: crashes, restarts, pauses, partitions, packet
/// loss, joins, leaves and removals. Checks invariants after every step, and convergence at the
/// end. Each seed also runs the quorum and election trials. Exits with status 1 on a violation.
#[derive(Parser)]
#[command(name = "tests/chaos", allow_negative_numbers = true)]
struct Arguments {
    /// Number of seeds to run
    #[arg(long, value_name = "N", default_value_t = 300, value_parser = count)]
    seeds: u64,
    /// The first seed
    #[arg(long, value_name = "S", default_value_t = 0, value_parser = seed)]
    first_seed: u64,
    /// Number of seeds to run in parallel [default: one for each core]
    #[arg(long, value_name = "J", value_parser = jobs)]
    jobs: Option<usize>,
    /// Run one seed and print its steps; on a violation, also print a reduced schedule
    #[arg(long, value_name = "SEED", value_parser = seed, conflicts_with_all = ["seeds", "first_seed", "jobs"])]
    replay: Option<u64>,
}

fn count(text: &str) -> Result<u64, String> {
    let number = text.parse().ok().filter(|count| *count > 0);
    number.ok_or_else(|| "expected a number of seeds, at least 1".into())
}

fn seed(text: &str) -> Result<u64, String> {
    let number = text.parse().ok();
    number.ok_or_else(|| format!("expected a seed, a number from 0 to {}", u64::MAX))
}

fn jobs(text: &str) -> Result<usize, String> {
    const JOBS_MAX: usize = 1024;
    let number = text
        .parse()
        .ok()
        .filter(|jobs| (1..=JOBS_MAX).contains(jobs));
    number.ok_or_else(|| format!("expected a number of parallel jobs, from 1 to {JOBS_MAX}"))
}

impl Arguments {
    /// Parses the command line, and exits if the range of seeds overflows.
    fn read() -> Self {
        let arguments = Self::parse();
        let last = arguments.first_seed.checked_add(arguments.seeds - 1);
        if last.is_none() {
            let words = format!(
                "--first-seed: {} seeds from there go beyond {}",
                arguments.seeds,
                u64::MAX
            );
            Self::command()
                .error(ErrorKind::ValueValidation, words)
                .exit();
        }
        arguments
    }
}

fn main() -> ExitCode {
    let arguments = Arguments::read();
    let mut out = std::io::stdout().lock();
    // A closed stdout must not cause a panic.
    let passed = match arguments.replay {
        Some(seed) => replay(seed, &mut out),
        None => Campaign::run(&arguments).report(&arguments, &mut out),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn replay(seed: u64, out: &mut impl Write) -> std::io::Result<bool> {
    let schedule = Schedule::draw(seed);
    writeln!(out, "{schedule}")?;
    let outcome = run(&schedule);
    writeln!(out, "{}\n", outcome.story)?;
    let steps = schedule.steps.len();
    let convergence = match outcome.converged_after {
        Some(time) => format!("converged {time:?} after the last fault"),
        None => "not converged after the last fault".to_owned(),
    };
    writeln!(
        out,
        "{} of {steps} steps applied; {:?} of virtual time; {convergence}; trace {:016x}",
        outcome.applied, outcome.lasted, outcome.trace
    )?;
    let mut passed = true;
    for (name, report) in quorum_trials(seed) {
        let result = report.violation.as_deref().unwrap_or("passed");
        writeln!(out, "\nquorum trial with {name}:\n{}{result}", report.log)?;
        passed &= report.violation.is_none();
    }
    if outcome.violations.is_empty() {
        if passed {
            writeln!(out, "no invariant was violated")?;
        }
        return Ok(passed);
    }
    tell_smallest(&schedule, out)?;
    Ok(false)
}

fn quorum_trials(seed: u64) -> [(&'static str, Report); 6] {
    let run = |trial: fn(u64, Rule) -> Report| {
        std::panic::catch_unwind(|| trial(seed, Rule::Voting)).unwrap_or_else(|_| {
            let mut report = Report::default();
            report.violation = Some("panicked".into());
            report
        })
    };
    [
        ("partitions", run(quorum::partitions)),
        (
            "a static quorum",
            run(|seed, _| quorum::static_partitions(seed)),
        ),
        ("replacements", run(quorum::replacements)),
        ("operations", run(quorum::operations)),
        ("formation", run(|seed, _| quorum::formation(seed, None))),
        ("elections", run(|seed, _| quorum::elections(seed, None))),
    ]
}

fn tell_smallest(schedule: &Schedule, out: &mut impl Write) -> std::io::Result<()> {
    let seed = schedule.seed;
    let Some(smallest) = minimise(schedule) else {
        return writeln!(
            out,
            "seed {seed}: no invariant was violated when it ran again"
        );
    };
    writeln!(out, "\nseed {seed}, minimized in {} runs:", smallest.runs)?;
    write!(out, "{}", smallest.schedule)?;
    for violation in &smallest.outcome.violations {
        writeln!(out, "violates {violation}")?;
    }
    writeln!(out, "{}", smallest.outcome.story)?;
    writeln!(out, "replay it: tests/chaos --replay {seed}")
}

/// The combined results of all seeds.
#[derive(Default)]
struct Campaign {
    seeds: u64,
    virtual_time: Duration,
    /// A hash of all traces that does not depend on the order in which the seeds finish.
    trace: u64,
    converged_after: Vec<Duration>,
    broken: BTreeMap<u64, Outcome>,
    /// Seeds that failed a quorum trial, with the violation.
    quorum_broken: BTreeMap<u64, String>,
    /// The longest time for which two sides both had quorum.
    overlap: Duration,
    took: Duration,
}

impl Campaign {
    fn run(arguments: &Arguments) -> Self {
        let began = Instant::now();
        let cores = thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let jobs = arguments.jobs.unwrap_or(cores);
        let (first, count) = (arguments.first_seed, arguments.seeds);
        // Panics are caught and reported with their seed, so the default message is silenced.
        std::panic::set_hook(Box::new(|_| {}));
        let mut campaign = Self::default();
        let next = AtomicU64::new(0);
        thread::scope(|scope| {
            let (sender, outcomes) = mpsc::sync_channel(jobs * 4);
            for _ in 0..jobs {
                let (sender, next) = (sender.clone(), &next);
                scope.spawn(move || {
                    loop {
                        let nth = next.fetch_add(1, Ordering::Relaxed);
                        if nth >= count {
                            break;
                        }
                        let seed = first + nth;
                        if sender
                            .send((seed, run(&Schedule::draw(seed)), quorum_trials(seed)))
                            .is_err()
                        {
                            break;
                        }
                    }
                });
            }
            drop(sender);
            let mut told = began;
            for (seed, outcome, trials) in outcomes {
                for (_, report) in trials {
                    campaign.overlap = campaign.overlap.max(report.overlap);
                    if let Some(violation) = report.violation {
                        let _ = writeln!(std::io::stderr(), "seed {seed} violates: {violation}");
                        campaign.quorum_broken.insert(seed, violation);
                    }
                }
                campaign.note(seed, outcome);
                if told.elapsed() >= PROGRESS_EVERY {
                    told = Instant::now();
                    campaign.tell_progress(count, began.elapsed());
                }
            }
        });
        campaign.took = began.elapsed();
        campaign
    }

    fn note(&mut self, seed: u64, outcome: Outcome) {
        self.seeds += 1;
        self.virtual_time += outcome.lasted;
        let place = u32::try_from(seed % 64).unwrap_or_default();
        self.trace = self.trace.wrapping_add(outcome.trace.rotate_left(place));
        self.converged_after.extend(outcome.converged_after);
        if let Some(violation) = outcome.violations.first() {
            let _ = writeln!(std::io::stderr(), "seed {seed} violates {violation}");
            self.broken.insert(seed, outcome);
        }
    }

    fn failed_seeds(&self) -> usize {
        let only_quorum = self
            .quorum_broken
            .keys()
            .filter(|seed| !self.broken.contains_key(seed));
        self.broken.len() + only_quorum.count()
    }

    fn tell_progress(&self, count: u64, so_far: Duration) {
        let (done, broken) = (self.seeds, self.failed_seeds());
        let left = so_far.mul_f64((count - done) as f64 / done.max(1) as f64);
        let _ = writeln!(
            std::io::stderr(),
            "{done} of {count} seeds, {broken} with violations, {} s left",
            left.as_secs()
        );
    }

    /// Prints the results, and returns whether all seeds passed.
    fn report(mut self, arguments: &Arguments, out: &mut impl Write) -> std::io::Result<bool> {
        for seed in self.broken.keys().take(MINIMISED_MAX) {
            tell_smallest(&Schedule::draw(*seed), out)?;
        }
        if !self.broken.is_empty() {
            writeln!(out)?;
        }
        self.converged_after.sort_unstable();
        let quantile = |share: f64| {
            let most = self.converged_after.len().saturating_sub(1);
            let at = (most as f64 * share) as usize;
            self.converged_after.get(at).copied().unwrap_or_default()
        };
        writeln!(
            out,
            "{} seeds ({} to {}), {} with violations",
            self.seeds,
            arguments.first_seed,
            arguments.first_seed + (arguments.seeds - 1),
            self.failed_seeds()
        )?;
        writeln!(out, "longest quorum overlap: {:.1?}", self.overlap)?;
        for (seed, violation) in &self.quorum_broken {
            writeln!(out, "  {violation}: tests/chaos --replay {seed}")?;
        }
        for (seed, outcome) in &self.broken {
            writeln!(
                out,
                "  {:?}: tests/chaos --replay {seed}",
                outcome.violations[0].invariant
            )?;
        }
        writeln!(
            out,
            "convergence after the last fault: {:.2?} (median), {:.2?} (P99), {:.2?} (max)",
            quantile(0.5),
            quantile(0.99),
            quantile(1.0)
        )?;
        writeln!(
            out,
            "{:.1} hours of virtual time in {:.1} s; trace {:016x}",
            self.virtual_time.as_secs_f64() / 3600.0,
            self.took.as_secs_f64(),
            self.trace
        )?;
        Ok(self.failed_seeds() == 0)
    }
}
