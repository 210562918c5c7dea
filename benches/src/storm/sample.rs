//! A few production engines that list a whole fleet, on a network in virtual time. The other members are
//! synthetic, and only answer pings.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::message::{Ack, Message, Rumor};
use convoke_core::sim::{Memory, Protocol};
use convoke_core::{
    Class, Config, Contact, Engine, Event, Instant, NodeId, Output, Packet, Profile, Target,
    Transmit, codec,
};

use crate::crowd::CLUSTER;

/// The delay of a packet, in microseconds.
const LATENCY: std::ops::Range<u64> = 100..500;

/// A time, and a number that keeps the order of scheduling.
type Slot = (Instant, u64);

enum Input {
    Packet(Contact, Class, Packet),
    Rumor(Contact, Rumor),
    Timeout,
}

pub(super) struct Sample {
    pub(super) engines: Vec<Engine>,
    pub(super) now: Instant,
    /// The synthetic members that answer nothing.
    pub(super) silent: HashSet<NodeId>,
    /// The bytes of the messages that the engines have sent.
    pub(super) bytes: usize,
    /// How often an engine has listed a member as failed that is not silent.
    pub(super) false_failures: usize,
    pub(super) rng: fastrand::Rng,
    /// Synthetic members that pass gossip on, each with the engine that gets it.
    pub(super) relays: Vec<(NodeId, usize)>,
    numbers: HashMap<NodeId, usize>,
    inputs: BTreeMap<Slot, (usize, Input)>,
    scheduled: u64,
    timeouts: Vec<Option<Slot>>,
    /// Each engine's digest of its absent members, which the synthetic members echo.
    absent: Vec<u32>,
}

impl Sample {
    /// A settled fleet of the `real` and the `synthetic` members.
    pub(super) fn new(config: &Config, real: &[Arc<Profile>], synthetic: &[Arc<Profile>]) -> Self {
        let now = Instant::ORIGIN;
        let fleet = Engine::fleet(config, &[real, synthetic].concat(), now);
        let start = |(seed, own)| {
            Engine::settled(config, &fleet, own, &mut Memory::blank(CLUSTER), seed, now)
        };
        let mut sample = Self {
            engines: (1..).zip(real).map(start).collect(),
            now,
            silent: HashSet::new(),
            bytes: 0,
            false_failures: 0,
            rng: fastrand::Rng::with_seed(1),
            relays: Vec::new(),
            numbers: real.iter().map(|it| it.id()).zip(0..).collect(),
            inputs: BTreeMap::new(),
            scheduled: 0,
            timeouts: vec![None; real.len()],
            absent: vec![0; real.len()],
        };
        (0..real.len()).for_each(|number| sample.drain(number));
        sample
    }

    /// Lets a rumor reach a random engine, at a random moment within `time`.
    pub(super) fn inject(&mut self, from: &Contact, rumor: Rumor, time: Duration) {
        let at = self.now + time.mul_f64(self.rng.f64());
        let to = self.rng.usize(..self.engines.len());
        self.schedule(at, to, Input::Rumor(from.clone(), rumor));
    }

    pub(super) fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(next) = self.inputs.first_entry().filter(|it| it.key().0 <= end) {
            let ((now, _), (number, input)) = next.remove_entry();
            self.now = now;
            match input {
                Input::Timeout => self.engines[number].handle_timeout(now),
                Input::Packet(from, class, packet) => {
                    self.engines[number].handle_packet(now, &from, class, packet);
                }
                Input::Rumor(from, rumor) => {
                    let packet = self.engines[number].packet([Message::Rumor(rumor)]);
                    self.engines[number].handle_packet(now, &from, Class::Datagram, packet);
                }
            }
            self.drain(number);
        }
        self.now = end;
    }

    /// Carries out an engine's outputs.
    pub(super) fn drain(&mut self, number: usize) {
        loop {
            match self.engines[number].poll_output() {
                Output::Transmit(Transmit {
                    to: Target::Node(to),
                    class,
                    packet,
                    ..
                }) => self.send(number, to, class, packet),
                Output::Event(Event::MemberFailed { member, .. }) => {
                    self.false_failures += usize::from(!self.silent.contains(&member.name.id()));
                }
                Output::Timeout(at) => {
                    if let Some(slot) = self.timeouts[number] {
                        self.inputs.remove(&slot);
                    }
                    self.timeouts[number] =
                        at.map(|at| self.schedule(at.max(self.now), number, Input::Timeout));
                    return;
                }
                _ => {}
            }
        }
    }

    fn send(&mut self, from: usize, to: Contact, class: Class, packet: Packet) {
        self.bytes += packet
            .messages
            .iter()
            .map(codec::message_bytes)
            .sum::<usize>();
        if let Some(Message::Ack(ack)) = packet.messages.first() {
            self.absent[from] = ack.absent;
        }
        let arrival = self.now + Duration::from_micros(self.rng.u64(LATENCY));
        if let Some(&number) = self.numbers.get(&to.id()) {
            let sender = contact(self.engines[from].profile());
            self.schedule(arrival, number, Input::Packet(sender, class, packet));
        } else if let Some(Message::Rumor(_) | Message::Failures(_) | Message::Refutations(_)) =
            packet.messages.first()
        {
            for (_, number) in self.relays.clone().into_iter().filter(|it| it.0 == to.id()) {
                self.schedule(
                    arrival,
                    number,
                    Input::Packet(to.clone(), class, packet.clone()),
                );
            }
        } else if let Some(Message::Ping(ping)) = packet.messages.first()
            && !self.silent.contains(&to.id())
        {
            let ack = Message::Ack(Ack {
                seq: ping.seq,
                absent: self.absent[from],
                turn: 0,
            });
            let messages = [ack].into_iter().collect();
            self.schedule(
                arrival,
                from,
                Input::Packet(to, class, Packet { messages, ..packet }),
            );
        }
    }

    fn schedule(&mut self, at: Instant, number: usize, input: Input) -> Slot {
        self.scheduled += 1;
        self.inputs.insert((at, self.scheduled), (number, input));
        (at, self.scheduled)
    }
}

pub(super) fn contact(member: &Profile) -> Contact {
    Contact {
        name: member.name.clone(),
        address: member.address,
    }
}
