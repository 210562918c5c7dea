//! The network side of the synthetic cluster: one QUIC endpoint that accepts connections for every
//! member, each with that member's certificate.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use convoke::identity::{GOSSIP_ALPN, peer_name};
use convoke::{Identity, Secret};
use convoke_core::{Class, Contact, codec};
use quinn::{Connection, Endpoint, Incoming};

use super::cluster::{self, Cluster, PORT};

/// The number of neighbors from which a node receives each update.
const COPIES: usize = 4;
const POLL: Duration = Duration::from_millis(10);

/// All connections share one engine behind a lock, which is never held across an await.
#[derive(Clone)]
pub(super) struct Peers(Arc<Mutex<State>>);

struct State {
    cluster: Cluster,
    connections: Vec<Connection>,
    first_contact: Option<Instant>,
}

impl Peers {
    /// Starts serving on the current runtime. It binds all addresses, so it needs its own namespace.
    pub(super) fn serve(cluster: Cluster, secret: Secret) -> anyhow::Result<(Self, Endpoint)> {
        let seed = Identity::new(&cluster::name_at(cluster::address(0)), &secret)?;
        let address = (Ipv4Addr::UNSPECIFIED, PORT).into();
        let endpoint = Endpoint::server(seed.server_config(GOSSIP_ALPN), address)?;
        let peers = Self(Arc::new(Mutex::new(State {
            cluster,
            connections: Vec::new(),
            first_contact: None,
        })));
        let (accepting, serving, secret) = (endpoint.clone(), peers.clone(), Arc::new(secret));
        tokio::spawn(async move {
            while let Some(incoming) = accepting.accept().await {
                let (peers, secret) = (serving.clone(), secret.clone());
                // The result is ignored: every connection ends with an error, and the agent opens
                // another if it needs one.
                tokio::spawn(async move { peers.accept(incoming, &secret).await });
            }
        });
        Ok((peers, endpoint))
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
        let connections = state.connections.iter().rev();
        let sent = connections.filter(|it| it.send_datagram(packet.clone().into()).is_ok());
        sent.take(COPIES).for_each(drop);
    }

    async fn accept(self, incoming: Incoming, secret: &Secret) -> anyhow::Result<()> {
        self.state().first_contact.get_or_insert_with(Instant::now);
        let Some(IpAddr::V4(ip)) = incoming.local_ip() else {
            bail!("the socket does not report destination addresses");
        };
        if self.state().cluster.has_departed(ip) {
            incoming.ignore();
            return Ok(());
        }
        let identity = Identity::new(&cluster::name_at(ip), secret)?;
        let config = Arc::new(identity.server_config(GOSSIP_ALPN));
        let connection = incoming.accept_with(config)?.await?;
        let agent = Contact {
            name: peer_name(&connection).ok().context("no node name")?,
            address: connection.remote_address(),
        };
        self.state().connections.push(connection.clone());
        loop {
            let (class, bytes) = tokio::select! {
                datagram = connection.read_datagram() => (Class::Datagram, datagram?.to_vec()),
                stream = connection.accept_uni() => {
                    (Class::Reliable, stream?.read_to_end(codec::PACKET_BYTES_MAX).await?)
                }
            };
            let replies = self.state().cluster.answer(&agent, ip, class, &bytes)?;
            for (class, bytes) in replies {
                tokio::spawn(send(connection.clone(), class, bytes));
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn send(connection: Connection, class: Class, bytes: Vec<u8>) -> anyhow::Result<()> {
    match class {
        Class::Datagram => connection.send_datagram(bytes.into())?,
        Class::Reliable => connection.open_uni().await?.write_all(&bytes).await?,
    }
    Ok(())
}
