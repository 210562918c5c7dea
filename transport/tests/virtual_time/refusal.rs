//! Peers with the wrong secret, protocol or cluster name are refused, and both sides report why.
#![allow(clippy::unwrap_used)] // Tests fail by panicking.

use std::sync::Arc;

use convoke::identity::{GOSSIP_ALPN, server_name};
use convoke::testing::Host;
use convoke::{Node, Peer, Secret, TlsIdentity};
use quinn::{ConnectionError, EndpointConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};

use crate::common::*;

/// Connects to the host's node with this identity and protocol, and returns why the connection ended.
async fn end_of(identity: &TlsIdentity, alpn: &[u8], host: &Host) -> ConnectionError {
    end_with(identity.client_config(alpn), host).await
}

async fn end_with(config: quinn::ClientConfig, host: &Host) -> ConnectionError {
    let node = host.node();
    let name = server_name(node.name().id());
    let connecting = client(host)
        .connect_with(config, node.gossip_address(), &name)
        .unwrap();
    match connecting.await {
        Ok(connection) => within(ms(100), connection.closed()).await,
        Err(error) => error,
    }
}

fn assert_alone(node: &Node) {
    let view = node.view();
    assert_eq!(
        view.members().count(),
        1,
        "the refused peer is not listed: {view:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn another_secret_is_refused_and_both_sides_say_so() {
    let log = Log::capture();
    let (_cluster, nodes) = apart(2, |options| options.secret = Secret::generate()).await;
    let [here, stranger] = [0, 1].map(|n| nodes[n].clone());
    let refused = stranger
        .join(&address(&here))
        .await
        .unwrap_err()
        .to_string();
    assert!(refused.contains("different secret"), "{refused}");
    assert!(
        refused.contains(&here.gossip_address().to_string()),
        "{refused}"
    );
    let (dialer, listener) = (stranger.gossip_address(), here.gossip_address());
    log.says(&[
        "n1@",
        &listener.to_string(),
        "is not signed by this cluster's secret",
    ])
    .await;
    log.says(&["n0@", &dialer.to_string(), "uses a different secret"])
        .await;
    assert_alone(&here);
    assert_alone(&stranger);
    assert!(here.stats().handshakes_refused >= 1);
}

#[tokio::test(start_paused = true)]
async fn a_client_that_trusts_the_node_but_is_not_trusted_gets_no_further() {
    let log = Log::capture();
    let cluster = hosts(2);
    let here = cluster[0].start().await.unwrap();
    // The client skips verifying the node, and presents a certificate from another secret.
    let intruder = TlsIdentity::new(here.name(), &Secret::generate()).unwrap();
    let error = end_without_verifying(&intruder, &cluster[0]).await;
    let ConnectionError::ConnectionClosed(close) = &error else {
        panic!("{error:?}")
    };
    assert!(
        (0x100..0x200).contains(&u64::from(close.error_code)),
        "a TLS alert: {close:?}"
    );
    log.says(&["n0@", "is not signed by this cluster's secret"])
        .await;
    assert_alone(&here);
}

/// Like [`end_of`], but the client accepts any server certificate.
async fn end_without_verifying(identity: &TlsIdentity, host: &Host) -> ConnectionError {
    let provider = Arc::new(convoke_discovery::crypto::provider());
    let mut tls = rustls::ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AcceptAny(provider)))
        .with_client_auth_cert(
            vec![identity.certificate().clone()],
            identity.private_key().into(),
        )
        .unwrap();
    tls.alpn_protocols = vec![GOSSIP_ALPN.to_vec()];
    let tls = quinn::crypto::rustls::QuicClientConfig::try_from(tls).unwrap();
    end_with(quinn::ClientConfig::new(Arc::new(tls)), host).await
}

/// Accepts every certificate.
#[derive(Debug)]
struct AcceptAny(Arc<CryptoProvider>);

impl ServerCertVerifier for AcceptAny {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}

#[tokio::test(start_paused = true)]
async fn another_protocol_version_is_refused_and_reported() {
    let log = Log::capture();
    let cluster = hosts(2);
    let here = cluster[0].start().await.unwrap();
    let newer = identity(&cluster[0], "newer@127.0.0.1");
    let error = end_of(&newer, b"convoke/2", &cluster[0]).await;
    let ConnectionError::ConnectionClosed(close) = &error else {
        panic!("{error:?}")
    };
    assert_eq!(
        u64::from(close.error_code),
        0x100 + 120,
        "no_application_protocol: {close:?}"
    );
    log.says(&["n0@", "incompatible protocol version"]).await;

    let config = newer.server_config(b"convoke/2");
    let server = endpoint(&cluster[1], EndpointConfig::default(), Some(config));
    let there = server.local_addr().unwrap();
    let accepting = tokio::spawn(async move {
        while let Some(incoming) = server.accept().await {
            drop(incoming.await);
        }
    });
    let refused = here
        .join(&Peer::Address(there))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        refused.contains("incompatible protocol version"),
        "{refused}"
    );
    log.says(&["n0@", &there.to_string(), "incompatible protocol version"])
        .await;
    accepting.abort();
    assert_alone(&here);
}

#[tokio::test(start_paused = true)]
async fn another_cluster_name_is_refused_and_both_sides_say_so() {
    let log = Log::capture();
    let cluster = hosts(2);
    let here = cluster[0].start().await.unwrap();
    cluster[1].configure(|options| options.cluster_name = "elsewhere".to_owned());
    let other = cluster[1].start().await.unwrap();
    let refused = other.join(&address(&here)).await.unwrap_err().to_string();
    assert!(
        refused.contains("convoke") && refused.contains("elsewhere"),
        "{refused}"
    );
    log.says(&["n0@", "(n1@127.0.0.2) was refused", "elsewhere"])
        .await;
    log.says(&["n1@", "(n0@127.0.0.1) refused this node", "elsewhere"])
        .await;
    assert_alone(&here);
    assert_alone(&other);
}

#[tokio::test(start_paused = true)]
async fn malformed_packets_are_counted_and_harm_nothing() {
    let cluster = hosts(2);
    let here = cluster[0].start().await.unwrap();
    let babbler = identity(&cluster[0], "babbler@127.0.0.1");
    let config = babbler.client_config(GOSSIP_ALPN);
    let server = server_name(here.name().id());
    let endpoint = client(&cluster[0]);
    let connecting = endpoint
        .connect_with(config, here.gossip_address(), &server)
        .unwrap();
    let connection = connecting.await.unwrap();
    for length in 0..100u8 {
        connection
            .send_datagram(vec![length; usize::from(length)].into())
            .unwrap();
    }
    let mut stream = connection.open_uni().await.unwrap();
    // Beyond the packet size limit the node stops reading the stream, but keeps the connection.
    let mut sent = 0;
    while sent < 3 << 20 && stream.write_all(&[7; 1 << 16]).await.is_ok() {
        sent += 1 << 16;
    }
    until(ms(100), "the malformed packets are counted", || {
        let malformed = here.stats().malformed;
        (malformed < 90).then(|| format!("{malformed}"))
    })
    .await;
    assert_eq!(connection.close_reason(), None);
    let joiner = cluster[1].start().await.unwrap();
    joiner.join(&address(&here)).await.unwrap();
    assert_eq!(here.view().size(), 2);
}
