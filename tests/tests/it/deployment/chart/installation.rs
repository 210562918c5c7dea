//! The chart on a real API server. The definitions of custom resources are stand-ins without a schema.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use convoke_tests::server::Kubernetes;
use convoke_tests::{Fleet, long, run};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::{find, list, modes, render};

/// These modes have no kind of object that the others lack.
const ONLY_LONG: [&str; 3] = ["existing", "issuer", "migrating"];

#[test]
fn every_mode_installs_and_a_generated_secret_never_changes() {
    let fleet = Fleet::new();
    let api = Kubernetes::start(fleet.address(251), None);
    define_custom_resources(&api);
    let is_tried = |release| long() || !ONLY_LONG.contains(&release);
    for (release, values) in modes().into_iter().filter(|mode| is_tried(mode.0)) {
        let objects = render(release, &values);
        api.create(&objects, "--dry-run=server");
        upgrade(&api, release, &values);
        // Also submit a pod, because the server validates a pod more strictly than a pod template.
        api.create(&[pod(find(&objects, "StatefulSet"))], "--dry-run=server");
    }
    let workers = super::workers::deployment();
    api.create(&[pod(&workers), workers], "--dry-run=server");

    let secret = |release| api.kubectl(&format!("get secret {release}-convoke -o json"));
    let data = |release| serde_json::from_str::<Value>(&secret(release)).unwrap()["data"].take();
    assert_ne!(data("default")["secret"], data("own-ca")["secret"]);
    let generated = secret("default");
    super::compatibility::assert_has_released_keys(&data("default"));
    assert_program_accepts(&fleet, &generated);
    upgrade(&api, "default", &json!({"replicaCount": 5}));
    assert_eq!(secret("default"), generated);

    api.kubectl(r#"patch secret default-convoke -p {"stringData":{"secret":"rotated"}}"#);
    let rotated = secret("default");
    assert_ne!(rotated, generated);
    api.helm("rollback default 1");
    assert_eq!(secret("default"), rotated);
    let adopted = json!({"secret": {"existingSecret": "default-convoke"}});
    upgrade(&api, "default", &adopted);
    api.helm("uninstall default");
    upgrade(&api, "default", &json!({}));
    assert_eq!(secret("default"), rotated);

    assert_copy_has_no_labels(&api, &data("default"));
    install_without_access_to_service_accounts(&api);

    // A release that was installed with 64Mi, the default of 0.1.2, keeps that size in an upgrade,
    // because a claim template cannot change.
    upgrade(&api, "earlier", &json!({"persistence": {"size": "64Mi"}}));
    upgrade(&api, "earlier", &json!({"replicaCount": 5}));
    for (release, size) in [("default", "1Gi"), ("earlier", "64Mi")] {
        let path = "{.spec.volumeClaimTemplates[0].spec.resources.requests.storage}";
        assert_eq!(
            api.kubectl(&format!(
                "get statefulset {release}-convoke -o jsonpath={path}"
            )),
            size
        );
    }
}

pub(super) fn upgrade(api: &Kubernetes, release: &str, values: &Value) {
    api.write("values.json", &values.to_string());
    // Skip Helm's own validation: it downloads the whole schema, and the server validates more strictly.
    api.helm(&format!(
        "upgrade --install {release} ./chart --values=values.json --disable-openapi-validation"
    ));
}

/// Runs the manual's command on the Secret of the release `default`.
fn assert_copy_has_no_labels(api: &Kubernetes, data: &Value) {
    convoke_tests::require("jq");
    let page = super::text("../docs/kubernetes.md");
    let mut commands = page.lines().filter_map(|line| line.strip_prefix("$ "));
    let command = commands.find(|it| it.starts_with("kubectl get secret convoke "));
    let command = command.expect("the page copies the Secret");
    api.shell(&command.replacen("convoke", "default-convoke", 1));
    let copy = api.kubectl("get secret convoke-keys -o json");
    let copy: Value = serde_json::from_str(&copy).expect("it is JSON");
    assert_eq!(&copy["data"], data);
    assert_eq!(copy["metadata"]["labels"], Value::Null);
    assert_eq!(copy["metadata"]["annotations"], Value::Null);
}

/// The chart needs no permission beyond the objects that it creates.
fn install_without_access_to_service_accounts(api: &Kubernetes) {
    let kinds = "secrets,configmaps,services,statefulsets.apps,poddisruptionbudgets.policy";
    api.kubectl(&format!("create role deployer --verb=* --resource={kinds}"));
    api.kubectl("create rolebinding deployer --role=deployer --user=deployer");
    api.wait_for_permission("deployer", "list secrets", "yes");
    api.helm(
        "install limited ./chart --kube-as-user=deployer --disable-openapi-validation \
         --set=serviceAccount.create=false,serviceAccount.name=default,rbac.create=false",
    );
    api.kubectl("get secret limited-convoke");
}

fn assert_program_accepts(fleet: &Fleet, secret: &str) {
    let secret: Secret = serde_json::from_str(secret).expect("a Secret");
    let files = secret.data.expect("it has files");
    let mut check = fleet.command(&["config", "check"]);
    for (key, variable) in [
        ("secret", "CONVOKE_SECURITY_SECRET_FILE"),
        ("read-token", "CONVOKE_HTTP_READ_TOKEN_FILE"),
        ("token", "CONVOKE_HTTP_TOKEN_FILE"),
    ] {
        let path = fleet.folder().join(key);
        fs::write(&path, &files[key].0).expect("a writable folder");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o440)).expect("our file");
        check.env(variable, path);
    }
    assert_eq!(run(&mut check).expect_code(0).stderr, "");
}

/// The first pod that the StatefulSet's controller would create.
fn pod(set: &Value) -> Value {
    let mut pod = set["spec"]["template"].clone();
    (pod["apiVersion"], pod["kind"]) = ("v1".into(), "Pod".into());
    let name = set["metadata"]["name"].as_str().expect("it has a name");
    pod["metadata"]["name"] = format!("{name}-0").into();
    pod["metadata"]["labels"]["controller-revision-hash"] = format!("{name}-0123456789").into();
    let claims = list(&set["spec"]["volumeClaimTemplates"]).map(|claim| {
        json!({"name": claim["metadata"]["name"], "persistentVolumeClaim": {"claimName": name}})
    });
    let volumes = pod["spec"]["volumes"].as_array_mut();
    volumes.expect("it has volumes").extend(claims);
    pod
}

fn define_custom_resources(api: &Kubernetes) {
    let definitions = [
        ("cert-manager.io", "Certificate"),
        ("cert-manager.io", "Issuer"),
        ("monitoring.coreos.com", "PrometheusRule"),
        ("monitoring.coreos.com", "ServiceMonitor"),
    ]
    .map(|(group, kind)| {
        let plural = format!("{}s", kind.to_lowercase());
        let any = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
        let version = json!({
            "name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": any},
        });
        json!({
            "apiVersion": "apiextensions.k8s.io/v1",
            "kind": "CustomResourceDefinition",
            "metadata": {"name": format!("{plural}.{group}")},
            "spec": {
                "group": group,
                "scope": "Namespaced",
                "names": {"kind": kind, "plural": plural},
                "versions": [version],
            },
        })
    });
    api.create(&definitions, "");
    api.kubectl("wait --for=condition=Established --timeout=200s customresourcedefinitions --all");
}
