//! Crash hints: idle TCP connections that the kernel closes when a process dies.
//!
//! Each primary observer of a member holds one such connection, to the TCP port with the same
//! number as the member's gossip port. The observer gives the engine a hint only if the connection
//! ends with an orderly close (FIN) and a new connection is refused. Firewalls send resets, and so
//! does a node that leaves, so neither causes a hint.
//!
//! ```text
//!   member ──▶ banner, the source that it sees      observer ──▶ its id, its proof      member ──▶ its proof
//! ```
//!
//! The proofs are keying material exported from a gossip connection between the two (RFC 8446 §7.5),
//! so each side knows the process at the other end without a further handshake.
//!
//! The same port serves host checks, which only test whether a suspect's kernel accepts a connection.
//!
//! A suspicion causes one such attempt, which lasts up to 2 s. There are none while the connections for
//! hints go through a proxy, which would answer in place of the suspect's host.

mod host_check;
mod listener;
mod observer;
mod proof;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::{Semaphore, SemaphorePermit};

pub(crate) use self::host_check::check_host;
pub(crate) use self::listener::Listener;
pub(crate) use self::observer::Observer;
use crate::net::reachability::socket::source;

/// Sent first, so that an observer sends nothing to another program that has the port.
const BANNER: [u8; 16] = *b"convoke-hints/1\n";
/// Time limit for connecting and for the exchange of proofs.
const OPEN_TIMEOUT: Duration = Duration::from_secs(3);
/// Idle time before a TCP keepalive. Keepalives keep the connection in NAT tables, which may drop
/// it after four minutes, and end it if the peer's host is gone. The kernel sends them without
/// waking the process.
const KEEPALIVE: Duration = Duration::from_secs(120);

/// The file descriptors that all nodes in this process may use for crash hints: a quarter of the
/// open file limit.
static DESCRIPTORS: LazyLock<Semaphore> = LazyLock::new(|| {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    Semaphore::new((limit.min(1 << 20) / 4) as usize)
});

fn descriptor() -> io::Result<SemaphorePermit<'static>> {
    let exhausted = "crash hints already use a quarter of the open file limit (ulimit -n)";
    DESCRIPTORS
        .try_acquire()
        .map_err(|_| io::Error::other(exhausted))
}

/// A socket bound to `address`. Like all Tokio sockets, it is closed on `exec`.
fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = match address {
        SocketAddr::V4(_) => TcpSocket::new_v4()?,
        SocketAddr::V6(_) => TcpSocket::new_v6()?,
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Connects from the gossip address, and reads the banner.
pub(crate) async fn connect(local: IpAddr, to: SocketAddr) -> io::Result<TcpStream> {
    let mut stream = bind((source(local, to), 0).into())?.connect(to).await?;
    let mut banner = [0; BANNER.len()];
    stream.read_exact(&mut banner).await?;
    if banner != BANNER {
        return Err(io::Error::other("another program has the port"));
    }
    match stream.read_u64().await? == digest(stream.local_addr()?) {
        true => Ok(stream),
        false => Err(io::Error::other(Proxied)),
    }
}

#[derive(Debug, thiserror::Error)]
#[error("a proxy or source NAT is on the path")]
struct Proxied;

/// A hash of a connection's source address. The member sends it after the banner, so that the
/// observer learns whether the member sees the observer's real address.
fn digest(source: SocketAddr) -> u64 {
    let text = format!("{} {}", source.ip().to_canonical(), source.port());
    let hash = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    u64::from_le_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes"))
}

/// Waits for the end of a connection. Returns whether it ended with an orderly close (FIN).
async fn is_closed_in_order(stream: &mut TcpStream) -> bool {
    // Best effort: without keepalives, a connection that a NAT has dropped yields no hint.
    let _ = SockRef::from(&*stream).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE));
    matches!(stream.read(&mut [0]).await, Ok(0))
}
