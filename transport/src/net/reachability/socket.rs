//! The socket of one port check or reset probe.

use std::future::poll_fn;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use quinn::AsyncUdpSocket;
use quinn::udp::RecvMeta;
use tokio::net::UdpSocket;

use crate::net::network::{Network, datagram};

/// A new socket that exchanges datagrams with one peer. A closed port at that peer is reported as
/// [`io::ErrorKind::ConnectionRefused`].
#[derive(Debug)]
pub(crate) enum ProbeSocket {
    /// A connected socket of the operating system.
    System(UdpSocket),
    /// A socket from [`Network::bind_probe`], and the peer's address.
    Custom(Arc<dyn AsyncUdpSocket>, SocketAddr),
}

impl ProbeSocket {
    pub(crate) async fn connect(
        network: &dyn Network,
        local: IpAddr,
        to: SocketAddr,
    ) -> io::Result<Self> {
        let source = source(local, to);
        if let Some(socket) = network.bind_probe(source)? {
            return Ok(Self::Custom(socket, to));
        }
        let socket = UdpSocket::bind((source, 0)).await?;
        socket.connect(to).await?;
        Ok(Self::System(socket))
    }

    pub(crate) async fn send(&self, packet: &[u8]) -> io::Result<()> {
        match self {
            Self::System(socket) => socket.send(packet).await.map(drop),
            Self::Custom(socket, to) => socket.try_send(&datagram(*to, packet)),
        }
    }

    /// Waits for a datagram, and returns its length. Cancel safe.
    pub(crate) async fn recv(&self, packet: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::System(socket) => socket.recv(packet).await,
            Self::Custom(socket, _) => {
                let (mut buffers, mut meta) = ([IoSliceMut::new(packet)], [RecvMeta::default()]);
                poll_fn(|context| socket.poll_recv(context, &mut buffers, &mut meta)).await?;
                Ok(meta[0].len)
            }
        }
    }
}

/// The source address for `to`: the gossip address if it is in the same family, or else the
/// wildcard.
pub(crate) fn source(local: IpAddr, to: SocketAddr) -> IpAddr {
    match (local, to) {
        (IpAddr::V4(_), SocketAddr::V4(_)) | (IpAddr::V6(_), SocketAddr::V6(_)) => local,
        (_, SocketAddr::V4(_)) => Ipv4Addr::UNSPECIFIED.into(),
        (_, SocketAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
    }
}
