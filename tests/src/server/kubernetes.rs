//! A real kube-apiserver with its etcd, to which `cli/deploy/kubernetes.yaml` has been applied.
//!
//! A test writes the EndpointSlices itself, unless it starts the controllers. Starting a server
//! takes several seconds of CPU time: put many cases in one test.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::authority::Authority;
use super::process::Process;
use crate::{Host, Launch, Run, curl, eventually, run_within};

const MANIFEST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../cli/deploy/kubernetes.yaml");
const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../cli/deploy/helm");
const ACCOUNT: &str = "system:serviceaccount:fleet:convoke";
const TIMEOUT: Duration = Duration::from_secs(240);

/// An API server with the manifest in the namespace `fleet`. It is killed on drop.
#[derive(Debug)]
pub struct Kubernetes {
    address: SocketAddr,
    host: Option<Host>,
    server: Option<Process>,
    etcd: Option<Process>,
    token: String,
    authority: Authority,
    folder: TempDir,
}

/// An endpoint of a Service.
#[derive(Clone, Debug)]
pub struct Pod {
    /// The pod's address. The API server refuses loopback addresses.
    pub address: IpAddr,
    /// Set for the pods of a StatefulSet.
    pub hostname: Option<String>,
    /// Its readiness.
    pub ready: bool,
}

impl Kubernetes {
    /// Starts an API server at an address of `host`, or of the test's own network.
    pub fn start(ip: Ipv4Addr, host: Option<&Host>) -> Self {
        crate::require("etcd");
        crate::require("kube-apiserver");
        let mut cluster = Self {
            address: (ip, 6443).into(),
            host: host.cloned(),
            server: None,
            etcd: None,
            token: String::new(),
            authority: Authority::new(),
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
        };
        cluster.write_configuration();
        let flags = format!(
            "--listen-client-urls=http://{ip}:2379 --advertise-client-urls=http://{ip}:2379 \
             --listen-peer-urls=http://{ip}:2380"
        );
        cluster.etcd = Some(cluster.spawn("etcd", &flags));
        cluster.restart();
        cluster.kubectl("create namespace fleet");
        cluster.kubectl("label namespace fleet pod-security.kubernetes.io/warn=restricted");
        cluster.apply_manifest();
        cluster.token = cluster.kubectl("create token convoke").trim().to_owned();
        cluster.write("account/token", &cluster.token);
        cluster
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Kills the API server. Its data stays.
    pub fn kill(&mut self) {
        self.server = None;
    }

    /// Starts the API server and waits until it is ready.
    pub fn restart(&mut self) {
        self.kill();
        let ip = self.address.ip();
        let flags = format!(
            "--etcd-servers=http://{ip}:2379 --bind-address={ip} --advertise-address={ip} \
             --endpoint-reconciler-type=none --service-cluster-ip-range=10.96.0.0/24 \
             --tls-cert-file=api.crt --tls-private-key-file=api.key --token-auth-file=tokens.csv \
             --authorization-mode=RBAC --service-account-issuer=https://kubernetes.default.svc \
             --service-account-key-file=api.crt --service-account-signing-key-file=api.key \
             --audit-policy-file=audit.json --audit-log-path=audit.log \
             --enable-priority-and-fairness=false"
        );
        eventually("kube-apiserver is ready", || {
            // Start the server again if it has exited. It exits if a startup hook times out, which
            // can happen on a saturated machine.
            if !self.server.as_mut().is_some_and(Process::is_running) {
                self.server = Some(self.spawn("kube-apiserver", &flags));
            }
            // Poll slowly, because each run of kubectl takes CPU time from the server.
            std::thread::sleep(Duration::from_secs(1));
            let ready = self.try_kubectl("get --raw /readyz");
            let failure = || ready.stderr.clone() + &self.read("kube-apiserver.log");
            (ready.code == Some(0)).ok_or_else(failure)
        });
    }

    /// Deletes the manifest's objects, and starts the controllers that StatefulSets and Deployments need.
    pub fn start_controllers(&self) -> Process {
        self.kubectl("delete -f manifest.yaml");
        let flags = "--kubeconfig=admin.kubeconfig --leader-elect=false --secure-port=0 \
                     --controllers=statefulset,deployment,replicaset,endpointslice,serviceaccount";
        crate::require("kube-controller-manager");
        self.spawn("kube-controller-manager", flags)
    }

    /// Sends one request as the administrator, at a fraction of kubectl's cost. A `PATCH` is a merge patch.
    pub fn request(&self, method: &str, path: &str, body: &Value) -> Result<Value, String> {
        let (url, ca) = (
            format!("https://{}{path}", self.address),
            self.authority.certificate(),
        );
        let kind = if method == "PATCH" {
            "merge-patch+json"
        } else {
            "json"
        };
        let (header, body) = (
            format!("Content-Type: application/{kind}"),
            body.to_string(),
        );
        let ca = ca.to_string_lossy();
        let mut args = vec![
            "-X",
            method,
            &url,
            "--cacert",
            &ca,
            "--oauth2-bearer",
            "admin",
        ];
        if method != "GET" {
            args.extend(["-H", &header, "--data-binary", &body]);
        }
        let answer = curl(self.host.as_ref(), &args)?;
        answer.parse().map_err(|error| format!("{error}: {answer}"))
    }

    /// The PEM file with the authority that pods trust.
    pub fn ca_file(&self) -> PathBuf {
        self.authority.certificate()
    }

    /// Applies the manifest. An unknown field or a Pod Security warning fails the test.
    pub fn apply_manifest(&self) {
        self.kubectl("apply --server-side --force-conflicts --validate=strict --warnings-as-errors -f manifest.yaml");
        self.wait_for_permission(ACCOUNT, "watch endpointslices", "yes");
    }

    /// Reduces the manifest's Role to one verb, `list` or `watch`.
    pub fn allow_only(&self, verb: &str) {
        let patch = json!([{"op": "replace", "path": "/rules/0/verbs", "value": [verb]}]);
        self.kubectl(&format!("patch role convoke --type=json -p {patch}"));
        let other = if verb == "list" { "watch" } else { "list" };
        self.wait_for_permission(ACCOUNT, &format!("{other} endpointslices"), "no");
    }

    /// Creates or replaces the slices `<service>-0`, `<service>-1` and so on.
    pub fn set_slices(&self, service: &str, slices: &[Vec<Pod>]) {
        let endpoint = |pod: &Pod| {
            let conditions = json!({"ready": pod.ready});
            json!({"addresses": [pod.address], "hostname": pod.hostname, "conditions": conditions})
        };
        let items = slices.iter().enumerate().map(|(n, pods)| {
            let labels = json!({"kubernetes.io/service-name": service});
            json!({
                "apiVersion": "discovery.k8s.io/v1",
                "kind": "EndpointSlice",
                "metadata": {"name": format!("{service}-{n}"), "labels": labels},
                "addressType": if pods[0].address.is_ipv4() { "IPv4" } else { "IPv6" },
                "endpoints": Value::from_iter(pods.iter().map(endpoint)),
            })
        });
        let list = json!({"apiVersion": "v1", "kind": "List", "items": Value::from_iter(items)});
        self.write("slices.json", &list.to_string());
        self.kubectl("apply --server-side --validate=false -f slices.json");
    }

    /// The number of requests with this verb that the service account made for `service`, according
    /// to the audit log.
    pub fn requests(&self, verb: &str, service: &str) -> usize {
        let (verb, selector) = (format!(r#""verb":"{verb}""#), format!("%3D{service}"));
        let matches = |line: &&str| line.contains(&verb) && line.contains(&selector);
        self.read("audit.log").lines().filter(matches).count()
    }

    /// A kubeconfig for the manifest's service account.
    pub fn kubeconfig(&self) -> PathBuf {
        self.kubeconfig_with("node", |_, _| {})
    }

    /// Like `kubeconfig`, after `change` has adjusted the file's cluster and user entries.
    pub fn kubeconfig_with(
        &self,
        name: &str,
        change: impl FnOnce(&mut Value, &mut Value),
    ) -> PathBuf {
        let mut cluster = json!({
            "server": format!("https://{}", self.address),
            "certificate-authority": self.authority.certificate(),
        });
        let mut user = json!({"token": self.token});
        change(&mut cluster, &mut user);
        let context = json!({"cluster": "c", "user": "c", "namespace": "fleet"});
        let config = json!({
            "current-context": "c",
            "contexts": [{"name": "c", "context": context}],
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "c", "user": user}],
        });
        self.write(&format!("{name}.kubeconfig"), &config.to_string())
    }

    /// Gives a node the variables and service account files of a pod.
    pub fn in_pod(&self, launch: Launch) -> Launch {
        launch
            .env("KUBERNETES_SERVICE_HOST", self.address.ip().to_string())
            .env("KUBERNETES_SERVICE_PORT", self.address.port().to_string())
            .with_files_at(
                "/run/secrets/kubernetes.io/serviceaccount",
                &self.folder.path().join("account"),
            )
    }

    /// Runs kubectl as the administrator, and returns its output. Arguments are split at spaces.
    #[track_caller]
    pub fn kubectl(&self, args: &str) -> String {
        self.try_kubectl(args).expect_code(0).stdout.clone()
    }

    /// Creates objects with `kubectl create`. An unknown field or a Pod Security warning fails the test.
    #[track_caller]
    pub fn create(&self, objects: &[Value], flags: &str) {
        // Write a stream of objects, because kubectl would validate a List itself instead of
        // leaving the validation to the server.
        let stream = String::from_iter(objects.iter().map(|object| format!("{object}\n")));
        self.write("objects.json", &stream);
        self.kubectl(&format!(
            "create --validate=strict --warnings-as-errors -f objects.json {flags}"
        ));
    }

    /// Runs Helm as the administrator. The chart is at `./chart`. Arguments are split at spaces.
    #[track_caller]
    pub fn helm(&self, args: &str) {
        let args = format!("--kubeconfig=admin.kubeconfig {args}");
        run_within(&mut self.command("helm", &args), TIMEOUT).expect_code(0);
    }

    /// Runs a shell command, in which kubectl is the administrator's.
    #[track_caller]
    pub fn shell(&self, line: &str) {
        self.write(
            "line.sh",
            &format!("export KUBECONFIG=admin.kubeconfig\n{line}"),
        );
        run_within(&mut self.command("bash", "-eo pipefail line.sh"), TIMEOUT).expect_code(0);
    }

    /// Writes a file to the working directory of kubectl and Helm.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let file = self.folder.path().join(name);
        std::fs::write(&file, text).expect("the folder is writable");
        file
    }

    fn try_kubectl(&self, args: &str) -> Run {
        let args = format!("--kubeconfig=admin.kubeconfig {args}");
        run_within(&mut self.command("kubectl", &args), TIMEOUT)
    }

    /// Waits until `kubectl auth can-i` gives the expected answer for an action such as `list secrets`.
    pub fn wait_for_permission(&self, user: &str, action: &str, expected: &str) {
        eventually("the Role takes effect", || {
            let run = self.try_kubectl(&format!("auth can-i {action} --as={user}"));
            run.stdout.starts_with(expected).ok_or(run.stderr)
        });
    }

    fn write_configuration(&self) {
        let folder = self.folder.path();
        std::fs::create_dir(folder.join("account")).expect("the folder is writable");
        std::os::unix::fs::symlink(CHART, folder.join("chart")).expect("the folder is writable");
        let issued = self.authority.issue("api", Some(self.address.ip()));
        for (from, to) in [
            (issued.certificate, "api.crt"),
            (issued.key, "api.key"),
            (self.authority.certificate(), "account/ca.crt"),
            (MANIFEST.into(), "manifest.yaml"),
        ] {
            std::fs::copy(from, folder.join(to)).expect(to);
        }
        let audit = json!({
            "apiVersion": "audit.k8s.io/v1",
            "kind": "Policy",
            "omitStages": ["ResponseStarted", "ResponseComplete"],
            "rules": [{"level": "Metadata", "users": [ACCOUNT]}],
        });
        self.write("audit.json", &audit.to_string());
        self.write("account/namespace", "fleet");
        self.write("tokens.csv", "admin,admin,1,system:masters\n");
        self.kubeconfig_with("admin", |_, user| user["token"] = "admin".into());
    }

    fn spawn(&self, program: &str, args: &str) -> Process {
        let log = self.folder.path().join(format!("{program}.log"));
        Process::start(&mut self.command(program, args), &log)
    }

    fn command(&self, program: &str, args: &str) -> Command {
        let mut command = Command::new(program);
        command
            .args(args.split_whitespace())
            .current_dir(self.folder.path())
            .env_clear()
            .envs(super::GO_SETTINGS)
            .env("HOME", self.folder.path())
            .env("PATH", std::env::var_os("PATH").unwrap_or_default());
        match &self.host {
            Some(host) => host.wrap(&command),
            None => command,
        }
    }

    fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }
}
