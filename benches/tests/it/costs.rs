//! A small run of the table of costs.

use std::path::Path;
use std::process::Command;

#[test]
fn every_interface_and_peer_is_measured() {
    crate::build_convoke();
    let services = Path::new(env!("CARGO_BIN_EXE_services"));
    let output = Command::new(services)
        .arg(services.with_file_name("convoke"))
        .args(["--costs", "--quick"])
        .output()
        .expect("the benchmark is built");
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).expect("UTF-8");
    for (row, unit, figures) in [
        ("Put, 100 bytes", " µs", 5),
        ("Put, 100 bytes: elapsed", " µs", 5),
        ("Query, 3 members", " µs", 5),
        ("DNS SRV, 3 records", " µs", 2),
        ("Delay of `watch service`, 3 members", " ms;", 1),
    ] {
        let line = table.lines().find(|it| it.contains(row)).expect(&table);
        assert_eq!(line.matches(unit).count(), figures, "{table}");
    }
}
