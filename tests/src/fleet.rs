//! An isolated environment for a test's nodes, and the options for starting them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use tempfile::TempDir;

use crate::block::Block;
use crate::host::Host;
use crate::node::Node;
use crate::program::{Run, binary, run};
use crate::server::Issued;
use crate::wait::TIMEOUT;

/// A library that limits the socket buffers of a process to those of stock Linux, when preloaded.
pub const STOCK_BUFFERS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/stock_buffers.so"));
const STOCK_BUFFERS_FILE: &str = "stock_buffers.so";

/// A home directory and a block of loopback addresses, which act as one user's machine. Both are
/// released when the fleet and all its nodes are dropped.
#[derive(Clone, Debug)]
pub struct Fleet {
    resources: Arc<Resources>,
}

#[derive(Debug)]
struct Resources {
    folder: TempDir,
    block: Block,
}

impl Fleet {
    /// Creates a fleet without nodes. The first node to start generates the fleet's secret.
    #[expect(
        clippy::new_without_default,
        reason = "a fleet takes addresses and makes folders"
    )]
    pub fn new() -> Self {
        let folder = tempfile::Builder::new().prefix("convoke-").tempdir();
        let folder = folder.expect("the temporary folder is writable");
        std::fs::create_dir(folder.path().join("run")).expect("a fresh folder is writable");
        std::fs::write(folder.path().join(STOCK_BUFFERS_FILE), STOCK_BUFFERS)
            .expect("a fresh folder is writable");
        Self {
            resources: Arc::new(Resources {
                folder,
                block: Block::reserve(),
            }),
        }
    }

    /// The fleet's home directory.
    pub fn folder(&self) -> &Path {
        self.resources.folder.path()
    }

    /// Generates the secret before any node starts.
    pub(crate) fn make_secret(&self) {
        let file = self.folder().join("config/convoke/secret");
        std::fs::create_dir_all(file.parent().expect("it has folders"))
            .expect("the folder is writable");
        let file = file.display().to_string();
        self.convoke(&["secret", "generate", "--out", &file])
            .expect_code(0);
    }

    /// The name of node `n`, from 1 to 250: `convoke<n>@<its address>`.
    pub fn name(&self, n: u8) -> String {
        format!("convoke{n}@{}", self.resources.block.address(n))
    }

    /// The fleet's `n`th address.
    pub fn address(&self, n: u8) -> std::net::Ipv4Addr {
        self.resources.block.address(n)
    }

    /// Prepares the launch of node `n`.
    pub fn launch(&self, n: u8) -> Launch {
        self.launch_named(&self.name(n))
    }

    /// Prepares the launch of a node with this name.
    pub fn launch_named(&self, name: &str) -> Launch {
        Launch {
            fleet: self.clone(),
            name: name.to_owned(),
            binary: None,
            env: BTreeMap::new(),
            args: Vec::new(),
            host: None,
            resolver: None,
            hosts: None,
            home: self.folder().to_owned(),
            files: None,
            has_own_mounts: false,
        }
    }

    /// Starts node `n` with the defaults and waits until it serves.
    pub fn start(&self, n: u8) -> Node {
        self.launch(n).start()
    }

    /// Starts nodes `1..=n`, and joins all others to the first.
    pub fn start_cluster(&self, n: u8) -> Vec<Node> {
        let nodes: Vec<Node> = (1..=n).map(|n| self.start(n)).collect();
        Node::form_cluster(&nodes);
        nodes
    }

    /// A `convoke` command with the fleet's environment.
    pub fn command(&self, args: &[&str]) -> Command {
        command(binary(), self.folder(), args)
    }

    /// Runs `convoke` until it exits.
    pub fn convoke(&self, args: &[&str]) -> Run {
        run(&mut self.command(args))
    }
}

/// A command with a minimal environment, rooted in `home`.
fn command(binary: &Path, home: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(binary);
    command
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("HOME", home)
        .env("XDG_STATE_HOME", home.join("state"))
        .env("XDG_CONFIG_HOME", home.join("config"))
        .env("XDG_RUNTIME_DIR", home.join("run"))
        .env("RUST_BACKTRACE", "1")
        .current_dir(home)
        .args(args);
    command
}

/// Wraps a command so that it sees `file` as `/etc/resolv.conf`.
fn with_resolver(command: &Command, file: &Path) -> Command {
    let mount = format!("mount --bind '{}' /etc/resolv.conf", file.display());
    after_mount(&mount, command)
}

/// Wraps a command so that it sees `file` as `/etc/hosts`, and `file.with_extension("nss")` as
/// `/etc/nsswitch.conf`.
fn with_hosts(command: &Command, file: &Path) -> Command {
    let mount = format!(
        "mount --bind '{}' /etc/hosts && mount --bind '{}' /etc/nsswitch.conf",
        file.display(),
        file.with_extension("nss").display()
    );
    after_mount(&mount, command)
}

/// Wraps a command so that it sees the files of `folder` at `path`, which is under `/run`.
fn with_files_at(command: &Command, path: &str, folder: &Path) -> Command {
    let folder = folder.display();
    let mount =
        format!("mount -t tmpfs tmpfs /run && mkdir -p '{path}' && cp '{folder}'/* '{path}'");
    after_mount(&mount, command)
}

/// Wraps a command in a new mount namespace, in which the shell line `mount` runs first.
fn after_mount(mount: &str, command: &Command) -> Command {
    crate::require("namespaces");
    let script = format!("{mount} && exec \"$@\"");
    let mut wrapped = Command::new("unshare");
    wrapped.args(["--mount", "sh", "-c", &script, "sh"]);
    wrapped.arg(command.get_program()).args(command.get_args());
    let set = command
        .get_envs()
        .filter_map(|(key, value)| Some((key, value?)));
    wrapped.env_clear().envs(set);
    if let Some(folder) = command.get_current_dir() {
        wrapped.current_dir(folder);
    }
    wrapped
}

/// The options for starting a node.
#[derive(Clone, Debug)]
pub struct Launch {
    fleet: Fleet,
    name: String,
    binary: Option<PathBuf>,
    env: BTreeMap<String, String>,
    args: Vec<String>,
    host: Option<Host>,
    resolver: Option<PathBuf>,
    hosts: Option<PathBuf>,
    home: PathBuf,
    files: Option<(String, PathBuf)>,
    has_own_mounts: bool,
}

impl Launch {
    /// Selects the `convoke` binary for the node and its commands. `None` is the current build.
    pub fn binary(mut self, path: Option<&Path>) -> Self {
        self.binary = path.map(Path::to_owned);
        self
    }

    /// Sets an environment variable.
    pub fn env(mut self, key: &str, value: impl Into<String>) -> Self {
        self.env.insert(key.to_owned(), value.into());
        self
    }

    /// Like [`Self::with_long_probe_timeout`], except in long mode, which tests the default timers.
    #[must_use]
    pub fn unhurried(self) -> Self {
        if crate::long() {
            return self;
        }
        self.with_long_probe_timeout()
    }

    /// Sets the probe timeout to one second, so that a busy machine causes no suspicion.
    #[must_use]
    pub fn with_long_probe_timeout(self) -> Self {
        self.env("CONVOKE_DETECTOR_PROBE_TIMEOUT_MIN", "1s")
            .env("CONVOKE_DETECTOR_PROBE_TIMEOUT_MAX", "1s")
    }

    /// Sets the suspicion timeout above [`TIMEOUT`], so that no member is declared failed during a
    /// wait merely because it is silent.
    #[must_use]
    pub fn tolerating_silence(self) -> Self {
        let timeouts = |count| format!("{}s", (TIMEOUT * count).as_secs());
        self.env("CONVOKE_DETECTOR_SUSPICION_MIN", timeouts(2))
            .env("CONVOKE_DETECTOR_SUSPICION_MAX", timeouts(8))
    }

    /// Offsets the node's wall clock. Its monotonic clock is unchanged, as on a host with the wrong
    /// time.
    ///
    /// # Panics
    /// If libfaketime is not installed.
    pub fn with_clock(self, offset_secs: i64) -> Self {
        crate::require("libfaketime");
        let library = format!(
            "/usr/lib/{}-linux-gnu/faketime/libfaketime.so.1",
            std::env::consts::ARCH
        );
        assert!(
            Path::new(&library).exists(),
            "{library} is missing: install libfaketime, which shifts the clock of one process"
        );
        self.preload(&library)
            .env("FAKETIME", format!("{offset_secs:+}s"))
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    }

    /// Serves HTTPS with this certificate.
    pub fn with_https(self, issued: &Issued) -> Self {
        self.env("CONVOKE_HTTP_CERT", issued.certificate.to_string_lossy())
            .env("CONVOKE_HTTP_KEY", issued.key.to_string_lossy())
    }

    /// Adds a library to `LD_PRELOAD`.
    pub(crate) fn preload(mut self, library: &str) -> Self {
        let libraries = self.env.entry("LD_PRELOAD".to_owned()).or_default();
        *libraries = format!("{libraries} {library}").trim_start().to_owned();
        self
    }

    /// Runs the node in the network namespace of `host`.
    pub fn on(mut self, host: &Host) -> Self {
        self.host = Some(host.clone());
        self
    }

    /// Replaces the node's `/etc/resolv.conf`, in its own mount namespace. Requires root.
    pub fn resolver(mut self, text: &str) -> Self {
        let file = self.fleet.folder().join("resolv.conf");
        std::fs::write(&file, text).expect("the fleet's folder is writable");
        self.resolver = Some(file);
        self
    }

    /// Makes this hosts file the node's only source of names, in the node's own mount namespace. A
    /// second call changes the file of a node that is already running.
    pub fn hosts(mut self, text: &str) -> Self {
        let file = self.fleet.folder().join(format!("{}.hosts", self.name));
        for (path, text) in [
            (&file, text),
            (&file.with_extension("nss"), "hosts: files\n"),
        ] {
            std::fs::write(path, text).expect("the fleet's folder is writable");
        }
        self.hosts = Some(file);
        // As `/etc/host.conf` does on most distributions and in the image.
        self.env("RESOLV_MULTI", "on")
    }

    /// Runs the node in a mount namespace of its own, so that other tests' mounts do not wake it.
    pub fn with_own_mounts(mut self) -> Self {
        self.has_own_mounts = true;
        self
    }

    /// Adds arguments to `convoke start`.
    pub fn args(mut self, args: &[&str]) -> Self {
        self.args.extend(args.iter().map(ToString::to_string));
        self
    }

    /// Makes the files of `folder` visible to the node at `path` under `/run`, as in a pod. In the
    /// node's mount namespace, `/run` contains nothing else.
    pub fn with_files_at(mut self, path: &str, folder: &Path) -> Self {
        assert!(path.starts_with("/run/"), "{path}");
        self.files = Some((path.to_owned(), folder.to_owned()));
        self
    }

    /// Gives the node a separate home directory, with its own state, configuration and secret.
    pub fn at_home(mut self, name: &str) -> Self {
        self.home = self.fleet.folder().join(name);
        std::fs::create_dir_all(self.home.join("run")).expect("the fleet's folder is writable");
        self
    }

    /// Like [`Launch::at_home`], but with a copy of the fleet's secret.
    pub fn at_home_with_secret(self, name: &str) -> Self {
        let launch = self.at_home(name);
        let secret = |home: &Path| home.join("config/convoke/secret");
        let target = secret(&launch.home);
        std::fs::create_dir_all(target.parent().expect("it has folders"))
            .expect("the folder is writable");
        // This also copies the file's mode.
        std::fs::copy(secret(launch.fleet.folder()), target)
            .expect("a node of the fleet made the secret");
        launch
    }

    /// The node's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The data directory: the value of `--data-dir` or `CONVOKE_NODE_DATA_DIR`, or the default.
    pub fn data_dir(&self) -> PathBuf {
        let default = || self.home.join("state/convoke").join(&self.name);
        let mut from_flag = self.args.iter().skip_while(|arg| *arg != "--data-dir");
        let chosen = from_flag.nth(1).or(self.env.get("CONVOKE_NODE_DATA_DIR"));
        chosen.map_or_else(default, PathBuf::from)
    }

    /// The file that receives the node's stdout and stderr.
    pub(crate) fn log_file(&self) -> PathBuf {
        self.home.join("logs").join(format!("{}.log", self.name))
    }

    /// A `convoke` command with the node's home directory and environment.
    pub fn command(&self, args: &[&str]) -> Command {
        let binary = self.binary.as_deref().unwrap_or_else(|| binary());
        let mut command = command(binary, &self.home, args);
        command.envs(&self.env);
        command
    }

    /// The command that starts the node, with the socket buffers of a stock Linux host.
    pub fn start_command(&self) -> Command {
        let library = self.fleet.folder().join(STOCK_BUFFERS_FILE);
        let launch = self.clone().preload(&library.to_string_lossy());
        let mut command = launch.command(&["start", "--node-name", &self.name]);
        command.args(&self.args);
        if let Some((path, folder)) = &self.files {
            command = with_files_at(&command, path, folder);
        }
        if self.has_own_mounts {
            command = after_mount("true", &command);
        }
        if let Some(file) = &self.resolver {
            command = with_resolver(&command, file);
        }
        if let Some(file) = &self.hosts {
            command = with_hosts(&command, file);
        }
        match &self.host {
            Some(host) => host.wrap(&command),
            None => command,
        }
    }

    /// Runs `convoke start` until it exits, for a start that must fail.
    pub fn run_to_end(&self) -> Run {
        run(&mut self.start_command())
    }

    /// Like [`Launch::run_to_end`], with the data directory on a private tmpfs with these mount
    /// `options`. The shell line `prepare` runs first, in the root of that file system.
    pub fn run_to_end_on_disk(&self, options: &str, prepare: &str) -> Run {
        crate::require("namespaces");
        let disk = self.home.join("disk");
        std::fs::create_dir_all(&disk).expect("the fleet's folder is writable");
        let launch = self.clone().env(
            "CONVOKE_NODE_DATA_DIR",
            disk.join("data").display().to_string(),
        );
        let start = launch.start_command();
        let mut command = Command::new("unshare");
        command.arg("--mount");
        if !rustix::process::geteuid().is_root() {
            command.arg("--map-root-user");
        }
        let script = format!(
            "mount -t tmpfs -o {options} tmpfs '{0}' && cd '{0}' && {{ {prepare}; }} && cd / && exec \"$@\"",
            disk.display()
        );
        command
            .args(["sh", "-c", &script, "sh"])
            .arg(start.get_program())
            .args(start.get_args());
        command.env_clear().current_dir(&self.home);
        command.envs(
            start
                .get_envs()
                .filter_map(|(key, value)| Some((key, value?))),
        );
        run(&mut command)
    }

    /// Starts the node, and waits until it serves.
    pub fn start(self) -> Node {
        Node::start(self)
    }
}
