//! The names, types and labels of the metrics of the releases since 0.1.1, and the conditions and alerts
//! since 0.1.4. A release has a file only for what it added.
//!
//! Each line of `metrics.txt` has a metric's name, type and labels. A label with a fixed set of
//! values also lists them. Each line of `conditions.txt` and `alerts.txt` has a name and a severity.

use convoke_tests::http::Request;
use convoke_tests::{Fleet, eventually};
use serde_json::{Value, json};

use super::shape;

#[test]
fn released_metrics_keep_their_names_types_and_labels() {
    let fleet = Fleet::new();
    let dns = fleet.address(1).to_string();
    let launch = fleet.launch(1).env("CONVOKE_DNS_LISTEN", dns);
    let checks = r#"{web = {command = "true"}}"#;
    let node = launch.env("CONVOKE_NODE_CHECKS", checks).start();
    // Only a member that is not serving has a series in `convoke_member_not_serving`.
    node.convoke(&["maintenance", "enable"]).expect_code(0);
    let page = eventually("the node says that it is not serving", || {
        let page = Request::get("/metrics")
            .token(&node.http_read_token())
            .send(node.http_address())
            .body;
        let is_named = page.contains("\nconvoke_member_not_serving{");
        is_named.then(|| page.clone()).ok_or(page)
    });
    let released = [
        include_str!("0.1.1/metrics.txt"),
        include_str!("0.1.2/metrics.txt"),
        include_str!("0.1.3/metrics.txt"),
        include_str!("0.1.4/metrics.txt"),
        include_str!("0.1.5/metrics.txt"),
        include_str!("0.1.7/metrics.txt"),
        include_str!("0.1.9/metrics.txt"),
        include_str!("0.2.0/metrics.txt"),
    ];
    for line in released.into_iter().flat_map(str::lines) {
        let words: Vec<_> = line.split(' ').collect();
        let (name, kind) = (words[0], words[1]);
        assert!(page.contains(&format!("# TYPE {name} {kind}\n")), "{line}");
        for label in &words[2..] {
            let (label, values) = label.split_once('=').unwrap();
            for value in values.split('|') {
                let end = if value.is_empty() { "" } else { "\"" };
                let pair = format!("{label}=\"{value}{end}");
                let mut series = page.lines().filter(|series| series.starts_with(name));
                assert!(series.any(|series| series.contains(&pair)), "{name} {pair}");
            }
        }
    }
}

#[test]
fn released_conditions_keep_their_identifiers_and_severities() {
    let node = Fleet::new().start(1);
    let page = node.api().get("/metrics").unwrap();
    let released = [
        include_str!("0.1.4/conditions.txt"),
        include_str!("0.1.5/conditions.txt"),
        include_str!("0.1.6/conditions.txt"),
        include_str!("0.1.7/conditions.txt"),
        include_str!("0.1.10/conditions.txt"),
    ];
    for line in released.into_iter().flat_map(str::lines) {
        let (id, severity) = line.split_once(' ').unwrap();
        let labels = [format!("id=\"{id}\""), format!("severity=\"{severity}\"")];
        let is_it = |series: &str| {
            series.starts_with("convoke_condition{") && labels.iter().all(|it| series.contains(it))
        };
        assert!(page.lines().any(is_it), "{line}");
    }
}

/// Alertmanager's routes and silences select alerts by these.
#[test]
fn released_alerts_keep_their_names_and_severities() {
    let package = env!("CARGO_MANIFEST_DIR");
    let text = std::fs::read_to_string(format!("{package}/../cli/deploy/monitoring/alerts.yml"));
    let rules: Value = serde_saphyr::from_str(&text.unwrap()).unwrap();
    let released = [
        include_str!("0.1.4/alerts.txt"),
        include_str!("0.1.5/alerts.txt"),
        include_str!("0.1.7/alerts.txt"),
    ];
    for line in released.into_iter().flat_map(str::lines) {
        let rule = match line.split_once(' ') {
            Some((name, severity)) => json!({"alert": name, "labels": {"severity": severity}}),
            // This alert has the severity of its condition.
            None => json!({"alert": line}),
        };
        let expected = json!({"groups": [{"rules": [rule]}]});
        assert!(shape::check(&rules, &expected).is_ok(), "{line}");
    }
}
