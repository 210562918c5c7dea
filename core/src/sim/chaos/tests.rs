//! Tests of the chaos harness: schedule generation, reduction, and that each final check detects a
//! deliberate violation.

use std::collections::BTreeSet;
use std::time::Duration;

use super::minimise::minimise_by;
use super::runner::Runner;
use super::*;
use crate::context::output::Signal;

fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

fn schedule(steps: impl Into<Vec<(Duration, Step)>>) -> Schedule {
    Schedule {
        seed: 1,
        nodes: 6,
        forgets_after: s(300),
        steps: steps.into(),
    }
}

/// A converged cluster without faults, before the final checks.
fn calm() -> Runner {
    let schedule = schedule([]);
    let mut runner = Runner::new(&schedule, schedule.config());
    runner.begin();
    runner
}

fn broken(runner: &Runner) -> BTreeSet<Invariant> {
    let violations = runner.world.checked.violations.iter();
    violations.map(|violation| violation.invariant).collect()
}

/// The two halves of a six-node cluster.
fn halves() -> Vec<Vec<usize>> {
    vec![vec![0, 1, 2], vec![3, 4, 5]]
}

// ---- schedules ----

#[test]
fn a_seed_determines_the_schedule_and_the_run() {
    let schedule = Schedule::draw(7);
    assert_eq!(schedule, Schedule::draw(7));
    assert_ne!(schedule, Schedule::draw(8));
    let (one, other) = (run(&schedule), run(&schedule));
    assert_eq!((one.trace, one.story), (other.trace, other.story));
}

#[test]
fn every_fault_is_drawn_and_most_steps_apply() {
    let (mut kinds, mut steps, mut applied) = (BTreeSet::new(), 0, 0);
    for seed in 0..60 {
        let schedule = Schedule::draw(seed);
        steps += schedule.steps.len();
        applied += run(&schedule).applied;
        for (_, step) in schedule.steps {
            let kind = format!("{step:?}");
            kinds.insert(kind.split([' ', '(']).next().unwrap_or_default().to_owned());
        }
    }
    let all = [
        "Backlog",
        "Bandwidth",
        "Block",
        "Crash",
        "Cut",
        "CutDatagrams",
        "CutLink",
        "CutOneWay",
        "CutPair",
        "Drift",
        "ForceLeave",
        "Freeze",
        "HoldUp",
        "HostBandwidth",
        "HostLoss",
        "Join",
        "Jump",
        "Kill",
        "Leave",
        "Loss",
        "Mend",
        "Quicken",
        "Repeat",
        "Resume",
        "Shutdown",
        "Slow",
        "Socket",
        "Start",
        "Suspend",
        "Travel",
    ];
    assert!(kinds.iter().eq(all.iter()), "{kinds:?}");
    assert!(applied * 3 > steps * 2, "{applied} of {steps} steps");
}

#[test]
fn a_schedule_without_some_of_its_steps_keeps_the_times_of_the_others() {
    let crash = |node| (s(1), Step::Crash(node));
    let whole = schedule([crash(0), crash(1), crash(2), crash(3)]);
    let part = whole.without(|step| step == 0 || step == 2);
    let (two, one) = ((s(2), Step::Crash(1)), (s(2), Step::Crash(3)));
    assert_eq!(part.steps, [two, one]);
}

#[test]
fn an_inapplicable_step_is_skipped() {
    let steps = [
        Step::Resume(1),
        Step::Crash(1),
        Step::Crash(1),
        Step::Leave(1),
        Step::Freeze(1),
        Step::Join { node: 7, by: 1 },
        Step::ForceLeave { node: 2, by: 1 },
        Step::Start {
            node: 9,
            place: Place::Same,
            forgets: false,
            clock: None,
        },
        Step::Mend,
    ];
    let outcome = run(&schedule(steps.map(|step| (s(1), step))));
    assert_eq!((outcome.applied, outcome.violations), (2, Vec::new()));
}

// ---- reduction ----

#[test]
fn a_failing_schedule_is_reduced_to_the_steps_that_it_needs() {
    let needed = [Step::Crash(3), Step::Leave(5)];
    let breaks = |schedule: &Schedule| {
        let has = |step| schedule.steps.iter().any(|(_, other)| other == step);
        let violation = Violation {
            invariant: Invariant::NothingPanics,
            at: crate::Instant::ORIGIN,
            what: String::new(),
        };
        Outcome {
            violations: Vec::from_iter(needed.iter().all(has).then_some(violation)),
            ..Outcome::default()
        }
    };
    let mut steps: Vec<_> = (0..40).map(|_| (s(1), Step::Mend)).collect();
    steps[7].1 = needed[0].clone();
    steps[31].1 = needed[1].clone();
    let minimised = minimise_by(&schedule(steps), breaks).expect("it breaks something");
    let times = [s(8), s(24)];
    let expected: Vec<_> = times.into_iter().zip(needed.clone()).collect();
    assert_eq!(minimised.schedule.steps, expected);
    assert!(minimised.runs < 60, "{} runs", minimised.runs);
    assert!(minimise_by(&schedule([]), breaks).is_none());
}

// ---- final checks ----

#[test]
fn a_cluster_without_faults_violates_nothing() {
    let outcome = run(&schedule([]));
    assert_eq!(outcome.violations, []);
    assert_eq!(outcome.converged_after, Some(Duration::ZERO));
}

#[test]
fn a_failure_to_converge_is_detected() {
    let schedule = schedule([]);
    let expect_less = |runner: &mut Runner| {
        runner.inside.remove(&3);
    };
    let outcome = run_with(&schedule, schedule.config(), expect_less);
    let invariant = outcome.violations[0].invariant;
    assert_eq!(invariant, Invariant::TheyFindTogether, "{}", outcome.story);
}

#[test]
fn a_healthy_member_that_stays_failed_is_detected() {
    let schedule = schedule([(s(0), Step::Cut(halves())), (s(40), Step::Mend)]);
    let config = Config {
        autoheal: false,
        ..schedule.config()
    };
    let outcome = run_with(&schedule, config, |_| {});
    let invariant = outcome.violations[0].invariant;
    assert_eq!(invariant, Invariant::TheHealthyStayIn, "{}", outcome.story);
    assert_eq!(run(&schedule).violations, [], "autoheal merges the sides");
}

#[test]
fn divergence_after_convergence_is_detected() {
    let schedule = schedule([]);
    let cut = |runner: &mut Runner| runner.world.network.cut_into(&halves());
    let outcome = run_with(&schedule, schedule.config(), cut);
    let broken: BTreeSet<_> = outcome.violations.iter().map(|v| v.invariant).collect();
    assert!(broken.contains(&Invariant::TheyStayTogether), "{broken:?}");
}

#[test]
fn a_pending_rumor_is_detected() {
    let mut runner = calm();
    let tags = [("a".to_owned(), "b".to_owned())].into();
    let told = runner
        .world
        .tell(2, |engine, now| engine.set_tags(now, tags));
    told.expect("the tags fit");
    runner.check_node(2);
    let unsaid = [Invariant::WordsAreTheirOwners, Invariant::TheyComeToRest];
    assert_eq!(broken(&runner), unsaid.into());
}

#[test]
fn a_mistaken_removal_is_detected() {
    let mut runner = calm();
    let name = runner.world.nodes[3].name.clone();
    let done = runner.world.remove(0, &name);
    done.expect("it is a member");
    runner.pass(s(5));
    runner.check_node(3);
    assert_eq!(broken(&runner), [Invariant::NobodyIsEvicted].into());
}

#[test]
fn a_departed_node_that_still_has_members_is_detected() {
    let mut runner = calm();
    runner.inside.remove(&3);
    runner.check_node(3);
    assert_eq!(broken(&runner), [Invariant::TheGoneStayAway].into());
}

#[test]
fn a_command_that_does_not_end_is_detected() {
    let mut runner = calm();
    runner.inside.remove(&3);
    runner.note_joining(3, 0);
    runner.pass(s(40));
    assert_eq!(broken(&runner), [Invariant::CommandsEnd].into());
}

#[test]
fn a_command_whose_result_does_not_match_its_effect_is_detected() {
    let mut runner = calm();
    runner.apply(&Step::Leave(3));
    runner.note_joining(3, 0);
    let ended = Signal::JoinEnded(Ok(crate::context::output::Keys::Replaced));
    runner.world.nodes[3]
        .signals
        .push((runner.world.now, ended));
    runner.pass(s(1));
    assert_eq!(broken(&runner), [Invariant::CommandsEnd].into());
}

#[test]
fn a_panic_is_caught_and_reported() {
    let schedule = schedule([]);
    let outcome = run_with(&schedule, schedule.config(), |_| panic!("on purpose"));
    assert_eq!(outcome.violations[0].invariant, Invariant::NothingPanics);
    assert_eq!(outcome.violations[0].what, "on purpose");
}
