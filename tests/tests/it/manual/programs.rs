//! The demo, the chaos campaign and the examples run to completion.

use std::process::Command;

use convoke_tests::{Fleet, Host, TIMEOUT, artifact, run, run_within};
use rustix::process::Signal;

use crate::services::elections::Process;

#[test]
fn the_demo_of_eight_nodes_runs_every_step() {
    let fleet = Fleet::new();
    expect_every_step(fleet.command(&["demo", "--nodes", "8"]), "n8@127.77.0.8");
}

#[test]
fn the_demo_needs_only_one_loopback_address() {
    let fleet = Fleet::new();
    let host = Host::new();
    host.ip("address del 127.0.0.1/8 dev lo\naddress add 127.0.0.1/32 dev lo\n");
    let demo = fleet.command(&["demo", "--nodes", "8"]);
    expect_every_step(host.wrap(&demo), "n8@127.0.0.1");
}

fn expect_every_step(mut demo: Command, last_node: &str) {
    let demo = run_within(&mut demo, TIMEOUT);
    demo.expect_code(0).expect_complaint(&[]);
    assert!(demo.stdout.contains(last_node), "{demo:#?}");
    for step in [
        "join",
        "leave",
        "crash",
        "silent host",
        "rejoin",
        "partition",
        "heal",
        "force-leave",
    ] {
        assert!(
            demo.stdout.to_lowercase().contains(step),
            "no {step}: {demo:#?}"
        );
    }
}

#[test]
fn the_chaos_campaign_prints_a_summary_and_replays_a_seed() {
    let campaign = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_chaos"));
        run_within(command.args(arguments), TIMEOUT)
    };
    let summary = campaign(&["--seeds", "3", "--first-seed", "7"]);
    summary.expect_code(0).expect_complaint(&[]);
    assert!(
        summary
            .stdout
            .contains("3 seeds (7 to 9), 0 with violations"),
        "{summary:#?}"
    );
    let (one, two) = (campaign(&["--replay", "7"]), campaign(&["--replay", "7"]));
    one.expect_code(0);
    assert_eq!(one.stdout, two.stdout, "a replay is deterministic");
    assert!(one.stdout.contains("seed 7:"), "{one:#?}");
    assert!(!one.stdout.contains("Some("), "{one:#?}");
    for (wrong, words) in [
        (&["--seeds", "many"][..], "a number of seeds, at least 1"),
        (&["--seeds", "0"], "a number of seeds, at least 1"),
        (&["--jobs", "0"], "a number of parallel jobs"),
        (&["--replay", "-1"], "expected a seed"),
        (&["--first-seed", "18446744073709551615"], "go beyond"),
        (&["seeds"], "unexpected argument"),
    ] {
        campaign(wrong).expect_code(2).expect_complaint(&[words]);
    }
}

#[test]
fn the_embedding_example_runs_to_its_end() {
    let example = run(&mut Command::new(artifact("examples/embed")));
    example.expect_code(0).expect_complaint(&[]);
    assert!(
        !example.stdout.trim().is_empty(),
        "it shows the members: {example:#?}"
    );
    let source = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../transport/examples/embed.rs"
    );
    let source = std::fs::read_to_string(source).expect("the example");
    assert!(source.lines().count() < 40, "under 40 lines");
}

#[test]
fn the_sharded_cache_example_loses_no_key_in_a_stop_and_a_crash() {
    let example = run(&mut Command::new(artifact("examples/sharded_cache")));
    example.expect_code(0).expect_complaint(&[]);
    let complete = example.stdout.matches("serve 100 of 100 keys");
    assert_eq!(complete.count(), 2, "{example:#?}");
}

#[test]
fn the_balancing_example_uses_exactly_the_servers_that_are_up() {
    let example = run(&mut Command::new(artifact("examples/balance")));
    example.expect_code(0).expect_complaint(&[]);
    // Each line quotes the servers that replied.
    let used = |line| Vec::from_iter(str::split(line, '"').skip(1).step_by(2));
    let used: Vec<_> = example.stdout.lines().map(used).collect();
    let expected = [&["web1", "web2", "web3"][..], &["web2", "web3"], &["web3"]];
    assert_eq!(used, expected, "{example:#?}");
}

#[test]
fn the_examples_stop_gracefully_on_sigterm() {
    for name in ["embed", "balance", "sharded_cache"] {
        let mut example = Process::start(&mut Command::new(artifact(&format!("examples/{name}"))));
        example.wait_for("\n");
        example.signal(Signal::TERM);
        assert_eq!(example.exit_code(), Some(0), "{name}: {}", example.output());
    }
}
