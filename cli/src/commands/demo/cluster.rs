//! The demo's nodes and the network between them.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use convoke::faults::{FaultHandle, FaultyNetwork};
use convoke::{Node, NodeName, Options, Peer, Secret, Subscription};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::watch::Known;
use crate::host::paths::Places;

/// The values of the `zone` tag, by which the dashboard groups the nodes.
pub(super) const ZONES: [&str; 3] = ["a", "b", "c"];

/// Number of members that hold a crash hint connection to each member.
const PRIMARY_OBSERVERS: u64 = 4;

pub(super) fn zone(number: u16) -> &'static str {
    ZONES[usize::from(number - 1) % ZONES.len()]
}

/// A node's own loopback address, or 127.0.0.1 where that is the only one, as on macOS.
pub(super) fn host(number: u16) -> Ipv4Addr {
    let [high, low] = number.to_be_bytes();
    let own = Ipv4Addr::new(127, 77, high, low);
    // With `ip_nonlocal_bind`, only the connect shows that the address is missing. It sends nothing.
    let tried = UdpSocket::bind((own, 0)).and_then(|socket| socket.connect(socket.local_addr()?));
    if tried.is_ok() {
        own
    } else {
        Ipv4Addr::LOCALHOST
    }
}

/// A running node of the demo.
pub(super) struct Participant {
    pub(super) name: NodeName,
    pub(super) node: Node,
    /// The node's events, which are checked after each step.
    pub(super) events: Subscription,
}

/// The demo's nodes, with their secret, network and data directories.
pub(super) struct Cluster {
    folder: TempDir,
    secret: Secret,
    network: Arc<FaultyNetwork>,
    /// Partitions and heals the network.
    pub(super) faults: FaultHandle,
    /// The running nodes, ordered by number.
    pub(super) participants: Vec<Participant>,
}

impl Cluster {
    /// Creates a cluster without nodes. Their data directories will be in a temporary directory.
    ///
    /// # Errors
    /// If the temporary directory cannot be created.
    pub(super) fn new() -> anyhow::Result<Self> {
        let mut builder = tempfile::Builder::new();
        let builder = builder.prefix("convoke-demo-");
        // With a read-only root, only the data volume may be writable.
        let on_volume = |error| {
            builder
                .tempdir_in(Places::of_process().data_root())
                .or(Err(error))
        };
        let folder = builder.tempdir().or_else(on_volume);
        let folder = folder.context("cannot create a temporary directory (check TMPDIR)")?;
        let (network, faults) = FaultyNetwork::new(1);
        let secret = Secret::generate();
        Ok(Self {
            folder,
            secret,
            network: Arc::new(network.with_crash_hints()),
            faults,
            participants: Vec::new(),
        })
    }

    /// Starts `count` nodes concurrently. Returns the times until the first and the last had
    /// started.
    ///
    /// # Errors
    /// If a node does not start.
    pub(super) async fn start_all(&mut self, count: u16) -> anyhow::Result<Known> {
        let (since, mut known) = (Instant::now(), Known::default());
        let mut starting = JoinSet::new();
        for number in 1..=count {
            starting.spawn(participant(
                number,
                self.options(number, Self::free_port(number)),
            ));
        }
        let mut started = Vec::new();
        while let Some(ended) = starting.join_next().await {
            known.all = since.elapsed();
            if started.is_empty() {
                known.first = known.all;
            }
            started.push(ended.context("a node panicked")??);
        }
        started.sort_by_key(|(number, _)| *number);
        self.participants = started
            .into_iter()
            .map(|(_, participant)| participant)
            .collect();
        Ok(known)
    }

    /// Restarts a node with its stored state, at its previous address.
    ///
    /// # Errors
    /// If the node does not start.
    pub(super) async fn start_again(
        &mut self,
        number: u16,
        address: SocketAddr,
    ) -> anyhow::Result<()> {
        let (_, participant) = participant(number, self.options(number, address)).await?;
        self.participants.push(participant);
        self.participants.sort_by_key(Participant::number);
        Ok(())
    }

    /// Stops the nodes before their data directories are deleted. They do not leave gracefully:
    /// voters that all leave at once may wait `leave_max` for a vote that nobody needs.
    pub(super) async fn stop(self) {
        for participant in &self.participants {
            participant.node.abort();
        }
        for participant in &self.participants {
            participant.node.closed().await;
        }
    }

    pub(super) fn data_dir(&self, name: &NodeName) -> PathBuf {
        self.folder.path().join(name.as_str())
    }

    /// Removes a node from the list without stopping it.
    pub(super) fn take(&mut self, index: usize) -> Participant {
        self.participants.remove(index)
    }

    /// The first node, as a join target. It is given by address because its port was chosen by the
    /// system.
    pub(super) fn seed(&self) -> Peer {
        Peer::Address(self.participants[0].node.gossip_address())
    }

    /// Partitions the first `size` nodes from the others.
    pub(super) fn cut_after(&self, size: usize) {
        let (left, right) = self.participants.split_at(size);
        let sockets = |side: &[Participant]| {
            side.iter()
                .flat_map(Participant::sockets)
                .collect::<Vec<_>>()
        };
        self.faults.cut(&[sockets(left), sockets(right)]);
    }

    /// The index of the last node that has all its crash hint connections. Observation is mutual, so its
    /// observers are connected to it too, and will notice its crash. The first node is never chosen.
    pub(super) fn observed(&self) -> Option<usize> {
        let all = PRIMARY_OBSERVERS.min(self.participants.len() as u64 - 1);
        let is_observed = |it: &Participant| it.node.stats().crash_hint_connections >= all;
        (self.participants.iter().rposition(is_observed)).filter(|&index| index > 0)
    }

    /// The system chooses the ports, so that they do not collide with those of a user's node.
    fn free_port(number: u16) -> SocketAddr {
        (host(number), 0).into()
    }

    fn options(&self, number: u16, listen: SocketAddr) -> Options {
        let name: NodeName = name(number, listen)
            .parse()
            .expect("a node name by its form");
        Options {
            cluster_name: "demo".to_owned(),
            listen: Some(listen),
            rpc_listen: Some(SocketAddr::new(listen.ip(), 0)),
            data_dir: Some(self.data_dir(&name)),
            tags: [("zone".to_owned(), zone(number).to_owned())].into(),
            network: self.network.clone(),
            ..Options::new(name, self.secret.clone())
        }
    }
}

fn name(number: u16, address: SocketAddr) -> String {
    format!("n{number}@{}", address.ip())
}

async fn participant(number: u16, options: Options) -> anyhow::Result<(u16, Participant)> {
    let name = options.name.clone();
    let (node, events) = Node::start_subscribed(options)
        .await
        .with_context(|| format!("cannot start {name}"))?;
    Ok((number, Participant { name, node, events }))
}

impl Participant {
    pub(super) fn sockets(&self) -> [SocketAddr; 2] {
        [self.node.gossip_address(), self.node.rpc_address()]
    }

    /// The number in the node's name.
    pub(super) fn number(&self) -> u16 {
        let digits = self.name.local_part().trim_start_matches('n');
        digits.parse().expect("actors are named by number")
    }
}
