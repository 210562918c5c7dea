//! A set of virtual hosts, the faults between them, and waits for their nodes.

use std::collections::BTreeSet;
use std::error::Error;
use std::fmt;
use std::net::IpAddr;
use std::ops::Index;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke_core::voting::Bootstrap;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::host::Host;
use super::network::{HostNetwork, Switch};
use crate::discovery::Seed;
use crate::error::StartError;
use crate::host::runtime::random;
use crate::net::faults::FaultHandle;
use crate::node::Node;
use crate::options::Options;
use crate::secret::Secret;
use crate::services::{Phase, lock};

/// The maximum number of hosts in a [`Cluster`]. In a cluster of this size, every member is a voter.
pub const HOSTS_MAX: usize = 100;
/// How many hosts are seeds by default.
const SEEDS: usize = 3;
const STOP_INTERVAL: Duration = Duration::from_millis(1);
/// How often a wait checks its condition, and so the resolution of the time that it returns.
const POLL: Duration = Duration::from_millis(10);

/// Hosts on an in-memory network with a latency of 1 ms. `cluster[n]` is [`Host`] `n`, from 0.
///
/// Dropping the cluster kills its nodes and deletes their data.
pub struct Cluster {
    hosts: Vec<Host>,
    switch: Arc<Switch>,
}

impl Cluster {
    /// Creates `size` hosts, on which no node runs yet.
    ///
    /// The node of host 0 is `n0@127.0.0.1`, that of host 1 `n1@127.0.0.2`, and so on. Each has the
    /// default options, a data directory, a common secret, and the first three hosts as
    /// [seeds](Cluster::set_seeds).
    ///
    /// # Panics
    /// If `size` exceeds [`HOSTS_MAX`], or a temporary directory cannot be created.
    #[track_caller]
    pub fn new(size: usize) -> Self {
        assert!(
            size <= HOSTS_MAX,
            "a cluster has at most {HOSTS_MAX} hosts, not {size}"
        );
        let faults = FaultHandle::new(u64::from_le_bytes(random()));
        let switch = Switch::new(faults);
        let secret = Secret::generate();
        let wall = SystemTime::now();
        let host = |n: usize| {
            let ip = IpAddr::from([127, 0, 0, n as u8 + 1]);
            let name = format!("n{n}@{ip}").parse().expect("the name is valid");
            Host::new(
                name,
                secret.clone(),
                HostNetwork::new(switch.clone(), ip, wall),
            )
        };
        let hosts = (0..size).map(host).collect();
        let cluster = Self { hosts, switch };
        cluster.set_seeds(0..size.min(SEEDS));
        cluster
    }

    /// All hosts.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// The nodes that are running, in the order of their hosts.
    pub fn nodes(&self) -> Vec<Node> {
        self.hosts.iter().filter_map(Host::running).collect()
    }

    /// [Changes the options](Host::configure) of every host.
    pub fn configure(&self, change: impl Fn(&mut Options)) {
        self.hosts.iter().for_each(|host| host.configure(&change));
    }

    /// Makes these hosts the seeds of all hosts, like an agent's static discovery: a node discovers
    /// them, and a new node waits for a majority of them ([`Bootstrap::Seeds`]). The node of a
    /// cluster with one host expects no other.
    ///
    /// With no seeds, discovery is off, and each new node runs alone until it [joins](Node::join).
    /// This replaces [`Options::discovery`] and [`Options::bootstrap`] for later starts.
    pub fn set_seeds(&self, seeds: impl IntoIterator<Item = usize>) {
        let names: Vec<_> = seeds.into_iter().map(|n| self[n].name()).collect();
        let bootstrap = match names.is_empty() {
            true => Bootstrap::Alone,
            false if self.hosts.len() == 1 => Bootstrap::Expect(1),
            false => Bootstrap::Seeds(
                names
                    .iter()
                    .cloned()
                    .map(convoke_core::Seed::Name)
                    .collect(),
            ),
        };
        for host in &self.hosts {
            host.set_seeds(names.iter().cloned().map(Seed::Name).collect());
            host.configure(|options| {
                (options.discovery, options.bootstrap) = (!names.is_empty(), bootstrap.clone());
            });
        }
    }

    /// Lets a host name resolve to the addresses of these hosts, or with none not at all. A node whose own
    /// name has such a host name needs [`Options::listen_ip`].
    #[doc(alias("dns", "lookup"))]
    pub fn set_host_name(&self, domain: &str, hosts: impl IntoIterator<Item = usize>) {
        let addresses = hosts.into_iter().map(|n| self[n].address().ip()).collect();
        lock(&self.switch.records).insert(domain.to_owned(), addresses);
    }

    /// [Starts](Host::start) a node on each host that has none, all at the same time. Not cancel safe.
    ///
    /// # Errors
    /// The first error of a start. The other nodes run.
    pub async fn start(&self) -> Result<(), StartError> {
        let idle = self.hosts.iter().filter(|host| host.running().is_none());
        let starts = join_all(idle.map(Host::start)).await;
        starts.into_iter().try_for_each(|start| start.map(drop))
    }

    /// [Stops](Host::stop) all nodes together. Not cancel safe.
    ///
    /// The stops begin 1 ms apart, because real hosts never stop at the same instant, and a node
    /// behaves differently once it has seen another one begin to leave.
    pub async fn stop(&self) {
        let stop = async |(host, place): (&Host, u32)| {
            sleep(STOP_INTERVAL * place).await;
            host.stop().await;
        };
        join_all(self.hosts.iter().zip(0..).map(stop)).await;
    }

    /// Cuts these hosts off from all others, in both directions. Replaces any earlier partition.
    #[doc(alias("partition", "isolate"))]
    pub fn cut_off(&self, hosts: impl IntoIterator<Item = usize>) {
        let side: Vec<_> = hosts.into_iter().map(|n| self[n].address()).collect();
        let all = self.hosts.iter().map(Host::address);
        let rest = all.filter(|address| !side.contains(address)).collect();
        self.faults().cut(&[side, rest]);
    }

    /// Removes all network faults. A host that is powered off stays off.
    pub fn heal(&self) {
        self.faults().heal();
        self.switch.widen_links();
    }

    /// The network's faults: loss, delay, one-way cuts and partitions with more than two sides.
    /// Name a host by its [`Host::address`].
    pub fn faults(&self) -> &FaultHandle {
        &self.switch.faults
    }

    /// Waits until `condition` holds for all running nodes at once, and returns the time that this
    /// took. Cancel safe.
    ///
    /// # Errors
    /// If it does not hold within `limit`, or no node runs.
    pub async fn wait_for(
        &self,
        limit: Duration,
        mut condition: impl FnMut(&Node) -> bool,
    ) -> Result<Duration, Timeout> {
        let began = Instant::now();
        loop {
            let (nodes, took) = (self.nodes(), began.elapsed());
            let unmet: Vec<_> = nodes.iter().filter(|node| !condition(node)).collect();
            if unmet.is_empty() && !nodes.is_empty() {
                return Ok(took);
            }
            if took >= limit {
                let nodes = unmet.into_iter().map(describe).collect();
                return Err(Timeout { limit, nodes });
            }
            sleep(POLL.min(limit - took)).await;
        }
    }

    /// Waits until the running nodes are one cluster: each is ready, has quorum, lists exactly the
    /// running nodes as running, and counts all that may vote as voters. Returns the time that this took. Cancel safe.
    ///
    /// # Errors
    /// The same as for [`Cluster::wait_for`].
    pub async fn converged(&self, limit: Duration) -> Result<Duration, Timeout> {
        self.wait_for(limit, |node| {
            let (view, nodes) = (node.view(), self.nodes());
            let voters = BTreeSet::from_iter(view.quorum_status().voters());
            let agrees = |other: &Node| {
                view.running_member(other.name())
                    .is_some_and(|it| voters.contains(other.name()) || !it.may_vote())
                    && view.fingerprint() == other.view().fingerprint()
            };
            node.lifecycle().phase == Phase::Ready
                && view.quorum()
                && view.size() == nodes.len()
                && nodes.iter().all(agrees)
        })
        .await
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cluster")
            .field("hosts", &self.hosts)
            .field("faults", self.faults())
            .finish()
    }
}

impl Index<usize> for Cluster {
    type Output = Host;

    fn index(&self, host: usize) -> &Host {
        &self.hosts[host]
    }
}

/// A wait of a [`Cluster`] has reached its limit. The message describes each node that did not
/// meet the condition.
#[derive(Clone)]
pub struct Timeout {
    limit: Duration,
    nodes: Vec<String>,
}

impl fmt::Display for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the condition did not hold within {:?}", self.limit)?;
        if self.nodes.is_empty() {
            f.write_str(": no node is running")?;
        }
        self.nodes
            .iter()
            .try_for_each(|node| write!(f, "\n  {node}"))
    }
}

/// The same as `Display`, because a failed test prints this form.
impl fmt::Debug for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for Timeout {}

fn describe(node: &Node) -> String {
    let view = node.view();
    let (status, phase) = (view.quorum_status(), node.lifecycle().phase);
    let quorum = match status.reason() {
        Some(reason) => format!("no quorum: {reason}"),
        None => format!("quorum: {}", view.quorum()),
    };
    let (running, voters) = (view.size(), status.voters().count());
    format!(
        "{}: {phase:?}; {running} running; {voters} voters; {quorum}",
        node.name()
    )
}
