//! Every command that reports a result has `--json`, because the wording of its text may change.

use clap::CommandFactory as _;

use super::Cli;

/// These run until they are stopped, or their output is a file in a format of its own.
const WITHOUT_RESULT: [&str; 11] = [
    "completions",
    "config default",
    "config import",
    "demo",
    "lead",
    "man",
    "run",
    "start",
    "top",
    "watch kv",
    "watch service",
];

/// The commands at or below `command` that lack the flag.
fn without_json(command: &clap::Command, path: &str) -> Vec<String> {
    if !command.has_subcommands() {
        let has_flag = command
            .get_arguments()
            .any(|it| it.get_long() == Some("json"));
        return (!has_flag)
            .then(|| path.trim().into())
            .into_iter()
            .collect();
    }
    let below = command
        .get_subcommands()
        .filter(|it| it.get_name() != "help");
    below
        .flat_map(|it| without_json(it, &format!("{path} {}", it.get_name())))
        .collect()
}

#[test]
fn every_command_with_a_result_has_json() {
    let mut command = Cli::command();
    command.build();
    let mut lacking = without_json(&command, "");
    lacking.sort();
    assert_eq!(lacking, WITHOUT_RESULT);
}
