//! The names, types and labels of the metrics of releases 0.1.1 to 0.1.3.
//!
//! Each line of `metrics.txt` has a metric's name, type and labels. A label with a fixed set of
//! values also lists them.

use convoke_tests::Fleet;
use convoke_tests::http::Request;

#[test]
fn released_metrics_keep_their_names_types_and_labels() {
    let fleet = Fleet::new();
    let dns = fleet.address(1).to_string();
    let launch = fleet.launch(1).env("CONVOKE_DNS_LISTEN", dns);
    let checks = r#"{web = {command = "true"}}"#;
    let node = launch.env("CONVOKE_NODE_CHECKS", checks).start();
    let page = Request::get("/metrics").send(node.http_address()).body;
    let released = [
        include_str!("0.1.1/metrics.txt"),
        include_str!("0.1.2/metrics.txt"),
        include_str!("0.1.3/metrics.txt"),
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
