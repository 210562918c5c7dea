//! `convoke simulate` as scripts see it.

mod comparisons;
mod planning;

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

fn simulate(folder: &Path, line: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_convoke"))
        .arg("simulate")
        .args(line.split_whitespace())
        .env_clear()
        .current_dir(folder)
        .output()
        .expect("the program is built")
}

/// Runs a command and asserts its exit code. Returns stdout and stderr.
fn expect(code: i32, line: &str) -> (String, String) {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let output = simulate(folder.path(), line);
    let [out, err] =
        [output.stdout, output.stderr].map(|text| String::from_utf8(text).expect("UTF-8"));
    assert_eq!(output.status.code(), Some(code), "{line}\n{out}\n{err}");
    (out, err)
}

#[test]
fn the_json_is_reproducible_and_differs_between_seeds() {
    let line = "crash --nodes 24 --seeds 3 --json";
    let (first, err) = expect(0, line);
    assert!(err.is_empty(), "no progress bar without a terminal: {err}");
    assert_eq!(first, expect(0, line).0);
    let json: Value = serde_json::from_str(&first).expect("one object");
    for key in [
        "scenario",
        "protocol",
        "nodes",
        "seeds",
        "loss",
        "trace_hash",
    ] {
        assert!(!json[key].is_null(), "{key}");
    }
    let result = &json["result"];
    for key in [
        "known_by_all_ms",
        "first_suspected_ms",
        "first_failed_ms",
        "failed_everywhere_ms",
    ] {
        let [p50, p99, max] = ["p50", "p99", "max"].map(|of| result[key][of].as_f64());
        assert!(
            p50 > Some(0.0) && p50 <= p99 && p99 <= max,
            "{key}: {result}"
        );
    }
    assert!(result["healed_ms"]["max"].is_null());
    assert_eq!(
        (&result["false_failed_events"], &result["converged"]),
        (&0.into(), &true.into())
    );
    let other: Value =
        serde_json::from_str(&expect(0, &format!("{line} --first-seed 9")).0).expect("one object");
    assert_ne!(json["trace_hash"], other["trace_hash"]);
}

#[test]
fn overrides_apply_to_the_simulation() {
    let failed = |set: &str| {
        let (out, _) = expect(0, &format!("crash --nodes 24 --json {set}"));
        let json: Value = serde_json::from_str(&out).expect("one object");
        json["result"]["failed_everywhere_ms"]["max"]
            .as_f64()
            .expect("a sample")
    };
    let slow = "--set suspicion_min=9s --set detector.suspicion_max=20s";
    assert!(failed(slow) > failed("") + 4000.0);
}

#[test]
fn a_plot_is_reproducible() {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let draw = |name: &str| {
        let line = format!("mass-crash --nodes 24 --set share=0.2 --plot {name}");
        let output = simulate(folder.path(), &line);
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        std::fs::read_to_string(folder.path().join(name)).expect("the plot is there")
    };
    let (first, second) = (draw("a.svg"), draw("b.svg"));
    assert!(first.starts_with("<svg") && first.trim_end().ends_with("</svg>"));
    assert!(!first.contains("NaN"));
    assert_eq!(first, second);
}

#[test]
fn invalid_arguments_are_refused_with_the_valid_form() {
    for (line, expected) in [
        ("", "SCENARIO"),
        ("crash", "--nodes"),
        ("fire --nodes 8", "restart-all"),
        ("crash --nodes 1", "2 to 100000"),
        (
            "crash --nodes 8 --seeds 0",
            "a number of seeds, 1 to 1000000",
        ),
        ("crash --nodes 8 --loss 5", "5%"),
        (
            "crash --nodes 8 --set suspicon_min=2s",
            "did you mean suspicion_min?",
        ),
        ("crash --nodes 8 --set suspicion_min=1ms", "out of range"),
        (
            "crash --nodes 8 --protocol swim --set suspicion_min=2s",
            "does not apply to swim",
        ),
        ("partition --nodes 8 --set split=9", "9:1"),
        (
            "crash --nodes 8 --net wan --set zones=3",
            "--set profile=wan",
        ),
        (
            "crash --nodes 8 --plot none/a.svg",
            "directory none does not exist",
        ),
        ("crash --nodes 8 --loss 0,5", "5%"),
        (
            "crash --nodes 8 --loss 0,5% --set cpu=on,off",
            "--loss and --set cpu both have a list",
        ),
        (
            "crash --nodes 8 --protocol convoke,swim --set fanout=2,3 --set model.suspicion_mult=1,2",
            "both have a list",
        ),
        (
            "pause-tolerance --nodes 8 --set fanout=2,3 --set cpu=on,off",
            "both have a list",
        ),
        (
            "crash --nodes 8 --set fanout=2,3 --set detector.fanout=4",
            "given twice",
        ),
        ("crash --nodes 8 --set duration=2s,", "expected a duration"),
        (
            &format!("crash --nodes 8 --loss 0{}", ",0".repeat(100)),
            "at most 100",
        ),
        (
            "crash --nodes 8 --set model.suspicion_mult=2",
            "use --protocol lifeguard",
        ),
        (
            "crash --nodes 8 --protocol swim --set suspicion_mult=2",
            "did you mean model.suspicion_mult?",
        ),
        (
            "crash --nodes 8 --protocol swim --set model.suspicion_mult=0",
            "1 to 100",
        ),
        (
            "crash --nodes 8 --protocol swim --set model.probe_interval=0s",
            "10ms to 1m",
        ),
        ("crash --nodes 8 --plot a.png", ".svg"),
        ("crash --nodes 8 --node a", "does not take --node"),
    ] {
        let (out, err) = expect(2, line);
        assert!(out.is_empty() && err.contains(expected), "{line}: {err}");
        assert!(!err.contains("panicked"), "{line}: {err}");
    }
}

#[test]
fn a_silent_crash_names_the_option_for_a_killed_process() {
    for command in ["crash --nodes 8", "crash --nodes 8,9"] {
        let (silent, _) = expect(0, command);
        let advice = silent
            .lines()
            .find_map(|line| line.split_once("a killed process, add "));
        let (_, option) = advice.expect(&silent);
        let (killed, _) = expect(0, &format!("{command} {option}"));
        assert!(!killed.contains("silent"), "{killed}");
    }
}

#[test]
fn distinct_members_are_not_summed_over_the_runs() {
    let pause = "--set anomalous=1 --set stop=10s --set run=10s --set duration=20s";
    let (out, _) = expect(0, &format!("anomalies --nodes 8 --seeds 3 {pause}"));
    let row = out
        .lines()
        .find_map(|line| line.strip_prefix("members concerned"));
    assert_eq!(
        row.expect(&out).split_whitespace().next(),
        Some("1"),
        "{out}"
    );
}

#[test]
fn a_size_that_the_limit_on_memory_cannot_hold_is_refused() {
    for limit in ["-v", "-d"] {
        let script = format!("ulimit {limit} 524288; exec \"$0\" simulate crash --nodes 10000");
        let output = Command::new("/bin/sh")
            .args(["-c", &script, env!("CARGO_BIN_EXE_convoke")])
            .env_clear()
            .output()
            .expect("the shell runs");
        let err = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{limit}: {err}");
        assert!(err.contains("this process can get only"), "{limit}: {err}");
    }
}
