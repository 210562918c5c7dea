//! Starts agent processes and talks to them.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::ValueEnum;
use rustix::process::{Pid, Signal, kill_process};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::log::Log;
use super::wire::Http;
use super::{address, program};

/// The default port of Convoke's HTTP listener.
pub(crate) const HTTP_PORT: u16 = 18083;
/// The default port of its DNS interface.
pub(crate) const DNS_PORT: u16 = 8600;
/// Above the groups of users, and within the IDs that a container maps.
const FIRST_GROUP: u32 = 60_001;
const POLL: Duration = Duration::from_millis(2);
const READY_POLL: Duration = Duration::from_millis(50);
/// A configuration file, at first without settings, beside the data directories. It keeps agents from loading
/// the host's own configuration.
const CONFIG: &str = "convoke.toml";
/// A fixed key is safe, because the agents' traffic never leaves their network namespace.
const SERF_KEY: &str = "Y29udm9rZS1mbGVldC1iZW5jaG1hcmstb25seS1rZXk=";
/// The Erlang program of a node. It connects to the seed and logs each membership change. Erlang's
/// `global` module connects it to the other nodes.
const ERLANG_AGENT: &str = r#"
    ok = net_kernel:monitor_nodes(true),
    io:format("Erlang node running~n"),
    {ok, [[Seed]]} = init:get_argument(seed),
    Join = fun Join() -> net_kernel:connect_node(list_to_atom(Seed)) orelse (timer:sleep(1000) =:= ok andalso Join()) end,
    spawn(Join),
    Log = fun Log() -> receive {Change, Node} -> io:format("~s ~s~n", [Change, Node]) end, Log() end,
    Log()."#;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub(crate) enum Kind {
    Convoke,
    Serf,
    /// A full mesh of Erlang nodes, without encryption
    Erlang,
}

impl Kind {
    /// The path of the program, checked by running it. The caller gives Convoke's path, and the
    /// other programs are looked up in `PATH`.
    pub(crate) fn find(self, convoke: &Path) -> anyhow::Result<PathBuf> {
        let (path, flag) = match self {
            Self::Convoke => (convoke.to_owned(), "--version"),
            Self::Serf => (program::in_path("serf", "serf")?, "version"),
            Self::Erlang => (program::in_path("erl", "erlang-base")?, "+V"),
        };
        let output = Command::new(&path).arg(flag).output();
        output.with_context(|| format!("cannot run {}", path.display()))?;
        Ok(path)
    }

    /// How agent `number` is named as a seed.
    pub(crate) fn seed(self, number: usize) -> String {
        match self {
            Self::Convoke | Self::Erlang => format!("node@{}", address(number)),
            Self::Serf => address(number).to_string(),
        }
    }
}

/// Starts agents with default settings. Agent `n` is called `node@ADDRESS`, at [`address`]`(n)`.
///
/// No wait has a time limit: the watchdog ends the run.
#[derive(Debug)]
pub(crate) struct Launcher {
    pub(crate) kind: Kind,
    pub(crate) program: PathBuf,
    /// Holds the secret, and each agent's data directory and log file.
    pub(crate) folder: PathBuf,
    /// If set, agents run at the lowest priority. Serf then also encrypts its traffic and stores
    /// its state, as Convoke does.
    pub(crate) fleet: bool,
    /// Whether Convoke's HTTP listener is on.
    pub(crate) http: bool,
    /// Whether Convoke's DNS interface is on.
    pub(crate) has_dns: bool,
    /// Whether the allocator is set up as in the systemd unit and the image.
    pub(crate) has_one_arena: bool,
    /// Further arguments for every agent.
    pub(crate) args: &'static [&'static str],
    /// If set, only this many of Convoke's agents vote, and the later ones are workers.
    pub(crate) voters: Option<usize>,
    /// If set, each agent runs in its own [`group`], which needs root.
    pub(crate) has_groups: bool,
}

impl Launcher {
    pub(crate) fn new(kind: Kind, convoke: &Path, folder: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&folder)?;
        fs::write(folder.join(CONFIG), "# Defaults\n")?;
        Ok(Self {
            kind,
            program: kind.find(convoke)?,
            folder,
            fleet: false,
            http: true,
            has_dns: false,
            has_one_arena: false,
            args: &[],
            voters: None,
            has_groups: false,
        })
    }

    /// Replaces the configuration file, which agents read when they start or reload.
    pub(crate) fn configure(&self, toml: &str) -> io::Result<()> {
        fs::write(self.folder.join(CONFIG), toml)
    }

    /// Starts or restarts an agent that logs to a file, and blocks until it runs.
    pub(crate) fn start(&self, number: usize, seed: Option<&str>) -> anyhow::Result<(Agent, Log)> {
        let (path, output) = self.open_log(number)?;
        let (mut startup, log) = (Log::from_end(&path)?, Log::from_end(&path)?);
        let mut agent = self.spawn(number, seed, output.into())?;
        while !startup.any(|line| self.kind.is_started(&line)) {
            if let Some(status) = agent.child.try_wait()? {
                bail!("agent {number}: {status}\n{}", fs::read_to_string(path)?);
            }
            thread::sleep(POLL);
        }
        Ok((agent, log))
    }

    /// Like [`Self::start`], but does not wait until the agent runs.
    pub(crate) fn launch(&self, number: usize, seed: Option<&str>) -> anyhow::Result<(Agent, Log)> {
        let (path, output) = self.open_log(number)?;
        let log = Log::from_end(&path)?;
        Ok((self.spawn(number, seed, output.into())?, log))
    }

    fn open_log(&self, number: usize) -> io::Result<(PathBuf, File)> {
        let path = self.folder.join(format!("{number}.log"));
        let file = File::options().create(true).append(true).open(&path)?;
        Ok((path, file))
    }

    /// Starts an agent whose log lines go to `on_line` without delay, and blocks until it runs.
    pub(crate) fn start_observed(
        &self,
        number: usize,
        seed: Option<&str>,
        on_line: impl Fn(&str) + Send + 'static,
    ) -> anyhow::Result<Agent> {
        let (reader, writer) = io::pipe()?;
        let mut agent = self.spawn(number, seed, writer.into())?;
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            for line in BufReader::new(reader).lines().map_while(Result::ok) {
                on_line(&line);
                // The receiver is dropped once the agent runs.
                let _ = sender.send(line);
            }
        });
        let mut output = String::new();
        for line in lines {
            if self.kind.is_started(&line) {
                return Ok(agent);
            }
            output = output + "\n" + &line;
        }
        bail!("agent {number}: {}{output}", agent.wait()?)
    }

    /// Starts Convoke agents one at a time. Each must have joined the first agent before the next
    /// one starts.
    pub(crate) async fn cluster(&self, numbers: Range<usize>) -> anyhow::Result<Vec<Agent>> {
        let (seed, mut agents) = (self.kind.seed(numbers.start), Vec::new());
        for number in numbers {
            let (mut agent, _) = self.start(number, (!agents.is_empty()).then_some(&seed))?;
            while let Err(error) = agent.send("GET", "/readyz", "").await {
                ensure!(agent.child.try_wait()?.is_none(), "agent {number}: {error}");
                tokio::time::sleep(READY_POLL).await;
            }
            agents.push(agent);
        }
        Ok(agents)
    }

    /// Runs a subcommand such as `members` against agent `number`, and returns its output.
    pub(crate) fn ask(&self, number: usize, args: &[&str]) -> anyhow::Result<String> {
        let output = self.command(number, args).output()?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let (args, errors) = (args.join(" "), String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "`{args}` failed: {text}{errors}");
        Ok(text)
    }

    /// A subcommand against agent `number`.
    pub(crate) fn command(&self, number: usize, args: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        self.isolate(&mut command, number).args(args);
        command
    }

    fn home(&self, number: usize) -> PathBuf {
        self.folder.join(number.to_string())
    }

    /// As on separate hosts, agents share no environment and no runtime directory.
    fn isolate<'a>(&self, command: &'a mut Command, number: usize) -> &'a mut Command {
        let home = self.home(number);
        command
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .envs([("HOME", &home), ("XDG_RUNTIME_DIR", &home)])
            .envs(self.has_one_arena.then_some(("MALLOC_ARENA_MAX", "1")))
            .env("SERF_RPC_ADDR", format!("{}:7373", address(number)))
            .stdin(Stdio::null())
    }

    fn spawn(&self, number: usize, seed: Option<&str>, output: OwnedFd) -> anyhow::Result<Agent> {
        let (ip, home) = (address(number), self.home(number));
        fs::create_dir_all(&home)?;
        let mut command = Command::new("nice");
        command.args(["-n", if self.fleet { "19" } else { "0" }]);
        if self.has_groups {
            command.gid(group(number));
        }
        self.isolate(&mut command, number).arg(&self.program);
        match self.kind {
            Kind::Convoke => command
                .args(["start", "--config"])
                .arg(self.folder.join(CONFIG))
                .arg(format!("--node-name=node@{ip}"))
                .args(seed.map(|seed| format!("--seed={seed}")))
                .args(self.voters.map(|voters| {
                    if number < voters {
                        format!("--set=cluster.expect={voters}")
                    } else {
                        "--set=cluster.voter=false".to_owned()
                    }
                }))
                .args(self.has_dns.then(|| format!("--set=dns.listen={ip}")))
                .arg("--http-listen")
                .arg(if self.http {
                    ip.to_string()
                } else {
                    "off".into()
                })
                .arg("--secret-file")
                .arg(self.folder.join("secret"))
                .arg("--data-dir")
                .arg(&home),
            Kind::Serf => {
                let seed = seed.filter(|seed| *seed != ip.to_string());
                command
                    .args(["agent", &format!("-node=node@{ip}"), &format!("-bind={ip}")])
                    .args([&format!("-rpc-addr={ip}:7373"), "-retry-interval=1s"])
                    .args(seed.map(|seed| format!("-retry-join={seed}")));
                if self.fleet {
                    command.args(["-encrypt", SERF_KEY, "-snapshot"]);
                    command.arg(home.join("snapshot"));
                }
                &mut command
            }
            Kind::Erlang => command
                // SIGINT ends the node. All nodes have the same port, so no epmd is needed.
                .args(["+Bd", "-noinput", "-setcookie", "fleet"])
                .args(["-start_epmd", "false", "-erl_epmd_port", "4370"])
                .args(["-name", &format!("node@{ip}")])
                .args(["-seed", seed.context("an Erlang node needs a seed")?])
                .args(["-kernel", "inet_dist_use_interface"])
                .arg(format!("{{{}}}", ip.to_string().replace('.', ",")))
                // Otherwise a node that lags while the fleet boots is disconnected, and never dials again.
                .args(["-kernel", "prevent_overlapping_partitions", "false"])
                .args(["-eval", ERLANG_AGENT]),
        };
        command.args(self.args).stdout(output.try_clone()?);
        let child = command.stderr(output).spawn();
        let child = child.context("cannot start an agent")?;
        Ok(Agent { child, home })
    }
}

/// The group ID by which a packet filter recognizes the sockets of agent `number`.
pub(crate) fn group(number: usize) -> u32 {
    FIRST_GROUP + number as u32
}

/// A running agent. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Agent {
    child: Child,
    /// The data directory.
    pub(crate) home: PathBuf,
}

impl Agent {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// `SIGINT` makes every kind of agent exit, Convoke and Serf with a graceful leave.
    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.child), signal)?)
    }

    pub(crate) fn wait(&mut self) -> io::Result<ExitStatus> {
        self.child.wait()
    }

    /// A connection to the HTTP listener of Convoke's agent `number`, with its token.
    pub(crate) fn http(&self, number: usize) -> anyhow::Result<Http> {
        let token = fs::read_to_string(self.home.join("http.token"))?;
        Http::connect((address(number), HTTP_PORT).into(), token)
    }

    /// Sends a request to Convoke's control socket, and returns the stream of the response.
    pub(crate) async fn open(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> anyhow::Result<UnixStream> {
        let stream = UnixStream::connect(self.home.join("control.sock")).await?;
        request(stream, method, path, body).await
    }

    /// The same, but returns the body of a successful response.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        body: &str,
    ) -> anyhow::Result<String> {
        let response = response(self.open(method, path, body).await?).await;
        response.with_context(|| format!("{method} {path}"))
    }

    /// The values of metrics without labels, from one scrape.
    pub(crate) async fn metrics<const N: usize>(
        &self,
        names: [&str; N],
    ) -> anyhow::Result<[f64; N]> {
        let (text, mut values) = (self.send("GET", "/metrics", "").await?, [0.0; N]);
        for (name, value) in names.iter().zip(&mut values) {
            let parse = |line: &str| line.strip_prefix(name)?.trim().parse().ok();
            let found = text.lines().find_map(parse);
            *value = found.with_context(|| format!("no metric {name}"))?;
        }
        Ok(values)
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // Fails only if the agent has already exited.
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Writes an HTTP/1.0 request, whose response ends with the connection.
pub(crate) async fn request<S: AsyncWrite + Unpin>(
    mut stream: S,
    method: &str,
    path: &str,
    body: &str,
) -> anyhow::Result<S> {
    let length = body.len();
    let text = format!(
        "{method} {path} HTTP/1.0\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(text.as_bytes()).await?;
    Ok(stream)
}

/// The body of a response with status 200.
pub(crate) async fn response(mut stream: impl AsyncRead + Unpin) -> anyhow::Result<String> {
    let mut text = String::new();
    stream.read_to_string(&mut text).await?;
    match text.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.0 200") => Ok(body.to_owned()),
        _ => bail!("unexpected response {text:?}"),
    }
}
