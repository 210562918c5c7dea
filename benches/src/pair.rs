//! Two QUIC endpoints on loopback, configured like a node's. Both run on one thread, so a
//! measurement includes the work of both.

use std::net::{Ipv4Addr, SocketAddr};

use convoke::identity::{GOSSIP_ALPN, server_name};
use convoke::{Network, NodeName, Secret, TlsIdentity, Udp};
use quinn::{ClientConfig, Connection, Endpoint};
use tokio::runtime::{Builder, Runtime};

/// A payload of about the size of a probe.
const PROBE: &[u8] = &[7; 24];

/// A client, and a server that echoes every datagram.
#[derive(Debug)]
pub struct Pair {
    runtime: Runtime,
    client: Endpoint,
    identity: TlsIdentity,
    server: SocketAddr,
    server_name: String,
}

impl Default for Pair {
    /// Binds both endpoints to free ports, with a new shared secret.
    fn default() -> Self {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime can be built");
        let secret = Secret::generate();
        let (identity, other) = (identity(1, &secret), identity(2, &secret));
        let entered = runtime.enter();
        let (client, server) = (endpoint(&identity), endpoint(&other));
        let address = server.local_addr().expect("it is bound");
        tokio::spawn(echo(server));
        drop(entered);
        Self {
            runtime,
            client,
            identity,
            server: address,
            server_name: server_name(other.name().id()),
        }
    }
}

impl Pair {
    /// A client configuration with an empty session cache. Its clones share that cache.
    pub fn fresh(&self) -> ClientConfig {
        self.identity.client_config(GOSSIP_ALPN)
    }

    /// Opens a connection and completes one round trip.
    pub fn dial(&self, config: ClientConfig) -> Connection {
        let connection = self.runtime.block_on(async {
            let connecting = self
                .client
                .connect_with(config, self.server, &self.server_name);
            let connection = connecting.expect("the configuration is valid");
            connection.await.expect("the server accepts the connection")
        });
        self.round_trip(&connection);
        connection
    }

    /// Sends a datagram and waits for its echo.
    pub fn round_trip(&self, connection: &Connection) {
        self.runtime.block_on(async {
            let sent = connection.send_datagram(PROBE.into());
            sent.expect("a connection takes datagrams");
            let answer = connection.read_datagram().await;
            assert_eq!(answer.as_deref(), Ok(PROBE), "loopback loses nothing");
        });
    }
}

fn identity(n: u8, secret: &Secret) -> TlsIdentity {
    let name: NodeName = format!("convoke{n}@127.0.0.1")
        .parse()
        .expect("a valid name");
    TlsIdentity::new(&name, secret).expect("a certificate can be made")
}

/// Uses a node's kind of socket, so that it is counted too, and has to work under Valgrind.
fn endpoint(identity: &TlsIdentity) -> Endpoint {
    let socket = Udp
        .bind((Ipv4Addr::LOCALHOST, 0).into())
        .expect("a free port");
    let server = identity.server_config(GOSSIP_ALPN);
    let runtime = quinn::default_runtime().expect("within tokio");
    Endpoint::new_with_abstract_socket(identity.endpoint_config(), Some(server), socket, runtime)
        .expect("the socket is usable")
}

async fn echo(endpoint: Endpoint) {
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(async move {
            let Ok(connection) = incoming.await else {
                return;
            };
            while let Ok(datagram) = connection.read_datagram().await {
                // The connection may have closed in the meantime.
                let _ = connection.send_datagram(datagram);
            }
        });
    }
}
