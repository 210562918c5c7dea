//! Checks that the seeds and `tests/without-rule` cover what they claim to.

use std::path::PathBuf;
use std::process::Command;

use proptest::prelude::ProptestConfig;
use proptest::test_runner::RngSeed;

#[test]
fn every_rule_can_be_turned_off_and_has_a_scenario() {
    let output = Command::new("../tests/without-rule")
        .arg("--check")
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{errors}");
}

/// The seed comes from `.cargo/config.toml`.
#[test]
fn property_tests_have_a_fixed_seed() {
    assert_ne!(ProptestConfig::default().rng_seed, RngSeed::Random);
}

#[test]
fn no_scenario_bypasses_the_seed_offset() {
    let exempt = ["chaos.rs", "harness.rs", "seeded.rs"];
    let mut paths = vec![PathBuf::from("tests/it/scenarios")];
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        } else if !exempt.iter().any(|name| path.ends_with(name)) {
            let text = std::fs::read_to_string(&path).unwrap();
            for call in [
                "World::new(",
                "World::empty(",
                "World::cluster(",
                "with_seed(",
            ] {
                assert!(!text.contains(call), "{path:?}: use `seeded` for `{call}`");
            }
        }
    }
}
