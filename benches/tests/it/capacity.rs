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
