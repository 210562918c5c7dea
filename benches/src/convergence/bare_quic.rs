//! A baseline of QUIC without an engine: Convoke's connections, probe rate and leave fanout.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use convoke::identity::{GOSSIP_ALPN, server_name};
use convoke::{Network as _, NodeName, Secret, TlsIdentity, Udp};
use fastrand::Rng;
use quinn::{ClientConfig, Connection, ConnectionError, Endpoint, Incoming, TokioRuntime};
use tokio::sync::Barrier;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::subject::Subject;
use super::views::Watcher;
use crate::harness::{self, log::Status};

const PORT: u16 = 4370;
/// About the size of Convoke's probe.
const PROBE: &[u8] = &[7; 28];
const PROBE_INTERVAL: Duration = Duration::from_millis(1400);
/// Pings are sent at multiples of this, the length of Convoke's probe slots.
const SLOT: Duration = Duration::from_millis(350);
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// The cluster size from which a Convoke node has 10 connections. In a cluster of 16 it has 8.
const LARGE: usize = 64;
/// The fanout of a leave message. Convoke sends a little more than three leave messages per node.
const FANOUT: usize = 3;
/// The size of Convoke's leave message. Here the message holds the node's number and padding.
const LEAVE_BYTES: usize = 40;

/// Nodes with Convoke's certificates and QUIC settings, and a fixed member list. Each sends a
/// datagram every 1.4 s to a peer that echoes it, and forwards the first leave message.
#[derive(Debug)]
pub(super) struct BareQuic {
    secret: Secret,
    nodes: usize,
    begun: Instant,
    listen: Arc<Barrier>,
}

impl BareQuic {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            secret: Secret::generate(),
            nodes,
            begun: Instant::now(),
            listen: Arc::new(Barrier::new(nodes)),
        }
    }
}

impl Subject for BareQuic {
    type Node = Arc<Node>;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Self::Node> {
        let number = watcher.observer();
        let identity = TlsIdentity::new(&name(number), &self.secret)?;
        let endpoint = listen(number, &identity)?;
        let node = Arc::new(Node {
            endpoint,
            watcher,
            recipients: OnceLock::new(),
            has_forwarded: AtomicBool::new(false),
        });
        tokio::spawn(accept(node.clone()));
        let prober = Prober {
            node: node.clone(),
            config: identity.client_config(GOSSIP_ALPN),
            nodes: self.nodes,
            begun: self.begun,
        };
        let listen = self.listen.clone();
        tokio::spawn(async move {
            listen.wait().await;
            prober.run().await;
        });
        Ok(node)
    }

    /// The nodes connect by themselves once all are listening.
    async fn join(_: Self::Node, _: Self::Node) -> anyhow::Result<()> {
        Ok(())
    }

    async fn leave(node: Self::Node) -> anyhow::Result<()> {
        node.forward(node.watcher.observer());
        Ok(())
    }

    fn connections(node: &Self::Node) -> Option<u64> {
        Some(node.endpoint.open_connections() as u64)
    }

    fn abort(node: &Self::Node) {
        node.endpoint.close(0u32.into(), b"");
    }
}

#[derive(Debug)]
pub(super) struct Node {
    endpoint: Endpoint,
    watcher: Watcher,
    /// The recipients of a leave message, once they are connected.
    recipients: OnceLock<Vec<Connection>>,
    has_forwarded: AtomicBool,
}

impl Node {
    fn on_leave(&self, message: &[u8]) {
        if let Some(leaver) = message.first_chunk() {
            self.forward(usize::from_le_bytes(*leaver));
        }
    }

    /// Forwards only once, because only one node leaves in a round.
    fn forward(&self, leaver: usize) {
        if self.has_forwarded.swap(true, Ordering::Relaxed) {
            return;
        }
        self.watcher.saw(leaver, Status::Gone);
        let mut message = leaver.to_le_bytes().to_vec();
        message.resize(LEAVE_BYTES, 0);
        for connection in self.recipients.get().into_iter().flatten() {
            // If the connection is closed, other nodes inform that peer.
            let _ = connection.send_datagram(message.clone().into());
        }
    }
}

fn name(number: usize) -> NodeName {
    let name = format!("n{number}@{}", harness::address(number)).parse();
    name.expect("a valid name")
}

fn listen(number: usize, identity: &TlsIdentity) -> io::Result<Endpoint> {
    let socket = Udp.bind((harness::address(number), PORT).into())?;
    let server = identity.server_config(GOSSIP_ALPN);
    let runtime = Arc::new(TokioRuntime);
    Endpoint::new_with_abstract_socket(identity.endpoint_config(), Some(server), socket, runtime)
}

async fn accept(node: Arc<Node>) {
    while let Some(incoming) = node.endpoint.accept().await {
        tokio::spawn(serve(incoming, node.clone()));
    }
}

/// Echoes probes, and handles leave messages.
async fn serve(incoming: Incoming, node: Arc<Node>) -> Result<(), ConnectionError> {
    let connection = incoming.await?;
    loop {
        let datagram = connection.read_datagram().await?;
        if datagram.len() == LEAVE_BYTES {
            node.on_leave(&datagram);
        } else {
            // If the connection is closed, the next read fails.
            let _ = connection.send_datagram(datagram);
        }
    }
}

struct Prober {
    node: Arc<Node>,
    config: ClientConfig,
    nodes: usize,
    begun: Instant,
}

impl Prober {
    /// Dials the successors and probes them in turn. An unreachable one counts as failed.
    async fn run(self) {
        let watcher = &self.node.watcher;
        let mut dialed = Vec::new();
        for number in successors(watcher.observer(), self.nodes) {
            match self.dial(number).await {
                Some(connection) => dialed.push((number, connection)),
                None => return watcher.saw(number, Status::Failed),
            }
        }
        let connections = dialed.iter().map(|(_, connection)| connection.clone());
        let recipients = self.node.recipients.set(connections.take(FANOUT).collect());
        recipients.expect("it runs once");
        (0..self.nodes).for_each(|other| watcher.saw(other, Status::Up));
        let mut ticks = interval_at(self.first_slot(), PROBE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for (number, connection) in dialed.iter().cycle() {
            ticks.tick().await;
            // Losing a datagram is acceptable, but losing the connection is not.
            let _ = connection.send_datagram(PROBE.into());
            let answer = timeout(PROBE_TIMEOUT, connection.read_datagram()).await;
            if matches!(answer, Ok(Err(_))) {
                return watcher.saw(*number, Status::Failed);
            }
        }
    }

    /// A random slot within the next interval.
    fn first_slot(&self) -> Instant {
        let drawn = self.begun.elapsed() + PROBE_INTERVAL.mul_f64(fastrand::f64());
        self.begun + SLOT.mul_f64(drawn.div_duration_f64(SLOT).ceil())
    }

    async fn dial(&self, number: usize) -> Option<Connection> {
        let address = (harness::address(number), PORT).into();
        let (config, server) = (self.config.clone(), server_name(name(number).id()));
        let connecting = self.node.endpoint.connect_with(config, address, &server);
        connecting.ok()?.await.ok()
    }
}

/// The peers that a node dials: its successor on each of several random rings, as in Convoke.
fn successors(number: usize, nodes: usize) -> impl Iterator<Item = usize> {
    let most = if nodes < LARGE { 4 } else { 5 };
    let rings = most.min((nodes - 1) / 2).max(1);
    (0..rings).map(move |ring| {
        let mut order: Vec<_> = (0..nodes).collect();
        Rng::with_seed(ring as u64).shuffle(&mut order);
        let place = order.iter().position(|&other| other == number);
        order[(place.expect("every node is on every ring") + 1) % nodes]
    })
}
