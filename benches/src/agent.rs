//! The `convoke` processes under measurement.

use std::io::{self, Error};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::time::clock_getcpuclockid;
use nix::unistd::Pid;
use serde::Deserialize;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::sleep;

/// Any free loopback port.
pub const FREE_PORT: &str = "127.0.0.1:0";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running node. Dropping it kills the process.
pub struct Agent {
    child: Child,
    socket: PathBuf,
}

/// Where a node listens.
#[derive(Deserialize)]
pub struct Addresses {
    gossip: SocketAddr,
    /// `None` if HTTP is off.
    pub http: Option<SocketAddr>,
}

/// Starts `size` nodes with their files under `home`, and waits until they are one cluster.
pub async fn cluster(
    program: &Path,
    home: &Path,
    size: usize,
    args: &[&str],
) -> io::Result<Vec<Agent>> {
    // Keeps the host's own configuration out.
    let config = home.join("convoke.toml");
    std::fs::create_dir_all(home)?;
    std::fs::write(&config, "# Defaults\n")?;
    let mut agents: Vec<Agent> = Vec::new();
    for n in 0..size {
        let data_dir = home.join(n.to_string());
        let mut command = Command::new(program);
        command
            .args(["start", "--log-level", "error", "--config"])
            .arg(&config)
            .args(["--listen", FREE_PORT, "--rpc-listen", FREE_PORT])
            .args(["--node-name", &format!("n{n}"), "--data-dir"])
            .arg(&data_dir)
            .args(args)
            .env_clear()
            .envs([("HOME", home), ("XDG_RUNTIME_DIR", home)])
            .stdout(Stdio::null());
        if let Some(seed) = agents.first() {
            command.args(["--seed", &seed.addresses().await?.gossip.to_string()]);
        }
        let mut agent = Agent {
            child: command.spawn()?,
            socket: data_dir.join("control.sock"),
        };
        // A node with a seed is ready only once it has joined.
        while agent.get("/readyz").await.is_err() {
            if let Some(status) = agent.child.try_wait()? {
                return Err(Error::other(format!("a node failed to start: {status}")));
            }
            sleep(POLL_INTERVAL).await;
        }
        agents.push(agent);
    }
    Ok(agents)
}

impl Agent {
    /// Asks the node where it listens.
    pub async fn addresses(&self) -> io::Result<Addresses> {
        Ok(serde_json::from_str(&self.get("/v1/node").await?)?)
    }

    /// CPU time of all threads since the process started.
    pub fn cpu(&self) -> io::Result<Duration> {
        let pid = Pid::from_raw(self.child.id().cast_signed());
        Ok(clock_getcpuclockid(pid)?.now()?.into())
    }

    /// The values of metrics without labels, from one scrape of the control socket.
    pub async fn metrics<const N: usize>(&self, names: [&str; N]) -> io::Result<[f64; N]> {
        let (text, mut values) = (self.get("/metrics").await?, [0.0; N]);
        for (name, value) in names.iter().zip(&mut values) {
            let found = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
            *value = found.ok_or_else(|| Error::other(format!("no metric {name}")))?;
        }
        Ok(values)
    }

    /// A field of `/proc/PID/status`, such as `VmRSS`.
    pub fn memory_kib(&self, field: &str) -> io::Result<f64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id()))?;
        let line = status.lines().find(|line| line.starts_with(field));
        let value = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
        value.ok_or_else(|| Error::other(format!("no field {field}")))
    }

    /// Sends a request to the control socket, and returns the body of a response with status 200.
    pub async fn send(&self, method: &str, path: &str, body: &str) -> io::Result<String> {
        exchange(UnixStream::connect(&self.socket).await?, method, path, body).await
    }

    /// Sends a `GET` to the control socket, and returns the stream of its response.
    pub async fn open(&self, path: &str) -> io::Result<UnixStream> {
        let mut stream = UnixStream::connect(&self.socket).await?;
        stream
            .write_all(request("GET", path, "").as_bytes())
            .await?;
        Ok(stream)
    }

    async fn get(&self, path: &str) -> io::Result<String> {
        self.send("GET", path, "").await
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // Fails only if it has already exited.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The body of a response with status 200.
pub async fn get(stream: impl AsyncRead + AsyncWrite + Unpin, path: &str) -> io::Result<String> {
    exchange(stream, "GET", path, "").await
}

fn request(method: &str, path: &str, body: &str) -> String {
    let length = body.len();
    format!("{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}")
}

async fn exchange(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<String> {
    stream
        .write_all(request(method, path, body).as_bytes())
        .await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.0 200") => Ok(body.to_owned()),
        _ => Err(Error::other(format!(
            "{method} {path} failed: {response:?}"
        ))),
    }
}
