//! The chart's pods under the real StatefulSet, Deployment and EndpointSlice controllers.

use convoke_tests::server::Kubernetes;
use convoke_tests::{Network, curl, eventually};
use serde_json::{Value, json};

use super::installation::upgrade;
use super::kubelet::{CONTROL_PLANE, Kubelet, Pod};

const SET: &str = "/apis/apps/v1/namespaces/fleet/statefulsets/convoke";

#[test]
#[ignore = "takes minutes: tests/run --long"]
fn the_chart_installs_scales_up_and_rolls_without_losing_quorum_or_keys() {
    let (network, api) = start_api_server();
    let _controllers = api.start_controllers();
    let mut kubelet = Kubelet::new(&api, &network);
    // Imitates the chart's defaults on a Kubernetes version that ignores `minReadySeconds`.
    let mut values = json!({"minReadySeconds": 0, "readinessProbe": {"initialDelaySeconds": 10}});
    upgrade(&api, "convoke", &values);
    settle(&api, &mut kubelet, 3);
    let first = &kubelet.pods["convoke-0"].container;
    first.exec("kv put kept 1").expect_code(0);
    assert_eq!(first.exec("config check").expect_code(0).stderr, "");
    let through_sidecar = curl(&first.host, &["http://127.0.0.1:18083/v1/kv/kept"]);
    assert!(through_sidecar.unwrap_err().contains("missing-token"));

    values["replicaCount"] = json!(5);
    upgrade(&api, "convoke", &values);
    settle(&api, &mut kubelet, 5);
    assert_eq!(kubelet.started, 5, "scaling restarts no pod");

    // The new pods also run as a different user, who is in the group that owns the volumes.
    values["podSecurityContext"] = json!({"runAsUser": 20_002});
    values["config"] = json!({"node": {"tags": {"release": "next"}}});
    upgrade(&api, "convoke", &values);
    settle(&api, &mut kubelet, 5);
    assert_eq!(kubelet.started, 10);
    for pod in kubelet.pods.values() {
        assert_eq!(pod.container.exec("kv get kept").expect_code(0).stdout, "1");
        let members = pod
            .container
            .exec("members --tag release=next --state alive --json");
        assert_eq!(
            members
                .stdout
                .parse::<Value>()
                .unwrap()
                .as_array()
                .unwrap()
                .len(),
            5
        );
    }
}

#[test]
#[ignore = "takes a minute: tests/run --long"]
fn a_deployment_of_workers_joins_the_chart_and_is_replaced_at_once() {
    let (network, api) = start_api_server();
    let _controllers = api.start_controllers();
    let mut kubelet = Kubelet::new(&api, &network);
    upgrade(&api, "convoke", &json!({}));
    api.create(&[super::workers::deployment()], "");
    wait_for_workers(&mut kubelet);
    let on_worker = |kubelet: &Kubelet<'_>, line: &str| {
        let worker = kubelet
            .pods
            .iter()
            .find(|(name, _)| name.contains("worker"));
        worker.expect("a worker runs").1.container.exec(line)
    };
    on_worker(&kubelet, "kv put kept 1").expect_code(0);
    assert_eq!(
        on_worker(&kubelet, "config check").expect_code(0).stderr,
        ""
    );
    eventually("a worker has no warning", || {
        let status = on_worker(&kubelet, "cluster status --json").stdout;
        let is_calm = status.parse::<Value>().unwrap_or_default()["conditions"] == json!([]);
        is_calm.ok_or(status)
    });
    let seeds = api.kubectl("get endpointslices -o jsonpath={..targetRef.name}");
    assert!(
        seeds.contains("convoke-0") && !seeds.contains("worker"),
        "{seeds}"
    );

    // Four of the seven members are killed.
    kubelet.pods.retain(|name, _| !name.contains("worker"));
    api.kubectl("delete pods --force --wait=false -l app.kubernetes.io/name=convoke-worker");
    wait_for_workers(&mut kubelet);
    assert_eq!(
        on_worker(&kubelet, "kv get kept").expect_code(0).stdout,
        "1"
    );
}

fn start_api_server() -> (Network, Kubernetes) {
    let network = Network::new(12);
    let host = network.host(CONTROL_PLANE);
    let api = Kubernetes::start(Network::address(CONTROL_PLANE), Some(host));
    (network, api)
}

fn wait_for_workers(kubelet: &mut Kubelet<'_>) {
    eventually("three voters and four workers are ready", || {
        kubelet.sync(|_| ())?;
        let first = kubelet.pods.get("convoke-0").ok_or("no voter runs")?;
        let status = first.container.exec("cluster status --json").stdout;
        let size = status.parse::<Value>().unwrap_or_default()["cluster"]["size"].take();
        if kubelet.pods.len() != 7 || size != 7 {
            return Err(status);
        }
        all_vote(kubelet, 3)
    });
}

/// Runs the kubelet until the StatefulSet is up to date. Panics if the controller stops a pod while
/// any pod is not ready or not yet a voter.
fn settle(api: &Kubernetes, kubelet: &mut Kubelet<'_>, replicas: usize) {
    eventually("the StatefulSet is up to date", || {
        kubelet.sync(|kubelet| all_vote(kubelet, replicas).expect("a pod is being stopped"))?;
        let set = api.request("GET", SET, &Value::Null)?;
        let (status, counts) = (
            &set["status"],
            ["replicas", "readyReplicas", "updatedReplicas"],
        );
        if status["observedGeneration"] != set["metadata"]["generation"]
            || counts.iter().any(|count| status[count] != replicas)
        {
            return Err(format!(
                "{status}\n{}",
                String::from_iter(kubelet.pods.values().map(Pod::log))
            ));
        }
        all_vote(kubelet, replicas)
    });
}

fn all_vote(kubelet: &Kubelet<'_>, replicas: usize) -> Result<(), String> {
    kubelet.pods.values().try_for_each(|pod| {
        let status = pod.container.exec("cluster status --json").stdout;
        let cluster = &status.parse::<Value>().unwrap_or_default()["cluster"];
        let votes = cluster["quorum"] == true && cluster["voting"]["voters"] == replicas;
        (pod.is_ready && votes).ok_or(status)
    })
}
