//! TLS settings for QUIC that follow the current credentials.
//!
//! Resuming a session skips certificate verification. So every generation of credentials starts
//! with empty session caches. No session is resumed at all while certificates from a CA are
//! accepted, because those can expire at any time.

use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use quinn::crypto::{ClientConfig, Keys, ServerConfig, Session, UnsupportedVersion};
use quinn::{ConnectError, ConnectionId};
use quinn_proto::transport_parameters::TransportParameters;
use rustls::client::Resumption;
use rustls::server::{NoServerSessionStorage, ServerSessionMemoryCache};
use rustls::sign::SingleCertAndKey;
use rustls::version::TLS13;

use super::following::Following;
use super::{TlsIdentity, provider};

/// TLS sessions that a server caches for resumption. Allocated up front.
const SERVER_SESSIONS_MAX: usize = 32;
/// Session tickets per handshake. Each resumption issues a new one.
const TICKETS: usize = 1;

impl TlsIdentity {
    /// Settings that accept `protocols` and require a client certificate of this cluster.
    pub(super) fn tls_server_for(&self, protocols: Vec<Vec<u8>>) -> Arc<dyn ServerConfig> {
        Arc::new(Following::new(self, move |credentials| {
            let mut tls = rustls::ServerConfig::builder_with_provider(Arc::new(provider()))
                .with_protocol_versions(&[&TLS13])
                .expect("the provider has suites of TLS 1.3")
                .with_client_cert_verifier(credentials.trust.clone())
                .with_cert_resolver(Arc::new(SingleCertAndKey::from(credentials.own.clone())));
            tls.alpn_protocols = protocols.clone();
            (tls.session_storage, tls.send_tls13_tickets) = match credentials.pki {
                None => (
                    ServerSessionMemoryCache::new(SERVER_SESSIONS_MAX) as _,
                    TICKETS,
                ),
                Some(_) => (Arc::new(NoServerSessionStorage {}) as _, 0),
            };
            QuicServerConfig::try_from(tls).expect("the provider has QUIC's initial suite")
        }))
    }

    /// Settings that offer `protocols`, accept any server of this cluster, and cache up to
    /// `sessions` sessions.
    pub(crate) fn tls_client(
        &self,
        protocols: &[Vec<u8>],
        sessions: usize,
    ) -> Arc<dyn ClientConfig> {
        let protocols = protocols.to_vec();
        Arc::new(Following::new(self, move |credentials| {
            let mut tls = rustls::ClientConfig::builder_with_provider(Arc::new(provider()))
                .with_protocol_versions(&[&TLS13])
                .expect("the provider has suites of TLS 1.3")
                .dangerous()
                .with_custom_certificate_verifier(credentials.trust.clone())
                .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(
                    credentials.own.clone(),
                )));
            tls.alpn_protocols = protocols.clone();
            tls.resumption = match sessions == 0 || credentials.pki.is_some() {
                true => Resumption::disabled(),
                false => Resumption::in_memory_sessions(sessions),
            };
            QuicClientConfig::try_from(tls).expect("the provider has QUIC's initial suite")
        }))
    }
}

impl ClientConfig for Following<QuicClientConfig> {
    fn start_session(
        self: Arc<Self>,
        version: u32,
        server_name: &str,
        params: &TransportParameters,
    ) -> Result<Box<dyn Session>, ConnectError> {
        self.get().start_session(version, server_name, params)
    }
}

impl ServerConfig for Following<QuicServerConfig> {
    fn initial_keys(&self, version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.get().initial_keys(version, id)
    }

    fn retry_tag(&self, version: u32, id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.get().retry_tag(version, id, packet)
    }

    fn start_session(
        self: Arc<Self>,
        version: u32,
        params: &TransportParameters,
    ) -> Box<dyn Session> {
        self.get().start_session(version, params)
    }
}
