//! A virtual host: its node, its data directory and the application's tasks.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use convoke_core::NodeName;
use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};

use super::network::HostNetwork;
use super::seeds::SeedSource;
use crate::discovery::{Seed, WatchOptions};
use crate::error::StartError;
use crate::network::Network;
use crate::node::Node;
use crate::options::Options;
use crate::secret::Secret;
use crate::services::lock;

/// A host of a [`Cluster`](super::Cluster), which runs at most one node at a time.
///
/// The methods that start or end the node are not cancel safe.
pub struct Host {
    network: Arc<HostNetwork>,
    seeds: Arc<SeedSource>,
    options: Mutex<Options>,
    node: Mutex<Option<Node>>,
    tasks: Mutex<Vec<AbortHandle>>,
    /// Contains the data directory.
    disk: TempDir,
}

/// The data directory's name on a host's disk.
const DATA_DIR: &str = "data";

impl Host {
    pub(super) fn new(name: NodeName, secret: Secret, network: Arc<HostNetwork>) -> Self {
        let disk = tempfile::Builder::new().prefix("convoke-").tempdir();
        let disk = disk.expect("cannot create a temporary directory: check TMPDIR");
        let options = Options {
            data_dir: Some(disk.path().join(DATA_DIR)),
            discovery: true,
            network: network.clone(),
            ..Options::new(name, secret)
        };
        Self {
            network,
            seeds: Arc::default(),
            options: Mutex::new(options),
            node: Mutex::default(),
            tasks: Mutex::default(),
            disk,
        }
    }

    /// The name of the host's node.
    pub fn name(&self) -> NodeName {
        lock(&self.options).name.clone()
    }

    /// The host's IP address with port 0, which stands for all its sockets in
    /// [`Cluster::faults`](super::Cluster::faults).
    pub fn address(&self) -> SocketAddr {
        SocketAddr::new(self.network.ip, 0)
    }

    /// The options of the next start.
    pub fn options(&self) -> Options {
        lock(&self.options).clone()
    }

    /// Changes the options of all later starts. Keep [`Options::network`], and the host part of
    /// [`Options::name`].
    pub fn configure(&self, change: impl FnOnce(&mut Options)) {
        let mut options = self.options();
        change(&mut options);
        *lock(&self.options) = options;
    }

    /// Powers the host on and starts its node, on the data that the previous node left. If
    /// [`Options::discovery`] is set, the node discovers the cluster's seeds.
    ///
    /// # Errors
    /// The same as for [`Node::start`]. Its port and its data directory are in use while the previous node runs.
    pub async fn start(&self) -> Result<Node, StartError> {
        self.start_with(async |options| {
            let discovers = options.discovery;
            let node = Node::start(options).await?;
            if discovers {
                node.discover_with(self.seeds.clone(), WatchOptions::default());
            }
            Ok(node)
        })
        .await
    }

    /// Like [`Host::start`], for an application that starts its node itself from the given
    /// options. The application also attaches its own discovery strategy.
    ///
    /// # Errors
    /// Those of `start`.
    pub async fn start_with<E>(
        &self,
        start: impl AsyncFnOnce(Options) -> Result<Node, E>,
    ) -> Result<Node, E> {
        self.network.set_power(true);
        let node = start(self.options()).await?;
        *lock(&self.node) = Some(node.clone());
        Ok(node)
    }

    /// The host's node.
    ///
    /// # Panics
    /// If no node [is running](Host::running).
    #[track_caller]
    pub fn node(&self) -> Node {
        match self.running() {
            Some(node) => node,
            None => panic!("{} is not running: start it first", self.name()),
        }
    }

    /// The host's node, unless it has not started or has ended.
    pub fn running(&self) -> Option<Node> {
        let node = lock(&self.node).clone();
        node.filter(|node| node.health() != crate::Health::Stopped)
    }

    /// Runs a task of the application on this host. It is aborted when the node is stopped, killed
    /// or powered off through this host, as if both were one process.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let task = tokio::spawn(task);
        let mut tasks = lock(&self.tasks);
        tasks.retain(|task| !task.is_finished());
        tasks.push(task.abort_handle());
        task
    }

    /// Stops the node [gracefully](Node::shutdown), if it runs. The application's tasks run until
    /// the node has ended.
    pub async fn stop(&self) {
        if let Some(node) = self.running() {
            node.shutdown().await;
        }
        self.kill().await;
    }

    /// Ends the node and the application's tasks at once, like SIGKILL. The host keeps running
    /// and refuses packets to the closed ports, which speeds up failure detection.
    pub async fn kill(&self) {
        if let Some(node) = self.abort() {
            node.closed().await;
        }
    }

    /// Like [`Host::kill`], but the host also falls silent until the next start. The other members
    /// detect the failure only by timeouts. Completed writes stay on the disk.
    pub async fn power_off(&self) {
        self.network.set_power(false);
        self.kill().await;
    }

    /// Deletes the host's data directory, so that the next start is that of a replacement with an
    /// empty disk.
    ///
    /// # Panics
    /// If the node is running, or the directory cannot be deleted.
    #[track_caller]
    pub fn erase(&self) {
        let name = self.name();
        assert!(
            self.running().is_none(),
            "{name} is running: stop it before erasing its data"
        );
        let directory = self.disk.path().join(DATA_DIR);
        if directory.exists() {
            std::fs::remove_dir_all(directory).expect("the host's directory is writable");
        }
    }

    /// Sets the seeds that this host discovers, from its next discovery pass.
    pub fn set_seeds(&self, seeds: Vec<Seed>) {
        self.seeds.change(|answer| answer.seeds = seeds);
    }

    /// Delays each later discovery pass of this host. A pass fails if the delay exceeds the default
    /// [`WatchOptions::timeout`].
    pub fn set_discovery_delay(&self, delay: Duration) {
        self.seeds.change(|answer| answer.delay = delay);
    }

    /// Makes each later discovery pass of this host fail, or succeed again.
    pub fn set_discovery_failing(&self, is_failing: bool) {
        self.seeds.change(|answer| answer.is_failing = is_failing);
    }

    /// The host's time of day. It starts at the system's time and advances with Tokio's clock.
    pub fn wall_clock(&self) -> SystemTime {
        self.network.wall_clock()
    }

    /// Steps the host's time of day. Timers are not affected.
    pub fn set_wall_clock(&self, wall: SystemTime) {
        self.network.set_wall_clock(wall);
    }

    /// Aborts the node first, so that a leadership guard in an aborted task cannot resign.
    fn abort(&self) -> Option<Node> {
        let node = lock(&self.node).take();
        node.iter().for_each(Node::abort);
        lock(&self.tasks).drain(..).for_each(|task| task.abort());
        node
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.abort();
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Host({})", self.name())
    }
}
