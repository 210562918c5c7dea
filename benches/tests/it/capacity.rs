//! A small run of the capacity benchmark.

use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "long: takes about a minute and a half"]
fn every_feature_is_timed_among_members_that_confirm_writes() {
    crate::build_convoke();
    let capacity = Path::new(env!("CARGO_BIN_EXE_capacity"));
    let output = Command::new(capacity)
        .arg(capacity.with_file_name("convoke"))
        .args(["--features", "--members", "100", "--deadline", "600"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    for row in [
        "`PUT /v1/kv/config/level`",
        "A write under `watch kv config/`",
    ] {
        assert!(table.contains(&format!("| {row} | ")), "{table}");
    }
}

#[test]
#[ignore = "takes a minute and needs Go; tests/run --long runs it"]
fn memberlist_is_measured_in_the_same_events() {
    crate::build_convoke();
    let capacity = Path::new(env!("CARGO_BIN_EXE_capacity"));
    let output = Command::new(capacity)
        .arg(capacity.with_file_name("convoke"))
        .args(["--events", "--memberlist", "--members", "300"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    for event in ["A zone is lost", "All change a tag"] {
        let name = format!("| {event}: the node's thread");
        let row = table.lines().find(|line| line.starts_with(&name));
        let figures = row.map(|row| row.matches(" µs").count());
        assert_eq!(figures, Some(2), "{table}");
    }
}
