//! QUIC without an engine: what any engine pays that asks over it as often as Convoke does, and that has
//! each node pass news on to two or three others.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use convoke::identity::{GOSSIP_ALPN, server_name};
use convoke::{Identity, Network as _, NodeName, Secret, Udp};
use fastrand::Rng;
use quinn::{ClientConfig, Connection, ConnectionError, Endpoint, Incoming, TokioRuntime};
use tokio::sync::Barrier;
use tokio::time::{Instant, MissedTickBehavior, interval_at, timeout};

use super::ground::Ground;
use super::subject::Subject;
use super::views::{Sight, Watcher};

const PORT: u16 = 4370;
/// A probe's packet has about so many bytes.
const PROBE: &[u8] = &[7; 28];
/// As a node of Convoke does.
const PROBE_INTERVAL: Duration = Duration::from_millis(1400);
/// Pings are sent at multiples of this, the length of Convoke's probe slots.
const PLACE: Duration = Duration::from_millis(350);
/// No answer came by then.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// From so many nodes on, each of Convoke's has 10 connections; among 16, it has 8.
const LARGE: usize = 64;
/// So many of them are told that somebody leaves. Convoke's nodes send a little more than three goodbyes: they
/// tell those of four whom they do not know to know.
const TOLD: usize = 3;
/// A goodbye has as many bytes as Convoke's: the leaver's number, and nothing.
const GOODBYE_BYTES: usize = 40;

/// Nodes with Convoke's certificates and settings of QUIC, that are told who the others are. Each
/// sends a datagram every 1.4 s to one of those it dialed, who sends it back. A goodbye is passed on by
/// whoever hears it first.
#[derive(Debug)]
pub(super) struct BareQuic {
    secret: Secret,
    nodes: usize,
    begun: Instant,
    listen: Arc<Barrier>,
}

impl BareQuic {
    /// For clusters of so many nodes.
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

    async fn start(&self, watcher: Watcher) -> Result<Self::Node, String> {
        let number = watcher.observer();
        let identity = Identity::new(&name(number), &self.secret);
        let identity = identity.map_err(|error| error.to_string())?;
        let endpoint = listen(number, &identity).map_err(|error| error.to_string())?;
        let node = Arc::new(Node {
            endpoint,
            watcher,
            told: OnceLock::new(),
            has_told: AtomicBool::new(false),
        });
        tokio::spawn(answer(node.clone()));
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

    /// They join by themselves when all listen.
    async fn join(_: Self::Node, _: Self::Node) -> Result<(), String> {
        Ok(())
    }

    async fn leave(node: Self::Node) -> Result<(), String> {
        node.pass_on(node.watcher.observer());
        Ok(())
    }

    fn connections(node: &Self::Node) -> Option<u64> {
        Some(node.endpoint.open_connections() as u64)
    }

    fn abort(node: &Self::Node) {
        node.endpoint.close(0u32.into(), b"");
    }
}

/// An endpoint, and what it knows.
#[derive(Debug)]
pub(super) struct Node {
    endpoint: Endpoint,
    watcher: Watcher,
    /// Whom it tells of a goodbye, once it has dialed them.
    told: OnceLock<Vec<Connection>>,
    has_told: AtomicBool,
}

impl Node {
    fn hear(&self, goodbye: &[u8]) {
        if let Some(leaver) = goodbye.first_chunk() {
            self.pass_on(usize::from_le_bytes(*leaver));
        }
    }

    /// Only the first time: of each cluster, one node leaves.
    fn pass_on(&self, leaver: usize) {
        if self.has_told.swap(true, Ordering::Relaxed) {
            return;
        }
        self.watcher.saw(leaver, Sight::Gone);
        let mut goodbye = leaver.to_le_bytes().to_vec();
        goodbye.resize(GOODBYE_BYTES, 0);
        for connection in self.told.get().into_iter().flatten() {
            // Where it is closed, others tell that node.
            let _ = connection.send_datagram(goodbye.clone().into());
        }
    }
}

fn name(number: usize) -> NodeName {
    let name = format!("n{number}@{}", Ground::address(number)).parse();
    name.expect("a node name by its form")
}

fn listen(number: usize, identity: &Identity) -> io::Result<Endpoint> {
    let socket = Udp.bind((Ground::address(number), PORT).into())?;
    let server = identity.server_config(GOSSIP_ALPN);
    let runtime = Arc::new(TokioRuntime);
    Endpoint::new_with_abstract_socket(identity.endpoint_config(), Some(server), socket, runtime)
}

async fn answer(node: Arc<Node>) {
    while let Some(incoming) = node.endpoint.accept().await {
        tokio::spawn(listen_to(incoming, node.clone()));
    }
}

/// Sends probes back, and hears goodbyes.
async fn listen_to(incoming: Incoming, node: Arc<Node>) -> Result<(), ConnectionError> {
    let connection = incoming.await?;
    loop {
        let datagram = connection.read_datagram().await?;
        if datagram.len() == GOODBYE_BYTES {
            node.hear(&datagram);
        } else {
            // Where it is closed meanwhile, the next turn ends.
            let _ = connection.send_datagram(datagram);
        }
    }
}

/// What asks.
struct Prober {
    node: Arc<Node>,
    config: ClientConfig,
    nodes: usize,
    begun: Instant,
}

impl Prober {
    /// Dials some, and asks them in turn. Whom it can't reach it says to have failed.
    async fn run(self) {
        let watcher = &self.node.watcher;
        let mut dialed = Vec::new();
        for number in successors(watcher.observer(), self.nodes) {
            match self.dial(number).await {
                Some(connection) => dialed.push((number, connection)),
                None => return watcher.saw(number, Sight::Failed),
            }
        }
        let connections = dialed.iter().map(|(_, connection)| connection.clone());
        let told = self.node.told.set(connections.take(TOLD).collect());
        told.expect("it runs once");
        (0..self.nodes).for_each(|other| watcher.saw(other, Sight::Up));
        let mut ticks = interval_at(self.first_turn(), PROBE_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        for (number, connection) in dialed.iter().cycle() {
            ticks.tick().await;
            // A datagram may be lost; a connection may not.
            let _ = connection.send_datagram(PROBE.into());
            let answer = timeout(PROBE_TIMEOUT, connection.read_datagram()).await;
            if matches!(answer, Ok(Err(_))) {
                return watcher.saw(*number, Sight::Failed);
            }
        }
    }

    /// One of the places within the next interval, at random.
    fn first_turn(&self) -> Instant {
        let drawn = self.begun.elapsed() + PROBE_INTERVAL.mul_f64(fastrand::f64());
        self.begun + PLACE.mul_f64(drawn.div_duration_f64(PLACE).ceil())
    }

    async fn dial(&self, number: usize) -> Option<Connection> {
        let address = (Ground::address(number), PORT).into();
        let (config, server) = (self.config.clone(), server_name(name(number).id()));
        let connecting = self.node.endpoint.connect_with(config, address, &server);
        connecting.ok()?.await.ok()
    }
}

/// Whom a node dials: the next one on each of some rings, on which all stand in an order drawn at random,
/// as on Convoke's.
fn successors(number: usize, nodes: usize) -> impl Iterator<Item = usize> {
    let most = if nodes < LARGE { 4 } else { 5 };
    let rings = most.min((nodes - 1) / 2).max(1);
    (0..rings).map(move |ring| {
        let mut order: Vec<_> = (0..nodes).collect();
        Rng::with_seed(ring as u64).shuffle(&mut order);
        let place = order.iter().position(|&other| other == number);
        order[(place.expect("everybody is on every ring") + 1) % nodes]
    })
}
