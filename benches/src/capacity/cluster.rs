//! The synthetic cluster: one engine that holds the member list and answers for every member.
//!
//! Its timers stop before it has members, so it neither probes nor gossips. Member 0 is the seed and the only voter,
//! and the others are workers.

use std::collections::HashSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use convoke_core::message::{ClusterId, Failed, Message, Messages, Ping, Rumor, SeqNo};
use convoke_core::release::{AnnouncedState, Version};
use convoke_core::services::Peer;
use convoke_core::voting::Bootstrap;
use convoke_core::{
    Class, Config, Contact, Engine, Fingerprint, Instant, MemberTags, Membership, NodeName, Output,
    Packet, Profile, Start, Target, codec,
};

/// The gossip port of every member.
pub(super) const PORT: u16 = 4371;
pub(super) const RPC_PORT: u16 = 5371;
/// The length of one probe slot (one bit of `Ping::taken`), in the 10 ms units of `Ack::turn`.
/// `FIRST_SLOT` is the earliest slot that an ack offers.
const SLOT_TURNS: u16 = 35;
const FIRST_SLOT: u32 = 3;
/// See [`Cluster::now`].
const CLOCK_DIVISOR: u32 = 1000;
/// The engine's time when it has voted, and its timers stop.
const FOUNDED: Duration = Duration::from_secs(2);
/// Room for the rumors in one datagram.
const RUMORS_BYTES_MAX: usize = 1050;
const CLUSTER_NAME: &str = "convoke";

pub(super) struct Cluster {
    engine: Engine,
    started: std::time::Instant,
    /// The members other than the seed are numbered `oldest..next`.
    oldest: u32,
    next: u32,
    /// The fingerprint in the agent's last packet.
    agent_has: Option<Fingerprint>,
    /// The agent's last digest of its absent members. This engine reaps nobody, so it echoes that.
    absent: u32,
    /// The members that an event has stopped.
    stopped: HashSet<Ipv4Addr>,
    /// The highest number of a [`Cluster::ping`] that the agent has answered.
    pub(super) answered: u32,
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
            tags: seed.tags.to_map(),
            cluster_name: CLUSTER_NAME.into(),
            membership: Membership {
                cluster: ClusterId::from_name(CLUSTER_NAME),
                admission: seed.life.admission,
                admitted: false,
                incarnation: seed.life.incarnation,
                discovery: false,
                withdrawn: false,
                withdrawal: None,
                down: false,
            },
            contacts: Vec::new(),
            tombstones: Vec::new(),
        };
        let mut config = Config::lan();
        config.autoclean = config.autoclean.map(|time| time / CLOCK_DIVISOR);
        let mut cluster = Self {
            engine: Engine::with_voting(
                config,
                start,
                None,
                Bootstrap::Expect(1),
                1,
                Instant::ORIGIN,
            ),
            started: std::time::Instant::now(),
            oldest: 1,
            next: members,
            agent_has: None,
            absent: 0,
            stopped: HashSet::new(),
            answered: 0,
        };
        cluster.found();
        // The last member is the sender, which a node without peers has to meet first.
        for number in (1..members).rev() {
            cluster.apply(Rumor::Alive(profile(number)));
        }
        cluster
    }

    /// Takes a vote, because only a voted set gives the agent quorum, without which it reaps nobody.
    fn found(&mut self) {
        let mut now = Instant::ORIGIN;
        self.engine
            .raise_token_floor(now, 1 << 40)
            .expect("a lone node has quorum");
        while now < Instant::ORIGIN + FOUNDED {
            now += Duration::from_millis(10);
            self.engine.handle_timeout(now);
            if let Some(revision) = self.engine.unstored_votes() {
                self.engine.votes_stored(now, revision);
            }
        }
    }

    /// Whether the agent has joined, and its last packet had this engine's fingerprint.
    pub(super) fn is_in_sync(&self) -> bool {
        self.agent_has == Some(self.engine.fingerprint())
    }

    /// A member as the services see it.
    pub(super) fn peer(&self, name: &NodeName) -> Option<Peer> {
        let profile = &self.engine.member(name.id())?.profile;
        Peer::new(name.id(), profile.instance, &profile.version, false)
    }

    pub(super) fn has_departed(&self, ip: Ipv4Addr) -> bool {
        (address(1)..address(self.oldest)).contains(&ip) || self.stopped.contains(&ip)
    }

    /// One member leaves and a new one joins. Returns the packet that would gossip that.
    pub(super) fn replace_one(&mut self) -> Vec<u8> {
        let id = profile(self.oldest).id();
        let life = self
            .engine
            .member(id)
            .expect("nobody is reaped")
            .standing
            .life;
        let rumors = [Rumor::Left { id, life }, Rumor::Alive(profile(self.next))];
        (self.oldest, self.next) = (self.oldest + 1, self.next + 1);
        rumors.iter().for_each(|rumor| self.apply(rumor.clone()));
        codec::encode(&self.packet(rumors))
    }

    pub(super) fn ping(&self, number: u32) -> Vec<u8> {
        let ping = Message::Ping(Ping::new(SeqNo(number), None));
        codec::encode(&self.engine.packet([ping]))
    }

    /// Changes these members, and returns the packets that would gossip that.
    pub(super) fn change(
        &mut self,
        numbers: &[u32],
        change: impl Fn(&Profile) -> Rumor,
    ) -> Vec<Vec<u8>> {
        let mut batches: Vec<Vec<_>> = Vec::new();
        let mut bytes = 0;
        for ip in numbers.iter().copied().map(address) {
            let member = self.engine.member(name_at(ip).id());
            let rumor = change(&member.expect("nobody is reaped").profile);
            match rumor {
                Rumor::Alive(_) => self.stopped.remove(&ip),
                _ => self.stopped.insert(ip),
            };
            // This engine's timers are stopped, so it accepts only a declaration that has no grace period.
            self.apply(match rumor.clone() {
                Rumor::Failed(failed) => Rumor::Failed(Failed {
                    refused: true,
                    ..failed
                }),
                other => other,
            });
            let size = codec::message_bytes(&Message::Rumor(rumor.clone()));
            bytes += size;
            match batches.last_mut() {
                Some(batch) if bytes <= RUMORS_BYTES_MAX => batch.push(rumor),
                _ => {
                    batches.push(vec![rumor]);
                    bytes = size;
                }
            }
        }
        batches
            .into_iter()
            .map(|it| codec::encode(&self.packet(it)))
            .collect()
    }

    /// Handles a packet from the agent to the member at `ip`, and returns the replies.
    pub(super) fn answer(
        &mut self,
        agent: &Contact,
        ip: Ipv4Addr,
        class: Class,
        bytes: &[u8],
    ) -> anyhow::Result<Vec<(Class, Vec<u8>)>> {
        let (now, mut turn, mut refutation) = (self.now(), 0, None);
        if let Some(vote) = codec::decode_vote(bytes)? {
            self.engine.handle_vote(now, agent, vote);
        } else {
            let mut packet = codec::decode(bytes)?;
            self.agent_has = Some(packet.fingerprint);
            // The agent relays what this engine has told it. Reading that again would only take its CPU time.
            packet.messages.retain(|it| match it {
                Message::Rumor(rumor) => rumor.id() == agent.name.id(),
                Message::Failures(_) | Message::Refutations(_) => false,
                _ => true,
            });
            match packet.messages.first_mut() {
                Some(Message::Ping(ping)) => {
                    turn = next_turn(ping.taken);
                    // The engine refutes for the seed.
                    let suspicion = ping.suspect.take_if(|_| ip != address(0));
                    refutation = suspicion.and_then(|_| self.refute(ip));
                }
                Some(Message::Ack(ack)) => {
                    self.absent = ack.absent;
                    self.answered = self.answered.max(ack.seq.0);
                }
                // Only the digests differ, so ask for the agent's.
                Some(Message::Compare(_)) if self.is_in_sync() => {
                    let mut question = self.packet([]);
                    question
                        .messages
                        .push(Message::Ping(Ping::new(Default::default(), None)));
                    return Ok(vec![(Class::Datagram, codec::encode(&question))]);
                }
                _ => {}
            }
            self.engine.handle_packet(now, agent, class, packet);
        }
        let mut replies = self.take_packets(turn);
        replies.retain(|(to, ..)| matches!(to, Target::Node(to) if to.name == agent.name));
        Ok(replies
            .into_iter()
            .map(|(_, class, bytes)| (class, bytes))
            .chain(refutation)
            .collect())
    }

    /// Refutes a suspicion on behalf of a live member.
    fn refute(&mut self, ip: Ipv4Addr) -> Option<(Class, Vec<u8>)> {
        let member = self
            .engine
            .member(name_at(ip).id())
            .filter(|member| member.is_present())?;
        let mut profile = Profile::clone(&member.profile);
        profile.life.incarnation.0 += 1;
        let rumor = Rumor::Alive(profile.into());
        self.apply(rumor.clone());
        Some((Class::Datagram, codec::encode(&self.packet([rumor]))))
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
        let messages: Messages = rumors.into_iter().map(Message::Rumor).collect();
        self.engine.packet(messages)
    }

    /// Returns the engine's outgoing packets, encoded. Sets `turn` in each ack, because the engine
    /// offers probe slots only to its own neighbors.
    fn take_packets(&mut self, turn: u16) -> Vec<(Target, Class, Vec<u8>)> {
        let mut packets = Vec::new();
        loop {
            match self.engine.poll_output() {
                Output::Transmit(mut it) => {
                    if let Some(Message::Ack(ack)) = it.packet.messages.first_mut() {
                        (ack.turn, ack.absent) = (turn, self.absent);
                    }
                    packets.push((it.to, it.class, codec::encode(&it.packet)));
                }
                Output::Vote(to, vote) => {
                    packets.push((Target::Node(to), vote.class(), codec::encode_vote(&vote)));
                }
                Output::StoreVotes(revision) => self.engine.votes_stored(self.now(), revision),
                Output::Timeout(_) => return packets,
                _ => {}
            }
        }
    }

    /// The engine's clock runs a thousand times more slowly than real time. Otherwise the engine
    /// would mistake its overdue timers for a pause of the process.
    fn now(&self) -> Instant {
        Instant::ORIGIN + FOUNDED + self.started.elapsed() / CLOCK_DIVISOR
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

pub(super) fn profile(number: u32) -> Arc<Profile> {
    let state = AnnouncedState {
        is_worker: number != 0,
        ..AnnouncedState::default()
    };
    Arc::new(Profile {
        name: name_at(address(number)),
        address: SocketAddr::new(address(number).into(), PORT),
        rpc_port: RPC_PORT,
        version: Version::local(state),
        tags: tags(number),
        ..Profile::clone(&crate::profile(number))
    })
}

/// Seven tags, with two services: `exporter`, and one of 50 applications. The seed, which is never replaced,
/// also has the tag `tier` and the three instances of `db`.
fn tags(number: u32) -> MemberTags {
    let zone = ["a", "b", "c"][number as usize % 3];
    let role = ["web", "api", "worker", "batch"][number as usize % 4];
    let mut tags = format!(
        "zone=eu-west-1{zone} rack=r{} role={role} env=prod release=2.14.{} exporter_port=9100 app{}_port=8080",
        number % 200,
        number % 2,
        number % 50
    );
    if number == 0 {
        tags += " tier=data db_port=5432 db_port.5433=5433 db_port.5434=5434";
    }
    let tags = tags.split(' ').filter_map(|tag| tag.split_once('='));
    tags.map(|(key, value)| (key.into(), value.into()))
        .collect()
}
