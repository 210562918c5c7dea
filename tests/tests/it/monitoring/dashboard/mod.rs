//! The web dashboard in headless Chromium. Each browser runs in its own network namespace.

mod browser;
mod cluster;
mod commands;
mod conditions;
mod demo;
mod incidents;
mod not_serving;
mod removals;
mod roles;

use std::time::Duration;

use convoke_tests::{Host, run_within};

/// The benchmark checks the effect of each interaction. Its timings are not judged here.
#[test]
fn a_map_of_ten_thousand_members_can_be_searched_grouped_and_opened() {
    let host = Host::new();
    let mut benchmark = browser::script(&host, "../benches/dashboard/run.mjs");
    let run = run_within(benchmark.args(["--rounds", "1"]), Duration::from_secs(400));
    assert!(run.expect_code(0).stdout.contains("| All |"), "{run:#?}");
}
