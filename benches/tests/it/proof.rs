//! The table of simulated clusters, from the real `convoke simulate`.

use std::process::Command;

#[test]
fn a_group_of_rows_is_simulated_with_all_three_protocols() {
    crate::build_convoke();
    let output = Command::new(env!("CARGO_BIN_EXE_proof"))
        .args(["--quick", "--row", "9", "--seeds", "1"])
        .env_remove("CARGO")
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let table = String::from_utf8(output.stdout).unwrap();
    let row = table.lines().find(|line| line.starts_with("| crash: "));
    let cells = Vec::from_iter(row.expect(&table).split(" | "));
    assert!(cells[1..4].iter().all(|it| it.ends_with(" s")), "{table}");
    assert_eq!(cells[4], "`crash --net wan --nodes 32 --seeds 1` |");
}
