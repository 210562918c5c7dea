//! Small runs of the convergence benchmark.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

pub(crate) const PAIRS: &str = "Time per pair of nodes";

/// The outputs of one quick round, in which nothing failed.
pub(crate) struct Measured {
    pub(crate) runs: Vec<Value>,
    pub(crate) text: String,
    pub(crate) page: String,
}

fn bench(folder: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_convergence"))
        .args(arguments)
        .current_dir(folder)
        .output()
        .expect("it was built with this test")
}

pub(crate) fn measure(arguments: &str) -> Measured {
    let folder = tempfile::tempdir().expect("a directory");
    let line = format!("{arguments} --quick --rounds 1 --json r.json --html r.html");
    let output = bench(folder.path(), &Vec::from_iter(line.split(' ')));
    assert!(output.status.success(), "{output:?}");
    let read = |file| std::fs::read_to_string(folder.path().join(file)).expect("a report");
    let report: Value = serde_json::from_str(&read("r.json")).expect("JSON");
    let runs = report["runs"].as_array().expect("a list").clone();
    assert!(runs.iter().all(|run| run["failures"] == 0), "{report:#}");
    let (text, page) = (
        String::from_utf8_lossy(&output.stdout).into(),
        read("r.html"),
    );
    Measured { runs, text, page }
}

pub(crate) fn value(run: &Value, name: &str, statistic: &str) -> f64 {
    let mut records = run["records"].as_array().into_iter().flatten();
    let value = records
        .find(|record| record["name"] == name)
        .and_then(|it| it[statistic].as_f64());
    value.unwrap_or_else(|| panic!("no {statistic} of {name} in {run:#}"))
}

/// Asserts that exactly this many pairs of nodes were measured, and that none timed out.
pub(crate) fn assert_pairs(run: &Value, pairs: u32) {
    assert_eq!(value(run, PAIRS, "count"), f64::from(pairs), "{run:#}");
    assert!(value(run, PAIRS, "max") > 0.0, "{run:#}");
}

#[test]
fn join_idle_and_leave_are_measured_on_four_nodes() {
    let Measured { runs, text, page } = measure("--nodes 4 --figures join,idle,leave");
    let sections = Vec::from_iter(runs.iter().map(|run| &run["section"]));
    assert_eq!(sections, ["Concurrent join", "Idle", "Graceful leave"]);
    assert_pairs(&runs[0], 12);
    assert_pairs(&runs[2], 3);
    let idle = runs[1]["records"].as_array().unwrap();
    assert_eq!(idle.len(), 7);
    for record in idle {
        let is_failure = record["name"].as_str().unwrap().contains(" fail");
        assert_eq!(
            record["median"].as_f64().unwrap() == 0.0,
            is_failure,
            "{record:#}"
        );
    }
    assert!(
        text.contains("nodes | p50 ") && text.contains(" B/s |"),
        "{text}"
    );
    assert_eq!(page.matches("<svg ").count(), 2, "{page}");
}

#[test]
fn the_bare_quic_baseline_is_measured() {
    let runs = measure("--nodes 9 --figures idle,leave,crash --subjects bare-quic").runs;
    // Bare QUIC has no failure detector, so the crash is skipped.
    let [idle, leave] = &runs[..] else {
        panic!("{runs:#?}")
    };
    let median = |run, name| value(run, name, "median");
    // Each node dials four others, and is dialed by four.
    assert_eq!(median(idle, "Connections per node"), 8.0);
    assert!(median(idle, "Packets per node") > 0.0);
    // The leaver tells only three of the eight other nodes, so the rest learn later, by forwarding.
    assert!(median(leave, "First node knows") < median(leave, "All nodes know"));
}

#[test]
fn agent_processes_are_measured_like_embedded_nodes() {
    crate::build_convoke();
    let figures = "--figures join,leave,kill --subjects convoke-processes";
    let runs = measure(&format!("--nodes 3 --processes 3 {figures}")).runs;
    assert_eq!(runs.len(), 3);
    for (run, pairs) in runs.iter().zip([6, 2, 2]) {
        assert_pairs(run, pairs);
    }
}

#[cfg(not(feature = "peers"))]
#[test]
fn a_peer_missing_from_the_build_names_its_feature() {
    let folder = tempfile::tempdir().unwrap();
    let output = bench(folder.path(), &["--subjects", "convoke,foca"]);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(errors.contains("foca is not in this build"), "{errors}");
    assert!(errors.contains("--features peers"), "{errors}");
}

#[test]
fn a_killed_benchmark_leaves_no_files_behind() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_convergence"))
        .args(["--nodes", "3", "--figures", "idle", "--rounds", "1"])
        .env("TMPDIR", folder.path())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("it was built with this test");
    let held = || std::fs::read_dir(folder.path()).unwrap().count();
    let wait_until = |mut what: Box<dyn FnMut() -> bool + '_>| {
        let deadline = Instant::now() + Duration::from_secs(60);
        while !what() {
            assert!(Instant::now() < deadline, "{} folders", held());
            thread::sleep(Duration::from_millis(20));
        }
    };
    // If namespaces are unavailable, the benchmark exits by itself.
    let children = format!("/proc/{0}/task/{0}/children", child.id());
    wait_until(Box::new(|| {
        let measures = std::fs::read_to_string(&children).is_ok_and(|all| !all.is_empty());
        held() > 0 && measures || child.try_wait().unwrap().is_some()
    }));
    child.kill().unwrap();
    child.wait().unwrap();
    wait_until(Box::new(|| held() == 0));
}

#[test]
fn reports_need_distinct_files_in_an_existing_directory() {
    let folder = tempfile::tempdir().unwrap();
    for (files, words) in [
        (["--json", "a", "--html", "a"], "the same file"),
        (["--json", "a", "--html", "./a"], "the same file"),
        (["--json", "a", "--html", "no/a"], "cannot write no/a"),
    ] {
        let output = bench(folder.path(), &files);
        let errors = String::from_utf8_lossy(&output.stderr);
        assert!(errors.contains(words), "{errors}");
        let left = std::fs::read_dir(folder.path()).unwrap().count();
        assert_eq!(left, 0, "nothing was measured");
    }
}

#[test]
fn a_missing_program_is_reported_before_any_round() {
    let folder = tempfile::tempdir().unwrap();
    let output = bench(
        folder.path(),
        &["--figures", "kill", "--program", "no/such"],
    );
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_eq!(errors.trim(), "--program no/such: there is no such file");
}
