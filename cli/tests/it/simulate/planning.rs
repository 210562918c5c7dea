//! Zones, workers, and the answers that the guide to planning a fleet promises.

use serde_json::{Value, json};

use super::comparisons::{examples, plotted, report};
use super::expect;

fn guide() -> [String; 3] {
    let commands = examples("cli/docs/planning.md");
    commands.try_into().expect("three commands")
}

fn number(report: &Value, pointer: &str) -> f64 {
    let value = report.pointer(pointer).and_then(Value::as_f64);
    value.unwrap_or_else(|| panic!("no {pointer} in {report}"))
}

/// The JSON of a command, after checking that its table and its plot have these phrases.
fn shown(line: &str, phrases: &[&str]) -> Value {
    let (table, svg) = plotted(0, line);
    for phrase in phrases {
        assert!(table.contains(phrase), "{phrase}\n{table}");
        assert!(svg.contains(phrase), "{phrase}");
    }
    assert!(table.contains("BETWEEN ZONES") && svg.contains("bytes between zones"));
    report(0, line)
}

#[test]
fn the_guide_finds_the_timer_that_survives_a_pause() {
    let sweep = report(0, &guide()[1]);
    let wrong = |index| number(&sweep, &format!("/results/{index}/result/wrong_verdicts"));
    assert!(wrong(0) > 0.0);
    assert_eq!([wrong(1), wrong(2)], [0.0; 2]);
}

#[test]
fn the_guide_crashes_a_zone_and_the_others_keep_quorum() {
    let phrases = [
        "3 zones with a round trip of 2 ms, 5 voters and 19 workers",
        "first known by all",
        "last known by all",
        "16 survivors kept quorum",
    ];
    let crash = &shown(&guide()[0], &phrases)["result"];
    assert_eq!(crash["failed_everywhere_ms"]["samples"], 3 * 8);
    let first = number(crash, "/first_failure_known_ms/max");
    let last = number(crash, "/last_failure_known_ms/max");
    assert!(6000.0 < first && first < last && last < 15_000.0, "{crash}");
    assert_eq!(last, number(crash, "/failed_everywhere_ms/max"));
    let all = 16.0 * number(crash, "/bytes_per_node");
    let share = number(crash, "/between_zones/bytes") / all;
    assert!((0.5..0.9).contains(&share), "{share}");
}

#[test]
fn the_guide_partitions_a_zone_which_lacks_quorum_until_the_heal() {
    let phrases = [
        "first known by all",
        "the side of 16 nodes kept quorum",
        "the side of 8 nodes lacked quorum for up to",
    ];
    let cut = &shown(&guide()[2], &phrases)["result"];
    let outage = number(cut, "/quorum/1/without_quorum_ms");
    let cut_off = 90_000.0 - number(cut, "/sides/1/lost_quorum_ms/max");
    assert!((cut_off..95_000.0).contains(&outage), "{cut}");
    let first = number(cut, "/first_failure_known_ms/max");
    assert!(6000.0 < first && first < number(cut, "/last_failure_known_ms/max"));
    assert!(number(cut, "/between_zones/heal_bytes") > 0.0);
}

#[test]
fn verdicts_across_a_partition_are_not_wrong() {
    let line = "partition --nodes 8";
    let result = &report(0, line)["result"];
    assert_eq!(result["running_failed_events"], 32);
    assert_eq!(result["wrong_verdicts"], 0);
    let (table, _) = expect(0, line);
    let row = table
        .lines()
        .find_map(|it| it.strip_prefix("wrong verdicts"));
    assert!(row.expect(&table).trim_start().starts_with("0 "), "{table}");
}

#[test]
fn the_survivors_have_quorum_only_with_most_of_the_voters() {
    let line = "mass-crash --nodes 12 --set zones=3 --set voters=1,3,4,5";
    let sweep = report(0, line);
    let results = sweep["results"].as_array().expect("a series").iter();
    let lost: Value = results
        .map(|it| it["result"]["quorum"][0]["never_regained"].clone())
        .collect();
    assert_eq!(lost, json!([1, 0, 1, 0]));
    assert_eq!(expect(0, line).0.matches("to the end").count(), 2);
}

#[test]
fn a_packet_between_zones_takes_half_the_round_trip_longer() {
    let leave = report(0, "leave --nodes 6 --set zones=2 --set round_trip=200ms");
    let last = number(&leave, "/result/known_ms/max");
    assert!((100.0..200.0).contains(&last), "{leave}");
    let trace = |line| report(0, line)["trace_hash"].clone();
    assert_eq!(
        trace("leave --nodes 6 --set zones=2 --set round_trip=0s"),
        trace("leave --nodes 6")
    );
}
