//! An embedded `epmd`, for hosts that have none.
//!
//! Clients are not authenticated, so their time, request size and number are limited. When there
//! are too many, the oldest connection is closed. Only processes on the same host may register.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use socket2::{Domain, Protocol, Socket, Type};
use std::collections::VecDeque;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, info};

use super::codec::{self, Request};
use super::place::Place;
use super::registry::{self, Registry};

/// Maximum number of open connections that have not registered. A further connection closes the oldest.
const CLIENTS_MAX: usize = 64;
/// Time limit of such a connection.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);
/// Length of the kernel's accept queue.
const BACKLOG: i32 = 128;
/// Pause after `accept` fails, for example for lack of descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// An embedded `epmd`. Dropping it stops the server and ends all registrations.
///
/// Only processes on the same host may register, up to 512 at a time. Other connections are limited
/// to 2 s each, and to 64 for each listen address; beyond that, the oldest is closed.
#[derive(Debug)]
pub struct Server {
    tasks: Vec<JoinHandle<()>>,
}

impl Server {
    /// Starts a server on all addresses or, if [`Place::listen`] is not empty, on IPv4 loopback and
    /// those addresses. A listed address that cannot be bound is logged and skipped.
    ///
    /// # Errors
    /// If the wildcard or loopback address cannot be bound. [`io::ErrorKind::AddrInUse`] usually
    /// means that another `epmd` is running.
    ///
    /// # Panics
    /// Outside a Tokio runtime.
    pub fn start(place: &Place) -> io::Result<Self> {
        let (first, rest) = listeners(place)?;
        let registry = Arc::new(Registry::default());
        let mut tasks = Vec::new();
        for listener in std::iter::once(first).chain(rest) {
            if let Ok(at) = listener.local_addr() {
                info!(%at, "embedded epmd listening");
            }
            let registry = registry.clone();
            tasks.push(tokio::spawn(serve(listener, registry, place.port)));
        }
        Ok(Self { tasks })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        for task in &self.tasks {
            task.abort();
        }
    }
}

/// Binds the listeners. The process that binds the first one is this host's server.
fn listeners(place: &Place) -> io::Result<(TcpListener, Vec<TcpListener>)> {
    let at = |ip: IpAddr| SocketAddr::new(ip, place.port);
    let listen = |at| listen(at, place.listen.is_empty());

    if place.listen.is_empty() {
        let any = listen(at(Ipv6Addr::UNSPECIFIED.into())).or_else(|error| match error.kind() {
            io::ErrorKind::AddrInUse => Err(error),
            // The host has no IPv6.
            _ => listen(at(Ipv4Addr::UNSPECIFIED.into())),
        });
        return Ok((any?, Vec::new()));
    }
    // The wildcard includes loopback, and cannot be bound beside it.
    let any_v4 = IpAddr::from(Ipv4Addr::UNSPECIFIED);
    let primary = if place.listen.contains(&any_v4) {
        any_v4
    } else {
        Ipv4Addr::LOCALHOST.into()
    };
    let first = listen(at(primary))?;
    let mut rest = Vec::new();
    for ip in place.listen.iter().filter(|ip| **ip != primary) {
        match listen(at(*ip)) {
            Ok(listener) => rest.push(listener),
            Err(error) => info!(%ip, %error, "embedded epmd cannot listen on this address"),
        }
    }
    Ok((first, rest))
}

fn listen(at: SocketAddr, dual_stack: bool) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(at), Type::STREAM, Some(Protocol::TCP))?;
    if at.is_ipv6() {
        socket.set_only_v6(!dual_stack)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&at.into())?;
    socket.listen(BACKLOG)?;
    TcpListener::from_std(socket.into())
}

async fn serve(listener: TcpListener, registry: Arc<Registry>, port: u16) {
    let mut clients: JoinSet<Option<Registered>> = JoinSet::new();
    let mut queue: VecDeque<AbortHandle> = VecDeque::new();
    let mut registered = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => {
                    queue.retain(|client| !client.is_finished());
                    if queue.len() >= CLIENTS_MAX && let Some(oldest) = queue.pop_front() {
                        oldest.abort();
                    }
                    let respond = respond(stream, registry.clone(), port);
                    let task = clients.spawn(async { timeout(CLIENT_TIMEOUT, respond).await.ok()? });
                    queue.push_back(task);
                }
                Err(error) => {
                    debug!(%error, "embedded epmd failed to accept a connection");
                    sleep(ACCEPT_PAUSE).await;
                }
            },
            Some(done) = clients.join_next() => {
                if let Ok(Some(node)) = done {
                    registered.spawn(node.until_it_ends());
                }
            }
            Some(_) = registered.join_next() => {}
        }
    }
}

/// The connection of a registered node.
struct Registered {
    stream: TcpStream,
    _guard: registry::Guard,
}

impl Registered {
    /// Waits for the connection to close. Any further data also ends the registration.
    async fn until_it_ends(mut self) {
        let _ = self.stream.read(&mut [0; 1]).await;
    }
}

/// Answers one request. Returns the connection if it has registered a node.
async fn respond(mut stream: TcpStream, registry: Arc<Registry>, port: u16) -> Option<Registered> {
    let length = usize::from(stream.read_u16().await.ok()?);
    if length > codec::REQUEST_BYTES_MAX {
        return None;
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.ok()?;
    match Request::decode(&body).ok()? {
        Request::Register(entry) if is_own_host(&stream) => {
            let highest = entry.highest;
            let (answer, guard) = registry.register(entry);
            stream.write_all(&answer.encode(highest)).await.ok()?;
            let guard = guard?;
            return Some(Registered {
                stream,
                _guard: guard,
            });
        }
        Request::Register(_) => {}
        Request::LookUp(name) => stream.write_all(&registry.found(&name)).await.ok()?,
        Request::Names => stream.write_all(&registry.names(port)).await.ok()?,
        Request::Kill => stream.write_all(codec::KILL_DENIED).await.ok()?,
    }
    // Send a FIN first, because closing a socket with unread data sends a reset instead.
    stream.shutdown().await.ok()?;
    None
}

/// Whether the client is on this host: it connects from loopback, or from the address that it
/// connects to.
fn is_own_host(stream: &TcpStream) -> bool {
    let ends = (stream.peer_addr(), stream.local_addr());
    let (Ok(peer), Ok(local)) = ends else {
        return false;
    };
    let (peer, local) = (peer.ip().to_canonical(), local.ip().to_canonical());
    peer.is_loopback() || peer == local
}
