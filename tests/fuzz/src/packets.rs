//! Gossip packets: decoding, re-encoding, and their effect on an engine in a cluster of four.
//!
//! The input is a sequence of packets, divided by [`SEPARATOR`]. The members take turns to send them.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::marker::{Marker, MarkerPacket};
use convoke_core::message::{Message, Rumor};
use convoke_core::voting::Bootstrap;
use convoke_core::{
    Class, ClusterId, Config, Contact, Engine, Fingerprint, Incarnation, Instance, Instant, Life,
    Membership, Output, Packet, Profile, Start, codec,
};

/// Divides the packets of an input.
pub const SEPARATOR: u8 = 0xa5;
const PACKETS_MAX: usize = 16;
const STEP: Duration = Duration::from_millis(400);
const LOCAL: &str = "alpha1@192.0.2.1";
const PEERS: [&str; 3] = ["beta2@node.example.org", "c@192.0.2.3", "d@192.0.2.4"];

/// Decodes `input` as one packet, then delivers its parts to an engine.
pub fn run(input: &[u8]) {
    let mut node = Node::new();
    let parts = input.split(|byte| *byte == SEPARATOR).take(PACKETS_MAX);
    for (turn, bytes) in std::iter::once(input).chain(parts).enumerate() {
        node.receive(turn, bytes);
    }
    node.step();
}

/// The seed inputs: the packets that an idle engine sends, some rumors about its members, and a marker.
/// Unlike recorded packets, these seeds carry ids that the engine knows.
pub fn seeds() -> Vec<Vec<u8>> {
    let mut node = Node::new();
    let mut seeds: Vec<_> = (0..12).flat_map(|_| node.step()).collect();
    for profile in [LOCAL, PEERS[1]].map(|name| profile(name, 9)) {
        let (id, life) = (profile.id(), profile.life);
        let admission = life.admission;
        let rumors = [
            Rumor::Alive(profile),
            Rumor::Left { id, life },
            Rumor::Removed { id, admission },
        ];
        seeds.extend(rumors.map(|rumor| codec::encode(&packet(rumor))));
    }
    let (cluster, marker) = (cluster().tag(), Marker { run: 7, index: 1 });
    seeds.push(codec::encode_marker(&MarkerPacket { cluster, marker }));
    seeds
}

struct Node {
    engine: Engine,
    now: Instant,
}

impl Node {
    fn new() -> Self {
        let start = start(&profile(LOCAL, 1));
        let now = Instant::ORIGIN;
        let mut engine = Engine::with_voting(Config::lan(), start, None, Bootstrap::Alone, 1, now);
        for (turn, name) in PEERS.into_iter().enumerate() {
            let peer = profile(name, turn as u8 + 2);
            let alive = Rumor::Alive(peer);
            engine.handle_packet(now, &sender(turn), Class::Reliable, packet(alive));
        }
        Self { engine, now }
    }

    fn receive(&mut self, turn: usize, bytes: &[u8]) {
        let from = sender(turn);
        if let Ok(Some(vote)) = codec::decode_vote(bytes) {
            self.engine.handle_vote(self.now, &from, vote);
        } else if let Ok(Some(mut packet)) = codec::decode_marker(bytes) {
            let encoded = codec::encode_marker(&packet);
            assert_eq!(codec::decode_marker(&encoded), Ok(Some(packet)));
            packet.cluster = cluster().tag();
            self.engine.handle_marker(self.now, &from, packet);
        } else if let Ok(mut packet) = codec::decode(bytes) {
            assert_eq!(codec::decode(&codec::encode(&packet)).as_ref(), Ok(&packet));
            packet.cluster = cluster().tag();
            let class = [Class::Datagram, Class::Reliable][turn % 2];
            self.engine.handle_packet(self.now, &from, class, packet);
        } else {
            return;
        }
        self.step();
    }

    /// Lets time pass. Returns the packets sent, which every peer must be able to decode.
    fn step(&mut self) -> Vec<Vec<u8>> {
        self.now += STEP;
        self.engine.handle_timeout(self.now);
        let mut sent = Vec::new();
        loop {
            match self.engine.poll_output() {
                Output::Transmit(transmit) => sent.push(codec::encode(&transmit.packet)),
                Output::Vote(_, vote) => sent.push(codec::encode_vote(&vote)),
                Output::Marker(_, marker) => sent.push(codec::encode_marker(&marker)),
                Output::StoreVotes(revision) => self.engine.votes_stored(self.now, revision),
                Output::Timeout(_) => break,
                _ => {}
            }
        }
        for bytes in &sent {
            let vote = codec::decode_vote(bytes).expect("the engine sends only valid votes");
            let marker = codec::decode_marker(bytes).expect("the engine sends only valid markers");
            if vote.is_none() && marker.is_none() {
                codec::decode(bytes).expect("the engine sends only valid packets");
            }
        }
        sent
    }
}

pub(super) fn start(local: &Profile) -> Start {
    Start {
        name: local.name.clone(),
        address: local.address,
        rpc_port: local.rpc_port,
        instance: local.instance,
        version: local.version.clone(),
        tags: local.tags.to_map(),
        cluster_name: "prod".into(),
        membership: Membership::founding(cluster(), local.life.incarnation, true),
        contacts: Vec::new(),
        tombstones: Vec::new(),
    }
}

fn cluster() -> ClusterId {
    ClusterId::from_name("prod")
}

pub(super) fn packet(rumor: Rumor) -> Packet {
    Packet {
        cluster: cluster().tag(),
        identity: Default::default(),
        fingerprint: Fingerprint(0),
        messages: [Message::Rumor(rumor)].into_iter().collect(),
    }
}

fn sender(turn: usize) -> Contact {
    let index = turn % PEERS.len();
    Contact {
        name: PEERS[index].parse().expect("a valid name"),
        address: ([192, 0, 2, index as u8 + 2], 4370).into(),
    }
}

pub(super) fn profile(name: &str, number: u8) -> Arc<Profile> {
    Arc::new(Profile {
        name: name.parse().expect("a valid name"),
        life: Life::ZERO.above(Incarnation(number.into())),
        instance: Instance::new(number.into(), 0),
        address: ([192, 0, 2, number], 4370).into(),
        rpc_port: 5370,
        version: "0.3.0".into(),
        side: None,
        tags: [].into(),
    })
}
