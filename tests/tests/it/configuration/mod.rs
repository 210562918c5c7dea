//! Configuration, secrets and node addresses in the forms that people and tools write.

mod addresses;
mod backups;
mod credentials;
mod environment;
mod escaping;
mod files;
mod hocon;
mod import;
mod next_start;
mod pitfalls;
mod preflight;
mod refused_starts;
mod secrets;
mod serf;
mod targets;
mod unnamed;

use convoke_tests::{Fleet, Run};

fn write(fleet: &Fleet, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(fleet.folder().join(name), content).expect("a writable folder");
}

/// Runs `convoke config COMMAND FILE` on a file with this content.
fn config(command: &[&str], content: impl AsRef<[u8]>) -> Run {
    let fleet = Fleet::new();
    write(&fleet, "c.conf", content);
    fleet.convoke(&[&["config"], command, &["c.conf"]].concat())
}

/// Asserts that the output of `config show` has these `key = value` lines.
#[track_caller]
fn expect_values(shown: &Run, expected: &[&str]) {
    for value in expected {
        let mut lines = shown.expect_code(0).stdout.lines();
        assert!(
            lines.any(|line| line.starts_with(&format!("{value}  "))),
            "no {value} in\n{}",
            shown.stdout
        );
    }
}
