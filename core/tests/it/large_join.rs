//! A node joins a cluster whose member list takes many syncs. One engine answers for all members.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::message::{ClusterId, Message, Rumor};
use convoke_core::{
    Admission, Class, Config, Contact, Engine, Incarnation, Instance, Instant, Life, Membership,
    Output, Profile, Start, Target, Transmit, codec,
};

const MEMBERS: u32 = 30_000;
const ROUND_TRIP: Duration = Duration::from_millis(3);

fn profile(number: u32) -> Profile {
    let ip = Ipv4Addr::from(0x0a00_0000 + number);
    Profile {
        name: format!("node@{ip}").parse().expect("a name"),
        life: Life {
            admission: Admission(1),
            incarnation: Incarnation(1),
        },
        instance: Instance::new(1, number.into()),
        address: SocketAddr::new(ip.into(), 4370),
        rpc_port: 5370,
        version: env!("CARGO_PKG_VERSION").into(),
        side: None,
        tags: Default::default(),
    }
}

fn contact(number: u32) -> Contact {
    let Profile { name, address, .. } = profile(number);
    Contact { name, address }
}

fn engine(number: u32) -> Engine {
    let own = profile(number);
    let start = Start {
        name: own.name,
        address: own.address,
        rpc_port: own.rpc_port,
        instance: own.instance,
        version: own.version,
        tags: own.tags.to_map(),
        cluster_name: "convoke".into(),
        membership: Membership::founding(ClusterId(number.into()), Incarnation(1), false),
        contacts: Vec::new(),
        tombstones: Vec::new(),
    };
    Engine::new(Config::lan(), start, 1, Instant::ORIGIN)
}

/// The engine's packets, and its next deadline.
fn drain(engine: &mut Engine, now: Instant) -> (Vec<Transmit>, Option<Instant>) {
    let mut packets = Vec::new();
    loop {
        match engine.poll_output() {
            Output::Transmit(transmit) => packets.push(transmit),
            Output::Signal(convoke_core::Signal::Prepare(_)) => engine.prepared(now),
            Output::Timeout(at) => return (packets, at),
            _ => {}
        }
    }
}

fn cluster(members: u32) -> Engine {
    let mut seed = engine(1);
    let records = (2..=members).map(|number| Rumor::Alive(Arc::new(profile(number))));
    let packet = seed.packet([Message::Records(records.collect())]);
    seed.handle_packet(Instant::ORIGIN, &contact(2), Class::Reliable, packet);
    drain(&mut seed, Instant::ORIGIN);
    seed
}

/// Returns the time for which the link was idle during the join, and the bytes received.
fn join(members: u32, byte_time: Duration) -> (Duration, usize) {
    let (mut cluster, mut joiner, me) = (cluster(members), engine(0), contact(0));
    let (mut now, mut idle, mut bytes) = (Instant::ORIGIN, Duration::ZERO, 0);
    let mut replies = VecDeque::<(Instant, Contact, Transmit)>::new();
    joiner
        .join(now, Target::Node(contact(1)))
        .expect("it is idle");
    while joiner.size() <= members as usize {
        assert!(
            now < Instant::ORIGIN + Duration::from_secs(30),
            "the join ends in time"
        );
        let (requests, deadline) = drain(&mut joiner, now);
        for Transmit {
            to, class, packet, ..
        } in requests
        {
            let Target::Node(peer) = to else { continue };
            cluster.handle_packet(Instant::ORIGIN, &me, class, packet);
            for reply in drain(&mut cluster, Instant::ORIGIN).0 {
                if reply.to == Target::Node(me.clone()) {
                    let length = codec::encode(&reply.packet).len();
                    let free = replies.back().map_or(now, |(at, ..)| *at);
                    replies.push_back((
                        free.max(now + ROUND_TRIP) + byte_time * length as u32,
                        peer.clone(),
                        reply,
                    ));
                    bytes += length;
                }
            }
        }
        let deadline = deadline.expect("a join has a timer").max(now);
        match replies.pop_front_if(|(at, ..)| *at <= deadline) {
            Some((at, from, reply)) => {
                now = at;
                joiner.handle_packet(now, &from, reply.class, reply.packet);
            }
            None => {
                if replies.is_empty() {
                    idle += deadline.since(now);
                }
                now = deadline;
                joiner.handle_timeout(now);
            }
        }
    }
    (idle, bytes)
}

#[test]
fn a_large_join_neither_waits_between_syncs_nor_fetches_records_twice() {
    let record = Message::Rumor(Rumor::Alive(Arc::new(profile(MEMBERS))));
    let least = codec::message_bytes(&record) * MEMBERS as usize;
    // From 400 to 4 Mbit/s.
    for nanos in [20, 200, 800, 2000] {
        let (idle, bytes) = join(MEMBERS, Duration::from_nanos(nanos));
        assert!(idle < Duration::from_millis(100), "{nanos}: {idle:?}");
        assert!(bytes < least * 5 / 4, "{nanos}: {bytes} of {least}");
    }
}
