//! A stand-in for the kubelet. It runs each pod's agent from the image, on a host of a test network.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use convoke_tests::server::{Kubernetes, Process};
use convoke_tests::{Network, curl};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{config_file, list, variables_from_maps};
use crate::deployment::container::{Container, Image, apply_fs_group};
use crate::deployment::environment_of;

/// The host of the API server, from which probes are sent. Pods get the hosts with higher numbers.
pub(super) const CONTROL_PLANE: u8 = 1;
const NAMESPACE: &str = "/api/v1/namespaces/fleet";

pub(super) struct Kubelet<'a> {
    api: &'a Kubernetes,
    network: &'a Network,
    /// The running pods, by name.
    pub(super) pods: BTreeMap<String, Pod>,
    /// How many pods have been started.
    pub(super) started: u8,
    image: Image,
    volumes: TempDir,
}

pub(super) struct Pod {
    pub(super) container: Container,
    pub(super) is_ready: bool,
    process: Process,
    log: PathBuf,
    probe_url: String,
    first_probe: Instant,
}

impl<'a> Kubelet<'a> {
    pub(super) fn new(api: &'a Kubernetes, network: &'a Network) -> Self {
        let node = json!({"metadata": {"name": "node"}});
        api.request("POST", "/api/v1/nodes", &node)
            .expect("a node is created");
        Self {
            api,
            network,
            pods: BTreeMap::new(),
            started: 0,
            image: Image::build(),
            volumes: tempfile::tempdir().expect("the temporary folder is writable"),
        }
    }

    /// Makes one pass that starts, probes and stops pods. The test fails if an agent has exited by itself.
    pub(super) fn sync(&mut self, mut before_stop: impl FnMut(&Self)) -> Result<(), String> {
        for pod in list(&self.get("pods")?["items"]) {
            let name = pod["metadata"]["name"].as_str().expect("a name");
            if pod["metadata"]["deletionTimestamp"].is_string() {
                before_stop(self);
                if let Some(mut pod) = self.pods.remove(name) {
                    assert_eq!(pod.process.terminate(), Some(0), "{}", pod.log());
                }
                let (path, now) = (
                    format!("{NAMESPACE}/pods/{name}"),
                    json!({"gracePeriodSeconds": 0}),
                );
                self.api.request("DELETE", &path, &now)?;
            } else if self.pods.contains_key(name) {
                self.probe(name)?;
            } else {
                let started = self.start(name, pod).expect("the API server answers");
                self.pods.insert(name.to_owned(), started);
            }
        }
        Ok(())
    }

    fn start(&mut self, name: &str, pod: &Value) -> Result<Pod, String> {
        let spec = &pod["spec"];
        let binding =
            json!({"metadata": {"name": name}, "target": {"kind": "Node", "name": "node"}});
        self.api.request(
            "POST",
            &format!("{NAMESPACE}/pods/{name}/binding"),
            &binding,
        )?;
        self.started += 1;
        let host = CONTROL_PLANE + self.started;
        let (agent, security, ip) = (
            &spec["containers"][0],
            &spec["securityContext"],
            Network::address(host),
        );
        let mut container = self.image.container(self.network.host(host));
        container.user = format!("{}:{}", security["runAsUser"], security["runAsGroup"]);
        container.args = serde_json::from_value(agent["args"].clone()).expect("arguments");
        let typed = serde_json::from_value(agent.clone()).expect("a container");
        container.env.extend(variables_from_maps(agent, |name| {
            self.get(&format!("configmaps/{name}")).expect(name)
        }));
        container.env.extend(environment_of(typed, name, ip.into()));
        container.env.extend([
            (
                "KUBERNETES_SERVICE_HOST".into(),
                self.api.address().ip().to_string(),
            ),
            (
                "KUBERNETES_SERVICE_PORT".into(),
                self.api.address().port().to_string(),
            ),
        ]);
        for mount in list(&agent["volumeMounts"]) {
            let volume = list(&spec["volumes"]).find(|it| it["name"] == mount["name"]);
            let path = self.fill(volume.expect("the mount has a volume"), pod)?;
            let is_read_only = mount["readOnly"] == true;
            apply_fs_group(
                &path,
                security["fsGroup"].as_u64().expect("a group"),
                is_read_only,
            );
            container.mount(
                &path,
                mount["mountPath"].as_str().expect("a path"),
                is_read_only,
            );
        }
        self.set_status(
            name,
            &json!({"phase": "Running", "podIP": ip, "podIPs": [{"ip": ip}]}),
        )?;
        let (probe, log) = (
            &agent["readinessProbe"],
            self.volumes.path().join(format!("{host}.log")),
        );
        let delay = Duration::from_secs(probe["initialDelaySeconds"].as_u64().unwrap_or(0));
        Ok(Pod {
            process: Process::start(&mut container.main(), &log),
            container,
            is_ready: false,
            log,
            probe_url: format!(
                "http://{ip}:18083{}",
                probe["httpGet"]["path"].as_str().expect("a path")
            ),
            first_probe: Instant::now() + delay,
        })
    }

    /// Writes the volume's files and returns its directory. The directory of a persistent volume
    /// claim outlasts the pod.
    fn fill(&self, volume: &Value, pod: &Value) -> Result<PathBuf, String> {
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
        let own = format!("{}-{}", self.started, text(&volume["name"]));
        let directory = self.volumes.path().join(claim.unwrap_or(&own));
        fs::create_dir_all(&directory).expect("the folder is writable");
        let write = |name: &str, bytes: &[u8]| fs::write(directory.join(name), bytes).expect(name);
        if volume["downwardAPI"].is_object() {
            write("convoke.toml", config_file(pod).as_bytes());
        } else if let Some(name) = volume["secret"]["secretName"].as_str() {
            let secret = serde_json::from_value::<Secret>(self.get(&format!("secrets/{name}"))?);
            for (name, content) in secret.expect("a Secret").data.expect("files") {
                write(&name, &content.0);
            }
        } else if volume["projected"].is_object() {
            let path = format!(
                "{NAMESPACE}/serviceaccounts/{}/token",
                text(&pod["spec"]["serviceAccountName"])
            );
            let issued = self.api.request("POST", &path, &json!({}))?;
            write("token", text(&issued["status"]["token"]).as_bytes());
            write(
                "ca.crt",
                &fs::read(self.api.ca_file()).expect("a certificate"),
            );
            write("namespace", b"fleet");
        }
        Ok(directory)
    }

    fn probe(&mut self, name: &str) -> Result<(), String> {
        let pod = self.pods.get_mut(name).expect("it was started");
        assert!(pod.process.is_running(), "{name} ended: {}", pod.log());
        let is_ready = Instant::now() >= pod.first_probe
            && curl(self.network.host(CONTROL_PLANE), &[&pod.probe_url]).is_ok();
        if std::mem::replace(&mut pod.is_ready, is_ready) == is_ready {
            return Ok(());
        }
        let status = if is_ready { "True" } else { "False" };
        self.set_status(
            name,
            &json!({"conditions": [{"type": "Ready", "status": status}]}),
        )
    }

    fn set_status(&self, name: &str, status: &Value) -> Result<(), String> {
        let path = format!("{NAMESPACE}/pods/{name}/status");
        self.api
            .request("PATCH", &path, &json!({"status": status}))
            .map(drop)
    }

    fn get(&self, path: &str) -> Result<Value, String> {
        self.api
            .request("GET", &format!("{NAMESPACE}/{path}"), &Value::Null)
    }
}

impl Pod {
    pub(super) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }
}
