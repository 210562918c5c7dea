//! The Deployment of workers fits the chart and the plain manifest. `rollout` runs its pods.

use convoke_tests::{Fleet, run};
use serde_json::{Value, json};

use super::{config_file, find, render};
use crate::deployment::{documents, environment_of, text};
use crate::upgrades::compatibility::configuration::parse;

pub(super) fn deployment() -> Value {
    serde_saphyr::from_str(&text("workers.yaml")).expect("it is YAML")
}

#[test]
fn no_selector_of_the_voters_matches_a_worker() {
    let workers = deployment();
    let labels = &workers["spec"]["template"]["metadata"]["labels"];
    let mut objects = render("convoke", &json!({"service": {"enabled": true}}));
    objects.extend(documents().into_values());
    objects.retain(|object| object["spec"]["selector"].is_object());
    assert_eq!(objects.len(), 7);
    for object in objects {
        let selector = &object["spec"]["selector"];
        let wanted = selector
            .get("matchLabels")
            .unwrap_or(selector)
            .as_object()
            .unwrap();
        assert!(
            wanted.iter().any(|(key, value)| labels[key] != *value),
            "{object}"
        );
    }
}

#[test]
fn a_worker_has_the_image_and_the_settings_of_the_voters_but_no_vote() {
    let (objects, workers) = (render("convoke", &json!({})), deployment());
    let [voter, worker] =
        [find(&objects, "StatefulSet"), &workers].map(|it| &it["spec"]["template"]);
    for path in [
        "/serviceAccountName",
        "/terminationGracePeriodSeconds",
        "/securityContext",
        "/containers/0/image",
        "/containers/0/securityContext",
        "/containers/0/livenessProbe",
    ] {
        let expected = voter["spec"].pointer(path).expect(path);
        assert_eq!(worker["spec"].pointer(path), Some(expected), "{path}");
    }
    let container = serde_json::from_value(worker["spec"]["containers"][0].clone()).unwrap();
    let (fleet, variables) = (
        Fleet::new(),
        environment_of(container, "pod", [10, 1, 2, 3].into()),
    );
    let shown = run(fleet.command(&["config", "show"]).envs(variables));
    let settings = parse(&shown.expect_code(0).stdout);
    for (key, value) in parse(config_file(voter)) {
        assert_eq!(settings[&key], value, "{key}");
    }
    assert_eq!(settings["cluster.voter"].as_bool(), Some(false));
}
