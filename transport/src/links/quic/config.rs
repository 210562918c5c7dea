//! QUIC settings for endpoints, clients and servers, on top of a [`TlsIdentity`]'s TLS settings.
//!
//! Packets never exceed 1,200 bytes, which every QUIC path must support, and every buffer has a limit.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::dial_policy::IDLE_MAX;
use quinn::{
    AckFrequencyConfig, EndpointConfig, IdleTimeout, TransportConfig, ValidationTokenConfig, VarInt,
};

use crate::identity::reset_keys::ResetKeys;
use crate::identity::{GOSSIP_ALPN, RPC_ALPN, SERVICES_ALPN, TlsIdentity};

/// Peers whose TLS session a client caches for resumption.
const SESSIONS_MAX: usize = 256;
/// Initial round-trip estimate, which times the first retransmission of a handshake.
const RTT_GUESS: Duration = Duration::from_millis(100);
/// Kept small, because stream state is allocated up front for every connection.
const UNI_STREAMS_MAX: u32 = 24;
const BIDI_STREAMS_MAX: u32 = 16;
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;
const DATAGRAM_BUFFER_BYTES: usize = 256 << 10;
/// Incoming handshakes that wait to be accepted.
const INCOMING_MAX: usize = 1024;
const INCOMING_BUFFER_BYTES: u64 = 64 << 10;
const INCOMING_BUFFER_BYTES_TOTAL: u64 = 8 << 20;

impl TlsIdentity {
    /// Client settings for connections to named nodes. Connect with the peer's
    /// [`server_name`](crate::identity::server_name), which keys the session cache, and check
    /// [`peer_name`](crate::identity::peer_name) after the handshake.
    pub fn client_config(&self, alpn: &[u8]) -> quinn::ClientConfig {
        self.client(&[alpn.to_vec()], SESSIONS_MAX, transport(alpn))
    }

    /// Client settings for a gossip port whose node name is unknown, so no session is cached.
    pub(crate) fn unnamed_client_config(&self, protocols: &[Vec<u8>]) -> quinn::ClientConfig {
        self.client(protocols, 0, transport(GOSSIP_ALPN))
    }

    /// Server settings. A gossip server also accepts hello requests.
    pub fn server_config(&self, alpn: &[u8]) -> quinn::ServerConfig {
        let mut config = quinn::ServerConfig::with_crypto(self.tls_server(alpn));
        config
            .transport_config(Arc::new(server_transport(alpn)))
            .migration(false)
            .validation_token_config(no_tokens())
            .max_incoming(INCOMING_MAX)
            .incoming_buffer_size(INCOMING_BUFFER_BYTES)
            .incoming_buffer_size_total(INCOMING_BUFFER_BYTES_TOTAL);
        config
    }

    /// Endpoint settings. The stateless reset keys are the same after a restart, so a new process can
    /// reset the connections of the previous process.
    pub fn endpoint_config(&self) -> EndpointConfig {
        self.endpoint_config_for(GOSSIP_ALPN)
    }

    pub(crate) fn endpoint_config_for(&self, alpn: &[u8]) -> EndpointConfig {
        let keys = ResetKeys::new(self, alpn == RPC_ALPN);
        let mut config = EndpointConfig::new(Arc::new(keys.clone()));
        config.cid_generator(move || Box::new(keys.clone()));
        // No rate limit: many peers may probe at once, and a reset is smaller than its trigger.
        config.min_reset_interval(Duration::ZERO);
        config
    }

    fn client(
        &self,
        protocols: &[Vec<u8>],
        sessions: usize,
        transport: TransportConfig,
    ) -> quinn::ClientConfig {
        let mut config = quinn::ClientConfig::new(self.tls_client(protocols, sessions));
        config.transport_config(Arc::new(transport));
        config
    }
}

/// Disables address validation tokens: they cost two frames per connection, and retries are rare.
fn no_tokens() -> ValidationTokenConfig {
    let mut config = ValidationTokenConfig::default();
    config.sent(0);
    config
}

/// Gossip uses datagrams and unidirectional streams. Calls use bidirectional streams.
fn transport(alpn: &[u8]) -> TransportConfig {
    let calls = alpn == RPC_ALPN || alpn == SERVICES_ALPN;
    let (uni_streams, bidi_streams) = if calls {
        (0, BIDI_STREAMS_MAX)
    } else {
        (UNI_STREAMS_MAX, 0)
    };
    let mut config = TransportConfig::default();
    let idle = IdleTimeout::try_from(IDLE_MAX).expect("half a minute is in range");
    config
        .max_idle_timeout(Some(idle))
        .initial_rtt(RTT_GUESS)
        // Gossip fits the minimum packet size, and MTU probes would use more bandwidth than the gossip.
        .mtu_discovery_config(None)
        .max_concurrent_uni_streams(VarInt::from_u32(uni_streams))
        .max_concurrent_bidi_streams(VarInt::from_u32(bidi_streams))
        .stream_receive_window(VarInt::from_u32(STREAM_WINDOW_BYTES))
        .receive_window(VarInt::from_u32(CONNECTION_WINDOW_BYTES))
        .send_window(u64::from(CONNECTION_WINDOW_BYTES))
        .datagram_receive_buffer_size(Some(DATAGRAM_BUFFER_BYTES))
        .datagram_send_buffer_size(DATAGRAM_BUFFER_BYTES);
    config
}

/// Asks the client to acknowledge immediately. The client is usually the prober and is awake when
/// the answer arrives; a delayed acknowledgement would cost it another wake-up.
fn server_transport(alpn: &[u8]) -> TransportConfig {
    let mut acknowledgements = AckFrequencyConfig::default();
    acknowledgements.ack_eliciting_threshold(VarInt::from_u32(0));
    let mut config = transport(alpn);
    config.ack_frequency_config(Some(acknowledgements));
    config
}
