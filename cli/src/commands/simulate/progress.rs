//! A progress bar for all runs, shown only if stderr is a terminal.

use std::time::Duration;

use convoke_core::sim::report::Progress;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

/// Progress steps per run.
const STEPS_PER_RUN: u64 = 10_000;
/// Redraw interval, which keeps the elapsed time current during a long step.
const TICK: Duration = Duration::from_millis(250);

/// The progress bar, which the simulation threads share.
#[derive(Clone, Debug)]
pub(in crate::commands) struct Bar {
    bar: ProgressBar,
}

impl Bar {
    /// Creates a bar for this number of runs.
    pub(in crate::commands) fn new(runs: u64, title: &str) -> Self {
        Self::on(ProgressDrawTarget::stderr(), runs, title)
    }

    fn on(target: ProgressDrawTarget, runs: u64, title: &str) -> Self {
        let bar = ProgressBar::with_draw_target(Some(runs.saturating_mul(STEPS_PER_RUN)), target);
        let style = ProgressStyle::with_template(
            "{prefix} {wide_bar} {percent:>3} %  {elapsed} elapsed, {eta} remaining",
        );
        bar.set_style(style.expect("the template is well-formed: a test draws it"));
        bar.set_prefix(title.to_owned());
        if !bar.is_hidden() {
            bar.enable_steady_tick(TICK);
        }
        Self { bar }
    }

    /// A handle for one run's progress.
    pub(in crate::commands) fn run(&self) -> Lane<'_> {
        self.long_run(1)
    }

    /// The same for a run that counts as this many.
    pub(super) fn long_run(&self, weight: u64) -> Lane<'_> {
        Lane {
            bar: &self.bar,
            weight,
            steps: 0,
        }
    }

    /// Removes the bar from the terminal.
    pub(in crate::commands) fn clear(&self) {
        self.bar.finish_and_clear();
    }
}

/// One run's share of the bar. Dropping it counts the run as complete.
#[derive(Debug)]
pub(in crate::commands) struct Lane<'a> {
    bar: &'a ProgressBar,
    weight: u64,
    steps: u64,
}

impl Lane<'_> {
    /// Reports the run's progress. The bar never moves back, or beyond the run's share.
    pub(in crate::commands) fn reached(&mut self, progress: Progress) {
        // NaN becomes zero.
        let steps = (progress.share.clamp(0.0, 1.0) * STEPS_PER_RUN as f64) as u64;
        if steps > self.steps {
            self.bar.inc((steps - self.steps) * self.weight);
            self.steps = steps;
        }
    }
}

impl Drop for Lane<'_> {
    fn drop(&mut self) {
        self.reached(Progress { share: 1.0 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hidden(runs: u64) -> Bar {
        Bar::on(ProgressDrawTarget::hidden(), runs, "crash")
    }

    #[test]
    fn a_bar_counts_each_run_once_despite_invalid_progress() {
        let bar = hidden(2);
        let mut lane = bar.run();
        for share in [0.1, 0.5, 0.2, f64::NAN, -1.0] {
            lane.reached(Progress { share });
        }
        assert_eq!(bar.bar.position(), STEPS_PER_RUN / 2);
        lane.reached(Progress { share: 7.0 });
        assert_eq!(bar.bar.position(), STEPS_PER_RUN);
        drop(lane);
        drop(bar.run());
        assert_eq!(bar.bar.position(), bar.bar.length().unwrap());
    }
}
