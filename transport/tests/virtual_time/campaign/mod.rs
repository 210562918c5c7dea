//! Random histories on whole nodes, in each of which every [promise](findings::Promise) is checked.
//!
//! Only the network, the disks and the clock are simulated. `tests/README.md` says how to run the campaign, and
//! what to do with a failure.
//!
//! | File | Job |
//! |---|---|
//! | `history`, `draw` | A history as data, and its random choice |
//! | `fleet`, `steps`, `repair` | The machines, their faults, and the operator |
//! | `facts`, `ledger` | What has really happened |
//! | `clients`, `subscriber`, `monitor`, `audit` | The checks, whose results are `findings` |
//! | `process`, `shorten`, `cases` | Exact replays, short ones, and those that have become tests |
#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used)] // Tests fail by panicking.
#![expect(
    clippy::print_stdout,
    reason = "the campaign reports what it has found"
)]

mod audit;
mod cases;
mod clients;
mod draw;
mod facts;
mod findings;
mod fleet;
mod history;
mod ledger;
mod monitor;
mod process;
mod repair;
mod shorten;
mod steps;
mod subscriber;

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, thread};

use self::findings::Finding;
use self::history::{History, Rule, Setup};
use self::process::play;

/// The number of histories without `CAMPAIGN_MINUTES`.
const HISTORIES: u64 = 56;
/// How many shorter histories are tried without `CAMPAIGN_TRIES`.
const TRIES: u64 = 100;
/// How many seeds the summary lists for each finding.
const SEEDS_SHOWN: usize = 8;

fn setting(name: &str) -> Option<u64> {
    let parse = |text: String| {
        text.parse()
            .unwrap_or_else(|_| panic!("{name} must be a number"))
    };
    env::var(name).ok().map(parse)
}

/// Whether a finding fails a test. `CAMPAIGN_FIND` adds an exception, to get a short example of it.
fn is_failure(finding: Finding) -> bool {
    finding.is_broken() || env::var("CAMPAIGN_FIND").is_ok_and(|it| it == finding.name())
}

/// Panics with a short form of the history, if it breaks a promise.
fn keeps_every_promise(history: History) {
    let report = play(&history);
    let Some(&finding) = report.findings.keys().find(|it| is_failure(**it)) else {
        return println!("{history}\n{}", report.output);
    };
    let short = shorten::shorten(history, setting("CAMPAIGN_TRIES").unwrap_or(TRIES), |it| {
        play(it).findings.contains_key(&finding)
    });
    let report = play(&short);
    println!("{}", report.output);
    panic!(
        "{finding:?}: {}\n\nTo keep this history, add it to campaign/cases.rs:\n\n#[test]\nfn name() {{\nkeeps_every_promise({short});\n}}\n",
        report.findings[&finding]
    );
}

#[test]
fn one_history_keeps_every_promise() {
    if !process::play_as_child() {
        keeps_every_promise(draw::history(setting("TESTS_SEED").unwrap_or(0)));
    }
}

/// Plays the histories of the seeds after `TESTS_SEED`, and prints in how many each finding occurred.
#[test]
fn many_histories_keep_every_promise() {
    let first = setting("TESTS_SEED").unwrap_or(0) + 1;
    let began = Instant::now();
    let time = setting("CAMPAIGN_MINUTES").map(Duration::from_mins);
    let goes_on = |played: u64| time.map_or(played < HISTORIES, |it| began.elapsed() < it);
    let seeds = Mutex::new((first..).take_while(|seed| goes_on(seed - first)).fuse());
    let results = Mutex::new(BTreeMap::new());
    let next = || seeds.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..setting("CAMPAIGN_JOBS").unwrap_or(1) {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let findings = play(&draw::history(seed)).findings;
                    for (finding, details) in findings.iter().filter(|it| it.0.is_broken()) {
                        println!("seed {seed}: {finding:?}: {details}");
                    }
                    results.lock().unwrap().insert(seed, findings);
                }
            });
        }
    });

    let results = results.into_inner().unwrap();
    let mut found: BTreeMap<Finding, Vec<u64>> = BTreeMap::new();
    for (seed, findings) in &results {
        for finding in findings.keys() {
            found.entry(*finding).or_default().push(*seed);
        }
    }
    println!(
        "{} histories from seed {first} in {:.0?}",
        results.len(),
        began.elapsed()
    );
    for (finding, seeds) in &found {
        let shown = &seeds[..seeds.len().min(SEEDS_SHOWN)];
        println!(
            "{:6} {finding:?}, first after {} histories; seeds {shown:?}",
            seeds.len(),
            seeds[0] - first + 1
        );
    }
    if let Some((_, seeds)) = found.iter().find(|it| is_failure(*it.0)) {
        println!(
            "To replay one seed: TESTS_SEED={} tests/run campaign::one_history",
            seeds[0]
        );
        keeps_every_promise(draw::history(seeds[0]));
        panic!("seed {} has failed, but not in its replay", seeds[0]);
    }
}

#[test]
fn a_history_replays_exactly_and_another_seed_changes_its_course() {
    let mut history = draw::history(4);
    history.setup = Setup {
        rule: Rule::Majority,
        has_writers: true,
        has_candidates: true,
        ..history.setup
    };
    let reseeded = History {
        seed: 3,
        ..history.clone()
    };
    // All run at once, so that they disturb each other's timing.
    let [one, again, other] = thread::scope(|scope| {
        let runs = [&history, &history, &reseeded].map(|it| scope.spawn(|| play(it).output));
        runs.map(|it| it.join().unwrap())
    });
    assert!(one.contains("leads") && one.contains("writes"));
    assert_eq!(one, again);
    assert_ne!(one, other);
}
