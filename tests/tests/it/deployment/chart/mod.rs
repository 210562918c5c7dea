//! The Helm chart, rendered by Helm in each of its modes.

mod compatibility;
mod installation;
mod kubelet;
mod pod;
mod rollout;
mod upgrade;
mod workers;

use std::collections::BTreeMap;
use std::fs;
use std::process::Command;
use std::time::Duration;

use convoke_tests::{Run, run, run_within};
use serde_json::{Value, json};

use super::{documents, file, text};

/// The release name and the chart values of each mode.
fn modes() -> Vec<(&'static str, Value)> {
    let sidecar = serde_saphyr::from_str(&text("helm/examples/sidecar.yaml")).expect("it is YAML");
    let pki = json!({"enabled": true});
    vec![
        ("default", json!({})),
        ("existing", json!({"secret": {"existingSecret": "mine"}})),
        ("own-ca", json!({"certManager": pki})),
        (
            "issuer",
            json!({"certManager": {
                "enabled": true,
                "issuerRef": {"name": "corporate", "kind": "ClusterIssuer"},
            }}),
        ),
        (
            "migrating",
            json!({
                "certManager": pki,
                "config": {"security": {"mode": "secret", "accept_both": true}},
            }),
        ),
        ("monitored", monitored()),
        ("shared", json!({"configInPod": false})),
        ("sidecar", sidecar),
        (
            "the.longest-name-of-a-release-has-fifty-three-letters",
            serde_saphyr::from_str(include_str!("customized.yaml")).expect("it is YAML"),
        ),
    ]
}

fn monitored() -> Value {
    let enabled = json!({"enabled": true, "labels": {"release": "prometheus"}});
    json!({"serviceMonitor": enabled, "prometheusRule": enabled})
}

/// Runs Helm on the chart, without a cluster.
fn helm(args: &[&str], values: &Value) -> Run {
    let home = tempfile::tempdir().expect("the temporary folder is writable");
    fs::write(home.path().join("values.json"), values.to_string()).expect("a writable folder");
    convoke_tests::require("helm");
    run(Command::new("helm")
        .args(args)
        .arg(file("helm"))
        .args(["--namespace=fleet", "--values=values.json"])
        .current_dir(home.path())
        .env_clear()
        .envs(convoke_tests::server::GO_SETTINGS)
        .env("HOME", home.path())
        .env("PATH", std::env::var_os("PATH").unwrap_or_default()))
}

/// Runs `helm template`, which needs an existing Secret.
fn template(release: &str, values: &Value) -> Run {
    let existing = "--set=secret.existingSecret=mine";
    helm(&["template", release, existing], values)
}

fn render(release: &str, values: &Value) -> Vec<Value> {
    let rendered = template(release, values);
    serde_saphyr::from_multiple(&rendered.expect_code(0).stdout).expect("it is YAML")
}

/// The first object of a kind.
#[track_caller]
fn find<'a>(objects: &'a [Value], kind: &str) -> &'a Value {
    let found = objects.iter().find(|object| object["kind"] == kind);
    found.expect(kind)
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The `convoke.toml` that the kubelet writes for a pod or its template, from the pod alone.
fn config_file(pod: &Value) -> &str {
    let volume = list(&pod["spec"]["volumes"]).find(|it| it["name"] == "config");
    let item = &volume.expect("it has the volume")["downwardAPI"]["items"][0];
    assert_eq!(item["path"], "convoke.toml");
    let field = item["fieldRef"]["fieldPath"].as_str().expect("a field");
    let key = field.strip_prefix("metadata.annotations['");
    let key = key.and_then(|it| it.strip_suffix("']")).expect(field);
    pod["metadata"]["annotations"][key].as_str().expect(key)
}

/// The variables that a container takes from ConfigMaps, which `map` finds by name.
fn variables_from_maps(container: &Value, map: impl Fn(&str) -> Value) -> BTreeMap<String, String> {
    let names = list(&container["envFrom"]).filter_map(|it| it["configMapRef"]["name"].as_str());
    let variables = |name| {
        serde_json::from_value::<BTreeMap<String, String>>(map(name)["data"].take()).expect(name)
    };
    names.flat_map(variables).collect()
}

#[test]
fn every_mode_passes_lint() {
    for (_, values) in modes() {
        helm(&["lint", "--strict"], &values).expect_code(0);
    }
}

#[test]
fn the_chart_has_the_version_of_the_program() {
    let chart: Value = serde_saphyr::from_str(&text("helm/Chart.yaml")).unwrap();
    for key in ["version", "appVersion"] {
        assert_eq!(chart[key], env!("CARGO_PKG_VERSION"), "{key}");
    }
}

#[test]
fn the_plain_manifest_is_current_and_applies_over_earlier_ones() {
    convoke_tests::require("helm");
    let rendered = run(&mut Command::new(file("render-manifest")));
    assert!(
        rendered.expect_code(0).stdout == text("kubernetes.yaml"),
        "stale: run cli/deploy/render-manifest > cli/deploy/kubernetes.yaml"
    );
    // These fields of a StatefulSet are immutable.
    let spec = &documents()["StatefulSet"]["spec"];
    let labels = json!({"app.kubernetes.io/name": "convoke"});
    assert_eq!(spec["selector"], json!({"matchLabels": labels}));
    assert_eq!(spec["serviceName"], "convoke");
    let claim =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "64Mi"}}});
    assert_eq!(
        spec["volumeClaimTemplates"],
        json!([{"metadata": {"name": "data"}, "spec": claim}])
    );
}

#[test]
fn wrong_values_are_refused_by_name() {
    let mut unknown_alert = monitored();
    unknown_alert["prometheusRule"]["disabled"] = json!(["ConvokeFlaping"]);
    for (values, complaint) in [
        (json!({"replicas": 5}), "replicas"),
        (json!({"replicaCount": -1}), "replicaCount"),
        (json!({"image": {"pullPolicy": "Sometimes"}}), "pullPolicy"),
        (json!({"secret": {"existing": "mine"}}), "existing"),
        (json!({"persistence": {"size": 64}}), "size"),
        (json!({"podLabels": {"tier": 1}}), "tier"),
        (json!({"config": {"cluster.name": "shop"}}), "cluster.name"),
        (
            json!({"config": {"http": {"listen": "off"}}}),
            "config.http.listen cannot be set",
        ),
        (
            json!({"config": {"node": {"tags": {"release": 1.1}}}}),
            "release",
        ),
        (json!({"config": {"cluster": {"expect": 0}}}), "expect"),
        (json!({"config": null}), "schema"),
        (json!({"startupProbe": null}), "startupProbe"),
        (
            json!({"readinessProbe": {"terminationGracePeriodSeconds": 2}}),
            "readinessProbe",
        ),
        (
            json!({"extraPorts": [{"name": "rpc", "port": 80}]}),
            "extraPorts",
        ),
        (json!({"sidecar": true}), "extraContainers"),
        (
            json!({"prometheusRule": {"enabled": true}}),
            "serviceMonitor.enabled",
        ),
        (unknown_alert, "ConvokeFlaping"),
    ] {
        template("shop", &values)
            .expect_code(1)
            .expect_complaint(&[complaint]);
    }
}

#[test]
fn a_render_without_a_cluster_generates_no_secret() {
    for values in [json!({}), json!({"certManager": {"enabled": true}})] {
        let refused = helm(&["template", "shop"], &values);
        refused
            .expect_code(1)
            .expect_complaint(&["secret.existingSecret", "named shop-convoke"]);
        assert_eq!(refused.stdout, "");
        let objects = render("shop", &values);
        assert!(objects.iter().all(|object| object["kind"] != "Secret"));
    }
}

#[test]
fn a_change_of_configuration_restarts_the_pods_and_scaling_does_not() {
    let pod = |values| find(&render("shop", &values), "StatefulSet")["spec"]["template"].clone();
    let default = pod(json!({}));
    assert_eq!(pod(json!({"replicaCount": 5})), default);
    assert_ne!(pod(json!({"config": {"log": {"level": "debug"}}})), default);
}

/// The kubelet restarts a container after the failed probes, and then the probe's grace period.
#[test]
fn a_frozen_agent_is_killed_within_35_seconds() {
    let probe = |values| {
        let objects = render("shop", &values);
        let pod = &find(&objects, "StatefulSet")["spec"]["template"]["spec"];
        pod["containers"][0]["livenessProbe"].clone()
    };
    let default = probe(json!({}));
    let [period, failures, timeout, grace] = [
        "periodSeconds",
        "failureThreshold",
        "timeoutSeconds",
        "terminationGracePeriodSeconds",
    ]
    .map(|key| default[key].as_u64().expect(key));
    assert!(period * failures + timeout + grace <= 35, "{default}");
    let patient = probe(json!({"livenessProbe": {"terminationGracePeriodSeconds": 20}}));
    assert_eq!(patient["terminationGracePeriodSeconds"], 20);
}

#[test]
fn the_pods_settings_follow_the_values() {
    let pod =
        |values| find(&render("shop", &values), "StatefulSet")["spec"]["template"]["spec"].clone();
    let agent = |values| pod(values)["containers"][0].take();
    let founder = |values| {
        let agent = agent(values);
        let mut variables = list(&agent["env"]);
        let variable = variables.find(|it| it["name"] == "CONVOKE_CLUSTER_FOUNDER");
        variable.map(|it| it["value"].to_string())
    };
    let first_pod = founder(json!({})).unwrap();
    assert!(first_pod.contains("@shop-convoke-0."), "{first_pod}");
    let named = json!({"config": {"cluster": {"founder": "a@h"}}});
    assert_eq!(founder(named), None);

    for (values, seconds) in [
        (json!({}), 10),
        (json!({"minReadySeconds": 20}), 20),
        (json!({"readinessProbe": {"initialDelaySeconds": 0}}), 0),
    ] {
        assert_eq!(
            agent(values)["readinessProbe"]["initialDelaySeconds"],
            seconds
        );
    }

    let assigned = pod(json!({"openshift": true, "certManager": {"enabled": true}}));
    assert_eq!(assigned["securityContext"]["runAsNonRoot"], true);
    assert!(!assigned.to_string().contains("65532"), "{assigned}");
}

#[test]
fn the_monitor_selects_the_headless_service_alone_and_reads_with_its_token() {
    let mut values = monitored();
    values["service"] = json!({"enabled": true});
    let objects = render("shop", &values);
    let monitor = &find(&objects, "ServiceMonitor")["spec"];
    let selector = monitor["selector"]["matchLabels"].as_object().unwrap();
    let selected = Vec::from_iter(objects.iter().filter(|object| {
        let labels = &object["metadata"]["labels"];
        object["kind"] == "Service" && selector.iter().all(|(key, value)| labels[key] == *value)
    }));
    let [service] = selected[..] else {
        panic!("{selected:#?}");
    };
    assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
    let endpoint = &monitor["endpoints"][0];
    assert!(list(&service["spec"]["ports"]).any(|port| port["name"] == endpoint["port"]));
    assert_eq!(
        endpoint["authorization"]["credentials"],
        json!({"name": "mine", "key": "read-token"})
    );
}

/// Runs the cases of `alert_cases.yml` on the chart's alert rules. Every input series is duplicated for
/// a second Helm release, which must trigger no alert.
#[test]
fn the_alerts_are_the_supplied_ones_and_fire_for_their_own_release_only() {
    let objects = render("shop", &monitored());
    let relabeling = &find(&objects, "ServiceMonitor")["spec"]["endpoints"][0]["relabelings"][0];
    assert_eq!(relabeling["targetLabel"], "job");
    let jobs = [&relabeling["replacement"], &json!("convoke-other")];

    // The default budget limits the aliases per anchor.
    let options = serde_saphyr::options! { budget: None };
    let cases = include_str!("../../monitoring/alert_cases.yml");
    let mut cases: Value = serde_saphyr::from_str_with_options(cases, options).unwrap();
    cases["rule_files"] = json!(["rules.json"]);
    for case in cases["tests"].as_array_mut().unwrap() {
        let doubled = list(&case["input_series"]).flat_map(|input| {
            let series = input["series"].as_str().unwrap();
            let (name, labels) = series.split_once('{').unwrap_or((series, "}"));
            // A series with `job="other"` is assigned only to the second release.
            let is_foreign = labels.contains(r#"job="other""#);
            let labels = labels.replace("job=", "was=");
            jobs[usize::from(is_foreign)..].iter().map(move |job| {
                json!({"series": format!("{name}{{job={job},{labels}"), "values": input["values"]})
            })
        });
        case["input_series"] = doubled.collect();
    }
    let folder = tempfile::tempdir().unwrap();
    let rules = &find(&objects, "PrometheusRule")["spec"];
    for (name, content) in [("rules.json", rules), ("cases.json", &cases)] {
        fs::write(folder.path().join(name), content.to_string()).unwrap();
    }
    let mut promtool = crate::monitoring::promtool();
    promtool.args(["test", "rules", "cases.json"]);
    let limit = Duration::from_secs(240);
    run_within(promtool.current_dir(folder.path()), limit).expect_code(0);

    let mut values = monitored();
    values["prometheusRule"]["disabled"] = json!(["ConvokeFlapping"]);
    let mut expected = Vec::from_iter(list(&rules["groups"][0]["rules"]).cloned());
    expected.retain(|rule| rule["alert"] != "ConvokeFlapping");
    let fewer = render("shop", &values);
    assert_eq!(
        find(&fewer, "PrometheusRule")["spec"]["groups"][0]["rules"],
        json!(expected)
    );
}
