//! Sweeps, the price of a fast verdict, and runs that reach their time limit.

use serde_json::{Value, json};

use super::expect;

pub(super) fn report(code: i32, line: &str) -> Value {
    serde_json::from_str(&expect(code, &format!("{line} --json")).0).expect("one object")
}

/// One field of each result.
fn column(report: &Value, pointer: &str) -> Value {
    let results = report["results"].as_array().expect("a series");
    results
        .iter()
        .map(|it| it.pointer(pointer).expect(pointer).clone())
        .collect()
}

/// The output and the plot.
pub(super) fn plotted(code: i32, line: &str) -> (String, String) {
    let folder = tempfile::tempdir().expect("a folder for the test");
    let file = folder.path().join("plot.svg");
    let (out, _) = expect(code, &format!("{line} --plot {}", file.display()));
    (out, std::fs::read_to_string(file).expect("a plot"))
}

fn page(path: &str) -> String {
    std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).expect(path)
}

/// The commands of a page, with a small cluster and few seeds, and without their plot.
pub(super) fn examples(path: &str) -> Vec<String> {
    let text = page(path).replace("\\\n", "");
    let shrink = |line: &str| {
        let mut words = line
            .strip_prefix("$ ")?
            .split_once(" simulate ")?
            .1
            .split_whitespace();
        let mut kept = vec![words.next()?, "--nodes 24 --seeds 3"];
        while let Some((flag, value)) = words.next().zip(words.next()) {
            if !["--nodes", "--seeds", "--plot"].contains(&flag) {
                kept.extend([flag, value]);
            }
        }
        Some(kept.join(" "))
    };
    text.lines().filter_map(shrink).collect()
}

#[test]
fn the_sweep_of_the_manual_shows_which_pauses_each_protocol_survives() {
    let (out, svg) = plotted(
        0,
        &format!("{} --json", examples("core/docs/simulation.md")[1]),
    );
    let report = out.parse().unwrap();
    assert_eq!(
        column(&report, "/set/stop"),
        json!(["2s", "5s", "12s", "2s", "5s", "12s"])
    );
    assert_eq!(
        column(&report, "/result/running_failed_members"),
        json!([0, 3, 3, 0, 0, 3])
    );
    assert_eq!(
        column(&report, "/runs/2/running_failed_members"),
        json!([0, 1, 1, 0, 0, 1])
    );
    for words in [
        "Wrong verdicts",
        "stop, among 24 nodes",
        "a model of memberlist",
        "timeout 5.52 s",
    ] {
        assert!(svg.contains(words), "{words}");
    }
}

#[test]
fn every_protocol_lies_above_the_floor_and_convoke_within_a_second_of_it() {
    let (out, svg) = plotted(
        0,
        &format!("{} --json", examples("benches/docs/tolerance.md")[0]),
    );
    assert!(svg.contains("the floor") && svg.contains("longest pause survived"));
    let report: Value = out.parse().unwrap();
    for result in report["results"].as_array().unwrap() {
        let millis = |pointer| {
            result
                .pointer(pointer)
                .and_then(Value::as_f64)
                .expect(pointer)
        };
        let pause = millis("/result/longest_pause_ms");
        let above = millis("/result/failed_everywhere_ms/p50") - pause;
        assert!(
            pause >= millis("/suspicion_min_ms") && above > 0.0,
            "{result}"
        );
        assert!(
            result["protocol"] != "convoke" || above < 1000.0,
            "{result}"
        );
    }
}

#[test]
fn each_value_of_a_list_gives_the_result_of_its_own_command() {
    for (list, results) in [
        ("--loss 0,20%,0.2", 4),
        ("--set refused=on,off", 4),
        // The protocol to which the list does not apply runs once.
        ("--set tolerate_pause=1s,5s --set model.suspicion_mult=2", 3),
        ("--set model.probe_interval=400ms,2s", 3),
    ] {
        let series = report(
            0,
            &format!("crash --nodes 8 --protocol convoke,swim {list}"),
        );
        let all = series["results"].as_array().unwrap();
        assert_eq!(all.len(), results, "{list}");
        for result in all {
            let command = result["command"].as_str().unwrap();
            assert_eq!(
                result,
                &report(0, command.trim_start_matches("convoke simulate"))
            );
        }
    }
}

#[test]
fn the_timers_of_a_model_change_its_verdict() {
    let run = |set: &str| {
        let report = report(0, &format!("crash --nodes 10 --protocol swim {set}"));
        let time = |key: &str| report["result"][key]["max"].as_f64().unwrap();
        let waited = (time("first_failed_ms") - time("first_suspected_ms")).round();
        assert_eq!(report["suspicion_min_ms"], waited);
        waited
    };
    let sets = [
        "",
        "--set model.suspicion_mult=2",
        "--set model.probe_interval=400ms",
    ];
    assert_eq!(sets.map(run), [4000.0, 2000.0, 1600.0]);
}

#[test]
fn a_value_that_has_a_comma_is_no_list() {
    let report = report(0, "crash --nodes 8 --set reconcile_delay=10ms,20ms");
    assert_eq!(report["set"], json!({"reconcile_delay": "10ms,20ms"}));
}

#[test]
fn an_unfinished_run_shows_its_time_limit_and_no_traffic() {
    for (code, line, limit) in [
        (1, "crash --set tolerate_pause=10m", 120),
        (
            0,
            "partition --set tolerate_pause=10m --set duration=100s",
            100,
        ),
    ] {
        for nodes in ["4", "4,6"] {
            let (out, svg) = plotted(code, &format!("{line} --nodes {nodes}"));
            for text in [&out, &svg] {
                assert!(text.contains(&format!("within {limit} s")), "{text}");
                assert!(!text.contains("never"), "{text}");
            }
            assert!(
                ![" B", " KB"].iter().any(|unit| out.contains(unit)),
                "{out}"
            );
        }
        let report = report(code, &format!("{line} --nodes 4"));
        let limit = f64::from(limit) * 1e3;
        assert_eq!(report["runs"][0]["unfinished_after_ms"], limit);
        assert_eq!(report["result"]["never_failed_within_ms"], limit);
        assert!(report["result"]["bytes_per_node"].as_f64() > Some(0.0));
    }
}

#[test]
fn the_settings_for_clouds_survive_their_pauses_and_detect_as_stated() {
    let page = page("cli/docs/detector.md");
    let table = page
        .lines()
        .skip_while(|line| !line.starts_with("| Documented pause"));
    let rows: Vec<_> = table.skip(2).take_while(|line| !line.is_empty()).collect();
    assert_eq!(rows.len(), 3);
    for row in rows {
        let cells: Vec<_> = row
            .split('|')
            .map(|cell| cell.trim_matches([' ', '`', '"', 's']))
            .collect();
        let [pause, known] = [2, 3].map(|index| cells[index].parse::<f64>().expect(row));
        let line = format!("pause-tolerance --nodes 13 --seeds 5 --set tolerate_pause={pause}s");
        let result = &report(0, &line)["result"];
        assert!(
            result["longest_pause_ms"].as_f64() >= Some(pause * 1e3),
            "{row}"
        );
        let median = result["failed_everywhere_ms"]["p50"].as_f64().unwrap();
        assert_eq!((median / 1e3).round(), known, "{row}");
    }
}

#[test]
fn a_series_says_which_partitions_did_not_heal() {
    let (out, svg) = plotted(1, "partition --nodes 16 --protocol convoke,swim");
    for text in [out, svg] {
        assert!(text.contains("from the end of the cut until all"), "{text}");
        assert!(
            text.contains("plain SWIM, 1 run did not heal within 120 s"),
            "{text}"
        );
        assert_eq!(text.matches("did not heal").count(), 1, "{text}");
    }
}

#[test]
fn tables_and_plots_say_what_was_timed_and_by_which_release() {
    let version = env!("CARGO_PKG_VERSION");
    for (line, labels) in [
        ("mass-crash --nodes 8", &["per crash"][..]),
        ("mass-crash --nodes 4,8", &["detected all crashes"]),
        ("rolling-restart --nodes 4", &["per wave"]),
        (
            "churn --nodes 8 --set share=1 --seeds 3",
            &["crash silently", "the churn ended"],
        ),
        (
            "churn --nodes 4,8",
            &["crash silently", "from the end of the churn"],
        ),
    ] {
        let (table, plot) = plotted(0, line);
        for label in labels.iter().chain([&version]) {
            assert!(table.contains(label), "{label}: {table}");
            assert!(plot.contains(label), "{label}: the plot of {line}");
        }
    }
    assert_eq!(report(0, "crash --nodes 4")["version"], version);
}
