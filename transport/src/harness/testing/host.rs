//! A virtual host: its node, its data directory and the application's tasks.

use std::fmt;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use convoke_core::NodeName;
use futures_util::FutureExt as _;
use tempfile::TempDir;
use tokio::task::{AbortHandle, JoinHandle};

use super::network::HostNetwork;
use super::seeds::SeedSource;
use crate::discovery::{Seed, Strategy};
use crate::error::StartError;
use crate::host::runtime::virtual_host::run_on;
use crate::net::network::Network;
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
    /// Counts stops and kills, so that a start in progress notices one.
    kills: AtomicU64,
    has_panicked: Arc<AtomicBool>,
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
            kills: AtomicU64::default(),
            has_panicked: Arc::default(),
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
    /// [`Options::name`]. After changing a seed's name or port, set the seeds again.
    pub fn configure(&self, change: impl FnOnce(&mut Options)) {
        let mut options = self.options();
        change(&mut options);
        *lock(&self.options) = options;
    }

    /// Powers the host on and starts its node, on the data that the previous node left. If
    /// [`Options::discovery`] is set, the node discovers the cluster's seeds.
    ///
    /// If the host is stopped, killed or powered off during the start, the returned node has ended.
    ///
    /// # Errors
    /// The same as for [`Node::start`]. Its port and its data directory are in use while the previous node runs.
    pub async fn start(&self) -> Result<Node, StartError> {
        self.start_with(async |options| {
            let bootstrap = options.bootstrap.clone();
            match options.discovery {
                true => Node::start_discovering(options, bootstrap, |_| self.discovery()).await,
                false => Node::start(options).await,
            }
        })
        .await
    }

    /// Like [`Host::start`], for an application that starts its node itself from the given
    /// options. The application also chooses a strategy, such as [`Host::discovery`].
    ///
    /// # Errors
    /// Those of `start`.
    pub async fn start_with<E>(
        &self,
        start: impl AsyncFnOnce(Options) -> Result<Node, E>,
    ) -> Result<Node, E> {
        // The application's tasks of a node that ended by itself must not run beside the new ones.
        if self.running().is_none() && lock(&self.node).is_some() {
            self.kill().await;
        }
        self.network.set_power(true);
        let kills = self.kills.load(Relaxed);
        let node = start(self.options()).await?;
        *lock(&self.node) = Some(node.clone());
        if self.kills.load(Relaxed) != kills {
            self.kill().await;
        }
        Ok(node)
    }

    /// The strategy that finds this host's seeds, for [`Node::start_discovering`].
    pub fn discovery(&self) -> Arc<dyn Strategy> {
        self.seeds.clone()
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
    /// or powered off through this host, as if both were one process. If the node ends in another
    /// way, the task runs until the next start.
    ///
    /// A panic in the task fails the test, at the latest when the cluster is dropped.
    pub fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        let has_panicked = self.has_panicked.clone();
        let task = run_on(self.network.hardware.clone(), task);
        let task = tokio::spawn(AssertUnwindSafe(task).catch_unwind().map(move |outcome| {
            outcome.unwrap_or_else(|panic| {
                has_panicked.store(true, Relaxed);
                resume_unwind(panic)
            })
        }));
        let mut tasks = lock(&self.tasks);
        tasks.retain(|task| !task.is_finished());
        tasks.push(task.abort_handle());
        task
    }

    /// Stops the node [gracefully](Node::shutdown), if it runs. The application's tasks run until
    /// the node has ended.
    pub async fn stop(&self) {
        self.resume();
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
    /// detect the failure only by timeouts. Completed writes stay on the disk, and those that
    /// wait for a [slow disk](Host::set_disk_delay) are lost.
    pub async fn power_off(&self) {
        self.network.set_power(false);
        self.kill().await;
    }

    /// Freezes the node and the application's tasks, like SIGSTOP. Packets wait in its sockets, and the clock
    /// runs on. The pause ends with [`Host::resume`], a stop or a kill.
    pub fn pause(&self) {
        self.network.hardware.pause();
    }

    /// Ends a [pause](Host::pause).
    pub fn resume(&self) {
        self.network.hardware.resume();
    }

    /// Makes the running node's later writes of its state, keys and tags fail as on a full disk, or succeed again.
    pub fn set_disk_full(&self, is_full: bool) {
        lock(&self.network.hardware.disk).is_full = is_full;
    }

    /// Delays each of the running node's later writes of its state, keys and tags.
    pub fn set_disk_delay(&self, delay: Duration) {
        lock(&self.network.hardware.disk).delay = delay;
    }

    /// Limits the host's link in each direction, until [`Cluster::heal`](super::Cluster::heal). A packet waits
    /// for the link for up to 200 ms, and is otherwise lost.
    pub fn limit_bandwidth(&self, bytes_per_second: NonZeroU32) {
        self.network.limit_bandwidth(bytes_per_second);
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
    /// [`WatchOptions::timeout`](crate::discovery::WatchOptions::timeout).
    pub fn set_discovery_delay(&self, delay: Duration) {
        self.seeds.change(|answer| answer.delay = delay);
    }

    /// Makes each later discovery pass of this host fail, or succeed again.
    pub fn set_discovery_failing(&self, is_failing: bool) {
        self.seeds.change(|answer| answer.is_failing = is_failing);
    }

    /// Delays this host's later lookups of the [cluster's host names](super::Cluster::set_host_name).
    pub fn set_lookup_delay(&self, delay: Duration) {
        lock(&self.network.resolver.faults).delay = delay;
    }

    /// Makes those lookups fail, or succeed again.
    pub fn set_lookups_failing(&self, is_failing: bool) {
        lock(&self.network.resolver.faults).is_failing = is_failing;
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
        self.kills.fetch_add(1, Relaxed);
        let node = lock(&self.node).take();
        node.iter().for_each(Node::abort);
        lock(&self.tasks).drain(..).for_each(|task| task.abort());
        self.resume();
        node
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.abort();
        if self.has_panicked.load(Relaxed) && !std::thread::panicking() {
            panic!("a task on {} panicked: see the message above", self.name());
        }
    }
}

impl fmt::Debug for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Host({})", self.name())
    }
}
