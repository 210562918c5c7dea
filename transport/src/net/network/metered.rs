//! A [`Network`] that counts the UDP payload of its sockets, and the packets that they withhold.

use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use convoke_discovery::BoxFuture;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};

use super::Network;
use super::dead_hosts::DeadHosts;

/// The totals of all sockets of a node. Other crates cannot name this type.
#[derive(Debug, Default)]
pub struct Traffic {
    sent: AtomicU64,
    received: AtomicU64,
    withheld: AtomicU64,
}

impl Traffic {
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Relaxed)
    }

    pub(crate) fn received(&self) -> u64 {
        self.received.load(Relaxed)
    }

    pub(crate) fn withheld(&self) -> u64 {
        self.withheld.load(Relaxed)
    }
}

/// Wraps a network.
#[derive(Debug)]
pub(crate) struct Metered {
    pub(crate) inner: Arc<dyn Network>,
    pub(crate) traffic: Arc<Traffic>,
}

impl Network for Metered {
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        self.inner.bind_metered(address, self.traffic.clone())
    }

    fn carries_port_check(&self, from: SocketAddr, to: SocketAddr) -> bool {
        self.inner.carries_port_check(from, to)
    }

    fn carries_tcp(&self) -> bool {
        self.inner.carries_tcp()
    }

    fn bind_probe(&self, ip: IpAddr) -> io::Result<Option<Arc<dyn AsyncUdpSocket>>> {
        self.inner.bind_probe(ip)
    }

    fn lookup<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        self.inner.lookup(domain)
    }

    fn wall_clock(&self) -> SystemTime {
        self.inner.wall_clock()
    }

    fn is_virtual(&self) -> bool {
        self.inner.is_virtual()
    }
}

/// Wraps a socket.
#[derive(Debug)]
pub(super) struct MeteredSocket {
    pub(super) inner: Arc<dyn AsyncUdpSocket>,
    pub(super) traffic: Arc<Traffic>,
    /// `None` unless `inner` is a socket of Linux.
    pub(super) dead_hosts: Option<DeadHosts>,
}

impl AsyncUdpSocket for MeteredSocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        self.inner.clone().create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let to = transmit.destination.ip();
        if self
            .dead_hosts
            .as_ref()
            .is_some_and(|hosts| hosts.withholds(to))
        {
            self.traffic.withheld.fetch_add(1, Relaxed);
            // After `WouldBlock`, quinn would offer the same packet again.
            return Ok(());
        }
        self.inner.try_send(transmit)?;
        if let Some(hosts) = &self.dead_hosts {
            hosts.on_sent(to);
        }
        let bytes = transmit.contents.len() as u64;
        self.traffic.sent.fetch_add(bytes, Relaxed);
        Ok(())
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let count = ready!(self.inner.poll_recv(cx, bufs, meta))?;
        if let Some(hosts) = &self.dead_hosts {
            for packet in &meta[..count] {
                hosts.on_received(packet.addr.ip());
            }
        }
        let bytes = meta[..count].iter().map(|meta| meta.len as u64).sum();
        self.traffic.received.fetch_add(bytes, Relaxed);
        Poll::Ready(Ok(count))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.inner.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.inner.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}
