//! A small run of the fleet benchmark.

use std::path::Path;
use std::process::Command;

#[test]
#[ignore = "takes about three minutes"]
fn an_agent_survives_a_pause_between_its_tolerance_and_its_verdict() {
    crate::build_convoke();
    let fleet = Path::new(env!("CARGO_BIN_EXE_fleet"));
    let output = Command::new(fleet)
        .arg(fleet.with_file_name("convoke"))
        .args("--nodes 24 --subjects convoke --phases pause --seconds 12 --deadline 900".split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    let seconds = |row: &str| -> f64 {
        let (_, cell) = table
            .split_once(&format!("| Pause: {row} | "))
            .expect(&table);
        cell.split(' ').next().unwrap().parse().unwrap()
    };
    let expected = 3.0..seconds("a freeze is known to all");
    assert!(expected.contains(&seconds("longest survived")), "{table}");
}
