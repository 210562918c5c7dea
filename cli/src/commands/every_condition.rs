//! Takes every condition from its cause to `cluster status`, `top` and the metric. The cluster
//! tests take the same examples on to the dashboard and the alerts.

use std::collections::BTreeSet;

use clap::Parser as _;
use prometheus_client::registry::Registry;
use serde_json::json;

use super::{status, top};
use crate::agent::api::register_conditions;
use crate::agent::conditions::{Expected, Kind, examples, list};
use crate::args::Cli;
use crate::model::{Details, Status};

fn printed(status: &Status, warnings: &[&str]) -> String {
    let details = json!({
        "name": "a@h", "version": "0.2.0", "pid": 1, "data_dir": "/", "warnings": warnings,
        "gossip": "192.0.2.1:4370", "rpc": "192.0.2.1:5370",
        "discovery": {"strategy": "manual", "enabled": false},
    });
    let details: Details = serde_json::from_value(details).unwrap();
    let mut out = Vec::new();
    status::print(&mut out, status, &details).unwrap();
    String::from_utf8(out).unwrap()
}

/// Removes what wrapping and the test terminal add to a text.
fn letters(text: &str) -> String {
    text.replace([' ', '\n', '"'], "")
}

#[test]
fn every_condition_is_in_the_status_in_top_and_in_the_metric() {
    for kind in Kind::all() {
        let (mut status, facts) = examples::cause(kind);
        let conditions = list(&status, &facts);
        let ids = Vec::from_iter(conditions.iter().map(|it| it.id.as_str()));
        assert_eq!(ids, [kind.id()]);
        status.conditions = conditions.clone();

        let text = printed(&status, &[]);
        let [main, page] = top::tests::screens(status);
        assert!(main.contains(&format!(" {}: ", kind.id())), "{main}");
        for line in conditions[0].lines() {
            assert!(text.contains(&line), "{line}:\n{text}");
            assert!(letters(&page).contains(&letters(&line)), "{line}:\n{page}");
        }
        let label = format!("\n{}:", conditions[0].severity);
        assert!(text.to_lowercase().contains(&label), "{text}");

        let mut registry = Registry::default();
        register_conditions(&mut registry, &conditions);
        let metrics = convoke::metrics::encode(&registry).unwrap();
        let raised = Vec::from_iter(metrics.lines().filter(|line| line.ends_with("} 1")));
        let (id, severity) = (kind.id(), &conditions[0].severity);
        let series = format!(r#"convoke_condition{{id="{id}",severity="{severity}"}} 1"#);
        assert_eq!(raised, [series]);
    }
}

#[test]
fn one_dead_node_raises_one_warning_with_one_remedy() {
    let (mut status, mut facts) = examples::cause(Kind::NoMargin);
    status.stopped_nodes = facts.absent.clone();
    facts.expected = Expected::Stated(3);
    status.conditions = list(&status, &facts);
    assert_eq!(status.conditions.len(), 3, "{:#?}", status.conditions);

    let text = printed(&status, &[]);
    let [main, page] = top::tests::screens(status);
    assert!(text.contains("Warning:     members_failed: "), "{text}");
    assert_eq!(text.matches("Warning:").count(), 1, "{text}");
    assert!(!main.contains("no_margin"), "{main}");
    for text in [text, page] {
        for part in [
            "members_missing: ",
            "no_margin: ",
            "stopped, failed or left: ",
            "Remedy: ",
        ] {
            assert_eq!(text.matches(part).count(), 1, "{part}:\n{text}");
        }
    }
}

#[test]
fn every_command_in_a_remedy_parses() {
    convoke::setting_names::use_agent_keys();
    let mut commands = BTreeSet::new();
    for (status, facts) in examples::all_causes() {
        // The document's own texts have remedies too, which `health` and the log show.
        let mut texts = vec![serde_json::to_string(&status).unwrap()];
        texts.extend(list(&status, &facts).iter().flat_map(|it| it.lines()));
        let quoted = texts.iter().flat_map(|it| it.split('`').skip(1).step_by(2));
        commands.extend(
            quoted
                .filter(|it| it.starts_with("convoke "))
                .map(String::from),
        );
    }
    assert!(commands.len() > 15, "{commands:#?}");
    for command in commands {
        // The shell handles a redirection.
        let words = shlex::split(&command).unwrap().into_iter();
        let parsed = Cli::try_parse_from(words.take_while(|word| word != ">"));
        assert!(parsed.is_ok(), "{command}: {parsed:?}");
    }
}

#[test]
fn the_commands_derive_nothing_beside_the_agents_list() {
    for kind in Kind::all() {
        let (status, _) = examples::cause(kind);
        let text = printed(&status, &["a port is in use"]);
        assert!(text.ends_with("\nConditions:  none\n"), "{text}");
        let [main, _] = top::tests::screens(status);
        assert!(!main.contains(&format!("{}: ", kind.id())), "{main}");
    }
}
