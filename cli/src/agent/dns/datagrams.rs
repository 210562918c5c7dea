//! A UDP socket that replies from the address that was asked.
//!
//! On a wildcard address, the kernel would pick a reply's source by the route to the client, and
//! resolvers drop a reply from another address. So each reply carries the packet information of its
//! query (`IP_PKTINFO`, RFC 3542 §6).

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd as _;

use nix::libc::{in_pktinfo, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, sendmsg, setsockopt,
    sockopt,
};
use tokio::io::Interest;
use tokio::net::UdpSocket;

pub(super) struct Socket(UdpSocket);

/// The two ends of a query.
pub(super) struct Path {
    client: Option<SockaddrStorage>,
    /// `None` if the kernel is to choose, as on a socket that is bound to one address.
    source: Option<Source>,
}

enum Source {
    V4(in_pktinfo),
    /// Also for an IPv4 client of `::`, with a mapped address.
    V6(in6_pktinfo),
}

impl Socket {
    pub(super) async fn bind(address: SocketAddr) -> io::Result<Self> {
        let socket = UdpSocket::bind(address).await?;
        match address.ip() {
            ip if !ip.is_unspecified() => {}
            IpAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
            IpAddr::V6(_) => setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?,
        }
        Ok(Self(socket))
    }

    /// Waits for a datagram, and returns its length. Cancel safe.
    pub(super) async fn receive(&self, buffer: &mut [u8]) -> io::Result<(usize, Path)> {
        let mut control = nix::cmsg_space!(in6_pktinfo);
        let receive = || {
            let (socket, flags) = (self.0.as_raw_fd(), MsgFlags::empty());
            let mut buffers = [IoSliceMut::new(buffer)];
            let message =
                recvmsg::<SockaddrStorage>(socket, &mut buffers, Some(&mut control), flags)?;
            let path = Path {
                client: message.address,
                source: message.cmsgs()?.find_map(|it| Source::of_reply(&it)),
            };
            Ok((message.bytes, path))
        };
        self.0.async_io(Interest::READABLE, receive).await
    }

    /// Sends a datagram back along the path of a query. Cancel safe.
    pub(super) async fn reply(&self, response: &[u8], path: &Path) -> io::Result<()> {
        let send = || {
            let control = path.source.as_ref().map(|source| match source {
                Source::V4(source) => ControlMessage::Ipv4PacketInfo(source),
                Source::V6(source) => ControlMessage::Ipv6PacketInfo(source),
            });
            let (socket, buffers) = (self.0.as_raw_fd(), [IoSlice::new(response)]);
            sendmsg(
                socket,
                &buffers,
                control.as_slice(),
                MsgFlags::empty(),
                path.client.as_ref(),
            )?;
            Ok(())
        };
        self.0.async_io(Interest::WRITABLE, send).await
    }
}

impl Source {
    /// The query's destination. The interface is left to the routing table, because the way back may
    /// differ. Only a link-local address needs it.
    fn of_reply(query: &ControlMessageOwned) -> Option<Self> {
        match *query {
            ControlMessageOwned::Ipv4PacketInfo(mut source) => {
                // macOS fills in only the address from the packet's header.
                if source.ipi_spec_dst.s_addr == 0 {
                    source.ipi_spec_dst = source.ipi_addr;
                }
                source.ipi_ifindex = 0;
                Some(Self::V4(source))
            }
            ControlMessageOwned::Ipv6PacketInfo(mut source) => {
                let ip = Ipv6Addr::from(source.ipi6_addr.s6_addr);
                if !ip.is_unicast_link_local() {
                    source.ipi6_ifindex = 0;
                }
                (!ip.is_multicast()).then_some(Self::V6(source))
            }
            _ => None,
        }
    }
}
