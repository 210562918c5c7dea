//! `helm upgrade` from the chart of the previous release, which is in the Git history, on a real API server.

use std::path::{Path, PathBuf};
use std::process::Command;

use convoke_tests::server::Kubernetes;
use convoke_tests::{Fleet, require, run};
use serde_json::{Value, json};

use super::{config_file, file};

const MAPS: &str = "/api/v1/namespaces/fleet/configmaps";
const SETS: &str = "/apis/apps/v1/namespaces/fleet/statefulsets";

#[test]
fn a_wrong_key_in_an_upgrade_does_not_reach_the_pods_of_a_released_chart() {
    let fleet = Fleet::new();
    let api = Kubernetes::start(fleet.address(251), None);
    let release = "convoke-shared";
    let helm = |chart: &str, flags: &str| install(&api, release, chart, flags);
    let get = |path: &str| object(&api, release, path);
    let shared = || get(MAPS)["data"]["convoke.toml"].take();
    let set_revisions = |current: &str, update: &str| {
        let status = json!({"status": {"currentRevision": current, "updateRevision": update}});
        let patched = api.request("PATCH", &format!("{SETS}/{release}/status"), &status);
        patched.expect("the status is writable");
    };
    let chart = unpack(fleet.folder());
    helm(
        chart.to_str().unwrap(),
        "--set=config.cluster.name=shop --set=configInPod=false",
    );
    let released = shared();

    helm(
        "./chart",
        "--reuse-values --set=configInPod=true --set=config.log.levle=debug",
    );
    let pod = get(SETS)["spec"]["template"].take();
    let updated = config_file(&pod);
    assert!(updated.contains("levle") && updated.contains("shop"));
    let probe = &pod["spec"]["containers"][0]["livenessProbe"];
    assert_eq!(probe["terminationGracePeriodSeconds"], 2);
    assert_eq!(shared(), released);

    // The update has paused at its first pod, and the next attempt is wrong too.
    set_revisions("old", "new");
    helm("./chart", "--set=config.log.leval=debug");
    assert_eq!(shared(), released);

    set_revisions("new", "new");
    helm("./chart", "--set=config.log.level=debug");
    assert!(shared().as_str().unwrap().contains("level = "));

    api.helm(&format!("rollback {release} 1"));
    assert_eq!(shared(), released);
    let volume = get(SETS)["spec"]["template"]["spec"]["volumes"][0].take();
    assert_eq!(volume["configMap"]["name"], release);

    for is_in_pod in [true, false] {
        assert_choice_is_kept(&api, &chart, &format!("convoke-{is_in_pod}"), is_in_pod);
    }
}

/// Installs a Helm release, or upgrades it.
fn install(api: &Kubernetes, release: &str, chart: &str, flags: &str) {
    api.helm(&format!(
        "upgrade --install {release} {chart} --disable-openapi-validation {flags}"
    ));
}

/// The release's object in the collection at `path`.
fn object(api: &Kubernetes, release: &str, path: &str) -> Value {
    let object = api.request("GET", &format!("{path}/{release}"), &Value::Null);
    object.expect(path)
}

/// Installs `chart` with this `configInPod`, upgrades it with another key, and rolls it back.
fn assert_choice_is_kept(api: &Kubernetes, chart: &Path, release: &str, is_in_pod: bool) {
    let helm = |chart: &str, flags: &str| install(api, release, chart, flags);
    let get = |path: &str| object(api, release, path);
    let pod = || get(SETS)["spec"]["template"].take();
    let file = || {
        let pod = pod();
        if is_in_pod {
            return config_file(&pod).to_owned();
        }
        assert_eq!(pod["spec"]["volumes"][0]["configMap"]["name"], release);
        let shared = get(MAPS)["data"]["convoke.toml"].take();
        shared.as_str().expect("it has the file").to_owned()
    };
    let sources = || pod()["spec"]["containers"][0]["envFrom"].take();
    let flags = format!("--set=config.cluster.name=shop --set=configInPod={is_in_pod}");
    helm(chart.to_str().expect("the path is text"), &flags);
    let released = (file(), sources());

    helm("./chart", "--reuse-values --set=config.log.level=debug");
    let updated = file();
    assert!(updated.contains("debug") && updated.contains("shop"));
    assert_eq!(sources(), released.1, "{release}");

    api.helm(&format!("rollback {release} 1"));
    assert_eq!((file(), sources()), released, "{release}");
}

/// Returns the directory of the previous release's chart.
fn unpack(folder: &Path) -> PathBuf {
    require("release");
    let script = r#"git archive "$(tests/released-binary --commit)" cli/deploy | tar -xC "$0""#;
    let mut unpack = Command::new("bash");
    unpack.args(["-o", "pipefail", "-c", script]);
    run(unpack.arg(folder).current_dir(file("../.."))).expect_code(0);
    folder.join("cli/deploy/helm")
}
