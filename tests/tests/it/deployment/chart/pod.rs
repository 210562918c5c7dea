//! Checks that the program accepts the configuration, variables and volumes that the chart gives to a pod.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use convoke_tests::server::Authority;
use convoke_tests::{Fleet, run};
use k8s_openapi::api::core::v1::Container;
use serde_json::{Value, json};

use super::{config_file, find, list, modes, render, variables_from_maps};
use crate::deployment::environment_of;

#[test]
fn the_program_accepts_every_mode_without_a_warning() {
    for (release, values) in modes() {
        let fleet = Fleet::new();
        let checked = run(pod(&fleet, &render(release, &values)).args(["config", "check"]));
        assert_eq!(checked.expect_code(0).stderr, "", "{release}");
    }
}

#[test]
fn values_reach_the_configuration_unchanged_and_probes_follow_https() {
    let (release, values) = modes().pop().unwrap();
    let objects = render(release, &values);
    let config: Value = toml::from_str(configuration(&objects)).unwrap();
    for (table, keys) in values["config"].as_object().unwrap() {
        for (key, value) in keys.as_object().unwrap() {
            assert_eq!(config[table][key], *value, "{table}.{key}");
        }
    }
    for probe in ["startupProbe", "livenessProbe", "readinessProbe"] {
        assert_eq!(agent(&objects)[probe]["httpGet"]["scheme"], "HTTPS");
    }
}

#[test]
fn a_pod_expects_the_number_of_replicas_unless_the_configuration_has_another() {
    let stated = json!({"cluster": {"expect": 7}});
    for (values, expected) in [
        (json!({"replicaCount": 5}), 5),
        (json!({"replicaCount": 5, "configInPod": false}), 5),
        (json!({"replicaCount": 5, "config": stated}), 7),
    ] {
        let fleet = Fleet::new();
        let shown = run(pod(&fleet, &render("shop", &values)).args(["config", "show"]));
        let line = format!("expect = {expected} ");
        assert!(shown.expect_code(0).stdout.contains(&line), "{shown:#?}");
    }
}

#[test]
fn a_pod_that_was_not_updated_starts_after_an_update_with_a_wrong_key() {
    let mut objects = render("shop", &json!({}));
    let updated = render("shop", &json!({"config": {"log": {"levle": "debug"}}}));
    let check = |objects: &[Value]| {
        let fleet = Fleet::new();
        run(pod(&fleet, objects).args(["config", "check"]))
    };
    check(&updated).expect_code(78).expect_complaint(&["levle"]);
    // The pod keeps its template, and sees the new version of every other object.
    objects.retain(|it| it["kind"] == "StatefulSet");
    objects.extend(updated.into_iter().filter(|it| it["kind"] != "StatefulSet"));
    check(&objects).expect_code(0);
}

#[test]
fn pods_have_the_names_that_discovery_derives() {
    for (release, values) in modes() {
        let objects = render(release, &values);
        let config: Value = toml::from_str(configuration(&objects)).unwrap();
        let [app, service, suffix] = ["app_name", "service_name", "suffix"]
            .map(|key| config["cluster"]["k8s"][key].as_str().unwrap());
        assert_eq!(find(&objects, "Service")["metadata"]["name"], service);
        assert_eq!(
            find(&objects, "StatefulSet")["spec"]["serviceName"],
            service
        );
        let container = serde_json::from_value(agent(&objects).clone()).unwrap();
        assert_eq!(
            environment_of(container, "pod-0", [10, 0, 0, 1].into())["CONVOKE_NODE_NAME"],
            format!("{app}@pod-0.{service}.fleet.{suffix}")
        );
    }
}

fn configuration(objects: &[Value]) -> &str {
    if !list(&spec(objects)["volumes"]).any(|it| it["configMap"].is_object()) {
        return config_file(&find(objects, "StatefulSet")["spec"]["template"]);
    }
    let text = find(objects, "ConfigMap")["data"]["convoke.toml"].as_str();
    text.expect("it has the file")
}

fn spec(objects: &[Value]) -> &Value {
    &find(objects, "StatefulSet")["spec"]["template"]["spec"]
}

fn agent(objects: &[Value]) -> &Value {
    let spec = spec(objects);
    let mut containers = list(&spec["initContainers"]).chain(list(&spec["containers"]));
    let agent = containers.find(|container| container["name"] == "convoke");
    agent.expect("it runs a node")
}

/// Fills the agent's volumes under the fleet's folder, and returns a command that runs the program
/// with the pod's variables.
fn pod(fleet: &Fleet, objects: &[Value]) -> Command {
    let container: Container = serde_json::from_value(agent(objects).clone()).expect("a container");
    let root = fleet.folder().display();
    for mount in container.volume_mounts.iter().flatten() {
        let path = format!("{root}{}", mount.mount_path);
        fs::create_dir_all(&path).expect("a writable folder");
        let volume = list(&spec(objects)["volumes"]).find(|volume| volume["name"] == mount.name);
        for (name, content) in volume.map_or_default(|volume| files(fleet, objects, volume)) {
            let file = Path::new(&path).join(name);
            fs::write(&file, content).expect("a writable folder");
            fs::set_permissions(file, fs::Permissions::from_mode(0o440)).expect("our file");
        }
    }
    let config = &container.args.as_ref().expect("it has arguments")[2];
    let mut command = fleet.command(&[]);
    command.env("CONVOKE_CONFIG", format!("{root}{config}"));
    command.envs(variables_from_maps(agent(objects), |name| {
        let mut maps = objects.iter().filter(|it| it["kind"] == "ConfigMap");
        let map = maps.find(|it| it["metadata"]["name"] == name);
        map.expect(name).clone()
    }));
    command.envs(environment_of(container, "pod-0", fleet.address(1).into()));
    command
}

/// What the kubelet or the CSI driver would put into a volume.
fn files(fleet: &Fleet, objects: &[Value], volume: &Value) -> Vec<(String, Vec<u8>)> {
    let copy = |name: &str, from: &Path| {
        let content = fs::read(fleet.folder().join(from));
        (name.to_owned(), content.expect(name))
    };
    if volume["name"] == "config" {
        let moved = format!("\"{}/etc/", fleet.folder().display());
        let text = configuration(objects).replace("\"/etc/", &moved);
        return vec![("convoke.toml".into(), text.into())];
    }
    if let Some(uri) = volume["csi"]["volumeAttributes"]["csi.cert-manager.io/uri-sans"].as_str() {
        let uri = uri
            .replace("${POD_NAME}", "pod-0")
            .replace("${POD_NAMESPACE}", "fleet");
        let name = uri.strip_prefix("convoke://").expect("a node's URI");
        fleet.convoke(&["ca", "init"]).expect_code(0);
        fleet.convoke(&["ca", "issue", name]).expect_code(0);
        return vec![
            copy("ca.crt", "convoke-ca/ca.pem".as_ref()),
            copy("tls.crt", format!("{name}.pem").as_ref()),
            copy("tls.key", format!("{name}.key").as_ref()),
        ];
    }
    match volume["secret"]["secretName"].as_str() {
        None => Vec::new(),
        Some("https") => {
            let authority = Authority::new();
            let issued = authority.issue("https", Some(fleet.address(1).into()));
            vec![
                copy("tls.crt", &issued.certificate),
                copy("tls.key", &issued.key),
            ]
        }
        Some("mine") => {
            assert!(objects.iter().all(|object| object["kind"] != "Secret"));
            Vec::from(["secret", "read-token", "token"].map(|key| {
                let generated = fleet.convoke(&["secret", "generate", "--out", key]);
                generated.expect_code(0);
                copy(key, key.as_ref())
            }))
        }
        Some(name) => panic!("nobody creates the Secret {name}"),
    }
}
