//! foca over plain UDP. It is a state machine, so the benchmark supplies sockets, timers and identity.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::Duration;

use foca::{AccumulatingRuntime, Config, Identity, OwnedNotification, PostcardCodec, Timer};
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};
use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep_until, timeout};

use super::super::subject::Subject;
use super::super::views::Watcher;
use crate::harness::{self, log::Status};

const PORT: u16 = 7946;
/// The same as Convoke's receive buffer.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;
/// The capacity of a node's command queue. The only commands are join and leave.
const COMMANDS_MAX: usize = 4;
const JOIN_TIMEOUT: Duration = Duration::from_secs(1);

/// foca with `Config::new_lan` for this many nodes.
#[derive(Debug)]
pub(super) struct Foca {
    nodes: NonZeroU32,
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    identity: Address,
    commands: mpsc::Sender<Command>,
    /// Whether the node knows any other member.
    met: watch::Receiver<bool>,
    task: AbortHandle,
}

#[derive(Debug)]
enum Command {
    Join(Address),
    Leave,
}

/// The identity of a node. A node that is declared failed rejoins with the next `life`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Address {
    address: SocketAddr,
    life: u16,
}

impl Identity for Address {
    type Addr = SocketAddr;

    fn renew(&self) -> Option<Self> {
        let life = self.life.wrapping_add(1);
        Some(Self {
            life,
            ..self.clone()
        })
    }

    fn addr(&self) -> SocketAddr {
        self.address
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self.life > adversary.life
    }
}

impl Foca {
    pub(super) fn new(nodes: usize) -> Self {
        let nodes = u32::try_from(nodes).ok().and_then(NonZeroU32::new);
        Self {
            nodes: nodes.expect("arguments bound the nodes"),
        }
    }
}

impl Subject for Foca {
    type Node = Node;

    async fn start(&self, watcher: Watcher) -> anyhow::Result<Node> {
        let number = watcher.observer();
        let identity = Address {
            address: (harness::address(number), PORT).into(),
            life: 0,
        };
        let socket = UdpSocket::bind(identity.address).await?;
        // If the system refuses, the buffer stays smaller.
        let _ = SockRef::from(&socket).set_recv_buffer_size(SOCKET_BUFFER_BYTES);
        let config = Config::new_lan(self.nodes);
        let (commands, given) = mpsc::channel(COMMANDS_MAX);
        let (meets, met) = watch::channel(false);
        let run = Run {
            socket,
            buffer: vec![0; config.max_packet_size.get()],
            engine: foca::Foca::new(identity.clone(), config, rand::make_rng(), PostcardCodec),
            runtime: AccumulatingRuntime::new(),
            timers: BinaryHeap::new(),
            watcher,
            meets,
        };
        let task = tokio::spawn(run.until_aborted(given)).abort_handle();
        Ok(Node {
            identity,
            commands,
            met,
            task,
        })
    }

    async fn join(node: Node, seed: Node) -> anyhow::Result<()> {
        node.command(Command::Join(seed.identity)).await?;
        // The announcement is one packet, which may be lost.
        let mut met = node.met;
        match timeout(JOIN_TIMEOUT, met.wait_for(|met| *met)).await {
            Ok(Ok(_)) => Ok(()),
            _ => anyhow::bail!("no answer"),
        }
    }

    async fn leave(node: Node) -> anyhow::Result<()> {
        node.command(Command::Leave).await
    }

    fn abort(node: &Node) {
        node.task.abort();
    }
}

impl Node {
    async fn command(&self, command: Command) -> anyhow::Result<()> {
        let sent = self.commands.send(command).await;
        sent.map_err(|_| anyhow::anyhow!("the node has stopped"))
    }
}

/// The event loop of a node. The engine sets a few timers per member.
struct Run {
    socket: UdpSocket,
    buffer: Vec<u8>,
    engine: foca::Foca<Address, PostcardCodec, StdRng, foca::NoCustomBroadcast>,
    runtime: AccumulatingRuntime<Address>,
    timers: BinaryHeap<Reverse<(Instant, Timer<Address>)>>,
    watcher: Watcher,
    meets: watch::Sender<bool>,
}

impl Run {
    async fn until_aborted(mut self, mut commands: mpsc::Receiver<Command>) {
        loop {
            let next = self.timers.peek().map(|Reverse((at, _))| *at);
            // An error means a bad or late packet, which needs no action.
            let _ = tokio::select! {
                received = self.socket.recv_from(&mut self.buffer) => match received {
                    Ok((bytes, _)) => self.engine.handle_data(&self.buffer[..bytes], &mut self.runtime),
                    Err(_) => Ok(()),
                },
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                    self.on_timer()
                }
                command = commands.recv() => match command {
                    Some(Command::Join(seed)) => self.engine.announce(seed, &mut self.runtime),
                    Some(Command::Leave) => self.engine.leave_cluster(&mut self.runtime),
                    None => return,
                },
            };
            self.act().await;
        }
    }

    fn on_timer(&mut self) -> Result<(), foca::Error> {
        match self.timers.pop() {
            Some(Reverse((_, timer))) => self.engine.handle_timer(timer, &mut self.runtime),
            None => Ok(()),
        }
    }

    /// Carries out the engine's output.
    async fn act(&mut self) {
        while let Some((to, packet)) = self.runtime.to_send() {
            // A failed send is a lost packet.
            let _ = self.socket.send_to(&packet, to.address).await;
        }
        let now = Instant::now();
        while let Some((after, timer)) = self.runtime.to_schedule() {
            self.timers.push(Reverse((now + after, timer)));
        }
        while let Some(notification) = self.runtime.to_notify() {
            match notification {
                OwnedNotification::MemberUp(who) => {
                    self.meets.send_replace(true);
                    self.saw(&who, Status::Up);
                }
                // foca does not distinguish a leave from a failure.
                OwnedNotification::MemberDown(who) => self.saw(&who, Status::Failed),
                _ => {}
            }
        }
    }

    fn saw(&self, who: &Address, status: Status) {
        if let SocketAddr::V4(address) = who.address
            && let Some(number) = harness::number(*address.ip())
        {
            self.watcher.saw(number, status);
        }
    }
}
