//! `convoke measure` on running clusters.

use std::time::{Duration, Instant};

use convoke_tests::http::Request;
use convoke_tests::{Cut, Fleet, Launch, Network, Node, eventually, long};
use serde_json::{Value, json};

const YEAR: i64 = 365 * 24 * 3600;

fn measure(node: &Node, args: &[&str], code: i32) -> Value {
    let run = node.convoke(&[&["measure", "--json"], args].concat());
    run.expect_code(code).stdout.parse().expect("JSON")
}

fn number(value: &Value) -> f64 {
    value.as_f64().unwrap_or_else(|| panic!("{value}"))
}

/// Node 2 has no added delay. Node 3 has 200 ms in each direction, and node 4 has 200 ms only for
/// the packets that it receives. The scenarios in `markers` assert how fast a marker spreads.
///
/// How close the figures come to those delays depends on the machine's load, so only `--long` checks
/// that here. The twin in `twins::measure` always does.
#[test]
fn a_known_delay_is_reported_within_the_stated_error_despite_skewed_clocks() {
    const DELAY: f64 = 200.0;
    const MARKERS: usize = 20;
    /// Far less than the error of taking a round trip for one way, or the reverse.
    const TOLERANCE: f64 = DELAY / 5.0;
    let network = Network::new(4);
    let delay = Duration::from_secs_f64(DELAY / 1000.0);
    let _delays = [
        network.delay(3, delay, delay),
        network.delay(4, delay, Duration::ZERO),
    ];
    let places = [(0, "near"), (7, "near"), (YEAR, "far"), (-YEAR, "one-way")];
    let nodes = Node::start_all((1..).zip(places).map(|(n, (offset, zone))| {
        let launch = network.launch(n).unhurried().tolerating_silence();
        launch
            .with_clock(offset)
            .args(&["--tag", &format!("zone={zone}")])
    }));
    Node::form_cluster(&nodes);
    let began = Instant::now();
    let args = ["--markers", &MARKERS.to_string(), "--timeout", "1m"];
    let report = measure(&nodes[0], &args, 0);
    let took = began.elapsed().as_secs_f64() * 1000.0;
    // Each member, its zone, its true delay, and half of its round trip.
    let paths = [
        (0, 1, 0.0, 0.0),
        (1, 0, DELAY, DELAY),
        (2, 2, DELAY, DELAY / 2.0),
    ];
    for (member, zone, delay, half_trip) in paths {
        let (member, zone) = (&report["members"][member], &report["zones"][zone]);
        let times = member["times_ms"].as_array().unwrap();
        let mut times = Vec::from_iter(times.iter().map(number));
        times.sort_by(f64::total_cmp);
        assert_eq!(times.len(), MARKERS, "{report:#}");
        let (fastest, slowest) = (times[0], times[MARKERS - 1]);
        let error = number(&member["error_ms"]);
        // A busy machine adds to the true delay, so only these bounds hold for every marker.
        assert!(
            fastest + error >= delay && slowest - error <= took,
            "{report:#}"
        );
        // The error comes from the fastest round trip, and the estimate assumes a symmetric path.
        assert!(error >= half_trip, "{report:#}");
        if long() {
            assert!((error - half_trip).abs() < TOLERANCE, "{report:#}");
            assert!((fastest - half_trip).abs() < TOLERANCE, "{report:#}");
        }
        let middle = times[MARKERS / 2 - 1] - 1.0..=times[MARKERS / 2] + 1.0;
        assert!(
            middle.contains(&number(&zone["time_ms"]["p50"])),
            "{report:#}"
        );
        assert!(
            (number(&zone["error_ms"]) - error).abs() < 1.0,
            "{report:#}"
        );
    }
}

#[test]
fn members_that_are_frozen_isolated_or_leaving_are_named_with_the_reason() {
    let network = Network::new(5);
    let mut nodes = network.start_cluster_as(Launch::tolerating_silence);
    nodes[2].freeze();
    network.cut(&Cut::between(&(4..=4), &(1..=5)));
    let request = Request::post("/v1/cluster/measure?markers=8&timeout=10m", "");
    let (response, stream) = nodes[0].api().open(&request).unwrap();
    assert_eq!(response.status, 200);
    let second = nodes[0].convoke(&["measure"]);
    second.expect_code(1).expect_complaint(&["already"]);
    drop(stream);

    let args = ["measure", "--markers", "1", "--timeout", "15s"];
    let run = eventually("closing the stream has ended its measurement", || {
        let run = nodes[0].convoke(&args);
        (!run.stdout.is_empty()).then_some(run).ok_or(String::new())
    });
    run.expect_code(1).expect_complaint(&["2 of 4 members"]);
    let (_, missing) = run.stdout.split_once("MISSING").unwrap();
    for silent in &nodes[2..4] {
        let line = missing.lines().find(|line| line.starts_with(&silent.name));
        assert!(line.unwrap().contains("no response"), "{run:#?}");
    }

    // A long silence makes the peers replace their connections, which can lose a marker for good.
    network.mend();
    nodes[2].thaw();
    Node::wait_until_one(&nodes.iter().collect::<Vec<_>>());

    // The measurement waits for the frozen member, but not for the member that leaves.
    nodes[2].freeze();
    let request = Request::post("/v1/cluster/measure?markers=25&timeout=1m", "");
    let (_, stream) = nodes[0].api().open(&request).unwrap();
    nodes[4].signal(rustix::process::Signal::TERM);
    nodes[0].wait_for_state(&nodes[4].name, "left");
    nodes[2].thaw();
    let lines = std::io::BufRead::lines(stream).map(Result::unwrap);
    let last = lines.filter(|line| line.starts_with("data:")).last();
    let last: Value = last.unwrap()["data:".len()..].parse().unwrap();
    let report = &last["report"];
    assert_eq!(report["missing"], json!([nodes[4].name]), "{last:#}");
    let problem = &report["members"][3]["problem"];
    assert_eq!(problem, "it left during the measurement");
    assert_eq!(nodes[4].wait_until_ended(), Some(0));
}

#[test]
fn a_measurement_needs_the_operator_and_causes_no_event() {
    let fleet = Fleet::new();
    let launch = |n| fleet.launch(n).unhurried().args(&["--tag", "zone=<a>"]);
    let nodes = Node::start_all((1..=4).map(launch));
    let alone = nodes[0].convoke(&["measure"]);
    alone.expect_code(1).expect_complaint(&["no other running"]);
    Node::form_cluster(&nodes);
    let post = |query: &str| Request::post(&format!("/v1/cluster/measure?{query}"), "");
    let status = |request: Request| request.send(nodes[0].http_address()).status;
    assert_eq!(status(post("")), 401);
    assert_eq!(status(post("").token(&nodes[0].http_read_token())), 403);
    for query in ["markers=0", "sample=2049", "timeout=1h", "count=1"] {
        assert_eq!(status(post(query).token(&nodes[0].http_token())), 400);
    }

    // Handlers run only for events, so unchanged event counts also show that no handler ran.
    let state = |node: &Node| (node.view().cluster.fingerprint, node.events().len());
    let before = Vec::from_iter(nodes.iter().map(state));
    let report = measure(&nodes[0], &["--markers", "2", "--sample", "2"], 0);
    assert_eq!(report["eligible"], 3);
    assert_eq!(report["all"]["time_ms"]["samples"], 4);
    assert_eq!(report["slowest"].as_array().unwrap().len(), 2);

    let file = fleet.folder().join("plot.svg").display().to_string();
    let run = nodes[1].convoke(&["measure", "--markers", "2", "--plot", &file]);
    run.expect_code(0).expect_complaint(&[]);
    for words in ["to reach 3 members", "P99", "<a>", "SLOWEST", "±"] {
        assert!(run.stdout.contains(words), "{words}: {run:#?}");
    }
    let svg = std::fs::read_to_string(&file).unwrap();
    assert!(svg.contains("6 samples from 2 markers") && svg.contains("&lt;a&gt;"));
    assert_eq!(Vec::from_iter(nodes.iter().map(state)), before);
}
