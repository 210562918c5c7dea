//! Small runs of the fleet benchmark.

use std::path::Path;
use std::process::Command;

/// Runs the benchmark, and returns its table.
fn measure(args: &str) -> String {
    crate::build_convoke();
    let fleet = Path::new(env!("CARGO_BIN_EXE_fleet"));
    let output = Command::new(fleet)
        .arg(fleet.with_file_name("convoke"))
        .args(args.split(' '))
        .output()
        .expect("the benchmark is built");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

/// The first number in a row.
fn figure(table: &str, row: &str) -> f64 {
    let (_, cells) = table.split_once(&format!("| {row} | ")).expect(table);
    let (number, _) = cells.split_once(' ').expect(table);
    number.parse().expect(table)
}

#[test]
#[ignore = "takes about three minutes"]
fn an_agent_survives_a_pause_between_its_tolerance_and_its_verdict() {
    let table = measure("--nodes 24 --subjects convoke --phases pause --seconds 12 --deadline 900");
    let expected = 3.0..figure(&table, "Pause: a freeze is known to all");
    assert!(
        expected.contains(&figure(&table, "Pause: longest survived")),
        "{table}"
    );
}

/// Serf also probes over TCP, so a side whose connections pass the cut declares no failure.
#[test]
#[ignore = "long: takes about three minutes"]
fn a_rack_is_cut_off_in_both_directions_and_returns() {
    // The seven others drop the single agent of the rack. Only Serf's also drops some of them.
    for (subject, cut, missing) in [("convoke", 20, 7.0..=7.0), ("serf", 60, 8.0..=14.0)] {
        let table = measure(&format!(
            "--nodes 8 --subjects {subject} --phases rack --cuts {cut} --seconds 12"
        ));
        let found = figure(&table, &format!("Cut of {cut} s: entries missing"));
        assert!(missing.contains(&found), "{table}");
        let time = |row| figure(&table, &format!("Heal after {cut} s: {row}"));
        let complete = time("first complete");
        assert!(0.0 < complete && complete <= time("last change"), "{table}");
    }
}
