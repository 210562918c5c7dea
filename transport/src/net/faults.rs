//! Packet loss, delay and partitions for tests and demonstrations.
//!
//! Set [`Options::network`](crate::Options::network) of several nodes to clones of one
//! [`FaultyNetwork`], and change the faults at run time through its [`FaultHandle`]. The nodes use
//! real UDP sockets; faults apply on the sending side. Such nodes use no TCP crash hints,
//! unless [`FaultyNetwork::with_crash_hints`] allows them.
//!
//! The `testing` feature adds clusters that have the same faults in memory and in virtual time.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::future::poll_fn;
use std::io::{self, IoSliceMut};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use arc_swap::ArcSwap;
use quinn::udp::{RecvMeta, Transmit};
use quinn::{AsyncUdpSocket, UdpPoller};

use crate::net::network::{Network, Udp, datagram};

/// A [`Network`] that drops and delays datagrams as its [`FaultHandle`] directs. Clones share their faults.
#[derive(Clone, Debug)]
pub struct FaultyNetwork {
    handle: FaultHandle,
    carries_tcp: bool,
}

/// Controls the faults of a [`FaultyNetwork`]. Changes take effect immediately.
///
/// An address with port 0 stands for every socket at its IP address.
#[derive(Clone, Debug)]
pub struct FaultHandle(Arc<Faults>);

#[derive(Debug)]
struct Faults {
    plan: ArcSwap<Plan>,
    draws: AtomicU64,
    dropped: AtomicU64,
}

#[derive(Clone, Debug, Default)]
struct Plan {
    loss: f64,
    sides: HashMap<SocketAddr, usize>,
    silent: HashSet<SocketAddr>,
    /// Senders and receivers of one-way cuts.
    blocked: HashSet<(SocketAddr, SocketAddr)>,
    delay: Duration,
    /// Further delays, by sender or receiver.
    slow: HashMap<SocketAddr, Duration>,
}

impl FaultyNetwork {
    /// Creates a network without faults, and its handle. `seed` seeds the random packet loss.
    pub fn new(seed: u64) -> (Self, FaultHandle) {
        let handle = FaultHandle::new(seed);
        (
            Self {
                handle: handle.clone(),
                carries_tcp: false,
            },
            handle,
        )
    }

    /// Lets the nodes use TCP crash hints. No fault applies to TCP, so a node that is aborted behind
    /// a partition gives a hint too.
    #[must_use]
    pub fn with_crash_hints(mut self) -> Self {
        self.carries_tcp = true;
        self
    }
}

impl FaultHandle {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Arc::new(Faults {
            plan: ArcSwap::default(),
            draws: AtomicU64::new(seed),
            dropped: AtomicU64::new(0),
        }))
    }

    /// Sets the probability that a datagram is dropped, clamped to the range 0 to 1. Default 0.
    pub fn set_loss(&self, share: f64) {
        self.change(|plan| plan.loss = share.clamp(0.0, 1.0));
    }

    /// Delays every datagram, which adds twice this time to a round trip. Default zero.
    #[doc(alias = "latency")]
    pub fn set_delay(&self, delay: Duration) {
        self.change(|plan| plan.delay = delay);
    }

    /// Delays the datagrams from and to this address, in addition to [`FaultHandle::set_delay`].
    /// Replaces the address's earlier delay.
    pub fn set_delay_at(&self, address: SocketAddr, delay: Duration) {
        self.change(|plan| {
            plan.slow.insert(address, delay);
        });
    }

    /// Partitions the network: drops all datagrams between sockets in different groups. A socket
    /// that is in no group is unaffected. Replaces any earlier partition.
    ///
    /// Gossip and RPC use separate sockets, so list both addresses of each node to cut all its
    /// traffic.
    #[doc(alias = "partition")]
    pub fn cut(&self, groups: &[Vec<SocketAddr>]) {
        let sides = groups.iter().enumerate();
        let sides =
            sides.flat_map(|(side, group)| group.iter().map(move |address| (*address, side)));
        let sides: HashMap<_, _> = sides.collect();
        self.change(|plan| plan.sides = sides.clone());
    }

    /// Drops all datagrams from one address to another, but not those in the other direction. Adds to
    /// earlier cuts.
    pub fn cut_one_way(&self, from: SocketAddr, to: SocketAddr) {
        self.change(|plan| {
            plan.blocked.insert((from, to));
        });
    }

    /// Drops all datagrams from and to the socket with this address.
    #[doc(alias = "isolate")]
    pub fn silence(&self, address: SocketAddr) {
        self.change(|plan| {
            plan.silent.insert(address);
        });
    }

    /// Reverses [`FaultHandle::silence`] for this address.
    pub fn unsilence(&self, address: SocketAddr) {
        self.change(|plan| {
            plan.silent.remove(&address);
        });
    }

    /// Removes all faults: packet loss, delays, cuts and silenced addresses.
    pub fn heal(&self) {
        self.0.plan.store(Arc::default());
    }

    /// The number of datagrams dropped since the network was created.
    pub fn dropped(&self) -> u64 {
        self.0.dropped.load(Ordering::Relaxed)
    }

    /// The delay of one datagram, or `None` if it is dropped.
    pub(crate) fn transit(&self, from: SocketAddr, to: SocketAddr) -> Option<Duration> {
        (!self.0.drops(from, to)).then(|| self.0.plan.load().delay(from, to))
    }

    fn change(&self, change: impl Fn(&mut Plan)) {
        self.0.plan.rcu(|plan| {
            let mut plan = Plan::clone(plan);
            change(&mut plan);
            plan
        });
    }
}

impl Faults {
    fn drops(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let plan = self.plan.load();
        let dropped = plan.separates(from, to) || plan.loss > 0.0 && self.draw() < plan.loss;
        self.dropped
            .fetch_add(u64::from(dropped), Ordering::Relaxed);
        dropped
    }

    /// The next pseudorandom number in 0..1 (SplitMix64).
    fn draw(&self) -> f64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let mut z = self
            .draws
            .fetch_add(STEP, Ordering::Relaxed)
            .wrapping_add(STEP);
        z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ z >> 31) >> 11) as f64 / (1u64 << 53) as f64
    }
}

impl Plan {
    fn separates(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let side = |socket| forms(socket).find_map(|form| self.sides.get(&form));
        let is_blocked = |from| forms(to).any(|to| self.blocked.contains(&(from, to)));
        matches!((side(from), side(to)), (Some(a), Some(b)) if a != b)
            || forms(from)
                .chain(forms(to))
                .any(|end| self.silent.contains(&end))
            || forms(from).any(is_blocked)
    }

    fn delay(&self, from: SocketAddr, to: SocketAddr) -> Duration {
        let ends = forms(from).chain(forms(to));
        ends.filter_map(|end| self.slow.get(&end))
            .fold(self.delay, |sum, delay| sum.saturating_add(*delay))
    }
}

/// The addresses by which a plan can name this socket.
fn forms(socket: SocketAddr) -> impl Iterator<Item = SocketAddr> {
    [socket, SocketAddr::new(socket.ip(), 0)].into_iter()
}

impl Network for FaultyNetwork {
    fn bind(&self, address: SocketAddr) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        let inner = Udp.bind(address)?;
        let local = inner.local_addr()?;
        Ok(Arc::new(FaultySocket {
            inner,
            local,
            faults: self.handle.clone(),
        }))
    }

    fn carries_port_check(&self, from: SocketAddr, to: SocketAddr) -> bool {
        let faults = &self.handle.0;
        !faults.drops(from, to) && !faults.drops(to, from)
    }

    fn carries_tcp(&self) -> bool {
        self.carries_tcp
    }
}

/// A socket without segmentation offload, so that each datagram is dropped independently.
struct FaultySocket {
    inner: Arc<dyn AsyncUdpSocket>,
    local: SocketAddr,
    faults: FaultHandle,
}

impl AsyncUdpSocket for FaultySocket {
    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        self.inner.clone().create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        let to = transmit.destination;
        match self.faults.transit(self.local, to) {
            None => Ok(()),
            Some(Duration::ZERO) => self.inner.try_send(transmit),
            Some(delay) => {
                // A weak reference, so that a delayed datagram does not keep the port bound.
                let (socket, contents) = (Arc::downgrade(&self.inner), transmit.contents.to_vec());
                tokio::spawn(async move {
                    tokio::time::sleep(delay).await;
                    let Some(socket) = socket.upgrade() else {
                        return;
                    };
                    let mut poller = socket.clone().create_io_poller();
                    // A failed send is a lost datagram.
                    let _ = poll_fn(|context| poller.as_mut().poll_writable(context)).await;
                    let _ = socket.try_send(&datagram(to, &contents));
                });
                Ok(())
            }
        }
    }

    fn poll_recv(
        &self,
        cx: &mut Context<'_>,
        bufs: &mut [IoSliceMut<'_>],
        meta: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        self.inner.poll_recv(cx, bufs, meta)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.local)
    }

    fn max_receive_segments(&self) -> usize {
        self.inner.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.inner.may_fragment()
    }
}

impl fmt::Debug for FaultySocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FaultySocket({})", self.local)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, 1], port))
    }

    fn network() -> (FaultHandle, impl Fn(u16, u16) -> bool) {
        let (_, handle) = FaultyNetwork::new(7);
        let faults = handle.0.clone();
        (handle, move |from, to| {
            faults.drops(address(from), address(to))
        })
    }

    #[test]
    fn loss_drops_its_fraction_of_datagrams() {
        let (handle, drops) = network();
        assert!((0..1000).all(|_| !drops(1, 2)));
        handle.set_loss(0.1);
        let hit = (0..100_000).filter(|_| drops(1, 2)).count();
        assert!((9_500..10_500).contains(&hit), "{hit}");
        assert_eq!(handle.dropped(), hit as u64);
        handle.set_loss(1.0);
        assert!((0..1000).all(|_| drops(1, 2)));
    }

    #[test]
    fn a_partition_separates_only_its_groups() {
        let (handle, drops) = network();
        handle.cut(&[vec![address(1), address(2)], vec![address(3)]]);
        assert!(drops(1, 3) && drops(3, 2));
        assert!(!drops(1, 2) && !drops(1, 9) && !drops(9, 3));
        handle.heal();
        assert!(!drops(1, 3));
    }

    #[test]
    fn a_silenced_socket_neither_sends_nor_receives() {
        let (handle, drops) = network();
        handle.silence(address(1));
        assert!(drops(1, 2) && drops(2, 1) && !drops(2, 3));
        handle.unsilence(address(1));
        assert!(!drops(1, 2));
    }

    #[test]
    fn a_one_way_cut_leaves_the_other_direction() {
        let (handle, drops) = network();
        handle.cut_one_way(address(1), address(2));
        assert!(drops(1, 2) && !drops(2, 1) && !drops(1, 3));
    }

    #[test]
    fn port_zero_stands_for_every_socket_of_a_host() {
        let (handle, _) = network();
        let (host, other) = (address(0), SocketAddr::from(([127, 0, 0, 2], 7)));
        let faults: [&dyn Fn(); 3] = [
            &|| handle.silence(host),
            &|| handle.cut(&[vec![host], vec![other]]),
            &|| handle.cut_one_way(host, other),
        ];
        for fault in faults {
            fault();
            assert_eq!(handle.transit(address(5), other), None);
            handle.heal();
        }
        handle.set_delay(Duration::from_millis(1));
        handle.set_delay_at(host, Duration::from_millis(20));
        let delays = [(address(5), other), (other, address(6)), (other, other)];
        let delays = delays.map(|(from, to)| handle.transit(from, to).unwrap().as_millis());
        assert_eq!(delays, [21, 21, 1]);
    }

    #[tokio::test]
    async fn a_delayed_datagram_arrives_late_on_a_real_socket() {
        let (network, handle) = FaultyNetwork::new(7);
        let sender = network.bind(address(0)).unwrap();
        let receiver = tokio::net::UdpSocket::bind(address(0)).await.unwrap();
        let (delay, began) = (Duration::from_millis(50), tokio::time::Instant::now());
        handle.set_delay(delay);
        let to = receiver.local_addr().unwrap();
        sender.try_send(&datagram(to, b"late")).unwrap();
        let mut packet = [0; 4];
        let received = tokio::time::timeout(Duration::from_secs(180), receiver.recv(&mut packet));
        assert_eq!((received.await.unwrap().unwrap(), &packet), (4, b"late"));
        assert!(began.elapsed() >= delay);
    }
}
