//! Aggregates the runs of a command.

use std::time::Duration;

use convoke_core::Instant;
use convoke_core::sim::report::{Contender, Outcome, Run, Scenario, Setup};

use super::outages::Outages;
use super::row::{Row, Traffic, has_sides};
use super::sides::Sides;
use super::words::{count, counted, human_duration};
use crate::text::distribution::Distribution;

/// Failed runs that are reported in detail.
const FAULTS_MAX: usize = 20;
/// Failed runs whose seeds are listed.
const SEEDS_MAX: usize = 10_000;
/// Violations reported per run.
const VIOLATIONS_MAX: usize = 10;

/// The aggregate of all runs, added in the order of their seeds.
#[derive(Clone, Debug, Default)]
pub(super) struct Figures {
    pub(super) runs: u64,
    pub(super) known_by_all: Distribution,
    pub(super) known: Distribution,
    pub(super) first_suspected: Distribution,
    pub(super) first_failed: Distribution,
    pub(super) failed_everywhere: Distribution,
    /// One sample for each run of a mass crash or a partition.
    pub(super) first_failure_known: Distribution,
    pub(super) last_failure_known: Distribution,
    /// Number of those runs that reached their time limit before the last failure was known.
    pub(super) last_failure_missed: u64,
    pub(super) healed: Distribution,
    pub(super) sides: Sides,
    pub(super) outages: Outages,
    /// The number of timeouts: by the scenario's time limit, some node had not observed a change,
    /// or the cluster had not healed. The distributions exclude them.
    pub(super) missed: u64,
    /// The shortest of those time limits.
    gave_up_after: Option<Duration>,
    /// The period over which a run's traffic was counted. In a partition, that is the cut.
    measured: Duration,
    pub(super) false_failed_events: u64,
    pub(super) false_failed_events_at_healthy: u64,
    pub(super) false_failed_members: u64,
    pub(super) suspicions: u64,
    pub(super) refutations: u64,
    pub(super) running_failed_events: u64,
    pub(super) running_failed_members: u64,
    pub(super) wrong_verdicts: u64,
    pub(super) wrong_verdict_members: u64,
    /// The most in one run. The sums count a member again in each run.
    pub(super) false_failed_members_max: u64,
    pub(super) wrong_verdict_members_max: u64,
    pub(super) rows: Vec<Row>,
    /// Total simulated time.
    pub(super) simulated: Duration,
    /// The first [`FAULTS_MAX`] failed runs. `faulty` counts all of them.
    pub(super) faults: Vec<Fault>,
    pub(super) faulty: u64,
    /// The seeds of the first [`SEEDS_MAX`] failed runs.
    pub(super) failed_seeds: Vec<u64>,
    unconverged: u64,
    pub(super) healed_then_diverged: u64,
    trace: Option<u64>,
}

/// A run that did not converge, or violated an invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub(super) seed: u64,
    pub(super) converged: bool,
    /// How the nodes' views differed at the end.
    pub(super) differences: Vec<String>,
    pub(super) violations: Vec<String>,
}

/// The number of timeouts for each awaited outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Never {
    pub(super) known: u64,
    pub(super) failed: u64,
    pub(super) healed: u64,
    /// How long the scenario waited for the first two.
    pub(super) detection_limit: Duration,
    pub(super) heal_limit: Duration,
}

/// A row of the table of times.
pub(super) struct Timing<'a> {
    pub(super) time: Time,
    pub(super) samples: &'a Distribution,
    /// The time limit and how often it was reached, if it was.
    pub(super) timeouts: Option<String>,
}

#[derive(Clone, Copy)]
pub(super) enum Time {
    KnownByAll,
    Known,
    FirstSuspected,
    FirstFailed,
    FailedEverywhere,
    FirstFailureKnown,
    LastFailureKnown,
    Healed,
}

impl Time {
    /// Whether a run has one sample, however many members it loses.
    pub(super) const fn is_per_run(self) -> bool {
        matches!(self, Self::FirstFailureKnown | Self::LastFailureKnown)
    }

    pub(super) const fn label(self) -> &'static str {
        match self {
            Self::KnownByAll => "known by all",
            Self::Known => "known by a node",
            Self::FirstSuspected => "first suspected",
            Self::FirstFailed => "first failed",
            Self::FailedEverywhere => "failed everywhere",
            Self::FirstFailureKnown => "first known by all",
            Self::LastFailureKnown => "last known by all",
            Self::Healed => "healed",
        }
    }
}

impl Never {
    fn known(known: u64) -> Self {
        Self {
            known,
            ..Self::default()
        }
    }
}

/// Failure events about healthy members, by where they were raised. A node that hears nobody cannot tell
/// that the fault is its own.
#[derive(Clone, Copy, Debug)]
pub(super) struct FalseFailures {
    pub(super) at_healthy: u64,
    pub(super) at_impaired: u64,
}

impl Figures {
    pub(super) fn false_failures(&self) -> FalseFailures {
        FalseFailures {
            at_healthy: self.false_failed_events_at_healthy,
            at_impaired: self.false_failed_events - self.false_failed_events_at_healthy,
        }
    }

    /// Adds the run of the next seed.
    pub(super) fn add(&mut self, setup: &Setup, outcome: &Outcome) {
        let run = &outcome.run;
        self.runs += 1;
        self.known_by_all.extend(&run.known_by_all);
        self.known.extend(&run.known);
        self.first_suspected.extend(&run.first_suspected);
        self.first_failed.extend(&run.first_failed);
        self.failed_everywhere.extend(&run.failed_everywhere);
        self.first_failure_known
            .extend(outcome.first_failure_known.as_slice());
        self.last_failure_known
            .extend(outcome.last_failure_known.as_slice());
        if setup.scenario == Scenario::MassCrash || has_sides(setup) {
            self.last_failure_missed += u64::from(outcome.last_failure_known.is_none());
        }
        self.healed.extend(&run.healed);
        self.missed += run.missed;
        self.false_failed_events += run.false_failed_events;
        self.false_failed_events_at_healthy += run.false_failed_at_well;
        self.false_failed_members += run.false_failed_members;
        self.suspicions += run.suspicions;
        self.refutations += run.refutations;
        self.running_failed_events += outcome.running_failed_events;
        self.running_failed_members += outcome.running_failed_members;
        self.false_failed_members_max = self.false_failed_members_max.max(run.false_failed_members);
        self.wrong_verdicts += outcome.wrong_verdicts;
        self.wrong_verdict_members += outcome.wrong_verdict_members;
        self.wrong_verdict_members_max = self
            .wrong_verdict_members_max
            .max(outcome.wrong_verdict_members);
        self.gave_up_after = self
            .gave_up_after
            .into_iter()
            .chain(outcome.gave_up_after)
            .min();
        self.measured = run.measured;
        self.sides.add(&outcome.sides);
        self.outages.add(&outcome.outages);
        self.rows.push(Row::new(setup, outcome));
        // A parameter grid runs several simulations in turn, so the measured time can exceed the
        // end time of the last simulation.
        self.simulated += run.ended.since(Instant::ORIGIN).max(run.measured);
        self.trace = Some(self.trace.map_or(run.trace, |trace| fold(trace, run.trace)));
        self.record_failure(run);
    }

    fn record_failure(&mut self, run: &Run) {
        if run.converged && run.violations.is_empty() {
            return;
        }
        self.faulty += 1;
        self.unconverged += u64::from(!run.converged);
        self.healed_then_diverged += u64::from(!run.converged && !run.healed.is_empty());
        if self.failed_seeds.len() < SEEDS_MAX {
            self.failed_seeds.push(run.seed);
        }
        if self.faults.len() < FAULTS_MAX {
            self.faults.push(Fault {
                seed: run.seed,
                converged: run.converged,
                differences: run.differences.clone(),
                violations: run
                    .violations
                    .iter()
                    .take(VIOLATIONS_MAX)
                    .cloned()
                    .collect(),
            });
        }
    }

    /// The timeouts of each outcome. The detection of a partition times out when the partition ends.
    pub(super) fn never(&self, setup: &Setup) -> Never {
        let mut never = self.missed_in(setup.scenario);
        never.heal_limit = self.gave_up_after.unwrap_or_default();
        never.detection_limit = never.heal_limit;
        if has_sides(setup) {
            never.detection_limit = self.measured;
            never.failed = self.runs - self.failed_everywhere.len();
            if setup.protocol == Contender::Convoke {
                never.known = self.runs - self.known_by_all.len();
            }
        }
        never
    }

    /// Attributes the timeouts to the outcomes that this scenario waits for.
    fn missed_in(&self, scenario: Scenario) -> Never {
        let missed = self.missed;
        match scenario {
            Scenario::Leave | Scenario::JoinStorm => Never::known(missed),
            Scenario::Crash | Scenario::MassCrash => Never {
                failed: missed,
                ..Never::known(missed)
            },
            Scenario::Anomalies => Never {
                failed: missed,
                ..Never::default()
            },
            Scenario::RestartAll => Never {
                healed: missed,
                ..Never::known(missed)
            },
            _ => Never {
                healed: missed,
                ..Never::default()
            },
        }
    }

    /// A hash of the traces of all runs. For a single run it is that run's hash.
    pub(super) fn trace_hash(&self) -> String {
        format!("{:016x}", self.trace.unwrap_or_default())
    }

    /// Whether all views were equal at the end of every run.
    pub(super) fn converged(&self) -> bool {
        self.unconverged == 0
    }

    /// The traffic of the finished runs. That of the others covers only a part of their event.
    pub(super) fn traffic(&self) -> Option<Traffic> {
        Traffic::mean(self.rows.iter().filter(|row| row.is_finished()))
    }

    /// What to say of the runs that [`Figures::traffic`] omits, if there are any.
    pub(super) fn traffic_note(&self) -> Option<String> {
        let omitted = self.rows.iter().filter(|row| !row.is_finished()).count() as u64;
        (omitted > 0).then(|| {
            format!(
                "no traffic is shown for {}",
                counted(omitted, "unfinished run")
            )
        })
    }

    /// The times that have samples or timeouts.
    pub(super) fn timings(&self, never: Never) -> Vec<Timing<'_>> {
        let (detection, heal) = (never.detection_limit, never.heal_limit);
        let all = [
            (Time::KnownByAll, &self.known_by_all, never.known, detection),
            (Time::Known, &self.known, 0, detection),
            (Time::FirstSuspected, &self.first_suspected, 0, detection),
            (Time::FirstFailed, &self.first_failed, 0, detection),
            (
                Time::FailedEverywhere,
                &self.failed_everywhere,
                never.failed,
                detection,
            ),
            (
                Time::FirstFailureKnown,
                &self.first_failure_known,
                0,
                detection,
            ),
            (
                Time::LastFailureKnown,
                &self.last_failure_known,
                self.last_failure_missed,
                detection,
            ),
            (Time::Healed, &self.healed, never.healed, heal),
        ];
        let timing = |(time, samples, missed, limit)| {
            let (all, limit) = (Distribution::len(samples) + missed, human_duration(limit));
            let timeouts = (missed > 0)
                .then(|| format!("not within {limit} ({} of {})", count(missed), count(all)));
            (all > 0).then_some(Timing {
                time,
                samples,
                timeouts,
            })
        };
        all.into_iter().filter_map(timing).collect()
    }
}

/// Combines two hashes with an FNV-style step on words, so the order of the seeds matters.
fn fold(trace: u64, next: u64) -> u64 {
    const PRIME: u64 = 0x9e37_79b9_7f4a_7c15;
    (trace.rotate_left(5) ^ next).wrapping_mul(PRIME)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::commands::simulate::plan::tests::plan;
    use crate::commands::simulate::report::Report;

    const MS: Duration = Duration::from_millis(1);

    /// A successful run of the crash scenario.
    pub(in super::super) fn crash(seed: u64, millis: u32) -> Run {
        let all = MS * millis;
        Run {
            seed,
            trace: 0xabc0 + seed,
            known_by_all: vec![all],
            known: vec![all - MS, all],
            first_suspected: vec![MS * 900],
            messages: 120,
            bytes: 10_000,
            bytes_of_busiest: 1000 * seed,
            measured: MS * 5000,
            living: 10,
            suspicions: 3,
            converged: true,
            ended: Instant::from_micros(7_000_000),
            ..Run::default()
        }
    }

    /// The outcome of a run in a scenario whose time limit is 120 s.
    pub(in super::super) fn outcome(run: Run) -> Outcome {
        let mut outcome = Outcome::default();
        outcome.gave_up_after = (run.missed > 0).then_some(Duration::from_secs(120));
        outcome.run = run;
        outcome
    }

    fn figures(runs: &[Run]) -> Figures {
        let setup = plan("crash|--nodes|10").unwrap().setup;
        let mut figures = Figures::default();
        for run in runs {
            figures.add(&setup, &outcome(run.clone()));
        }
        figures
    }

    #[test]
    fn the_json_report_has_every_documented_key() {
        let plan = plan("crash|--nodes|10|--seeds|2|--loss|5%").unwrap();
        let figures = figures(&[crash(1, 4000), crash(2, 4500)]);
        let json = serde_json::to_value(Report::new(&plan, &figures)).unwrap();
        assert_eq!(json["scenario"], "crash");
        assert_eq!(json["protocol"], "convoke");
        assert_eq!((&json["nodes"], &json["seeds"]), (&10.into(), &2.into()));
        assert_eq!(json["loss"], 0.05);
        assert_eq!(json["trace_hash"].as_str().map(str::len), Some(16));
        let result = &json["result"];
        for key in ["known_by_all_ms", "first_suspected_ms"] {
            assert!(result[key]["p50"].is_f64(), "{key}");
        }
        assert_eq!(result["known_by_all_ms"]["max"], 4500.0);
        for key in ["first_failed_ms", "failed_everywhere_ms", "healed_ms"] {
            for of in ["p50", "p99", "max"] {
                assert_eq!(result[key].get(of), Some(&serde_json::Value::Null), "{key}");
            }
        }
        for (key, expected) in [
            ("false_failed_events", 0.0),
            ("false_failed_members", 0.0),
            ("suspicions", 6.0),
            ("refutations", 0.0),
            ("messages_per_node", 12.0),
            ("bytes_per_node", 1000.0),
            ("bytes_per_node_per_s", 200.0),
            ("bytes_of_busiest_node", 2000.0),
        ] {
            assert_eq!(result[key].as_f64(), Some(expected), "{key}");
        }
        assert_eq!(result["converged"], true);
    }

    #[test]
    fn the_trace_of_one_run_is_its_own_and_of_several_depends_on_their_order() {
        let (first, second) = (crash(1, 4000), crash(2, 4500));
        let hash = |runs: &[Run]| figures(runs).trace_hash();
        assert_eq!(hash(std::slice::from_ref(&first)), "000000000000abc1");
        let both = hash(&[first.clone(), second.clone()]);
        assert_eq!(both, hash(&[first.clone(), second.clone()]));
        assert_ne!(both, hash(&[second, first]));
    }

    #[test]
    fn an_empty_measurement_has_a_rate_of_zero() {
        let run = Run {
            measured: Duration::ZERO,
            ..crash(1, 4000)
        };
        assert_eq!(figures(&[run]).traffic().unwrap().bytes_per_node_per_s, 0.0);
        assert!(figures(&[]).traffic().is_none());
    }

    #[test]
    fn timeouts_are_counted_apart_from_the_samples() {
        let healed = |millis: Option<u32>| Run {
            healed: millis.map(|millis| MS * millis).into_iter().collect(),
            missed: u64::from(millis.is_none()),
            converged: millis.is_some(),
            failed_everywhere: vec![MS],
            known_by_all: millis.map(|_| MS).into_iter().collect(),
            ..Run::default()
        };
        let figures = figures(&[healed(None), healed(Some(900)), healed(None)]);
        let plan = plan("partition|--nodes|10|--seeds|3").unwrap();
        let json = serde_json::to_value(Report::new(&plan, &figures)).unwrap();
        let result = &json["result"];
        assert_eq!(result["never_healed"], 2);
        assert_eq!(result["healed_ms"]["samples"], 1);
        assert_eq!(result["including_timeouts"]["healed_ms"]["samples"], 3);
        assert_eq!(result["healed_then_diverged"], 0);
        assert_eq!(
            (&result["never_known"], &result["never_failed"]),
            (&2.into(), &0.into())
        );
        let of = |scenario| figures.missed_in(scenario);
        assert_eq!(
            (of(Scenario::Crash).failed, of(Scenario::Crash).healed),
            (2, 0)
        );
        assert_eq!(
            (of(Scenario::Leave).known, of(Scenario::Leave).failed),
            (2, 0)
        );
    }

    #[test]
    fn all_failed_runs_are_counted_and_the_first_are_reported() {
        let mut wrong = crash(7, 4000);
        wrong.violations = vec!["n3 rose from the dead".into(); 50];
        let mut apart = crash(8, 4000);
        apart.converged = false;
        let figures = figures(&[crash(6, 4000), wrong, apart]);
        assert_eq!((figures.faulty, figures.converged()), (2, false));
        let seeds: Vec<u64> = figures.faults.iter().map(|fault| fault.seed).collect();
        assert_eq!(seeds, [7, 8]);
        assert_eq!(figures.faults[0].violations.len(), VIOLATIONS_MAX);
        let plan = plan("crash|--nodes|10|--seeds|3|--first-seed|6").unwrap();
        let json = serde_json::to_value(Report::new(&plan, &figures)).unwrap();
        assert_eq!(json["failed_seeds"], serde_json::json!([7, 8]));
        assert_eq!(json["violations"][0]["seed"], 7);
        let replay = "convoke simulate crash --nodes 10 --first-seed 7";
        assert_eq!(json["violations"][0]["replay"], replay);
    }

    #[test]
    fn the_stored_failures_are_bounded() {
        let apart = |seed| Run {
            converged: false,
            ..crash(seed, 4000)
        };
        let figures = figures(&(0..100).map(apart).collect::<Vec<_>>());
        assert_eq!((figures.faulty, figures.faults.len()), (100, FAULTS_MAX));
    }
}
