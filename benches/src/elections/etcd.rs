//! Three members of Debian's etcd, with its default settings.
//!
//! etcd does not bind its outgoing connections, so on loopback a filter cannot tell which member
//! opened them. The first member therefore has a network namespace of its own, behind a veth pair.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

use super::{COMMAND, Cluster, LEASE, MEMBERS};
use crate::harness::namespace::{Namespace, execute};
use crate::harness::program::in_path;

const POLL: Duration = Duration::from_millis(50);

/// A running etcd cluster. Its processes end with the benchmark's PID namespace.
pub(crate) struct Etcd {
    client: PathBuf,
    ip: PathBuf,
    /// A process in the first member's namespace.
    host: Child,
    /// Each server process, with the command that restarts it.
    servers: Vec<(Child, Command)>,
}

impl Etcd {
    pub(crate) fn start(folder: &Path) -> anyhow::Result<Self> {
        let server = in_path("etcd", "etcd-server")?;
        let mut etcd = Self {
            client: in_path("etcdctl", "etcd-client")?,
            ip: in_path("ip", "iproute2")?,
            host: Command::new("unshare")
                .args(["--net", "sleep", "600"])
                .spawn()?,
            servers: Vec::new(),
        };
        etcd.connect()?;
        let peers = Vec::from_iter((0..MEMBERS).map(|n| format!("m{n}={}", url(n, 2380))));
        for n in 0..MEMBERS {
            let mut command = etcd.command(n, &server);
            command.args([
                format!("--name=m{n}"),
                format!("--initial-cluster={}", peers.join(",")),
            ]);
            for (flag, port) in [
                ("listen-client-urls", 2379),
                ("advertise-client-urls", 2379),
                ("listen-peer-urls", 2380),
                ("initial-advertise-peer-urls", 2380),
            ] {
                command.arg(format!("--{flag}={}", url(n, port)));
            }
            command.arg("--data-dir").arg(folder.join(n.to_string()));
            command.stdout(Stdio::null()).stderr(Stdio::null());
            etcd.servers.push((command.spawn()?, command));
        }
        for n in 0..MEMBERS {
            while execute(etcd.etcdctl(n).args(["endpoint", "health"]), "").is_err() {
                thread::sleep(POLL);
            }
        }
        Ok(etcd)
    }

    fn connect(&self) -> anyhow::Result<()> {
        let (pid, network) = (self.host.id(), |of: &str| {
            fs::read_link(format!("/proc/{of}/ns/net"))
        });
        while network(&pid.to_string())? == network("self")? {
            thread::sleep(POLL);
        }
        let addresses = String::from_iter(
            (1..MEMBERS).map(|n| format!("address add {}/24 dev outer\n", host(n))),
        );
        self.ip(1, &format!("link add outer type veth peer name inner netns {pid}\n{addresses}link set outer up\n"))?;
        self.ip(
            0,
            &format!(
                "address add {}/24 dev inner\nlink set inner up\nlink set lo up\n",
                host(0)
            ),
        )
    }

    fn ip(&self, number: usize, lines: &str) -> anyhow::Result<()> {
        execute(self.command(number, &self.ip).args(["-batch", "-"]), lines)
    }

    pub(crate) fn client_address(number: usize) -> anyhow::Result<SocketAddr> {
        Ok(SocketAddr::new(host(number).parse()?, 2379))
    }

    pub(crate) fn etcdctl(&self, number: usize) -> Command {
        let mut command = self.command(number, &self.client);
        command.arg(format!("--endpoints={}", url(number, 2379)));
        command
    }

    /// A program in the network namespace of a member, without this process's proxy settings.
    fn command(&self, number: usize, program: &Path) -> Command {
        let mut command = Command::new(if number == 0 {
            Path::new("nsenter")
        } else {
            program
        });
        if number == 0 {
            command
                .arg(format!("--net=/proc/{}/ns/net", self.host.id()))
                .arg(program);
        }
        command.env_clear().stdin(Stdio::null());
        command
    }
}

impl Cluster for Etcd {
    /// Uses `etcdctl lock`, because `elect` has a fixed lease of 60 s. `lock` waits in the same
    /// way, and its lease is configurable.
    fn candidate(&self, number: usize) -> Command {
        let mut command = self.etcdctl(number);
        command.args(["lock", "bench", &format!("--ttl={}", LEASE.as_secs())]);
        // `etcdctl lock` does not hand over on SIGTERM while it runs a command. Only the first
        // candidate gets SIGTERM, so that one runs no command.
        if number > 0 {
            command.arg("--").args(COMMAND);
        }
        command
    }

    fn kill_first(&mut self) -> anyhow::Result<()> {
        Ok(self.servers[0].0.kill()?)
    }

    fn restart_first(&mut self) -> anyhow::Result<()> {
        let (server, command) = &mut self.servers[0];
        server.wait()?;
        *server = command.spawn()?;
        Ok(())
    }

    /// Gives both ends of the veth pair a wrong hardware address for the other end. Their frames
    /// are then dropped without any error for the sender.
    fn isolate_first(&self, _: &Namespace) -> anyhow::Result<()> {
        let lose = |n, device| {
            format!(
                "neighbour replace {} lladdr 02:00:00:00:00:01 dev {device}\n",
                host(n)
            )
        };
        self.ip(1, &lose(0, "outer"))?;
        self.ip(
            0,
            &String::from_iter((1..MEMBERS).map(|n| lose(n, "inner"))),
        )
    }
}

fn host(number: usize) -> String {
    format!("10.77.0.{}", number + 1)
}

fn url(number: usize, port: u16) -> String {
    format!("http://{}:{port}", host(number))
}
