//! Keeps packets for dead hosts from filling a socket's send buffer.
//!
//! Linux holds a packet for an absent host of its subnet for 3 s, while it asks for the host's hardware
//! address, and charges the packet to the socket. With stock limits, handshakes with 30 such hosts fill
//! the buffer, and the socket can then send to nobody.
//!
//! So while the buffer is half full, a silent host that has ignored two packets for 100 ms gets no more
//! until 3 s after the first. QUIC treats a withheld packet as lost.
//!
//! A first burst can still fill the buffer, for 3 s at a time: a large query to dozens of dead hosts, or a long
//! list of dead seeds. A library's own `Network`, even one that wraps `Udp`, counts no withheld sends.
//!
//! Invariants:
//!
//! 1. Nothing is withheld while the buffer is less than half full.
//! 2. Nothing is withheld from a host that was heard in the last 3 s, unless a collision has erased that
//!    record. A narrow uplink fills the buffer too, and its peers are slow but not silent.
//! 3. Every host gets at least two packets every 3 s, so one that returns is found.

use std::fmt;
use std::io;
use std::net::{IpAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// How long Linux holds a packet: three ARP or NDP requests, one second apart.
const HOLD_MS: u32 = 3000;
/// The time that a host has to answer. Within a subnet, that is many round trips.
const ANSWER_MS: u32 = 100;
/// A host may ignore this many packets, so that a single loss does not pause it.
const IGNORED_MAX: u32 = 2;
/// Twice the entries of a stock neighbor table, which limits the hosts that packets can wait for.
const SLOTS: usize = 2048;

/// Decides which packets of one socket are withheld.
#[derive(Debug)]
pub(super) struct DeadHosts {
    /// A second handle of the socket, because quinn does not lend its own.
    socket: UdpSocket,
    table: Table,
}

impl DeadHosts {
    /// `None` on systems other than Linux.
    pub(super) fn watch(socket: &UdpSocket) -> io::Result<Option<Self>> {
        if !cfg!(target_os = "linux") {
            return Ok(None);
        }
        Ok(Some(Self {
            socket: socket.try_clone()?,
            table: Table::new(),
        }))
    }

    pub(super) fn withholds(&self, to: IpAddr) -> bool {
        self.table.is_silent(to, now_ms()) && self.is_half_full()
    }

    pub(super) fn on_sent(&self, to: IpAddr) {
        self.table.on_sent(to, now_ms());
    }

    pub(super) fn on_received(&self, from: IpAddr) {
        self.table.on_received(from, now_ms());
    }

    /// Linux reports a UDP socket as writable only while less than half of its buffer is in use.
    fn is_half_full(&self) -> bool {
        let mut writable = [PollFd::new(&self.socket, PollFlags::OUT)];
        poll(&mut writable, Some(&Timespec::default())) == Ok(0)
    }
}

/// Wraps around after 49 days. Reading the coarse clock needs no system call, whatever the machine's
/// clock source is. This goes through libc, because rustix's search for the vDSO crashes under Valgrind.
#[cfg(target_os = "linux")]
fn now_ms() -> u32 {
    use nix::time::{ClockId, clock_gettime};
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC_COARSE).expect("Linux has this clock");
    (now.tv_sec() as u32)
        .wrapping_mul(1000)
        .wrapping_add(now.tv_nsec() as u32 / 1_000_000)
}

/// Other systems watch no socket.
#[cfg(not(target_os = "linux"))]
fn now_ms() -> u32 {
    0
}

/// The recent [`Record`] of each host, without a lock. Hosts that share a slot erase each other's
/// record, so a host is never charged with the packets of another.
struct Table(Box<[AtomicU64; SLOTS]>);

impl Table {
    fn new() -> Self {
        Self(Box::new([const { AtomicU64::new(0) }; SLOTS]))
    }

    fn is_silent(&self, ip: IpAddr, now: u32) -> bool {
        let (slot, host) = self.find(ip);
        Record::current(slot.load(Relaxed), host, now)
            .is_some_and(|record| record.ignored == IGNORED_MAX && record.age(now) >= ANSWER_MS)
    }

    fn on_sent(&self, ip: IpAddr, now: u32) {
        let (slot, host) = self.find(ip);
        let before = slot.load(Relaxed);
        let (ignored, since) = match Record::current(before, host, now) {
            None => (1, now),
            // The kernel knows the hardware address of a recent peer, and holds nothing for it.
            Some(Record { ignored: 0, .. }) => return,
            Some(record) => (IGNORED_MAX.min(record.ignored + 1), record.since),
        };
        // If an answer has arrived meanwhile, its record stays.
        let _ = slot.compare_exchange(
            before,
            Record { ignored, since }.pack(host),
            Relaxed,
            Relaxed,
        );
    }

    fn on_received(&self, ip: IpAddr, now: u32) {
        let (slot, host) = self.find(ip);
        let heard = Record {
            ignored: 0,
            since: now,
        };
        slot.store(heard.pack(host), Relaxed);
    }

    /// A host's slot, and 30 further bits of its hash, which tell it from the others in that slot.
    fn find(&self, ip: IpAddr) -> (&AtomicU64, u64) {
        // Fibonacci hashing spreads the consecutive addresses of a subnet evenly.
        let mix = |bits: u64| bits.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let hash = match ip.to_canonical() {
            IpAddr::V4(ip) => mix(ip.to_bits().into()),
            IpAddr::V6(ip) => mix(mix((ip.to_bits() >> 64) as u64) ^ ip.to_bits() as u64),
        };
        let index = hash >> (u64::BITS - SLOTS.ilog2());
        (
            &self.0[index as usize],
            hash << SLOTS.ilog2() >> Record::BITS,
        )
    }
}

impl fmt::Debug for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Table").finish_non_exhaustive()
    }
}

/// What is known about a host, for [`HOLD_MS`].
#[derive(Clone, Copy)]
struct Record {
    /// The packets that it has not answered, or 0 if it was heard.
    ignored: u32,
    /// When the first of those was sent, or when the host was heard.
    since: u32,
}

impl Record {
    const BITS: u32 = 2 + u32::BITS;

    fn pack(self, host: u64) -> u64 {
        host << Self::BITS | u64::from(self.ignored) << u32::BITS | u64::from(self.since)
    }

    /// The record in a slot, unless it has expired or belongs to another host.
    fn current(slot: u64, host: u64, now: u32) -> Option<Self> {
        let record = Self {
            ignored: (slot >> u32::BITS) as u32 & 0b11,
            since: slot as u32,
        };
        (slot >> Self::BITS == host && record.age(now) < HOLD_MS).then_some(record)
    }

    /// The distance in either direction, because another thread may have read the clock later.
    fn age(self, now: u32) -> u32 {
        now.wrapping_sub(self.since).cast_signed().unsigned_abs()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    const HOST: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

    /// Offers a packet at each time to a socket that is half full, and returns the times of those sent.
    fn sent(table: &Table, to: IpAddr, start: u32, times: &[u32]) -> Vec<u32> {
        let mut sent = Vec::new();
        for &time in times {
            let now = start.wrapping_add(time);
            if !table.is_silent(to, now) {
                table.on_sent(to, now);
                sent.push(time);
            }
        }
        sent
    }

    #[test]
    fn a_silent_host_gets_its_first_burst_and_two_packets_every_three_seconds() {
        let times = [0, 1, 99, 100, 2999, 3000, 4000, 5000, 6000];
        for ip in [HOST, "fd00::1".parse().unwrap()] {
            for start in [0, u32::MAX - 50] {
                assert_eq!(
                    sent(&Table::new(), ip, start, &times),
                    [0, 1, 99, 3000, 4000, 6000]
                );
            }
        }
    }

    #[test]
    fn an_answer_in_either_notation_ends_the_pause_for_three_seconds() {
        for from in [HOST, "::ffff:10.0.0.1".parse().unwrap()] {
            let table = Table::new();
            assert_eq!(sent(&table, HOST, 0, &[0, 1, 200]), [0, 1]);
            table.on_received(from, 300);
            let times = [299, 300, 500, 3299, 3300, 3400, 3500];
            assert_eq!(sent(&table, HOST, 0, &times), times[..6]);
        }
    }

    #[test]
    fn a_dead_host_does_not_pause_another_in_its_slot() {
        let table = Table::new();
        let dead = (1..)
            .map(|bits| IpAddr::V4(Ipv4Addr::from_bits(bits)))
            .find(|&ip| std::ptr::eq(table.find(ip).0, table.find(HOST).0))
            .unwrap();
        assert_eq!(sent(&table, dead, 0, &[0, 1, 200]), [0, 1]);
        assert_eq!(sent(&table, HOST, 0, &[200, 400]), [200, 400]);
    }

    #[test]
    fn nothing_is_withheld_while_the_buffer_has_room() {
        let hosts = DeadHosts {
            socket: UdpSocket::bind("127.0.0.1:0").unwrap(),
            table: Table::new(),
        };
        let earlier = now_ms().wrapping_sub(ANSWER_MS);
        assert_eq!(
            sent(&hosts.table, HOST, earlier, &[0, 0, ANSWER_MS]),
            [0, 0]
        );
        assert!(!hosts.withholds(HOST));
    }
}
