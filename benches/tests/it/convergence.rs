//! The convergence bench in small, so that it measures when somebody needs it.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

fn bench(folder: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_convergence"))
        .args(arguments)
        .current_dir(folder)
        .output()
        .expect("it was built with this test")
}

#[test]
fn joins_rests_and_leaves_of_four_nodes_are_measured() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = [
        "--nodes",
        "4",
        "--figures",
        "join,idle,leave",
        "--quick",
        "--rounds",
        "1",
    ];
    let files = ["--json", "report.json", "--html", "report.html"];
    let output = bench(folder.path(), &[&arguments[..], &files[..]].concat());
    assert!(output.status.success(), "{output:?}");
    let read = |file| std::fs::read_to_string(folder.path().join(file)).unwrap();
    let report: Value = serde_json::from_str(&read("report.json")).unwrap();
    let entries = report["entries"].as_array().unwrap();
    let figures: Vec<&str> = entries
        .iter()
        .filter_map(|e| e["figure"].as_str())
        .collect();
    assert_eq!(figures, ["join", "idle", "leave"]);
    for entry in entries {
        assert!(entry["rounds"][0]["Ok"].is_object(), "{entry:#}");
    }
    // Every ordered pair; and everybody who stays, of the one that left.
    for (entry, pairs) in [(0, 12), (2, 3)] {
        let measured = &entries[entry]["pairs"];
        assert_eq!(
            (&measured["samples"], &measured["never"]),
            (&pairs.into(), &0.into())
        );
        assert!(measured["max"].as_f64().unwrap() > 0.0, "{measured:#}");
    }
    for quantity in entries[1]["summary"].as_array().unwrap() {
        let (name, value) = (
            &quantity["quantity"],
            quantity["median"]["is"].as_f64().unwrap(),
        );
        let none = name == "false-failures" || name == "wrongly-failed";
        assert_eq!(value == 0.0, none, "{quantity:#}");
    }
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("12 pairs: p50 ") && text.contains("B/node/s "),
        "{text}"
    );
    let page = read("report.html");
    assert_eq!(page.matches("<svg ").count(), 2, "{page}");
}

#[test]
fn what_quic_alone_takes_is_measured() {
    let folder = tempfile::tempdir().unwrap();
    let line = "--nodes 9 --figures idle,leave,crash --subjects bare-quic --quick --rounds 1 --json r.json";
    let output = bench(folder.path(), &line.split(' ').collect::<Vec<_>>());
    assert!(output.status.success(), "{output:?}");
    let text = std::fs::read_to_string(folder.path().join("r.json")).unwrap();
    let report: Value = serde_json::from_str(&text).unwrap();
    // It finds nobody dead.
    let [idle, leave] = report["entries"].as_array().unwrap().as_slice() else {
        panic!("{report:#}");
    };
    let read = |entry: &Value, name| {
        let mut all = entry["summary"].as_array().unwrap().iter();
        let found = all.find(|summary| summary["quantity"] == name).unwrap();
        found["median"]["is"].as_f64().unwrap()
    };
    // Each dials four others, and is dialed by four.
    assert_eq!(read(idle, "connections"), 8.0);
    assert!(read(idle, "packets") > 0.0);
    assert_eq!(idle["rounds"][0]["Ok"]["notes"], Value::Array(Vec::new()));
    // A goodbye is passed on, for the leaver tells three of eight.
    assert!(read(leave, "first") < read(leave, "all"));
}

#[test]
fn processes_are_nodes_too() {
    if std::env::var_os("TESTS_BINARY_BUILT").is_none() {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args([
            "build",
            "--quiet",
            "--locked",
            "--workspace",
            "--bins",
            "--examples",
        ]);
        // Build scripts track these variables: passing them on would rebuild dependencies.
        for (name, _) in std::env::vars() {
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
                cargo.env_remove(name);
            }
        }
        if !cfg!(debug_assertions) {
            cargo.arg("--release");
        }
        assert!(cargo.status().expect("cargo runs this test").success());
    }
    let folder = tempfile::tempdir().unwrap();
    let line = "--nodes 3 --processes 3 --figures join,leave,kill --subjects convoke-processes --quick --rounds 1 \
                --json r.json";
    let output = bench(folder.path(), &line.split_whitespace().collect::<Vec<_>>());
    assert!(output.status.success(), "{output:?}");
    let text = std::fs::read_to_string(folder.path().join("r.json")).unwrap();
    let report: Value = serde_json::from_str(&text).unwrap();
    let entries = report["entries"].as_array().unwrap().iter();
    let known = entries.map(|entry| (&entry["pairs"]["samples"], &entry["pairs"]["never"]));
    let known: Vec<_> = known
        .map(|pairs| (pairs.0.as_u64(), pairs.1.as_u64()))
        .collect();
    // Every ordered pair; and both who stay.
    let all = [6, 2, 2].map(|pairs| (Some(pairs), Some(0)));
    assert_eq!(known, all, "{report:#}");
}

#[cfg(not(feature = "peers"))]
#[test]
fn a_peer_that_is_not_in_the_build_is_said_to_need_its_feature() {
    let folder = tempfile::tempdir().unwrap();
    let output = bench(folder.path(), &["--subjects", "convoke,foca"]);
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(
        complaint.contains("foca is not in this build"),
        "{complaint}"
    );
    assert!(complaint.contains("--features peers"), "{complaint}");
}

#[test]
fn who_is_killed_leaves_nothing_behind() {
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
    // Without namespaces it ends by itself.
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
fn reports_have_a_file_each_in_a_folder_that_is_there() {
    let folder = tempfile::tempdir().unwrap();
    for (files, words) in [
        (["--json", "a", "--html", "a"], "name two"),
        (["--json", "a", "--html", "./a"], "name two"),
        (["--json", "a", "--html", "no/a"], "no such folder"),
    ] {
        let output = bench(folder.path(), &files);
        let complaint = String::from_utf8_lossy(&output.stderr);
        assert!(complaint.contains(words), "{complaint}");
        let left = std::fs::read_dir(folder.path()).unwrap().count();
        assert_eq!(left, 0, "nothing was measured");
    }
}

#[test]
fn without_the_program_to_kill_nothing_is_begun() {
    let folder = tempfile::tempdir().unwrap();
    let output = bench(
        folder.path(),
        &["--figures", "kill", "--program", "no/such"],
    );
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert_eq!(complaint.trim(), "--program no/such: there is no such file");
}
