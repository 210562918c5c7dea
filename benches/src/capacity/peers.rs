//! The network side of the synthetic cluster: on each of the two ports, one QUIC endpoint that accepts
//! connections for every member, each with that member's certificate.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, bail};
use convoke::identity::{GOSSIP_ALPN, RPC_ALPN, peer_name};
use convoke::{Secret, TlsIdentity};
use convoke_core::message::Rumor;
use convoke_core::services::{Message, Now, Output, QueryReply, Services, ServicesConfig};
use convoke_core::{Class, Contact, NodeName, Profile, codec};
use quinn::{Connection, Endpoint, Incoming, RecvStream, SendStream};

use super::cluster::{self, Cluster, PORT, RPC_PORT};

/// The number of neighbors from which a node receives each update.
pub(super) const COPIES: usize = 4;
/// The first byte of the stream that carries the services' messages.
const MESSAGE_STREAM: u8 = 0;
/// The same for a call.
const CALL_STREAM: u8 = 1;
/// What a member's agent would answer to the calls of these names.
const ANSWERS: [(&str, &str); 2] = [
    (
        "convoke:maintenance",
        r#"{"Ok":{"maintenance":{"reason":"","since":""},"leading":[]}}"#,
    ),
    ("convoke:safe-to-stop", r#"{"Ok":[]}"#),
];
const POLL: Duration = Duration::from_millis(10);
const PING_POLL: Duration = Duration::from_millis(1);
const POLLS_PER_PING: u32 = 500;

/// All connections share one engine behind a lock, which is never held across an await.
#[derive(Clone)]
pub(super) struct Peers(Arc<Mutex<State>>);

struct State {
    cluster: Cluster,
    /// With the member's address, oldest first.
    connections: Vec<(Ipv4Addr, Connection)>,
    first_contact: Option<Instant>,
}

impl Peers {
    /// Starts serving on the current runtime. It binds all addresses, so it needs its own namespace.
    /// Returns the endpoint of the gossip port.
    pub(super) fn serve(cluster: Cluster, secret: Secret) -> anyhow::Result<(Self, Endpoint)> {
        let peers = Self(Arc::new(Mutex::new(State {
            cluster,
            connections: Vec::new(),
            first_contact: None,
        })));
        let secret = Arc::new(secret);
        peers.listen(RPC_PORT, RPC_ALPN, secret.clone())?;
        let gossip = peers.listen(PORT, GOSSIP_ALPN, secret)?;
        Ok((peers, gossip))
    }

    fn listen(
        &self,
        port: u16,
        protocol: &'static [u8],
        secret: Arc<Secret>,
    ) -> anyhow::Result<Endpoint> {
        let seed = TlsIdentity::new(&cluster::name_at(cluster::address(0)), &secret)?;
        let address = (Ipv4Addr::UNSPECIFIED, port).into();
        let endpoint = Endpoint::server(seed.server_config(protocol), address)?;
        let accepting = endpoint.clone();
        let serving = self.clone();
        tokio::spawn(async move {
            while let Some(incoming) = accepting.accept().await {
                // The result is ignored: every connection ends with an error, and the agent opens
                // another if it needs one.
                tokio::spawn(serving.clone().accept(incoming, protocol, secret.clone()));
            }
        });
        Ok(endpoint)
    }

    pub(super) fn wait_until_in_sync(&self) {
        while !self.state().cluster.is_in_sync() {
            sleep(POLL);
        }
    }

    pub(super) fn since_first_contact(&self) -> Duration {
        let first = self.state().first_contact;
        first.map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Replaces a member without telling the agent.
    pub(super) fn replace_silently(&self) {
        self.state().cluster.replace_one();
    }

    /// Replaces members `gap` apart, and gossips that to the agent.
    pub(super) fn replace_many(&self, count: u32, gap: Duration) {
        let began = Instant::now();
        for replaced in 1..=count {
            self.replace();
            sleep((gap * replaced).saturating_sub(began.elapsed()));
        }
    }

    fn replace(&self) {
        let mut state = self.state();
        let packet = state.cluster.replace_one();
        state.send(state.connections.iter().rev(), &packet);
    }

    /// Changes these members, and gossips that to the agent. Returns when the agent has read it.
    pub(super) fn change(&self, numbers: &[u32], change: impl Fn(&Profile) -> Rumor) {
        let mut state = self.state();
        for packet in state.cluster.change(numbers, change) {
            // The oldest connections are those to the agent's neighbors.
            state.send(state.connections.iter(), &packet);
        }
        drop(state);
        self.ping();
    }

    /// Pings the agent until it answers.
    pub(super) fn ping(&self) {
        let number = self.state().cluster.answered + 1;
        for polls in 0.. {
            let state = self.state();
            if state.cluster.answered >= number {
                return;
            }
            if polls % POLLS_PER_PING == 0 {
                state.send(state.connections.iter(), &state.cluster.ping(number));
            }
            drop(state);
            sleep(PING_POLL);
        }
    }

    async fn accept(
        self,
        incoming: Incoming,
        protocol: &[u8],
        secret: Arc<Secret>,
    ) -> anyhow::Result<()> {
        self.state().first_contact.get_or_insert_with(Instant::now);
        let Some(IpAddr::V4(ip)) = incoming.local_ip() else {
            bail!("the socket does not report destination addresses");
        };
        if self.state().cluster.has_departed(ip) {
            incoming.ignore();
            return Ok(());
        }
        let identity = TlsIdentity::new(&cluster::name_at(ip), &secret)?;
        let config = Arc::new(identity.server_config(protocol));
        let connection = incoming.accept_with(config)?.await?;
        let agent = Contact {
            name: peer_name(&connection).ok().context("no node name")?,
            address: connection.remote_address(),
        };
        if protocol == RPC_ALPN {
            return self
                .serve_rpc(connection, cluster::name_at(ip), agent.name)
                .await;
        }
        self.state().connections.push((ip, connection.clone()));
        loop {
            let (class, bytes) = tokio::select! {
                datagram = connection.read_datagram() => (Class::Datagram, datagram?.to_vec()),
                stream = connection.accept_uni() => {
                    (Class::Reliable, stream?.read_to_end(codec::PACKET_BYTES_MAX).await?)
                }
            };
            if self.state().cluster.has_departed(ip) {
                continue;
            }
            let replies = self.state().cluster.answer(&agent, ip, class, &bytes)?;
            for (class, bytes) in replies {
                tokio::spawn(send(connection.clone(), class, bytes));
            }
        }
    }

    /// Serves calls and the services' messages. Any other RPC gets an empty answer, which is an error.
    async fn serve_rpc(
        self,
        connection: Connection,
        member: NodeName,
        agent: NodeName,
    ) -> anyhow::Result<()> {
        loop {
            let (output, mut input) = connection.accept_bi().await?;
            let [kind] = read(&mut input).await?;
            if kind == CALL_STREAM {
                tokio::spawn(answer_call(input, output));
            } else if kind == MESSAGE_STREAM {
                let peers = self.clone();
                tokio::spawn(peers.replicate(
                    connection.clone(),
                    input,
                    member.clone(),
                    agent.clone(),
                ));
            }
        }
    }

    /// Runs the services of one member, whose only peer is the agent, so that it confirms writes and answers
    /// queries.
    async fn replicate(
        self,
        connection: Connection,
        mut input: RecvStream,
        member: NodeName,
        agent: NodeName,
    ) -> anyhow::Result<()> {
        let began = Instant::now();
        let now = || Now {
            instant: convoke_core::Instant::ORIGIN + began.elapsed(),
            wall_ms: SystemTime::UNIX_EPOCH
                .elapsed()
                .unwrap_or_default()
                .as_millis() as u64,
        };
        let (mut output, _) = connection.open_bi().await?;
        output.write_all(&[MESSAGE_STREAM]).await?;
        let peers = [&member, &agent].map(|name| self.state().cluster.peer(name));
        let seed = member.id().0 ^ connection.stable_id() as u64;
        let mut services = Services::new(ServicesConfig::default(), member, [], seed, now());
        services.set_peers(now(), peers.into_iter().flatten(), true);
        loop {
            let mut body = vec![0; u32::from_le_bytes(read(&mut input).await?) as usize];
            let cluster_id: [u8; 16] = read(&mut input).await?;
            input.read_exact(&mut body).await?;
            services.handle_message(now(), &agent, Message::decode(&body)?);
            services.handle_timeout(now());
            while let Some(next) = services.poll_output() {
                if let Output::Send(_, message) = next {
                    let body = message.encode(Vec::new());
                    let length = (body.len() as u32).to_le_bytes();
                    output
                        .write_all(&[&length[..], &cluster_id, &body].concat())
                        .await?;
                } else if let Output::Query(query) = next {
                    services.reply(now(), &query, QueryReply::None);
                }
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Sends [`COPIES`] of a packet, over the first of these connections whose members run.
    fn send<'a>(
        &self,
        connections: impl Iterator<Item = &'a (Ipv4Addr, Connection)>,
        packet: &[u8],
    ) {
        let running = connections.filter(|(ip, _)| !self.cluster.has_departed(*ip));
        let sent = running.filter(|(_, it)| it.send_datagram(packet.to_vec().into()).is_ok());
        sent.take(COPIES).for_each(drop);
    }
}

/// The response is `Done` with a payload of under 128 bytes, or else `NoHandler`.
async fn answer_call(mut input: RecvStream, mut output: SendStream) -> anyhow::Result<()> {
    let request = input.read_to_end(convoke::services::CALL_BYTES_MAX).await?;
    let request = String::from_utf8_lossy(&request);
    let response = match ANSWERS.iter().find(|(name, _)| request.contains(name)) {
        Some((_, json)) => [&[0, json.len() as u8], json.as_bytes()].concat(),
        None => vec![2],
    };
    Ok(output.write_all(&response).await?)
}

async fn read<const N: usize>(stream: &mut RecvStream) -> anyhow::Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn send(connection: Connection, class: Class, bytes: Vec<u8>) -> anyhow::Result<()> {
    match class {
        Class::Datagram => connection.send_datagram(bytes.into())?,
        Class::Reliable => connection.open_uni().await?.write_all(&bytes).await?,
    }
    Ok(())
}
