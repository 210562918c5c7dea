//! Pins key derivation and certificates to release 0.1.0, and the probe of a missing seed to 0.1.5.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use quinn_proto::{ConnectionIdGenerator, HashedConnectionIdGenerator};
use ring::hmac;
use rustls::RootCertStore;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;

use super::*;
use crate::harness::compatibility::golden::{assert_golden, golden};

fn secret() -> Secret {
    let text = "243f6a8885a308d313198a2e03707344a4093822299f31d0082efa98ec4e6c89";
    text.parse().unwrap()
}

fn name() -> NodeName {
    "alpha1@192.0.2.1".parse().unwrap()
}

fn verify(certificate: &CertificateDer<'_>, authority: Arc<RootCertStore>, at: UnixTime) {
    let provider = Arc::new(provider());
    let of_clients =
        WebPkiClientVerifier::builder_with_provider(authority.clone(), provider.clone());
    let of_clients = of_clients.build().unwrap();
    of_clients.verify_client_cert(certificate, &[], at).unwrap();
    let server = ServerName::try_from(server_name(name().id())).unwrap();
    let of_servers = WebPkiServerVerifier::builder_with_provider(authority, provider);
    let of_servers = of_servers.build().unwrap();
    of_servers
        .verify_server_cert(certificate, &[], &server, &[], at)
        .unwrap();
}

#[test]
fn the_only_key_exchange_is_the_one_that_the_release_begins_with() {
    let groups: Vec<_> = provider().kx_groups.iter().map(|it| it.name()).collect();
    assert_eq!(groups, [rustls::NamedGroup::X25519]);
}

#[test]
fn derived_keys_match_the_release() {
    let derived = DerivedKeys::from(&secret());
    assert_golden("key.fingerprint", fingerprint(&secret()).as_bytes());
    assert_golden("key.mcast", &*secret().derive_key("mcast discovery"));
    let token = hmac::sign(&derived.reset_key(&name()), b"connection");
    assert_golden("key.reset_token", token.as_ref());
    let key = derived.connection_id_key(&name());
    assert_golden("key.connection_id", &key.to_be_bytes());
}

/// A reset probe carries a connection id that the sender generates with the receiver's key.
#[test]
fn a_released_connection_id_is_valid() {
    let key = DerivedKeys::from(&secret()).connection_id_key(&name());
    let id = quinn_proto::ConnectionId::new(&golden("connection_id"));
    let generator = HashedConnectionIdGenerator::from_key(key);
    assert!(generator.validate(&id).is_ok());
}

/// A member does not know the name of a seed's replacement, so both use a key that has none.
#[test]
fn the_probe_of_a_missing_seed_matches_the_release() {
    let identity = TlsIdentity::new(&name(), &secret()).unwrap();
    let key = u64::from_be_bytes(golden("key.connection_id.anyone").try_into().unwrap());
    let sent = identity.credentials().probe_anyone();
    let released_seed = HashedConnectionIdGenerator::from_key(key);
    assert!(released_seed.validate(&sent).is_ok());

    let received = quinn_proto::ConnectionId::new(&golden("connection_id.anyone"));
    let gossip_port = reset_keys::ResetKeys::new(&identity, false);
    assert!(gossip_port.validate(&received).is_err());
    identity.is_seeking.store(true, Relaxed);
    assert!(gossip_port.validate(&received).is_ok());
}

#[test]
fn a_released_certificate_is_accepted() {
    let released = CertificateDer::from(golden("certificate.node"));
    let identity = TlsIdentity::new(&name(), &secret()).unwrap();
    assert_eq!(
        identity
            .credentials()
            .verify(std::slice::from_ref(&released)),
        Ok(None)
    );
    assert_eq!(certified_name(&released), Ok(name()));
}

#[test]
fn a_current_certificate_has_the_released_authority_and_names() {
    let identity = TlsIdentity::new(&name(), &secret()).unwrap();
    let mut released = RootCertStore::empty();
    released
        .add(golden("certificate.authority").into())
        .unwrap();
    // Released nodes check the dates, and their clocks may show anything.
    for seconds in [0, 1_900_000_000, 100_000_000_000] {
        let at = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        verify(identity.certificate(), released.clone().into(), at);
    }

    // Released nodes reject a certificate with any additional URI or DNS name.
    let released = CertificateDer::from(golden("certificate.node"));
    let released = webpki::EndEntityCert::try_from(&released).unwrap();
    let current = webpki::EndEntityCert::try_from(identity.certificate()).unwrap();
    assert!(current.valid_uri_names().eq(released.valid_uri_names()));
    assert!(current.valid_dns_names().eq(released.valid_dns_names()));
}
