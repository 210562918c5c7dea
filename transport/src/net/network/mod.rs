//! The source of a node's UDP sockets, which tests can replace.

mod dead_hosts;
pub(crate) mod metered;

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::SystemTime;

use convoke_discovery::{BoxFuture, blocking};
use quinn::udp::Transmit;
use quinn::{AsyncUdpSocket, Runtime, TokioRuntime};
use socket2::SockRef;

use crate::host::runtime::virtual_host::VirtualHost;
use dead_hosts::DeadHosts;
use metered::{MeteredSocket, Traffic};

/// Requested size of the send and receive buffers, which the system may reduce. This is enough for the
/// burst of packets from a few hundred simultaneous joins.
const SOCKET_BUFFER_BYTES: usize = 4 << 20;

/// Creates the sockets that carry a node's QUIC traffic. Set it in
/// [`Options::network`](crate::Options::network).
///
/// A socket may drop, delay or reorder datagrams. For example,
/// [`FaultyNetwork`](crate::faults::FaultyNetwork) drops them.
pub trait Network: fmt::Debug + Send + Sync + 'static {
    /// Binds a socket to `address`; port 0 selects a free port. Called within a Tokio runtime.
    ///
    /// # Errors
    /// If the address cannot be bound. Return [`io::ErrorKind::AddrInUse`] for a port in use.
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>>;

    /// Like [`Network::bind`], for a socket that adds to the totals of a node.
    #[doc(hidden)]
    fn bind_metered(
        &self,
        address: SocketAddr,
        traffic: Arc<Traffic>,
    ) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        Ok(Arc::new(MeteredSocket {
            inner: self.bind(address)?,
            traffic,
            dead_hosts: None,
        }))
    }

    /// Whether a port check, a host check or a reset probe, and its reply, may pass between two gossip addresses.
    /// Default `true`.
    ///
    /// These probes test whether a peer's process is running. They use sockets of their own, so an
    /// implementation that simulates faults must block them here.
    #[doc(alias("port check", "reset probe"))]
    fn carries_port_check(&self, _from: SocketAddr, _to: SocketAddr) -> bool {
        true
    }

    /// Whether TCP reaches the same peers at the same addresses. Default `false`, which disables
    /// [crash hints](convoke_core::Config::crash_hints) because they would bypass this network.
    fn carries_tcp(&self) -> bool {
        false
    }

    /// Binds a socket to a free port of `ip`, for one port check or reset probe. When a host refuses
    /// a datagram of that socket, receiving must fail with [`io::ErrorKind::ConnectionRefused`].
    ///
    /// Default `None`, which selects a socket of the operating system. Override it if the sockets
    /// from [`Network::bind`] are not the system's.
    ///
    /// # Errors
    /// If the address cannot be bound. The probe then counts as unanswered.
    fn bind_probe(&self, _ip: IpAddr) -> io::Result<Option<Arc<dyn AsyncUdpSocket>>> {
        Ok(None)
    }

    /// The addresses of a peer's or a seed's host name. Default: those from the system's resolver, which
    /// also resolves the node's own name if no setting gives its address.
    ///
    /// # Errors
    /// If the name does not resolve.
    fn lookup<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        Box::pin(async move {
            let found = blocking::lookup(domain, 0).await?;
            Ok(found.iter().map(SocketAddr::ip).collect())
        })
    }

    /// The time of day on the node's host. Default: the system clock. A network that runs in
    /// virtual time overrides it, because incarnations, fencing tokens and the order of writes
    /// derive from this clock. Certificates are always checked against the system clock.
    fn wall_clock(&self) -> SystemTime {
        SystemTime::now()
    }

    /// Whether the network runs in virtual time. Default `false`. If it does, the node uses no other
    /// thread, because the order of events would depend on the system's scheduler: it accesses its
    /// files in ordinary tasks, and polls its credential files.
    fn is_virtual(&self) -> bool {
        false
    }

    /// The processor and the disk of a host of `convoke::testing`.
    #[doc(hidden)]
    fn virtual_host(&self) -> Option<Arc<dyn VirtualHost>> {
        None
    }
}

/// A single datagram, without ECN.
pub(crate) fn datagram(destination: SocketAddr, contents: &[u8]) -> Transmit<'_> {
    Transmit {
        destination,
        ecn: None,
        contents,
        segment_size: None,
        src_ip: None,
    }
}

/// The default [`Network`]: the operating system's UDP sockets, with segmentation offload where
/// available. Requests buffers of 4 MiB in each direction, which the system may reduce.
///
/// On Linux, a socket whose send buffer is half full withholds most packets for hosts that do not answer.
#[derive(Clone, Copy, Debug, Default)]
pub struct Udp;

impl Network for Udp {
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        self.bind_metered(address, Arc::default())
    }

    fn bind_metered(
        &self,
        address: SocketAddr,
        traffic: Arc<Traffic>,
    ) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let socket = UdpSocket::bind(address)?;
        let options = SockRef::from(&socket);
        // Best effort: a smaller buffer drops datagrams earlier, which gossip survives.
        let _ = options.set_recv_buffer_size(SOCKET_BUFFER_BYTES);
        let _ = options.set_send_buffer_size(SOCKET_BUFFER_BYTES);
        Ok(Arc::new(MeteredSocket {
            dead_hosts: DeadHosts::watch(&socket)?,
            inner: TokioRuntime.wrap_udp_socket(socket)?,
            traffic,
        }))
    }

    fn carries_tcp(&self) -> bool {
        true
    }
}
