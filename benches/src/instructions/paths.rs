//! The hot paths, each as a small program.

use std::cell::OnceCell;
use std::hint::black_box;

use convoke::LonePublisher;
use convoke_core::codec::{decode, encode_into};
use convoke_core::message::{Contact, Message, Packet, Rumor};
use convoke_core::{Class, Engine, Instant};
use quinn::ClientConfig;

use crate::comparison::{self, apart, question};
use crate::crowd::{contact, drain, engine, flush, informed, news, ping, renewed};
use crate::pair::Pair;
use crate::profile;

/// The cluster size for paths whose cost does not depend on it.
const MEMBERS: u32 = 1000;
/// A cluster size that exceeds the capacity of the rumor queue.
const CROWD: u32 = 20_000;

/// A hot path: an operation that a node performs often.
#[derive(Clone, Copy, Debug)]
pub struct Path {
    /// The name in reports and in `instructions.json`.
    pub name: &'static str,
    /// The number of iterations, which is enough for occasional work to show in the mean.
    pub turns: u32,
    walk: fn(u32),
}

/// All measured paths.
pub const PATHS: [Path; 16] = [
    path("decode a ping", 100, |turns| {
        decode_packet(turns, &a_ping());
    }),
    path("encode a ping", 100, |turns| {
        encode_packet(turns, &a_ping());
    }),
    path("decode twelve news", 20, |turns| {
        decode_packet(turns, &news());
    }),
    path("encode twelve news", 20, |turns| {
        encode_packet(turns, &news());
    }),
    path("handle a ping", 100, handle_ping),
    path("accept an update", 100, |turns| {
        accept_update(turns, MEMBERS);
    }),
    path("accept an update, the queue full", 1000, |turns| {
        accept_update(turns, CROWD);
    }),
    path("pick and encode ten news", 10, spread),
    path("publish one change of 100", 50, |turns| {
        publish(turns, 100);
    }),
    path("publish one change of 10000", 200, |turns| {
        publish(turns, 10_000);
    }),
    path("compare, no difference", 1, |_| {
        compare(0);
    }),
    path("compare, 1 difference", 1, |_| {
        compare(1);
    }),
    path("compare, 900 differences", 1, |_| {
        compare(900);
    }),
    path("QUIC: a datagram and its answer", 50, round_trips),
    path("QUIC: a dial and a round trip", 5, |turns| {
        dials(turns, Pair::fresh);
    }),
    path("QUIC: a resumed dial and a round trip", 5, |turns| {
        let known = OnceCell::new();
        dials(turns, |pair| {
            // Session tickets arrive with the first reply.
            let config = known.get_or_init(|| pair.fresh());
            pair.dial(config.clone()).close(0u32.into(), b"");
            config.clone()
        });
    }),
];

const fn path(name: &'static str, turns: u32, walk: fn(u32)) -> Path {
    Path { name, turns, walk }
}

impl Path {
    /// Finds a path by its name.
    pub fn by_name(name: &str) -> Option<Self> {
        PATHS.into_iter().find(|path| path.name == name)
    }

    /// Runs all iterations.
    pub fn walk(self) {
        (self.walk)(self.turns);
    }
}

/// The marker function: everything that it calls is counted. Callgrind finds it by name, so it must
/// not be inlined and no other function here may share its name.
#[inline(never)]
fn measured(turn: &mut dyn FnMut()) {
    turn();
}

fn a_ping() -> Packet {
    engine(2).packet([ping()])
}

fn decode_packet(turns: u32, packet: &Packet) {
    let mut bytes = Vec::new();
    encode_into(packet, &mut bytes);
    for _ in 0..turns {
        measured(&mut || drop(black_box(decode(black_box(&bytes)))));
    }
}

fn encode_packet(turns: u32, packet: &Packet) {
    let mut out = Vec::with_capacity(2000);
    for _ in 0..turns {
        out.clear();
        measured(&mut || encode_into(black_box(packet), &mut out));
    }
}

fn handle_ping(turns: u32) {
    let (mut engine, prober) = (engine(MEMBERS), contact(1));
    // Not measured: the first ping makes the engine look up its neighbours.
    let first = engine.packet([ping()]);
    engine.handle_packet(Instant::ORIGIN, &prober, Class::Datagram, first);
    drain(&mut engine);
    for _ in 0..turns {
        let ping = engine.packet([ping()]);
        handle(&mut engine, &prober, ping);
    }
}

fn accept_update(turns: u32, members: u32) {
    let (mut engine, teller) = (engine(members), contact(1));
    for n in 0..turns {
        let update = Rumor::Alive(renewed(2 + n, 1));
        let news = engine.packet([Message::Rumor(update)]);
        handle(&mut engine, &teller, news);
    }
}

/// Measures the handling of one packet, including draining the engine's output.
fn handle(engine: &mut Engine, from: &Contact, packet: Packet) {
    let mut packet = Some(packet);
    measured(&mut || {
        let packet = packet.take().expect("measured once");
        engine.handle_packet(Instant::ORIGIN, from, Class::Datagram, packet);
        drain(engine);
    });
}

fn spread(turns: u32) {
    let mut buffer = Vec::with_capacity(2000);
    for _ in 0..turns {
        let mut engine = informed(100);
        measured(&mut || {
            flush(&mut engine, &mut buffer);
        });
    }
}

fn publish(turns: u32, members: u32) {
    let mut engine = engine(members);
    drain(&mut engine);
    let mut publisher = LonePublisher::new(&engine);
    for n in 0..turns {
        let held = publisher.view();
        let id = profile(n * 7 % members).id();
        measured(&mut || publisher.publish(&engine, id));
        drop(held);
    }
}

fn compare(differences: u32) {
    let (mut engines, mut question) = (apart(MEMBERS, differences), Some(question(MEMBERS)));
    measured(&mut || {
        let question = question.take().expect("measured once");
        comparison::compare(&mut engines, question);
    });
}

fn round_trips(turns: u32) {
    let pair = Pair::default();
    let connection = pair.dial(pair.fresh());
    for _ in 0..turns {
        measured(&mut || pair.round_trip(&connection));
    }
}

fn dials(turns: u32, config: impl Fn(&Pair) -> ClientConfig) {
    let pair = Pair::default();
    for _ in 0..turns {
        let mut config = Some(config(&pair));
        measured(&mut || {
            let config = config.take().expect("measured once");
            pair.dial(config).close(0u32.into(), b"");
        });
    }
}
