//! What operators watch. This file tests the metrics, alert rules and Grafana dashboard against a
//! real Prometheus.

pub(crate) mod advice;
mod command_log;
pub(crate) mod conditions;
mod dashboard;
mod diagnose;
mod measure;
mod not_serving;
pub(crate) mod prometheus;
mod remedies;
mod roles;
pub(crate) mod top;
mod why;

use std::fs;
use std::path::Path;
use std::process::Command;

use convoke_tests::server::Authority;
use convoke_tests::{Cut, Network, Node, TIMEOUT, curl, run, run_within};
use serde_json::{Value, json};

use self::prometheus::Prometheus;
use crate::monitoring::conditions::{examples, text};

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");
const ALERT_CASES: &str = "tests/it/monitoring/alert_cases.yml";
const TOKEN: &str = "0123456789abcdef0123456789abcdef";

#[test]
fn prometheus_discovers_a_cluster_fills_the_dashboard_and_alerts_on_a_partition() {
    let (network, directory) = (Network::new(3), tempfile::tempdir().unwrap());
    let token = directory.path().join("convoke-read.token");
    fs::write(&token, TOKEN).unwrap();
    let nodes = network.start_cluster_as(|launch| {
        launch
            .env("CONVOKE_NODE_CHECKS", "{api = {tcp = '127.0.0.1:18083'}}")
            .env("CONVOKE_HTTP_LISTEN", "0.0.0.0:18083")
            .env("CONVOKE_HTTP_READ_TOKEN_FILE", token.display().to_string())
    });
    let host = network.host(3);
    let prometheus = Prometheus::start(host, directory.path(), &supplied("prometheus.yml"));
    let url = format!("http://{}:18083/metrics", Network::address(1));
    let page = curl(host, &[&url, "--oauth2-bearer", TOKEN]).unwrap();
    expect_valid_and_documented(&page);

    prometheus.wait_for(r#"count(convoke_members{state="alive"} == 3) == 3"#);
    for query in dashboard_queries() {
        prometheus.wait_for(&query);
    }
    // Check that each selector matches a series: a misspelled metric or label would silence a rule.
    // Only a member that is not serving has a series of its own.
    nodes[2].convoke(&["maintenance", "enable"]).expect_code(0);
    for rule in rules() {
        let words = rule["expr"]
            .as_str()
            .unwrap()
            .split([' ', '\n', '(', ')', '[']);
        for selector in words.filter(|word| word.starts_with("convoke_")) {
            prometheus.wait_for(&selector.replace("\"unready\"", "\"maintenance\""));
        }
    }

    let no_alert =
        r#"absent(ALERTS{alertname="ConvokePartition"}) and on() sum(convoke_quorum) == 3"#;
    prometheus.wait_for(no_alert);
    network.cut(&Cut::sides(&[1..=2, 3..=3]));
    prometheus.wait_for(r#"ALERTS{alertname="ConvokePartition", alertstate="firing"}"#);
    prometheus.wait_for(r#"ALERTS{alertname="ConvokeNoQuorum"}"#);
    prometheus.wait_for("convoke_partition_unreachable_members == 2");
    network.mend();
    prometheus.wait_for(no_alert);
}

#[test]
fn prometheus_scrapes_each_member_with_its_own_scheme() {
    let (network, directory) = (Network::new(3), tempfile::tempdir().unwrap());
    let (token, authority) = (
        directory.path().join("convoke-read.token"),
        Authority::new(),
    );
    fs::write(&token, TOKEN).unwrap();
    let ca = directory.path().join("convoke-ca.pem");
    fs::copy(authority.certificate(), &ca).unwrap();
    let nodes = [1, 2, 3].map(|n| {
        let launch = network
            .launch(n)
            .env("CONVOKE_HTTP_LISTEN", "0.0.0.0:18083")
            .env("CONVOKE_HTTP_READ_TOKEN_FILE", token.display().to_string());
        let issued = authority.issue(&n.to_string(), Some(Network::address(n).into()));
        match n {
            3 => launch.start(),
            _ => launch.with_https(&issued).start(),
        }
    });
    nodes[1..]
        .iter()
        .for_each(|it| drop(it.join(&nodes[0].name)));
    Node::wait_until_one(&nodes.each_ref());
    // Make the edits that the comment in `prometheus.yml` describes for HTTPS.
    let config = supplied("prometheus.yml")
        .replace("# tls_config", "tls_config")
        .replace("url: http://", "url: https://");
    let prometheus = Prometheus::start(network.host(3), directory.path(), &config);
    prometheus.wait_for("count(up == 1) == 3 and count(convoke_https_reload_failing) == 2");
    let url = format!("https://{}:18083/metrics", Network::address(1));
    let args = [
        &url,
        "--oauth2-bearer",
        TOKEN,
        "--cacert",
        ca.to_str().unwrap(),
    ];
    expect_valid_and_documented(&curl(network.host(3), &args).unwrap());
}

#[test]
fn every_alert_is_valid_fires_on_its_condition_and_has_a_runbook_entry() {
    for args in [
        ["check", "rules", "../cli/deploy/monitoring/alerts.yml"],
        ["test", "rules", ALERT_CASES],
    ] {
        run_within(promtool().args(args).current_dir(PACKAGE), TIMEOUT).expect_code(0);
    }
    let (cases, runbook) = (read(ALERT_CASES), read("../cli/docs/runbook.md"));
    assert_eq!(runbook.matches("\n## ").count(), rules().len());
    for rule in rules() {
        let name = rule["alert"].as_str().unwrap();
        assert!(cases.contains(&format!("\"{name}\"")), "{name} has no case");
        assert!(
            runbook.contains(&format!("## {name}\n")),
            "{name} has no entry"
        );
        let link = format!("cli/docs/runbook.md#{}", name.to_lowercase());
        assert_eq!(rule["annotations"]["runbook"], link);
    }
}

/// Raises each series of a real node's `convoke_condition` in turn.
#[test]
fn every_condition_is_documented_and_fires_one_alert_of_its_severity() {
    let fleet = convoke_tests::Fleet::new();
    let page = fleet.start(1).api().get("/metrics").unwrap();
    let samples = page
        .lines()
        .filter(|it| it.starts_with("convoke_condition{"));
    let series = Vec::from_iter(samples.filter_map(|it| Some(it.split_once(' ')?.0)));
    assert_eq!(series.len(), examples().len());
    let manual = read("../cli/docs/metrics.md") + &read("../cli/docs/troubleshooting.md");
    let case = |condition: &Value| {
        let (id, severity) = (text(&condition["id"]), text(&condition["severity"]));
        assert!(
            manual.contains(&format!("`{id}`")),
            "{id} is not documented"
        );
        let raised = format!(r#"convoke_condition{{id="{id}",severity="{severity}"}}"#);
        assert!(series.contains(&raised.as_str()), "{raised}");
        json!({
            "name": id,
            "interval": "1m",
            "input_series": [
                {"series": r#"up{job="convoke"}"#, "values": "1x70"},
                {"series": raised, "values": "1x70"},
            ],
            "promql_expr_test": [{
                "expr": r#"count by (severity) (ALERTS{alertstate="firing"})"#,
                "eval_time": "65m",
                "exp_samples": [{"labels": format!(r#"{{severity="{severity}"}}"#), "value": 1}],
            }],
        })
    };
    let tests = Vec::from_iter(examples().iter().map(case));
    // The input is steady, so further evaluations of the rules would give the same alerts.
    let cases = json!({"rule_files": ["alerts.yml"], "evaluation_interval": "13m", "tests": tests});
    fs::write(fleet.folder().join("alerts.yml"), supplied("alerts.yml")).unwrap();
    fs::write(fleet.folder().join("cases.json"), cases.to_string()).unwrap();
    let mut promtool = promtool();
    promtool.args(["test", "rules", "cases.json"]);
    run_within(promtool.current_dir(fleet.folder()), TIMEOUT).expect_code(0);
}

/// With Go's default settings, a test of rules spends a third of its time collecting garbage.
pub(crate) fn promtool() -> Command {
    convoke_tests::require("prometheus");
    let mut promtool = Command::new("promtool");
    promtool.envs([("GOGC", "1000"), ("GOMAXPROCS", "1")]);
    promtool
}

fn expect_valid_and_documented(page: &str) {
    convoke_tests::require("prometheus");
    let lint = r#"printf %s "$0" | promtool check metrics"#;
    run(Command::new("sh").args(["-c", lint, page])).expect_code(0);
    let manual = read("../cli/docs/metrics.md");
    let families = page
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    for name in families {
        let short = name.trim_start_matches("convoke_");
        assert!(
            manual.contains(&format!("`{short}`")),
            "{name} is not documented"
        );
    }
}

/// Every panel's queries, with the variables filled in as Grafana does.
fn dashboard_queries() -> Vec<String> {
    let text = supplied("grafana.json")
        .replace("$job", "convoke")
        .replace("$instance", ".*")
        .replace("$__rate_interval", "1m");
    let dashboard: Value = serde_json::from_str(&text).expect("the dashboard is JSON");
    let panels = list(&dashboard["panels"])
        .iter()
        .filter(|panel| panel["type"] != "row");
    panels
        .flat_map(|panel| list(&panel["targets"]))
        .map(|target| target["expr"].as_str().expect("a query").to_owned())
        .collect()
}

fn rules() -> Vec<Value> {
    let file: Value = serde_saphyr::from_str(&supplied("alerts.yml")).expect("the rules are YAML");
    list(&file["groups"])
        .iter()
        .flat_map(|group| list(&group["rules"]))
        .cloned()
        .collect()
}

fn list(value: &Value) -> &[Value] {
    value
        .as_array()
        .filter(|items| !items.is_empty())
        .expect("a non-empty list")
}

pub(crate) fn supplied(name: &str) -> String {
    read(&format!("../cli/deploy/monitoring/{name}"))
}

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(PACKAGE).join(path)).expect(path)
}

/// The Prometheus Operator copies a Secret's bytes into the configuration without trimming them, so
/// the token file must not end in a newline.
#[test]
fn the_token_file_of_the_helm_guide_works_byte_for_byte() {
    let (network, fleet) = (Network::new(1), convoke_tests::Fleet::new());
    let mut guide = include_str!("../../../../cli/docs/kubernetes.md").lines();
    let recipe = guide
        .find(|line| line.ends_with("--out read-token"))
        .unwrap();
    fleet
        .convoke(&Vec::from_iter(recipe.split(' ').skip(2)))
        .expect_code(0);
    let file = fleet.folder().join("read-token");
    let _node = network
        .launch(1)
        .env("CONVOKE_HTTP_READ_TOKEN_FILE", file.to_string_lossy())
        .start();
    let config = json!({"scrape_configs": [{
        "job_name": "convoke",
        "scrape_interval": "2s",
        "authorization": {"credentials": fs::read_to_string(file).unwrap()},
        "static_configs": [{"targets": ["127.0.0.1:18084"]}],
    }]});
    Prometheus::start(network.host(1), fleet.folder(), &config.to_string()).wait_for("up == 1");
}
