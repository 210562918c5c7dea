//! UDP in memory: hosts with ports, a power switch and a wall clock.
//!
//! A datagram's fate is decided when it is sent. It then waits in the receiver's queue until its
//! arrival time, so datagrams with equal delays keep their order.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::io::{self, ErrorKind, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::{Duration, SystemTime};

use convoke_discovery::BoxFuture;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};
use tokio::time::Instant;

use super::hardware::Hardware;
use super::names::{Records, Resolver};
use super::narrow_link::NarrowLink;
use crate::host::runtime::timer::Timer;
use crate::host::runtime::virtual_host::VirtualHost;
use crate::net::faults::FaultHandle;
use crate::net::network::Network;
use crate::services::lock;

/// One-way latency without faults. It is the resolution of Tokio's timers, and it keeps an endless
/// exchange of packets from stopping the clock.
const LATENCY: Duration = Duration::from_millis(1);
/// The UDP payload of an Ethernet frame over IPv4. Larger datagrams are lost.
const DATAGRAM_BYTES_MAX: usize = 1472;
/// Datagrams on their way to one socket. Further ones are lost, as in a full receive buffer.
const QUEUED_MAX: usize = 16_384;
const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;

/// The network that all hosts of a cluster share.
pub(super) struct Switch {
    pub(super) faults: FaultHandle,
    pub(super) records: Arc<Records>,
    ports: Mutex<Ports>,
}

#[derive(Default)]
struct Ports {
    bound: HashMap<SocketAddr, Inbox>,
    powered_off: HashSet<IpAddr>,
    uplinks: HashMap<IpAddr, NarrowLink>,
    downlinks: HashMap<IpAddr, NarrowLink>,
    /// Orders datagrams with the same arrival time.
    sent: u64,
    /// Free ports are taken in turn, so that late datagrams do not reach a new socket.
    ephemeral_taken: usize,
}

struct Inbox {
    queue: BTreeMap<(Instant, u64), Arrival>,
    /// Whether the socket receives refusals, as a connected socket does.
    is_probe: bool,
    waker: Option<Waker>,
}

enum Arrival {
    Datagram(SocketAddr, Vec<u8>),
    /// ICMP port unreachable.
    Refusal,
}

impl Switch {
    pub(super) fn new(faults: FaultHandle) -> Arc<Self> {
        Arc::new(Self {
            faults,
            records: Arc::default(),
            ports: Mutex::default(),
        })
    }

    /// Gives every host its unlimited link back.
    pub(super) fn widen_links(&self) {
        let mut ports = lock(&self.ports);
        ports.uplinks.clear();
        ports.downlinks.clear();
    }

    fn send(&self, from: SocketAddr, to: SocketAddr, contents: &[u8]) {
        let mut ports = lock(&self.ports);
        let is_off = [from, to]
            .iter()
            .any(|end| ports.powered_off.contains(&end.ip()));
        if is_off || contents.len() > DATAGRAM_BYTES_MAX {
            return;
        }
        let cross = |from, to, at: Instant| {
            let delay = self.faults.transit(from, to)?;
            at.checked_add(delay.saturating_add(LATENCY))
        };
        let narrow = |link: Option<&mut NarrowLink>, at| {
            link.map_or(Some(at), |link| link.cross(at, contents.len()))
        };
        let sent = narrow(ports.uplinks.get_mut(&from.ip()), Instant::now());
        let crossed = sent.and_then(|at| cross(from, to, at));
        let Some(at) = crossed.and_then(|at| narrow(ports.downlinks.get_mut(&to.ip()), at)) else {
            return;
        };
        if ports.bound.contains_key(&to) {
            ports.deliver(to, at, Arrival::Datagram(from, contents.to_vec()));
        } else if ports.bound.get(&from).is_some_and(|inbox| inbox.is_probe)
            && let Some(at) = cross(to, from, at)
        {
            ports.deliver(from, at, Arrival::Refusal);
        }
    }
}

impl Ports {
    fn deliver(&mut self, to: SocketAddr, at: Instant, arrival: Arrival) {
        let inbox = self.bound.get_mut(&to);
        if let Some(inbox) = inbox.filter(|inbox| inbox.queue.len() < QUEUED_MAX) {
            self.sent += 1;
            inbox.queue.insert((at, self.sent), arrival);
            if let Some(waker) = inbox.waker.take() {
                waker.wake();
            }
        }
    }

    /// The address to bind for `wanted`, if it is free.
    fn free(&mut self, wanted: SocketAddr) -> Option<SocketAddr> {
        if wanted.port() != 0 {
            return (!self.bound.contains_key(&wanted)).then_some(wanted);
        }
        let ports = EPHEMERAL_PORTS
            .cycle()
            .skip(self.ephemeral_taken % EPHEMERAL_PORTS.len());
        ports.take(EPHEMERAL_PORTS.len()).find_map(|port| {
            self.ephemeral_taken += 1;
            self.free(SocketAddr::new(wanted.ip(), port))
        })
    }
}

/// One host's attachment to the network.
pub(super) struct HostNetwork {
    pub(super) ip: IpAddr,
    pub(super) hardware: Arc<Hardware>,
    pub(super) resolver: Resolver,
    switch: Arc<Switch>,
    /// The wall clock's reading at an instant.
    clock: Mutex<(SystemTime, Instant)>,
}

impl HostNetwork {
    pub(super) fn new(switch: Arc<Switch>, ip: IpAddr, wall: SystemTime) -> Arc<Self> {
        Arc::new(Self {
            ip,
            hardware: Arc::default(),
            resolver: Resolver::new(switch.records.clone()),
            switch,
            clock: Mutex::new((wall, Instant::now())),
        })
    }

    pub(super) fn limit_bandwidth(&self, bytes_per_second: NonZeroU32) {
        let ports = &mut *lock(&self.switch.ports);
        for links in [&mut ports.uplinks, &mut ports.downlinks] {
            links.insert(self.ip, NarrowLink::new(bytes_per_second));
        }
    }

    /// A host that is off sends nothing, not even a refusal, and receives nothing.
    pub(super) fn set_power(&self, is_on: bool) {
        let powered_off = &mut lock(&self.switch.ports).powered_off;
        match is_on {
            true => powered_off.remove(&self.ip),
            false => powered_off.insert(self.ip),
        };
    }

    pub(super) fn set_wall_clock(&self, wall: SystemTime) {
        *lock(&self.clock) = (wall, Instant::now());
    }

    fn open(&self, wanted: SocketAddr, is_probe: bool) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        if wanted.ip() != self.ip {
            let problem = format!("this virtual host has only the address {}", self.ip);
            return Err(io::Error::other(problem));
        }
        let mut ports = lock(&self.switch.ports);
        let local = ports.free(wanted).ok_or(ErrorKind::AddrInUse)?;
        let inbox = Inbox {
            queue: BTreeMap::new(),
            is_probe,
            waker: None,
        };
        ports.bound.insert(local, inbox);
        Ok(Arc::new(Socket {
            local,
            switch: self.switch.clone(),
            next_arrival: Mutex::new(Timer::new(Instant::now())),
        }))
    }
}

impl Network for HostNetwork {
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        self.open(address, false)
    }

    fn bind_probe(&self, ip: IpAddr) -> io::Result<Option<Arc<dyn AsyncUdpSocket>>> {
        self.open(SocketAddr::new(ip, 0), true).map(Some)
    }

    fn lookup<'a>(&'a self, domain: &'a str) -> BoxFuture<'a, io::Result<Vec<IpAddr>>> {
        Box::pin(self.resolver.lookup(domain))
    }

    fn wall_clock(&self) -> SystemTime {
        let (wall, at) = *lock(&self.clock);
        wall + at.elapsed()
    }

    fn is_virtual(&self) -> bool {
        true
    }

    fn virtual_host(&self) -> Option<Arc<dyn VirtualHost>> {
        Some(self.hardware.clone())
    }
}

impl fmt::Debug for HostNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "HostNetwork({})", self.ip)
    }
}

/// Holds its port until it is dropped.
struct Socket {
    local: SocketAddr,
    switch: Arc<Switch>,
    next_arrival: Mutex<Timer>,
}

impl Socket {
    fn poll_arrival(&self, context: &mut Context<'_>) -> Poll<Arrival> {
        let mut ports = lock(&self.switch.ports);
        let inbox = ports.bound.get_mut(&self.local);
        let inbox = inbox.expect("a socket's inbox lasts until the socket is dropped");
        inbox.waker = Some(context.waker().clone());
        let Some(first) = inbox.queue.first_entry() else {
            return Poll::Pending;
        };
        let (at, _) = *first.key();
        if at > Instant::now() {
            let mut timer = lock(&self.next_arrival);
            if !timer.awaits(at) {
                timer.change(at);
            }
            ready!(Pin::new(&mut *timer).poll(context));
        }
        Poll::Ready(first.remove())
    }
}

impl AsyncUdpSocket for Socket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Box::pin(AlwaysWritable)
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.switch
            .send(self.local, transmit.destination, transmit.contents);
        Ok(())
    }

    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let Arrival::Datagram(addr, contents) = ready!(self.poll_arrival(context)) else {
            return Poll::Ready(Err(ErrorKind::ConnectionRefused.into()));
        };
        let len = contents.len().min(buffers[0].len());
        buffers[0][..len].copy_from_slice(&contents[..len]);
        meta[0] = RecvMeta {
            addr,
            len,
            stride: len,
            ecn: None,
            dst_ip: None,
        };
        Poll::Ready(Ok(1))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }

    fn may_fragment(&self) -> bool {
        false
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        lock(&self.switch.ports).bound.remove(&self.local);
    }
}

impl fmt::Debug for Socket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Socket({})", self.local)
    }
}

#[derive(Debug)]
struct AlwaysWritable;

impl UdpPoller for AlwaysWritable {
    fn poll_writable(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use tokio::time::timeout;

    use super::*;
    use crate::net::reachability::port_check::{PortState, check};
    use crate::net::reachability::socket::ProbeSocket;

    fn hosts() -> [Arc<HostNetwork>; 2] {
        let switch = Switch::new(FaultHandle::new(1));
        [1, 2].map(|n| HostNetwork::new(switch.clone(), [127, 0, 0, n].into(), SystemTime::now()))
    }

    #[tokio::test(start_paused = true)]
    async fn datagrams_arrive_after_their_delay_and_otherwise_in_order() {
        let [a, b] = hosts();
        let to = SocketAddr::new(b.ip, 9);
        let receiver = ProbeSocket::Custom(b.bind(to).unwrap(), to);
        let sender = ProbeSocket::connect(&*a, a.ip, to).await.unwrap();
        let began = Instant::now();
        for (byte, delay_ms) in [(0, 30), (1, 0), (2, 0), (3, 10)] {
            a.switch.faults.set_delay(Duration::from_millis(delay_ms));
            sender.send(&[byte]).await.unwrap();
        }
        sender.send(&[4; DATAGRAM_BYTES_MAX + 1]).await.unwrap();
        let (mut byte, mut arrivals) = ([0], Vec::new());
        while timeout(100 * LATENCY, receiver.recv(&mut byte))
            .await
            .is_ok()
        {
            arrivals.push((byte[0], began.elapsed().as_millis()));
        }
        assert_eq!(arrivals, [(1, 1), (2, 1), (3, 11), (0, 31)]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_running_host_that_is_heard_refuses_at_a_closed_port() {
        let [a, b] = hosts();
        let to = SocketAddr::new(b.ip, 9);
        let is_silent = async || matches!(check(&*a, a.ip, to).await, PortState::Silent);
        let held = b.bind(to).unwrap();
        assert_eq!(b.bind(to).unwrap_err().kind(), ErrorKind::AddrInUse);
        assert!(is_silent().await);
        drop(held);
        let state = check(&*a, a.ip, to).await;
        assert_matches!(state, PortState::Refused { proven: true });
        b.set_power(false);
        assert!(is_silent().await);
        b.set_power(true);
        a.switch.faults.cut_one_way(to, SocketAddr::new(a.ip, 0));
        assert!(is_silent().await);
    }
}
