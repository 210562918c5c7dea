//! Dials: the handshakes that open connections, and the packets that wait for them.
//!
//! A handshake is expensive, and wasted on a peer that is down. After a recent timeout, a dial therefore
//! starts with [reset probes](super::reset_probe). On a shared host it first waits for its turn.
//!
//! ```text
//!   queued ─▶ reset probes ─▶ handshake attempts ─▶ connected: the packets depart
//!                  └─────────────────┴────────────▶ failed: the sender is told
//! ```

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::SocketAddr;
use std::time::Duration;

use super::connection::{ANSWER_BYTES, Connections, DIAL_BYTES, INITIAL_BYTES};
use super::flight::{Flight, RETRY_MIN, retransmit_delay};
use super::{Step, reset_probe};
use crate::context::output::{Class, Target};
use crate::model::dial_policy::reset_probe::TIMES;
use crate::model::dial_policy::{DIAL_TIMEOUT, LAST_TRY_DIVISOR, PACKETS_MAX, RETRANSMIT_AFTER};
use crate::model::time::Instant;
use crate::sim::context::Context;
use crate::sim::node::Life;
use crate::sim::protocol::{Carrier, Protocol};

/// Number of packets that carry a handshake's certificates and signatures.
const CERTIFICATE_PACKETS: usize = 3;

/// The dials in progress, by dialing node and dialed address.
#[derive(Debug)]
pub(super) struct Dials<P: Protocol>(BTreeMap<(usize, SocketAddr), Dial<P>>);

#[derive(Debug)]
struct Dial<P: Protocol> {
    from: usize,
    life: Life,
    to: SocketAddr,
    waiting: Vec<Flight<P>>,
    /// Whether it still waits for its turn to start.
    is_queued: bool,
    /// Number of reset probes sent, or `None` once the handshake has started.
    probes_sent: Option<u32>,
    /// Number of handshake attempts.
    tries: u32,
    begun: Instant,
    /// When to send the next packet.
    next: Instant,
    /// The dial's timeout if only datagrams are waiting for it. If a stream is waiting, `timeout`
    /// applies.
    datagram_timeout: Duration,
    timeout: Duration,
    /// The deadline of the single attempt that may follow unanswered reset probes.
    last_try_ends: Option<Instant>,
}

/// The result of one step of a dial.
enum Progress {
    /// The next step is due at this time.
    Continues(Instant),
    /// The step was left over from an earlier dial, and this one has its own.
    Unchanged,
    /// The handshake with this host and process completes at this time.
    Connected((usize, Life), Instant),
    Failed(&'static str),
    /// The dialing process has ended.
    Abandoned,
}

impl<P: Protocol> Dials<P> {
    pub(super) fn new() -> Self {
        Self(BTreeMap::new())
    }

    /// Holds a packet until its connection is open, and begins the dial if there is none. The packet is
    /// dropped if too many are waiting, or if the engine's budget allows no dial.
    pub(super) fn hold(&mut self, cx: &mut Context<'_, P>, flight: Flight<P>) {
        match self.0.entry((flight.from, flight.address())) {
            Entry::Occupied(dial) => {
                let waiting = &mut dial.into_mut().waiting;
                if waiting.len() < PACKETS_MAX {
                    waiting.push(flight);
                }
            }
            Entry::Vacant(entry) => {
                if let Some(dial) = Dial::begin(cx, flight) {
                    entry.insert(dial);
                }
            }
        }
    }

    /// Handles [`Step::Dial`].
    pub(super) fn advance(
        &mut self,
        cx: &mut Context<'_, P>,
        connections: &mut Connections,
        from: usize,
        to: SocketAddr,
    ) {
        let Entry::Occupied(mut entry) = self.0.entry((from, to)) else {
            return;
        };
        match entry.get_mut().step(cx) {
            Progress::Continues(at) => cx.schedule(at, Step::Dial { from, to }.into()),
            Progress::Unchanged => {}
            Progress::Connected(peer, done) => {
                let dial = entry.remove();
                connections.open((from, dial.life), peer, done);
                for flight in dial.waiting {
                    flight.depart_after_handshake(cx, done);
                }
            }
            Progress::Failed(cause) => {
                for flight in entry.remove().waiting {
                    flight.fail(cx, cause);
                }
            }
            Progress::Abandoned => drop(entry.remove()),
        }
    }

    /// Drops the dials of a node.
    pub(super) fn abandon(&mut self, node: usize) {
        self.0.retain(|&(from, _), _| from != node);
    }
}

impl<P: Protocol> Dial<P> {
    /// Begins a dial for a packet and schedules its first step, unless the engine refuses.
    fn begin(cx: &mut Context<'_, P>, flight: Flight<P>) -> Option<Self> {
        let now = cx.now;
        let from = flight.from;
        let to = flight.address();
        let process = cx.process(from);
        let probes_first = P::carrier() == Carrier::Quic
            && matches!(flight.to, Target::Node(_))
            && process.timeouts.is_recent(now);
        let time = process.clock(now);
        let mut slowdown = 1;
        if let Some(engine) = process.engine.as_engine() {
            slowdown = engine.dial_slowdown();
            if !engine.admit_dial(time, &flight.to, flight.class) {
                return None;
            }
        }
        let is_queued = cx.hardware.host.is_some();
        // Otherwise the handshake is charged when it starts.
        if !probes_first && !is_queued {
            cx.spend_handshake(from);
        }
        cx.schedule(cx.idle_at(from), Step::Dial { from, to }.into());
        Some(Self {
            from,
            life: flight.from_life,
            to,
            waiting: vec![flight],
            is_queued,
            probes_sent: probes_first.then_some(0),
            tries: 0,
            begun: now,
            next: now,
            datagram_timeout: P::cold_timeout(cx.config).min(DIAL_TIMEOUT) * slowdown,
            timeout: DIAL_TIMEOUT * slowdown,
            last_try_ends: None,
        })
    }

    fn step(&mut self, cx: &mut Context<'_, P>) -> Progress {
        let process = cx.nodes[self.from].process.as_ref();
        let Some(process) = process.filter(|process| process.life == self.life) else {
            return Progress::Abandoned;
        };
        if process.is_frozen() {
            // Continue after the process resumes.
            Progress::Continues(cx.now + RETRANSMIT_AFTER)
        } else if self.is_queued {
            self.wait_for_turn(cx)
        } else if let Some(probes_sent) = self.probes_sent {
            self.probe(cx, probes_sent)
        } else {
            self.shake_hands(cx)
        }
    }

    fn wait_for_turn(&mut self, cx: &mut Context<'_, P>) -> Progress {
        let cost = match self.probes_sent {
            Some(_) => Duration::ZERO,
            None => cx.hardware.machine.handshake,
        };
        let (has_started, at) = cx.task(self.from).try_start_dial(cost);
        self.is_queued = !has_started;
        self.begun = cx.now;
        Progress::Continues(at)
    }

    /// Sends the next reset probe, or gives up after the last one.
    fn probe(&mut self, cx: &mut Context<'_, P>, probes_sent: u32) -> Progress {
        let now = cx.now;
        if now < self.next {
            return Progress::Unchanged;
        }
        // One round of probes fills the datagram timeout. For a stream, a second round fills the
        // rest of the dial timeout.
        let round = match probes_sent / TIMES {
            0 => self.datagram_timeout,
            1 if self.has_stream() => self.timeout - self.datagram_timeout,
            _ => return self.end_probes(cx),
        };
        self.probes_sent = Some(probes_sent + 1);
        self.next = match reset_probe::send(cx, self.from, self.to) {
            Some(answered) => {
                self.begin_handshake(cx);
                answered
            }
            None => now + reset_probe::pause(round, probes_sent % TIMES),
        };
        Progress::Continues(self.next)
    }

    /// Fails a dial whose reset probes went unanswered, unless it gets a last try.
    fn end_probes(&mut self, cx: &mut Context<'_, P>) -> Progress {
        let now = cx.now;
        if !cx.process(self.from).timeouts.on_silent_peer(now) {
            return Progress::Failed("timed out");
        }
        self.begin_handshake(cx);
        self.last_try_ends = Some(now + self.datagram_timeout / LAST_TRY_DIVISOR);
        Progress::Continues(now)
    }

    fn begin_handshake(&mut self, cx: &mut Context<'_, P>) {
        cx.spend_handshake(self.from);
        self.probes_sent = None;
        self.begun = cx.now;
    }

    /// Makes the next handshake attempt if it is due, or ends the dial at its deadline.
    fn shake_hands(&mut self, cx: &mut Context<'_, P>) -> Progress {
        if cx.now >= self.deadline() {
            self.note_result(cx, false);
            // Abandoning a handshake sends one more padded packet.
            cx.through_uplink(self.from, cx.host_at(self.to), cx.now, INITIAL_BYTES);
            return Progress::Failed("timed out");
        }
        if cx.now >= self.next
            && let Some(ended) = self.attempt(cx)
        {
            return ended;
        }
        // A stream may still extend the deadline, so the dial wakes at both timeouts.
        let end = self.last_try_ends.unwrap_or(self.begun + self.timeout);
        let datagrams_end = self.begun + self.datagram_timeout;
        let mut at = self.next.min(end);
        if cx.now < datagrams_end {
            at = at.min(datagrams_end);
        }
        Progress::Continues(at)
    }

    /// Makes one handshake attempt, and returns the result if it ends the dial. A handshake needs both
    /// directions and a running peer.
    fn attempt(&mut self, cx: &mut Context<'_, P>) -> Option<Progress> {
        let now = cx.now;
        let from = self.from;
        let is_first = self.tries == 0;
        self.next = now + RETRANSMIT_AFTER * (1 << self.tries.min(4));
        self.tries += 1;
        if !is_first {
            cx.process(from).timeouts.on_timeout(now);
        }
        // The first attempt is one padded packet, and each retransmission is two.
        let packets = if is_first { 1 } else { 2 };
        let host = cx.host_at(self.to);
        cx.nodes[from].sent.dials += 1;
        cx.through_uplink(from, host, now, INITIAL_BYTES * packets)?;
        let host = host?;
        let is_answered = cx.network.is_open(from, host)
            && !(0..packets).all(|_| cx.loses(from, host))
            && !cx.loses(host, from);
        if !is_answered {
            return None;
        }
        let node = &cx.nodes[host];
        let Some(process) = &node.process else {
            let refused = Progress::Failed("connection refused");
            return node.refuses.then_some(refused);
        };
        let peer = process.reads().then_some((host, process.life))?;
        let done = complete_handshake(cx, from, host);
        if done >= self.deadline() {
            // The dial times out first, so the peer's work is wasted.
            self.next = self.begun + self.timeout;
            return None;
        }
        self.note_result(cx, true);
        Some(Progress::Connected(peer, done))
    }

    /// Tells the process how a last try has ended.
    fn note_result(&self, cx: &mut Context<'_, P>, is_connected: bool) {
        if self.last_try_ends.is_some() {
            cx.process(self.from).timeouts.on_last_try(is_connected);
        }
    }

    /// The handshake's deadline, which is earlier if only datagrams wait.
    fn deadline(&self) -> Instant {
        match self.last_try_ends {
            Some(end) => end,
            None if self.has_stream() => self.begun + self.timeout,
            None => self.begun + self.datagram_timeout,
        }
    }

    fn has_stream(&self) -> bool {
        let is_stream = |flight: &Flight<P>| flight.class == Class::Reliable;
        self.waiting.iter().any(is_stream)
    }
}

/// Exchanges the rest of a handshake. Returns when it completes, after a round trip and the peer's CPU work.
fn complete_handshake<P: Protocol>(cx: &mut Context<'_, P>, from: usize, to: usize) -> Instant {
    let rest = cx.through_uplink(from, Some(to), cx.now, DIAL_BYTES - INITIAL_BYTES);
    let answer = cx.through_uplink(to, Some(from), cx.now, ANSWER_BYTES);
    cx.nodes[to].sent.handshakes += 1;
    cx.nodes[from].sent.handshakes += 1;
    cx.spend_handshake(to);
    // A packet that a full queue dropped has been retransmitted by this time.
    let late = cx.now + RETRY_MIN;
    let exchanged = rest.unwrap_or(late).max(answer.unwrap_or(late));
    let answered = exchanged.max(cx.idle_at(to));
    let round_trip = cx.round_trip(from, to);
    answered + round_trip + certificates_lost(cx, from, to, round_trip)
}

/// The extra time that a handshake takes to retransmit lost certificate packets.
fn certificates_lost<P: Protocol>(
    cx: &mut Context<'_, P>,
    from: usize,
    to: usize,
    round_trip: Duration,
) -> Duration {
    let mut left = CERTIFICATE_PACKETS;
    let mut tries = 0;
    let mut time = Duration::ZERO;
    while time < DIAL_TIMEOUT {
        left = (0..left).filter(|_| cx.loses(from, to)).count();
        if left == 0 {
            break;
        }
        time += retransmit_delay(round_trip, tries);
        tries += 1;
    }
    time
}
