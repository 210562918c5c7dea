//! The synthetic cluster: one engine that holds the member list and answers for every member.
//!
//! Its timers never run, so it neither probes nor gossips. Member 0 is the seed and the only voter.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::message::{ClusterId, Message, Rumor};
use convoke_core::voting::Bootstrap;
use convoke_core::{
    Class, Config, Contact, Engine, Fingerprint, Instant, Membership, NodeName, Output, Packet,
    Profile, Start, Target, codec,
};

use crate::convergence::ground::Ground;

/// The gossip port of every member.
pub(super) const PORT: u16 = 4371;
/// A real node sends or answers a probe this often. Here it sends them all.
const PROBE_GAP: Duration = Duration::from_millis(800);
const NEIGHBORS: u32 = 10;
/// The unit of `Ack::turn`.
const TURN_UNIT: Duration = Duration::from_millis(10);
const CLUSTER_NAME: &str = "convoke";

pub(super) struct Cluster {
    engine: Engine,
    started: std::time::Instant,
    /// The members other than the seed are numbered `oldest..next`.
    oldest: u32,
    next: u32,
    /// The fingerprint in the agent's last packet.
    agent_has: Option<Fingerprint>,
    /// The agent's latest scheduled probe, since `started`.
    last_turn: Duration,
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
        let config = Config::lan();
        let mut cluster = Self {
            engine: Engine::with_voting(config, start, None, Bootstrap::Alone, 1, Instant::ORIGIN),
            started: std::time::Instant::now(),
            oldest: 1,
            next: members,
            agent_has: None,
            last_turn: Duration::ZERO,
        };
        for number in 1..members {
            cluster.apply(Rumor::Alive(profile(number)));
        }
        cluster
    }

    /// Whether the agent is a member and last showed the same member list.
    pub(super) fn is_in_sync(&self) -> bool {
        self.agent_has == Some(self.engine.fingerprint())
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
        let now = self.now();
        if let Some(vote) = codec::decode_vote(bytes)? {
            self.engine.handle_vote(now, agent, vote);
        } else {
            let packet = codec::decode(bytes)?;
            self.agent_has = Some(packet.fingerprint);
            self.engine.handle_packet(now, agent, class, packet);
        }
        let mut replies = self.take_packets();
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
        self.take_packets();
    }

    fn packet(&self, rumors: impl IntoIterator<Item = Rumor>) -> Packet {
        Packet {
            cluster: self.engine.membership().cluster.tag(),
            fingerprint: self.engine.fingerprint(),
            messages: rumors.into_iter().map(Message::Rumor).collect(),
        }
    }

    fn take_packets(&mut self) -> Vec<(Target, Class, Vec<u8>)> {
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
                        ack.turn = self.next_turn();
                    }
                    packets.push((it.to, it.class, codec::encode(&it.packet)));
                }
                Output::Timeout(_) => return packets,
                _ => {}
            }
        }
    }

    /// Schedules the agent's next probe of the member that acks, as a real neighbor would.
    fn next_turn(&mut self) -> u16 {
        let now = self.started.elapsed();
        self.last_turn = (self.last_turn.max(now) + PROBE_GAP).min(now + PROBE_GAP * NEIGHBORS * 2);
        (self.last_turn - now).div_duration_f64(TURN_UNIT) as u16
    }

    /// Time passes a thousand times more slowly here, or the overdue timers would look like a pause.
    fn now(&self) -> Instant {
        Instant::ORIGIN + self.started.elapsed() / 1000
    }
}

/// The name of the member at this address.
pub(super) fn name_at(ip: Ipv4Addr) -> NodeName {
    format!("node@{ip}").parse().expect("a valid name")
}

/// The address of a member. The agent has the one before the seed's.
pub(super) fn address(number: u32) -> Ipv4Addr {
    Ground::address(number as usize + 1)
}

fn profile(number: u32) -> Arc<Profile> {
    Arc::new(Profile {
        name: name_at(address(number)),
        address: SocketAddr::new(address(number).into(), PORT),
        version: env!("CARGO_PKG_VERSION").into(),
        ..Profile::clone(&crate::profile(number))
    })
}
