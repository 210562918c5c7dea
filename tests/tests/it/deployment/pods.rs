//! Nodes with the StatefulSet's configuration and environment, probed as a kubelet does.
//!
//! Static seeds replace Kubernetes discovery, which has its own tests. The pods' names do not resolve.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use convoke_tests::{Fleet, Network, Node, curl, eventually};
use k8s_openapi::api::core::v1::{Container, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{configuration, environment, node, read};

/// The host from which probes are sent.
const KUBELET: u8 = 4;

#[test]
fn ipv4_pods_are_ready_only_with_quorum() {
    bootstrap_roll_and_isolate(|n| Network::address(n).into());
}

#[test]
fn ipv6_pods_are_ready_only_with_quorum() {
    bootstrap_roll_and_isolate(|n| Network::address_v6(n).into());
}

fn bootstrap_roll_and_isolate(ip: fn(u8) -> IpAddr) {
    let pods = Pods::new(ip);
    let mut nodes = vec![pods.start(1)];
    pods.wait_until_live_without_quorum(1);
    nodes.extend([2, 3].map(|n| pods.start(n)));
    Node::wait_until_voters(&nodes);

    assert_eq!(nodes[2].terminate().0, Some(0));
    pods.wait_until_ready(&[1, 2]);
    nodes[2].restart();
    pods.wait_until_ready(&[1, 2, 3]);
    Node::wait_until_voters(&nodes);

    nodes[1..].iter().for_each(Node::freeze);
    pods.probe(2, &pods.container.liveness_probe)
        .expect_err("a frozen pod is not live");
    pods.wait_until_live_without_quorum(1);
}

struct Pods {
    network: Network,
    /// This fleet's directory holds the files of the ConfigMap and the Secret.
    volumes: Fleet,
    container: Container,
    ip: fn(u8) -> IpAddr,
}

impl Pods {
    fn new(ip: fn(u8) -> IpAddr) -> Self {
        let volumes = Fleet::new();
        for key in ["secret", "read-token"] {
            volumes
                .convoke(&["secret", "generate", "--out", key])
                .expect_code(0);
        }
        let config =
            configuration().replace("/etc/convoke-secret", &volumes.folder().to_string_lossy());
        fs::write(volumes.folder().join("pod.toml"), config).expect("a writable directory");
        Self {
            network: Network::new(KUBELET),
            volumes,
            container: node(&read("StatefulSet")),
            ip,
        }
    }

    fn start(&self, n: u8) -> Node {
        let variables = environment(n - 1, (self.ip)(n));
        let seed = SocketAddr::new((self.ip)(1), 4370).to_string();
        let mut launch = self
            .network
            .launch_named(n, &variables["CONVOKE_NODE_NAME"])
            .args(&[
                "--config",
                &self.volumes.folder().join("pod.toml").to_string_lossy(),
            ])
            .args(&["--discovery", "static", "--seed", &seed])
            // The default path is too long for the control socket.
            .env(
                "CONVOKE_NODE_DATA_DIR",
                self.volumes.folder().join(n.to_string()).to_string_lossy(),
            );
        for (name, value) in variables {
            launch = launch.env(&name, value);
        }
        launch.start()
    }

    fn probe(&self, n: u8, probe: &Option<Probe>) -> Result<String, String> {
        let probe = probe.clone().expect("the container has this probe");
        let get = probe.http_get.expect("an HTTP probe");
        let mut ports = self.container.ports.iter().flatten();
        let port = ports
            .find(|port| port.name.clone().map(IntOrString::String).as_ref() == Some(&get.port));
        let port = port.expect("a named port").container_port;
        let address = SocketAddr::new((self.ip)(n), port.try_into().expect("a port number"));
        let url = format!("http://{address}{}", get.path.expect("a path"));
        let timeout = probe.timeout_seconds.unwrap_or(1).to_string();
        curl(self.network.host(KUBELET), &[&url, "--max-time", &timeout])
    }

    fn wait_until_ready(&self, pods: &[u8]) {
        for &n in pods {
            eventually("the pod is ready", || {
                self.probe(n, &self.container.readiness_probe)
            });
        }
    }

    fn wait_until_live_without_quorum(&self, n: u8) {
        eventually("the pod is live but not ready", || {
            self.probe(n, &self.container.startup_probe)?;
            self.probe(n, &self.container.liveness_probe)?;
            match self.probe(n, &self.container.readiness_probe) {
                Err(error) if error.contains("error: 503") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
    }
}
