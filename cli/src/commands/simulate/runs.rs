//! Runs the seeds in parallel, and delivers the results in the order of their plans and seeds.

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Scope, ScopedJoinHandle};

use anyhow::{Context as _, anyhow};
use convoke_core::sim::report::{Outcome, Progress};

use super::plan::Plan;
use super::progress::Bar;
use super::stop::Stop;

/// Results per thread that may be buffered while an earlier seed is still running.
const WAITING_PER_THREAD_MAX: u64 = 16;

/// The function that simulates one seed.
pub(super) type Runner<'a> = &'a (dyn Fn(&Plan, u64, &mut dyn FnMut(Progress)) -> Outcome + Sync);

/// A run's index, with its result or its panic message.
type Ended = (u64, Result<Outcome, String>);

/// A plan, and the most runs that may be in progress when one of its own begins.
pub(super) type Batch<'a> = (&'a Plan, usize);

/// Runs all seeds of these plans, which have equally many, and passes each run to `each` with the index of
/// its plan. Only the first run keeps its plot data. After a stop, `each` gets only the runs that precede
/// the first unfinished run.
///
/// # Errors
/// If the simulator panics, or a thread cannot be started.
pub(super) fn all(
    batches: &[Batch<'_>],
    runner: Runner<'_>,
    bar: &Bar,
    stop: &Stop,
    each: &mut dyn FnMut(usize, Outcome),
) -> anyhow::Result<()> {
    thread::scope(|scope| {
        let (sender, ended) = channel();
        let workers = Workers {
            batches,
            runner,
            bar,
            stop,
            sender,
        };
        workers.work(scope, &ended, each)
    })
}

/// Starts one thread per seed, and collects the results.
struct Workers<'a> {
    batches: &'a [Batch<'a>],
    runner: Runner<'a>,
    bar: &'a Bar,
    stop: &'a Stop,
    sender: Sender<Ended>,
}

impl<'a> Workers<'a> {
    fn work<'scope>(
        &self,
        scope: &'scope Scope<'scope, 'a>,
        ended: &Receiver<Ended>,
        each: &mut dyn FnMut(usize, Outcome),
    ) -> anyhow::Result<()> {
        // The numbers of runs that have started, and have been delivered.
        let (mut begun, mut handed) = (0, 0);
        let (mut working, mut waiting) = (BTreeMap::new(), BTreeMap::new());
        let runs = self.batches.iter().map(|(plan, _)| plan.seeds).sum();
        let threads = |index| self.batches[self.locate(index).0].1;
        while handed < runs {
            let ahead = handed + WAITING_PER_THREAD_MAX * threads(handed) as u64;
            let stopped = self.stop.is_asked();
            if stopped && working.is_empty() {
                break;
            }
            while !stopped && begun < ahead.min(runs) && working.len() < threads(begun) {
                working.insert(begun, self.begin(scope, begun)?);
                begun += 1;
            }
            let (index, run) = ended
                .recv()
                .context("the simulation threads exited unexpectedly")?;
            // glibc keeps what a thread has freed for that thread, until it exits.
            if let Some(thread) = working.remove(&index) {
                let _ = thread.join();
            }
            match run {
                Ok(run) => drop(waiting.insert(index, run)),
                Err(_) if self.stop.is_asked() => {}
                Err(words) => return Err(self.panicked(index, &words)),
            }
            while let Some(run) = waiting.remove(&handed) {
                each(self.locate(handed).0, run);
                handed += 1;
            }
        }
        Ok(())
    }

    /// The index of a run's plan, and its seed.
    fn locate(&self, index: u64) -> (usize, u64) {
        let Plan {
            seeds, first_seed, ..
        } = self.batches[0].0;
        ((index / seeds) as usize, first_seed + index % seeds)
    }

    fn begin<'scope>(
        &self,
        scope: &'scope Scope<'scope, 'a>,
        index: u64,
    ) -> anyhow::Result<ScopedJoinHandle<'scope, ()>> {
        let ((batch, seed), stop) = (self.locate(index), self.stop);
        let (runner, bar, sender) = (self.runner, self.bar, self.sender.clone());
        let plan = self.batches[batch].0;
        let work = move || {
            let mut lane = bar.long_run(plan.setup.nodes as u64);
            let mut progress = |progress| {
                stop.unwind_if_asked();
                lane.reached(progress);
            };
            let run = catch_unwind(AssertUnwindSafe(|| runner(plan, seed, &mut progress)));
            let run = run
                .map(|outcome| slim(outcome, index))
                .map_err(|panic| words(&*panic));
            // The receiver may be gone after another run has panicked.
            let _ = sender.send((index, run));
        };
        thread::Builder::new()
            .name(format!("seed {seed}"))
            .spawn_scoped(scope, work)
            .with_context(|| format!("cannot start a thread for seed {seed}"))
    }

    fn panicked(&self, index: u64, words: &str) -> anyhow::Error {
        let (batch, seed) = self.locate(index);
        let replay = self.batches[batch].0.replay(seed);
        anyhow!("the simulator panicked at seed {seed}: {words}\n  replay: {replay}")
    }
}

/// Drops the plot data of every run but the first, to save memory.
fn slim(mut outcome: Outcome, index: u64) -> Outcome {
    if index > 0 {
        let run = &mut outcome.run;
        (run.notes, run.marks, run.load) = Default::default();
    }
    outcome
}

/// The message of a panic.
fn words(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("no panic message").to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::simulate::figures::tests::outcome;
    use crate::commands::simulate::plan::tests::plan;
    use convoke_core::Instant;
    use convoke_core::sim::report::Run;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    const SEEDS: u64 = 200;

    fn seeds() -> Plan {
        plan(&format!("crash|--nodes|8|--first-seed|10|--seeds|{SEEDS}")).unwrap()
    }

    fn of(seed: u64) -> Outcome {
        let run = Run {
            seed,
            marks: vec![(Instant::ORIGIN, "crash".into())],
            ..Run::default()
        };
        outcome(run)
    }

    #[test]
    fn runs_come_in_the_order_of_their_seeds_however_long_each_takes() {
        let plan = seeds();
        let bar = Bar::new(SEEDS, "crash");
        // The first run does not end until the other runs have got as far ahead as the buffer allows.
        let ran = AtomicUsize::new(0);
        let ahead = 4 * WAITING_PER_THREAD_MAX as usize - 1;
        let runner = |_: &Plan, seed: u64, progress: &mut dyn FnMut(Progress)| {
            while seed == 10 && ran.load(Ordering::SeqCst) < ahead {
                std::thread::yield_now();
            }
            ran.fetch_add(1, Ordering::SeqCst);
            progress(Progress { share: 0.5 });
            of(seed)
        };
        let mut came = Vec::new();
        all(
            &[(&plan, 4)],
            &runner,
            &bar,
            &Stop::default(),
            &mut |_, Outcome { run, .. }| {
                came.push(run);
            },
        )
        .unwrap();
        let order: Vec<u64> = came.iter().map(|run| run.seed).collect();
        assert_eq!(order, (10..10 + SEEDS).collect::<Vec<_>>());
        let marked: Vec<u64> = came
            .iter()
            .filter(|run| !run.marks.is_empty())
            .map(|run| run.seed)
            .collect();
        assert_eq!(marked, [10], "only the first run keeps its plot data");
    }

    #[test]
    fn parallel_runs_stay_within_the_thread_limit() {
        let (now, most) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let runner = |_: &Plan, seed: u64, _: &mut dyn FnMut(Progress)| {
            most.fetch_max(now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            std::thread::sleep(Duration::from_micros(200));
            now.fetch_sub(1, Ordering::SeqCst);
            of(seed)
        };
        let bar = Bar::new(SEEDS, "crash");
        all(
            &[(&seeds(), 2)],
            &runner,
            &bar,
            &Stop::default(),
            &mut |_, _| {},
        )
        .unwrap();
        assert!((1..=2).contains(&most.load(Ordering::SeqCst)));
    }

    #[test]
    fn a_run_starts_only_after_the_thread_that_it_replaces_has_exited() {
        static EXITED: AtomicUsize = AtomicUsize::new(0);
        struct SlowExit;
        impl Drop for SlowExit {
            fn drop(&mut self) {
                std::thread::sleep(Duration::from_millis(1));
                EXITED.fetch_add(1, Ordering::SeqCst);
            }
        }
        thread_local!(static EXIT: SlowExit = const { SlowExit });
        let runner = |_: &Plan, seed: u64, _: &mut dyn FnMut(Progress)| {
            EXIT.with(|_| {});
            assert_eq!(EXITED.load(Ordering::SeqCst) as u64, seed - 10);
            of(seed)
        };
        let bar = Bar::new(SEEDS, "crash");
        all(
            &[(&seeds(), 1)],
            &runner,
            &bar,
            &Stop::default(),
            &mut |_, _| {},
        )
        .unwrap();
    }

    #[test]
    fn runs_completed_before_a_stop_are_delivered() {
        let stop = Stop::default();
        let runner = |_: &Plan, seed: u64, progress: &mut dyn FnMut(Progress)| {
            if seed == 14 {
                stop.ask();
            }
            progress(Progress { share: 0.5 });
            of(seed)
        };
        let mut came = Vec::new();
        let bar = Bar::new(SEEDS, "crash");
        all(
            &[(&seeds(), 1)],
            &runner,
            &bar,
            &stop,
            &mut |_, Outcome { run, .. }| {
                came.push(run.seed);
            },
        )
        .unwrap();
        assert_eq!(came, [10, 11, 12, 13]);
    }

    #[test]
    fn a_panic_is_reported_with_its_replay_command() {
        let runner = |_: &Plan, seed: u64, _: &mut dyn FnMut(Progress)| {
            assert!(seed != 12, "the roster forgot itself");
            of(seed)
        };
        let bar = Bar::new(SEEDS, "crash");
        let error = all(
            &[(&seeds(), 2)],
            &runner,
            &bar,
            &Stop::default(),
            &mut |_, _| {},
        )
        .unwrap_err();
        let expected = "the simulator panicked at seed 12: the roster forgot itself\n  \
                        replay: convoke simulate crash --nodes 8 --first-seed 12";
        assert_eq!(error.to_string(), expected);
    }
}
