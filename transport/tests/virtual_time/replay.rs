//! An application can use `tests/replay` as its guide says. The campaign checks that a replay is exact.
#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::path::Path;
use std::process::{Command, Output};
use std::{env, fs};

const TOOLS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests");
const GUIDE: &str = include_str!("../../docs/testing.md");

/// The rest of each line of the standard output that contains `marker`.
fn lines(output: &Output, marker: &str) -> Vec<String> {
    let text = String::from_utf8_lossy(&output.stdout);
    let found = text.lines().filter_map(|line| line.split_once(marker));
    found.map(|(_, rest)| rest.to_owned()).collect()
}

/// The guide's code block that contains `text`, without its first line.
fn block(text: &str) -> &'static str {
    let mut blocks = GUIDE.split("```").skip(1).step_by(2);
    let block = blocks.find(|block| block.contains(text)).expect(text);
    block.split_once('\n').unwrap().1
}

/// The application stands in for one with a cluster, which would take minutes to build.
#[test]
fn the_guides_commands_replay_a_failure_and_seed_nothing_but_tests() {
    const PROGRAM: &str = r#"
        fn main() {
            use std::hash::{BuildHasher, RandomState};
            println!("random: {}", RandomState::new().hash_one(()));
        }
        #[test]
        fn the_leader_fails_over() {
            main();
            assert_ne!(std::env::var("TESTS_SEED").unwrap(), "17");
        }"#;
    let folder = tempfile::tempdir().unwrap();
    let (app, checkout) = (folder.path().join("an app"), folder.path().join("convoke"));
    std::os::unix::fs::symlink(Path::new(TOOLS).join(".."), checkout).unwrap();
    let package = "[package]\nname = 'app'\nedition = '2024'\n".to_owned();
    for (path, text) in [
        ("src/main.rs", PROGRAM),
        ("Cargo.toml", &(package + block("opt-level"))),
        (".cargo/config.toml", block("[alias]")),
    ] {
        fs::create_dir_all(app.join(path).parent().unwrap()).unwrap();
        fs::write(app.join(path), text).unwrap();
    }
    let run = |line: &str| {
        let mut shell = Command::new("sh");
        let of_cargo = env::vars_os().map(|(variable, _)| variable);
        for variable in of_cargo.filter(|it| it.to_string_lossy().starts_with("CARGO_TARGET_")) {
            shell.env_remove(variable);
        }
        for variable in ["TESTS_SEED", "TESTS_SEEDS", "TESTS_COMMAND"] {
            shell.env_remove(variable);
        }
        shell.args(["-c", line]).current_dir(&app).output().unwrap()
    };
    let commands = block("$ cargo replay").lines();
    let commands = Vec::from_iter(commands.map(|line| line.strip_prefix("$ ").unwrap()));
    let [copy, once, many, replay] = commands[..] else {
        panic!("{commands:?}")
    };
    for output in [copy, once].map(run) {
        assert!(output.status.success(), "{output:?}");
    }
    let (found, replayed) = (run(many), run(&format!("cd src && {replay}")));
    let advice = String::from_utf8_lossy(&found.stderr);
    assert!(
        advice.contains(&format!("To replay: {replay}\n")),
        "{found:?}"
    );
    let random = |output: &Output| lines(output, "random: ").pop().unwrap();
    assert!(!replayed.status.success() && random(&replayed) == random(&found));

    let [one, other] = ["TESTS_SEED=17 cargo run"; 2].map(run);
    assert_ne!(random(&one), random(&other));
}
