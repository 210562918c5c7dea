//! A real etcd cluster (Debian's package etcd-server) of one or more members.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::authority::{Authority, Issued};
use crate::fleet::Fleet;
use crate::host::Host;
use crate::network::Network;
use crate::program::{Run, run};
use crate::wait::eventually;

/// The members use the fleet's last addresses, starting with this one.
const FIRST_ADDRESS: u8 = 251;
const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;
const METRICS_PORT: u16 = 2381;

/// An etcd cluster on a fleet's addresses. It is killed on drop.
#[derive(Debug)]
pub struct Etcd {
    members: Vec<Member>,
    tls: Option<EtcdTls>,
    user: Option<String>,
    /// Where `etcdctl` runs, if not in the test's own network.
    client_host: Option<Host>,
    environment: Vec<(&'static str, String)>,
    // Declared last, so that its files are deleted last.
    folder: TempDir,
}

#[derive(Debug)]
struct Member {
    address: Ipv4Addr,
    host: Option<Host>,
    child: Option<Child>,
}

/// The certificates of an etcd that requires client certificates.
#[derive(Debug)]
pub struct EtcdTls {
    /// The authority that issued them.
    pub authority: Authority,
    /// A valid client certificate.
    pub client: Issued,
    /// One for each member.
    servers: Vec<Issued>,
}

impl EtcdTls {
    fn new(addresses: &[Ipv4Addr]) -> Self {
        let authority = Authority::new();
        let names = ["server", "server2", "server3"];
        let servers = (names.iter().zip(addresses))
            .map(|(name, &address)| authority.issue(name, Some(address.into())));
        Self {
            servers: servers.collect(),
            client: authority.issue("client", None),
            authority,
        }
    }
}

impl Etcd {
    /// Starts a single member without TLS.
    pub fn start(fleet: &Fleet) -> Self {
        Self::start_members(fleet, 1, None)
    }

    /// Starts three members without TLS.
    pub fn start_three(fleet: &Fleet) -> Self {
        Self::start_members(fleet, 3, None)
    }

    /// Starts a single member that accepts only clients with a certificate from its authority.
    pub fn start_tls(fleet: &Fleet) -> Self {
        let tls = EtcdTls::new(&[fleet.address(FIRST_ADDRESS)]);
        Self::start_members(fleet, 1, Some(tls))
    }

    /// Like [`start_tls`](Self::start_tls), with a member on each of the hosts 1 to 3, and clients on host 4.
    pub fn start_three_tls(network: &Network) -> Self {
        let member = |n| Member {
            address: Network::address(n),
            host: Some(network.host(n).clone()),
            child: None,
        };
        let tls = EtcdTls::new(&[1, 2, 3].map(Network::address));
        Self::launch(
            (1..=3).map(member).collect(),
            Some(tls),
            Some(network.host(4)),
        )
    }

    fn start_members(fleet: &Fleet, count: u8, tls: Option<EtcdTls>) -> Self {
        let member = |n| Member {
            address: fleet.address(FIRST_ADDRESS + n),
            host: None,
            child: None,
        };
        Self::launch((0..count).map(member).collect(), tls, None)
    }

    fn launch(members: Vec<Member>, tls: Option<EtcdTls>, client_host: Option<&Host>) -> Self {
        let mut etcd = Self {
            members,
            client_host: client_host.cloned(),
            environment: vec![("ETCD_BCRYPT_COST", "4".into())],
            tls,
            user: None,
            folder: tempfile::tempdir().expect("the temporary folder is writable"),
        };
        for n in 0..etcd.members.len() {
            etcd.spawn(n);
        }
        for n in 0..etcd.members.len() {
            etcd.wait_until_serving(n);
        }
        etcd
    }

    /// The members' client URLs.
    pub fn urls(&self) -> Vec<String> {
        (0..self.members.len()).map(|n| self.url(n)).collect()
    }

    /// Its certificates.
    ///
    /// # Panics
    /// If it was started without TLS.
    pub fn tls(&self) -> &EtcdTls {
        self.tls.as_ref().expect("it was started with TLS")
    }

    /// The number of the member that leads. All members must be running.
    pub fn leader(&self) -> usize {
        eventually("etcd has a leader", || {
            let shown = self.ctl(&["endpoint", "status", "-w", "json"]);
            let members: Vec<serde_json::Value> =
                serde_json::from_str(&shown).expect("etcdctl prints JSON");
            (members.iter().map(|member| &member["Status"]))
                .position(|status| status["leader"] == status["header"]["member_id"])
                .ok_or(shown)
        })
    }

    /// Kills member `n`.
    pub fn kill(&mut self, n: usize) {
        let mut child = self.members[n].child.take().expect("it runs");
        child.kill().expect("the child is ours");
        child.wait().expect("the child is ours");
    }

    /// Stops member `n` with `SIGSTOP`, so that its connections stay open.
    pub fn freeze(&self, n: usize) {
        let child = self.members[n].child.as_ref().expect("it runs");
        kill_process(Pid::from_child(child), Signal::STOP).expect("the child is ours");
    }

    /// Restarts member `n` with its data.
    pub fn start_again(&mut self, n: usize) {
        self.spawn(n);
        self.wait_until_serving(n);
    }

    /// Restarts member `n` with an empty data directory, and so without users.
    pub fn start_afresh(&mut self, n: usize) {
        std::fs::remove_dir_all(self.data(n)).expect("it was started before");
        self.user = None;
        self.start_again(n);
    }

    /// Restarts all members with these further environment variables.
    pub fn restart_with(&mut self, variables: &[(&'static str, &str)]) {
        self.environment.extend(
            variables
                .iter()
                .map(|&(key, value)| (key, value.to_owned())),
        );
        for n in 0..self.members.len() {
            self.kill(n);
            self.start_again(n);
        }
    }

    /// The calls of a gRPC method that member `n` has received since it started.
    pub fn calls(&self, n: usize, method: &str) -> usize {
        let url = format!("{}/metrics", self.metrics_url(n));
        let series = format!("grpc_server_started_total{{grpc_method=\"{method}\"");
        eventually(&format!("etcd counts the calls of {method}"), || {
            let metrics = crate::curl(self.client_host.as_ref(), &[&url])?;
            let line = metrics.lines().find(|line| line.starts_with(&series));
            let count = line.and_then(|line| line.rsplit(' ').next()?.parse().ok());
            count.ok_or(format!("{line:?}"))
        })
    }

    /// The ids of the leases that member `n` knows.
    pub fn leases(&self, n: usize) -> Vec<String> {
        let listed = self.try_ctl(&[self.url(n)], &["lease", "list"]);
        listed.expect_code(0);
        listed.stdout.lines().skip(1).map(str::to_owned).collect()
    }

    /// Runs `etcdctl`, which must succeed, and returns its output.
    #[track_caller]
    pub fn ctl(&self, args: &[&str]) -> String {
        let run = self.try_ctl(&self.urls(), args);
        run.expect_code(0);
        run.stdout
    }

    /// The keys with this prefix.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        let listed = self.ctl(&["get", "--prefix", "--keys-only", prefix]);
        listed
            .lines()
            .filter(|line| !line.is_empty())
            .map(str::to_owned)
            .collect()
    }

    /// Asserts that there are leases, and that each was granted for `ttl`.
    #[track_caller]
    pub fn expect_leases_of(&self, ttl: Duration) {
        let listed = self.ctl(&["lease", "list"]);
        let leases: Vec<&str> = listed.lines().skip(1).collect();
        assert!(!leases.is_empty(), "{listed}");
        for lease in leases {
            let shown = self.ctl(&["lease", "timetolive", lease]);
            let granted = format!("granted with TTL({}s)", ttl.as_secs());
            assert!(shown.contains(&granted), "{shown}");
        }
    }

    /// Runs up to 128 operations in one transaction. Each is a line in the syntax of `etcdctl txn`.
    #[track_caller]
    pub fn transaction(&self, operations: &str) {
        self.ctl_with_input(&["txn"], &format!("\n{operations}\n\n"))
            .expect_code(0);
    }

    /// Puts a value that is too long for a command line.
    #[track_caller]
    pub fn put_long(&self, key: &str, value: &str) {
        self.ctl_with_input(&["put", key], value).expect_code(0);
    }

    /// Sets a user's password. On a busy machine, hashing it can exceed etcd's own time limit.
    #[track_caller]
    pub fn set_password(&self, user: &str, password: &str) {
        let args = ["user", "passwd", user, "--interactive=false"];
        eventually("etcd sets the password", || {
            let set = self.ctl_with_input(&args, &format!("{password}\n"));
            (set.code == Some(0)).ok_or(set.stderr)
        });
    }

    fn ctl_with_input(&self, args: &[&str], input: &str) -> Run {
        let file = self.folder.path().join("input");
        std::fs::write(&file, input).expect("a fresh folder is writable");
        let ctl = self.command(&self.urls(), args);
        let mut command = Command::new("sh");
        command
            .args(["-c", &format!("exec \"$@\" < '{}'", file.display()), "sh"])
            .arg(ctl.get_program())
            .args(ctl.get_args());
        command.env("ETCDCTL_API", "3");
        run(&mut command)
    }

    /// Enables authentication, and creates a user who may read and write the keys under `prefix`.
    /// The password of `root` is `root`.
    pub fn enable_users(&mut self, user: &str, password: &str, prefix: &str) {
        let named = |name: &str, password: &str| format!("{name}:{password}");
        self.ctl(&["user", "add", &named("root", "root")]);
        self.ctl(&["user", "grant-role", "root", "root"]);
        self.ctl(&["user", "add", &named(user, password)]);
        self.ctl(&["role", "add", user]);
        self.ctl(&[
            "role",
            "grant-permission",
            user,
            "readwrite",
            "--prefix=true",
            prefix,
        ]);
        self.ctl(&["user", "grant-role", user, user]);
        self.ctl(&["auth", "enable"]);
        self.user = Some(named("root", "root"));
    }

    fn url(&self, n: usize) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        format!("{scheme}://{}:{CLIENT_PORT}", self.members[n].address)
    }

    fn metrics_url(&self, n: usize) -> String {
        format!("http://{}:{METRICS_PORT}", self.members[n].address)
    }

    fn data(&self, n: usize) -> PathBuf {
        self.folder.path().join(format!("data{n}"))
    }

    fn spawn(&mut self, n: usize) {
        let (url, address) = (self.url(n), self.members[n].address);
        let peer = |address: Ipv4Addr| format!("http://{address}:{PEER_PORT}");
        let all: Vec<String> = (0..)
            .zip(&self.members)
            .map(|(n, member)| format!("m{n}={}", peer(member.address)))
            .collect();
        let log = File::create(self.folder.path().join(format!("log{n}")))
            .expect("a fresh folder is writable");
        crate::require("etcd");
        let mut command = Command::new("etcd");
        command
            .env_clear()
            .envs(super::GO_SETTINGS)
            .args([
                "--name",
                &format!("m{n}"),
                "--data-dir",
                &self.data(n).display().to_string(),
            ])
            .args([
                "--listen-client-urls",
                &url,
                "--advertise-client-urls",
                &url,
            ])
            .args([
                "--listen-peer-urls",
                &peer(address),
                "--initial-advertise-peer-urls",
                &peer(address),
            ])
            .args([
                "--initial-cluster",
                &all.join(","),
                "--initial-cluster-state",
                "new",
            ]);
        command.envs(self.environment.clone());
        command.arg(format!("--listen-metrics-urls={}", self.metrics_url(n)));
        // The default since etcd 3.5. Without it, a member that lags can restart an election any
        // number of times.
        command.arg("--pre-vote");
        if let Some(tls) = &self.tls {
            command.args([
                "--cert-file",
                &shown(&tls.servers[n].certificate),
                "--key-file",
                &shown(&tls.servers[n].key),
            ]);
            command.args([
                "--client-cert-auth",
                "--trusted-ca-file",
                &shown(&tls.authority.certificate()),
            ]);
        }
        let mut command = on(self.members[n].host.as_ref(), command);
        command.stdin(Stdio::null());
        command
            .stdout(log.try_clone().expect("a file can be shared"))
            .stderr(log);
        let child = command
            .spawn()
            .unwrap_or_else(|error| panic!("etcd (package etcd-server) does not start: {error}"));
        self.members[n].child = Some(child);
    }

    fn wait_until_serving(&self, n: usize) {
        eventually(&format!("member {n} of etcd serves"), || {
            let health = self.try_ctl(&[self.url(n)], &["endpoint", "health"]);
            if health.code == Some(0) {
                return Ok(());
            }
            let log = std::fs::read_to_string(self.folder.path().join(format!("log{n}")));
            Err(format!("{health:?} {}", log.unwrap_or_default()))
        });
    }

    fn try_ctl(&self, urls: &[String], args: &[&str]) -> Run {
        run(&mut self.command(urls, args))
    }

    fn command(&self, urls: &[String], args: &[&str]) -> Command {
        crate::require("etcdctl");
        let mut command = Command::new("etcdctl");
        command
            .env_clear()
            .envs(super::GO_SETTINGS)
            .env("ETCDCTL_API", "3")
            .args(["--endpoints", &urls.join(",")]);
        if let Some(user) = &self.user {
            command.args(["--user", user]);
        }
        if let Some(tls) = &self.tls {
            command.args(["--cacert", &shown(&tls.authority.certificate())]);
            command.args([
                "--cert",
                &shown(&tls.client.certificate),
                "--key",
                &shown(&tls.client.key),
            ]);
        }
        command.args(args);
        on(self.client_host.as_ref(), command)
    }
}

fn on(host: Option<&Host>, mut command: Command) -> Command {
    command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
    host.map(|host| host.wrap(&command)).unwrap_or(command)
}

fn shown(file: &std::path::Path) -> String {
    file.display().to_string()
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for child in self
            .members
            .iter_mut()
            .filter_map(|member| member.child.as_mut())
        {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
