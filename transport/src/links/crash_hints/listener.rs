//! Accepts the connections of observers, and holds them until the process ends.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use convoke_core::NodeId;
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{SemaphorePermit, mpsc, oneshot, watch};

use super::proof::{Key, Proof, Role};
use super::{BANNER, OPEN_TIMEOUT, bind, descriptor, digest, is_closed_in_order};
use crate::host::runtime::timeout::within;
use crate::links::shared::Shared;

/// Limit on connections that have sent a valid proof, and separately on those that have not. At the
/// limit, a new connection evicts the oldest of its kind, so unauthenticated clients can neither
/// use up descriptors nor close the connection of an observer.
const CONNECTIONS_MAX: usize = 8;
/// Room for the host checks that arrive while the process is frozen or starved. A seed also gets a
/// connection from each joiner whose member list is still short.
const BACKLOG: u32 = 4096;
/// Pause after each connection, which limits the CPU time that a flood takes.
const ACCEPT_PAUSE: Duration = Duration::from_millis(2);
/// Pause after an error, such as a lack of descriptors.
const ERROR_PAUSE: Duration = Duration::from_millis(500);

/// The handle of the task that listens.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    address: watch::Sender<SocketAddr>,
    is_leaving: Arc<AtomicBool>,
    problem: watch::Receiver<Option<String>>,
}

impl Listener {
    /// Listens on the gossip address, if it can.
    pub(crate) fn start(shared: &Arc<Shared>) -> Self {
        let (address, addresses) = watch::channel(shared.bound().gossip);
        let is_leaving = Arc::<AtomicBool>::default();
        let (report, problem) = watch::channel(None);
        let port = Port::open(shared, shared.bound().gossip, &report);
        shared.tasks.spawn_lasting(
            "crash hint",
            serve(shared.clone(), port, addresses, is_leaving.clone(), report),
        );
        Self {
            address,
            is_leaving,
            problem,
        }
    }

    /// Why the node does not listen on its current address.
    pub(crate) fn problem(&self) -> Option<String> {
        self.problem.borrow().clone()
    }

    /// Moves the listener to the new address of the gossip socket.
    pub(crate) fn move_to(&self, address: SocketAddr) {
        self.address.send_replace(address);
    }

    /// Makes the connections end with a reset, which observers do not take for a crash.
    pub(crate) fn on_leaving(&self) {
        self.is_leaving.store(true, Ordering::SeqCst);
    }
}

struct Port {
    listener: TcpListener,
    _descriptor: SemaphorePermit<'static>,
}

impl Port {
    fn open(
        shared: &Shared,
        address: SocketAddr,
        report: &watch::Sender<Option<String>>,
    ) -> Option<Self> {
        let port = descriptor().and_then(|descriptor| {
            Ok(Self {
                listener: bind(address)?.listen(BACKLOG)?,
                _descriptor: descriptor,
            })
        });
        let problem = port.as_ref().err().map(|error| {
            format!("cannot listen for crash hints on TCP {address}: {error}. Until this node restarts, other members will detect its crash by probes, which is slower")
        });
        if let Some(problem) = &problem {
            tracing::warn!(node = %shared.name(), "{problem}");
        }
        report.send_replace(problem);
        port.ok()
    }

    async fn accept(port: Option<&Self>) -> io::Result<(TcpStream, SemaphorePermit<'static>)> {
        match port {
            Some(port) => Ok((port.listener.accept().await?.0, descriptor()?)),
            None => std::future::pending().await,
        }
    }
}

async fn serve(
    shared: Arc<Shared>,
    mut port: Option<Port>,
    mut addresses: watch::Receiver<SocketAddr>,
    is_leaving: Arc<AtomicBool>,
    report: watch::Sender<Option<String>>,
) {
    let (mut unproven, mut proven) = (Slots::default(), Slots::default());
    let (promote, mut promoted) = mpsc::channel::<Accepted>(CONNECTIONS_MAX);
    loop {
        tokio::select! {
            Ok(()) = addresses.changed() => {
                drop(port.take());
                port = Port::open(&shared, *addresses.borrow_and_update(), &report);
            }
            Some(mut accepted) = promoted.recv() => proven.spawn(&shared, async move {
                is_closed_in_order(&mut accepted.stream).await;
                drop(accepted);
            }),
            result = Port::accept(port.as_ref()) => match result {
                Ok((stream, descriptor)) => {
                    let accepted = Accepted {
                        stream,
                        is_leaving: is_leaving.clone(),
                        _descriptor: descriptor,
                    };
                    unproven.spawn(&shared, accepted.admit(shared.clone(), promote.clone()));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
                Err(error) => {
                    let words = || format!("cannot accept a connection for crash hints: {error}");
                    shared.log_limited(shared.bound().gossip, words);
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            },
        }
    }
}

struct Accepted {
    stream: TcpStream,
    is_leaving: Arc<AtomicBool>,
    _descriptor: SemaphorePermit<'static>,
}

impl Accepted {
    async fn admit(mut self, shared: Arc<Shared>, proven: mpsc::Sender<Self>) {
        if let Some(Some(())) = within(OPEN_TIMEOUT, self.exchange_proofs(&shared)).await {
            // Sending fails only when the node has ended.
            let _ = proven.send(self).await;
        }
    }

    async fn exchange_proofs(&mut self, shared: &Shared) -> Option<()> {
        let source = digest(self.stream.peer_addr().ok()?).to_be_bytes();
        let greeting = [&BANNER[..], &source].concat();
        self.stream.write_all(&greeting).await.ok()?;
        let observer = NodeId(self.stream.read_u64_le().await.ok()?);
        let mut proof = Proof::default();
        self.stream.read_exact(&mut proof).await.ok()?;
        let source = self.stream.peer_addr().ok()?;
        let reply = (shared.pool.all(observer).iter())
            .filter_map(|link| Key::of(link, observer, source))
            .find(|key| key.accepts(Role::Observer, &proof))?
            .prove(Role::Member);
        self.stream.write_all(&reply).await.ok()
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        if self.is_leaving.load(Ordering::SeqCst) {
            // A zero linger makes the close a reset. Setting it fails only if the connection has
            // already ended.
            let _ = SockRef::from(&self.stream).set_linger(Some(Duration::ZERO));
        }
    }
}

/// At most [`CONNECTIONS_MAX`] tasks. At the limit, a new task cancels the oldest.
#[derive(Default)]
struct Slots(VecDeque<oneshot::Sender<()>>);

impl Slots {
    fn spawn(&mut self, shared: &Shared, task: impl Future<Output = ()> + Send + 'static) {
        self.0.retain(|slot| !slot.is_closed());
        if self.0.len() >= CONNECTIONS_MAX {
            self.0.pop_front();
        }
        let (slot, evicted) = oneshot::channel();
        self.0.push_back(slot);
        shared.tasks.spawn(async move {
            tokio::select! {
                () = task => {}
                _ = evicted => {}
            }
        });
    }
}
