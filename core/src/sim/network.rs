//! The network model: delay, loss, duplication, bandwidth and partitions.
//!
//! Links are directional. A datagram needs only its own direction. A stream needs both, for its
//! handshake and acknowledgements, and packet loss only delays it.

use std::collections::BTreeSet;
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::report::Net;
use super::zones::Zones;
use crate::model::time::Instant;

/// The simulated network: delay, loss, duplication, bandwidth and partitions.
///
/// Hosts are identified by their node's index, and links are directional. A datagram needs only its
/// own direction. A stream needs both, and packet loss delays it. By default the network has no
/// faults and unlimited bandwidth.
#[derive(Clone, Debug)]
pub struct Network {
    /// The latency model. Default [`Delay::Uniform`] from 0.1 ms to 0.5 ms.
    pub delay: Delay,
    /// The probability that a packet is lost on any link, from 0 to 1.
    pub loss: f64,
    /// Additional loss at single hosts: the host, the loss probability for its outgoing packets,
    /// and that for its incoming packets.
    pub host_loss: Vec<(usize, f64, f64)>,
    /// Whether an on-path attacker answers every port check with a forged ICMP port unreachable.
    pub refusals_forged: bool,
    /// Whether a failed link answers port checks with port unreachable, like a firewall that
    /// rejects.
    pub cuts_reject: bool,
    /// Whether ICMP is dropped, so that no port check is refused.
    pub icmp_blocked: bool,
    /// Whether failed links still pass host checks, like a firewall that drops only UDP.
    pub cuts_pass_tcp: bool,
    /// Whether TCP is dropped, so that there are no crash hints or host checks.
    pub tcp_blocked: bool,
    /// The probability that a datagram is duplicated, from 0 to 1.
    pub repeated: f64,
    /// The probability that a packet is delayed by an extra 1 to 20 ms and so reordered, from 0 to
    /// 1.
    pub held_up: f64,
    /// Each host's bandwidth in each direction, in bytes per second. `None` is unlimited.
    pub bandwidth: Option<u64>,
    /// Overrides of [`Network::bandwidth`]: the host, and its bytes per second.
    pub host_bandwidth: Vec<(usize, u64)>,
    /// The queue size of a link with limited bandwidth, in bytes. Further packets are dropped.
    /// Default 1 MiB.
    pub backlog_bytes_max: u64,
    pub(super) zones: Zones,
    seed: u64,
    cut: BTreeSet<(usize, usize)>,
    datagrams_cut: BTreeSet<(usize, usize)>,
    unplugged: BTreeSet<usize>,
    /// Each host's group. Links between groups are down.
    groups: Vec<u32>,
    /// Whether only packets from the other groups to group 0 are dropped.
    one_way: bool,
}

/// A model of the one-way delay between hosts.
#[derive(Clone, Debug, PartialEq)]
pub enum Delay {
    /// Each link has a fixed delay between these bounds. Every packet adds up to 20% of jitter.
    Uniform(Duration, Duration),
    /// Each packet's delay is drawn from a distribution, given as pairs of a quantile and its
    /// delay. The quantiles must ascend from 0 to 1.
    Drawn(&'static [(f64, Duration)]),
    /// Hosts are assigned to regions round-robin. The first value is the matrix of delays between
    /// regions, in milliseconds. Each packet adds up to 20% of jitter, and a local delay that is
    /// drawn from the second value as for [`Delay::Drawn`].
    Regions(&'static [&'static [u64]], &'static [(f64, Duration)]),
}

const fn us(micros: u64) -> Duration {
    Duration::from_micros(micros)
}

/// A data center, with a median delay of 0.25 ms.
const LAN: &[(f64, Duration)] = &[
    (0.0, us(100)),
    (0.5, us(250)),
    (0.9, us(400)),
    (0.99, us(800)),
    (0.999, us(2000)),
    (1.0, us(5000)),
];
/// A data center with a heavy tail of delays.
const TAIL: &[(f64, Duration)] = &[
    (0.0, us(100)),
    (0.5, us(250)),
    (0.9, us(500)),
    (0.98, us(2000)),
    (0.99, us(10_000)),
    (0.999, us(100_000)),
    (1.0, us(200_000)),
];
/// One-way delays between four regions, in milliseconds.
const REGIONS: &[&[u64]] = &[
    &[0, 35, 45, 110],
    &[35, 0, 70, 90],
    &[45, 70, 0, 120],
    &[110, 90, 120, 0],
];

/// The bounds of the extra delay for [`Network::held_up`].
const HELD_UP: (Duration, Duration) = (us(1000), us(20_000));

impl Network {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            delay: Delay::Uniform(us(100), us(500)),
            loss: 0.0,
            host_loss: Vec::new(),
            refusals_forged: false,
            cuts_reject: false,
            icmp_blocked: false,
            cuts_pass_tcp: false,
            tcp_blocked: false,
            repeated: 0.0,
            held_up: 0.0,
            bandwidth: None,
            host_bandwidth: Vec::new(),
            backlog_bytes_max: 1 << 20,
            zones: Zones::default(),
            seed,
            cut: BTreeSet::new(),
            datagrams_cut: BTreeSet::new(),
            unplugged: BTreeSet::new(),
            groups: Vec::new(),
            one_way: false,
        }
    }

    /// Sets the `delay` field to a standard latency model.
    pub fn travel(&mut self, net: Net) {
        self.delay = match net {
            Net::Lan => Delay::Drawn(LAN),
            Net::Wan => Delay::Regions(REGIONS, LAN),
            Net::Tail => Delay::Drawn(TAIL),
        };
    }

    /// Drops all packets from `from` to `to`.
    pub fn cut_one_way(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// Drops all packets between two hosts, in both directions.
    pub fn cut_pair(&mut self, a: usize, b: usize) {
        self.cut.extend([(a, b), (b, a)]);
    }

    /// Undoes [`Network::cut_pair`] and [`Network::cut_one_way`] for two hosts.
    pub fn mend_pair(&mut self, a: usize, b: usize) {
        self.cut.remove(&(a, b));
        self.cut.remove(&(b, a));
    }

    /// Partitions the network into groups, replacing any earlier groups. A host that is in no group
    /// reaches all of them.
    #[doc(alias = "partition")]
    pub fn cut_into(&mut self, groups: &[Vec<usize>]) {
        self.set_groups(groups, false);
    }

    /// Drops all packets from the other groups to the first group, replacing any earlier groups.
    pub fn cut_into_one_way(&mut self, groups: &[Vec<usize>]) {
        self.set_groups(groups, true);
    }

    fn set_groups(&mut self, groups: &[Vec<usize>], one_way: bool) {
        let size = groups.iter().flatten().max().map_or(0, |most| most + 1);
        self.groups = vec![u32::MAX; size];
        for (number, group) in (0..).zip(groups) {
            for &host in group {
                self.groups[host] = number;
            }
        }
        self.one_way = one_way;
    }

    /// Drops datagrams between two hosts in both directions. Streams still pass.
    pub fn cut_datagrams(&mut self, a: usize, b: usize) {
        self.datagrams_cut.extend([(a, b), (b, a)]);
    }

    /// Takes a host's link down until [`Network::mend`], as when its switch restarts.
    ///
    /// Unlike a cut, this does not lose all of the host's datagrams. Its kernel holds them for up to
    /// 3 s, as Linux does, and sends them late if the link returns.
    pub fn unplug(&mut self, host: usize) {
        self.unplugged.insert(host);
    }

    /// Repairs all partitions and failed links. Loss, delay and bandwidth do not change.
    #[doc(alias = "heal")]
    pub fn mend(&mut self) {
        self.cut.clear();
        self.datagrams_cut.clear();
        self.unplugged.clear();
        self.groups.clear();
    }

    /// Whether a partition or a failed link drops all packets from `from` to `to`.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        let group = |host: usize| self.groups.get(host).copied().unwrap_or(u32::MAX);
        let (ours, theirs) = (group(from), group(to));
        let apart = ours != theirs && ours != u32::MAX && theirs != u32::MAX;
        let by_group = apart && (!self.one_way || theirs == 0);
        by_group
            || !self.is_wired(from, to)
            || (!self.cut.is_empty() && self.cut.contains(&(from, to)))
    }

    pub(super) fn is_unplugged(&self, host: usize) -> bool {
        self.unplugged.contains(&host)
    }

    /// Whether the links between two hosts are up. Only then can a cut be a firewall's, which may
    /// reject packets or pass TCP.
    pub(super) fn is_wired(&self, a: usize, b: usize) -> bool {
        a == b || !(self.is_unplugged(a) || self.is_unplugged(b))
    }

    /// Whether datagrams and streams pass between two hosts in both directions, apart from random
    /// loss.
    pub fn is_whole(&self, a: usize, b: usize) -> bool {
        let datagrams_cut = |link| self.datagrams_cut.contains(&link);
        self.is_open(a, b) && !datagrams_cut((a, b)) && !datagrams_cut((b, a))
    }

    /// Whether both directions between two hosts work, as a stream requires.
    pub(super) fn is_open(&self, a: usize, b: usize) -> bool {
        !self.is_cut(a, b) && !self.is_cut(b, a)
    }

    /// Whether a datagram is dropped, by a failed link or by random loss.
    pub(super) fn drops(&self, from: usize, to: usize, rng: &mut fastrand::Rng) -> bool {
        let only_streams =
            !self.datagrams_cut.is_empty() && self.datagrams_cut.contains(&(from, to));
        self.is_cut(from, to) || only_streams || self.loses(from, to, rng)
    }

    /// Whether a packet is dropped by random loss.
    pub(super) fn loses(&self, from: usize, to: usize, rng: &mut fastrand::Rng) -> bool {
        let of_hosts = self.host_loss.iter().map(|&(host, sent, received)| {
            let sent = if host == from { sent } else { 0.0 };
            let received = if host == to { received } else { 0.0 };
            (1.0 - sent) * (1.0 - received)
        });
        let kept = of_hosts.fold(1.0 - self.loss, |kept, share| kept * share);
        kept < 1.0 && rng.f64() >= kept
    }

    /// Draws the one-way delay of a datagram, or `None` if it is dropped.
    pub(super) fn carry(
        &self,
        from: usize,
        to: usize,
        rng: &mut fastrand::Rng,
    ) -> Option<Duration> {
        (!self.drops(from, to, rng)).then(|| self.delay(from, to, rng))
    }

    /// When `bytes` that are queued at `at` have passed one direction of a host's link. Returns `None`
    /// if the queue is full.
    pub(super) fn pass(
        &self,
        host: usize,
        pipe: &mut Pipe,
        at: Instant,
        bytes: u64,
    ) -> Option<Instant> {
        let Some(bandwidth) = self.bandwidth_of(host) else {
            return Some(at);
        };
        pipe.pass(at.as_micros(), bytes, bandwidth, self.backlog_bytes_max)
            .map(Instant::from_micros)
    }

    /// A host's bandwidth in each direction, in bytes per second.
    fn bandwidth_of(&self, host: usize) -> Option<u64> {
        let mut own = self.host_bandwidth.iter();
        let own = own.find(|(narrow, _)| *narrow == host);
        own.map(|(_, bandwidth)| *bandwidth).or(self.bandwidth)
    }

    /// Draws the one-way delay of a packet.
    pub(super) fn delay(&self, from: usize, to: usize, rng: &mut fastrand::Rng) -> Duration {
        let usual = match &self.delay {
            Delay::Uniform(min, max) => {
                (*min + (*max - *min).mul_f64(self.share(from, to))).mul_f64(1.0 + rng.f64() / 5.0)
            }
            Delay::Drawn(quantiles) => drawn(quantiles, rng),
            Delay::Regions(between, within) => {
                let region = |host: usize| host % between.len();
                let far = Duration::from_millis(between[region(from)][region(to)]);
                far.mul_f64(1.0 + rng.f64() / 5.0) + drawn(within, rng)
            }
        };
        let usual = usual + self.zones.delay(from, to);
        if self.held_up > 0.0 && rng.f64() < self.held_up {
            let (min, max) = HELD_UP;
            return usual + min + (max - min).mul_f64(rng.f64());
        }
        usual
    }

    /// A pseudo-random number from 0 to 1 that is fixed for each link.
    fn share(&self, from: usize, to: usize) -> f64 {
        let mut link = [0; 16];
        link[..8].copy_from_slice(&(from as u64).to_le_bytes());
        link[8..].copy_from_slice(&(to as u64).to_le_bytes());
        xxh3_64_with_seed(&link, self.seed) as f64 / u64::MAX as f64
    }
}

/// Draws from a distribution by linear interpolation between its quantiles. It avoids logarithms,
/// whose results differ between machines.
fn drawn(quantiles: &[(f64, Duration)], rng: &mut fastrand::Rng) -> Duration {
    let share = rng.f64();
    let upper = quantiles.iter().position(|&(q, _)| share < q).unwrap_or(1);
    let ((low, from), (high, to)) = (quantiles[upper - 1], quantiles[upper]);
    from + (to - from).mul_f64((share - low) / (high - low))
}

/// The first-in, first-out queue at one end of a link with limited bandwidth.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pipe {
    /// When the queue is empty, in microseconds since the origin.
    free_at: u64,
}

impl Pipe {
    /// Queues `bytes` at time `at` and returns when they have passed, both in microseconds. Returns
    /// `None` if more than `max` bytes are already queued.
    pub(super) fn pass(&mut self, at: u64, bytes: u64, bandwidth: u64, max: u64) -> Option<u64> {
        let wait = self.free_at.saturating_sub(at);
        if wait.saturating_mul(bandwidth) / 1_000_000 > max {
            return None;
        }
        self.free_at = at.max(self.free_at) + bytes * 1_000_000 / bandwidth.max(1);
        Some(self.free_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_lan_delay_is_a_quarter_of_a_millisecond() {
        let mut network = Network::new(1);
        network.travel(Net::Lan);
        let mut rng = fastrand::Rng::with_seed(1);
        let mut delays: Vec<_> = (0..10_001).map(|_| network.delay(0, 1, &mut rng)).collect();
        delays.sort();
        assert!((240..260).contains(&delays[5000].as_micros()));
        assert!(delays[0] >= us(100) && delays[10_000] <= us(5000));
    }

    #[test]
    fn the_wan_delay_depends_on_the_regions_of_both_hosts() {
        let mut network = Network::new(1);
        network.travel(Net::Wan);
        let mut rng = fastrand::Rng::with_seed(1);
        let far = network.delay(2, 3, &mut rng);
        assert!((120..150).contains(&far.as_millis()), "{far:?}");
        assert!(network.delay(2, 6, &mut rng) < Duration::from_millis(6));
    }

    #[test]
    fn a_partition_does_not_affect_hosts_in_no_group() {
        let mut network = Network::new(1);
        network.cut_into(&[vec![0, 1], vec![2]]);
        assert!(network.is_cut(0, 2) && network.is_cut(2, 1) && !network.is_cut(0, 1));
        assert!(!network.is_cut(3, 0) && !network.is_cut(2, 3));
        network.cut_into_one_way(&[vec![0, 1], vec![2]]);
        assert!(network.is_cut(2, 0) && !network.is_cut(0, 2) && !network.is_open(0, 2));
        network.mend();
        assert!(!network.is_cut(2, 0));
    }

    #[test]
    fn a_full_pipe_delays_and_then_drops() {
        let mut pipe = Pipe::default();
        assert_eq!(pipe.pass(0, 500, 1_000_000, 1000), Some(500));
        assert_eq!(pipe.pass(0, 1000, 1_000_000, 1000), Some(1500));
        assert_eq!(pipe.pass(0, 1, 1_000_000, 1000), None);
        assert_eq!(pipe.pass(2000, 1, 1_000_000, 1000), Some(2001));
    }

    #[test]
    fn the_loss_of_a_host_has_two_directions() {
        let mut network = Network::new(1);
        network.host_loss = vec![(3, 1.0, 0.0)];
        let mut rng = fastrand::Rng::with_seed(1);
        assert!(network.drops(3, 0, &mut rng) && !network.drops(0, 3, &mut rng));
    }
}
