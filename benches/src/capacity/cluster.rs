//! The synthetic cluster: one engine that holds the member list and answers for every member.
//!
//! Its timers never run, so it neither probes nor gossips. Member 0 is the seed and the only voter.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use convoke_core::message::{ClusterId, Message, Rumor};
use convoke_core::voting::Bootstrap;
use convoke_core::{
    Class, Config, Contact, Engine, Fingerprint, Instant, Membership, NodeName, Output, Packet,
    Profile, Start, Target, codec,
};

/// The gossip port of every member.
pub(super) const PORT: u16 = 4371;
/// The length of one probe slot (one bit of `Ping::taken`), in the 10 ms units of `Ack::turn`.
/// `FIRST_SLOT` is the earliest slot that an ack offers.
const SLOT_TURNS: u16 = 35;
const FIRST_SLOT: u32 = 3;
/// See [`Cluster::now`].
const CLOCK_DIVISOR: u32 = 1000;
const CLUSTER_NAME: &str = "convoke";

pub(super) struct Cluster {
    engine: Engine,
    started: std::time::Instant,
    /// The members other than the seed are numbered `oldest..next`.
    oldest: u32,
    next: u32,
    /// The fingerprint in the agent's last packet.
    agent_has: Option<Fingerprint>,
}

impl Cluster {
    pub(super) fn new(members: u32) -> Self {
        let seed = profile(0);
        let start = Start {
            name: seed.name.clone(),
            address: seed.address,
            rpc_port: seed.rpc_port,
            instance: seed.instance,
            version: seed.version.clone(),
            tags: seed.tags.clone(),
            cluster_name: CLUSTER_NAME.into(),
            membership: Membership {
                cluster: ClusterId::from_name(CLUSTER_NAME),
                admission: seed.life.admission,
                admitted: false,
                incarnation: seed.life.incarnation,
                discovery: true,
                withdrawn: false,
                down: false,
            },
            contacts: Vec::new(),
            tombstones: Vec::new(),
        };
        let mut config = Config::lan();
        config.autoclean = config.autoclean.map(|time| time / CLOCK_DIVISOR);
        let mut cluster = Self {
            engine: Engine::with_voting(config, start, None, Bootstrap::Alone, 1, Instant::ORIGIN),
            started: std::time::Instant::now(),
            oldest: 1,
            next: members,
            agent_has: None,
        };
        for number in 1..members {
            cluster.apply(Rumor::Alive(profile(number)));
        }
        cluster
    }

    /// Whether the agent has joined, and its last packet had this engine's fingerprint.
    pub(super) fn is_in_sync(&self) -> bool {
        self.agent_has == Some(self.engine.fingerprint())
    }

    pub(super) fn has_departed(&self, ip: Ipv4Addr) -> bool {
        (address(1)..address(self.oldest)).contains(&ip)
    }

    /// One member leaves and a new one joins. Returns the packet that would gossip that.
    pub(super) fn replace_one(&mut self) -> Vec<u8> {
        let leaver = profile(self.oldest);
        let (id, life) = (leaver.id(), leaver.life);
        let rumors = [Rumor::Left { id, life }, Rumor::Alive(profile(self.next))];
        (self.oldest, self.next) = (self.oldest + 1, self.next + 1);
        rumors.iter().for_each(|rumor| self.apply(rumor.clone()));
        codec::encode(&self.packet(rumors))
    }

    /// Handles a packet from the agent, and returns the replies.
    pub(super) fn answer(
        &mut self,
        agent: &Contact,
        class: Class,
        bytes: &[u8],
    ) -> anyhow::Result<Vec<(Class, Vec<u8>)>> {
        let (now, mut turn) = (self.now(), 0);
        if let Some(vote) = codec::decode_vote(bytes)? {
            self.engine.handle_vote(now, agent, vote);
        } else {
            let packet = codec::decode(bytes)?;
            self.agent_has = Some(packet.fingerprint);
            if let Some(Message::Ping(ping)) = packet.messages.first() {
                turn = next_turn(ping.taken);
            }
            // This engine reaps nobody, so only a difference among the live members is a real one.
            if self.is_in_sync() && matches!(packet.messages.first(), Some(Message::Compare(_))) {
                return Ok(Vec::new());
            }
            self.engine.handle_packet(now, agent, class, packet);
        }
        let mut replies = self.take_packets(turn);
        replies.retain(|(to, ..)| matches!(to, Target::Node(to) if to.name == agent.name));
        Ok(replies
            .into_iter()
            .map(|(_, class, bytes)| (class, bytes))
            .collect())
    }

    fn apply(&mut self, rumor: Rumor) {
        let sender = profile(self.next - 1);
        let from = Contact {
            name: sender.name.clone(),
            address: sender.address,
        };
        let packet = self.packet([rumor]);
        self.engine
            .handle_packet(self.now(), &from, Class::Datagram, packet);
        self.take_packets(0);
    }

    fn packet(&self, rumors: impl IntoIterator<Item = Rumor>) -> Packet {
        Packet {
            cluster: self.engine.membership().cluster.tag(),
            fingerprint: self.engine.fingerprint(),
            messages: rumors.into_iter().map(Message::Rumor).collect(),
        }
    }

    /// Returns the engine's outgoing packets, encoded. Sets `turn` in each ack, because the engine
    /// offers probe slots only to its own neighbors.
    fn take_packets(&mut self, turn: u16) -> Vec<(Target, Class, Vec<u8>)> {
        if let Some(revision) = self.engine.unstored_votes() {
            self.engine.votes_stored(self.now(), revision);
        }
        let mut packets = Vec::new();
        while let Some((to, vote)) = self.engine.poll_vote() {
            packets.push((Target::Node(to), vote.class(), codec::encode_vote(&vote)));
        }
        loop {
            match self.engine.poll_output() {
                Output::Transmit(mut it) => {
                    if let Some(Message::Ack(ack)) = it.packet.messages.first_mut() {
                        ack.turn = turn;
                    }
                    packets.push((it.to, it.class, codec::encode(&it.packet)));
                }
                Output::Timeout(_) => return packets,
                _ => {}
            }
        }
    }

    /// The engine's clock runs a thousand times more slowly than real time. Otherwise the engine
    /// would mistake its overdue timers for a pause of the process.
    fn now(&self) -> Instant {
        Instant::ORIGIN + self.started.elapsed() / CLOCK_DIVISOR
    }
}

/// Schedules the agent's next probe as a neighbor would: in the first free slot whose adjacent
/// slots are free too.
fn next_turn(taken: u32) -> u16 {
    let free = !(taken | taken << 1 | taken >> 1) & u32::MAX << FIRST_SLOT;
    match taken {
        0 => 0,
        _ => free.trailing_zeros() as u16 * SLOT_TURNS,
    }
}

/// The name of the member at this address.
pub(super) fn name_at(ip: Ipv4Addr) -> NodeName {
    format!("node@{ip}").parse().expect("a valid name")
}

/// The address of a member. The agent's address is just below the seed's.
pub(super) fn address(number: u32) -> Ipv4Addr {
    crate::harness::address(number as usize + 1)
}

fn profile(number: u32) -> Arc<Profile> {
    Arc::new(Profile {
        name: name_at(address(number)),
        address: SocketAddr::new(address(number).into(), PORT),
        version: env!("CARGO_PKG_VERSION").into(),
        ..Profile::clone(&crate::profile(number))
    })
}
