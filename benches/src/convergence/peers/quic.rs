//! A self-signed certificate that all nodes present and trust when memberlist runs over QUIC.

use std::sync::Arc;

use convoke::discovery::crypto::provider;
use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rcgen::{CertifiedKey, KeyPair, generate_simple_self_signed};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::version::TLS13;

pub(super) const SERVER_NAME: &str = "localhost";

#[derive(Debug)]
pub(super) struct Credentials {
    certificate: CertificateDer<'static>,
    key: PrivatePkcs8KeyDer<'static>,
}

impl Credentials {
    pub(super) fn new() -> Self {
        let made = generate_simple_self_signed([SERVER_NAME.to_owned()]);
        let CertifiedKey { cert, signing_key }: CertifiedKey<KeyPair> =
            made.expect("a key and a name make a certificate");
        Self {
            certificate: cert.der().clone(),
            key: signing_key.serialize_der().into(),
        }
    }

    pub(super) fn server(&self) -> anyhow::Result<quinn::ServerConfig> {
        let tls = rustls::ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_protocol_versions(&[&TLS13])?
            .with_no_client_auth()
            .with_single_cert(vec![self.certificate.clone()], self.key.clone_key().into())?;
        let tls = QuicServerConfig::try_from(tls)?;
        Ok(quinn::ServerConfig::with_crypto(Arc::new(tls)))
    }

    pub(super) fn client(&self) -> anyhow::Result<quinn::ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone())?;
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        let tls = QuicClientConfig::try_from(tls)?;
        Ok(quinn::ClientConfig::new(Arc::new(tls)))
    }
}
