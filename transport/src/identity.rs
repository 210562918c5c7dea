//! Node certificates and mutual TLS, derived from the cluster secret.
//!
//! Every node derives the same certificate authority from the secret and signs its own certificate,
//! so no certificate is distributed. A peer without the secret cannot complete a handshake.
//!
//! ```text
//! secret ── HKDF ──▶ Ed25519 seed ──▶ authority ── signs ──▶ this process's certificate
//!        ── HKDF, node name ──▶ stateless reset and connection id keys, stable across restarts
//! ```
//!
//! A certificate names exactly one node, twice: as the URI `convoke://name@host`, and as the DNS
//! name `n<id>.convoke.internal`, which keeps the TLS sessions of different nodes apart.
//! Certificates do not expire, so a wrong clock cannot lock a node out.

mod shared_secret;
mod verify;

use std::fmt;
use std::sync::Arc;

use convoke_core::{NodeId, NodeName};
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{CipherSuite, RootCertStore};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::secret::{DerivedKeys, Secret};
use shared_secret::{authority, certificate};
use verify::{AuthorityVerifier, IgnoreExpiry};

/// The protocol of the gossip port. A peer that speaks another is refused in the handshake.
pub const GOSSIP_ALPN: &[u8] = b"convoke/1";
/// The protocol of the RPC port.
pub const RPC_ALPN: &[u8] = b"convoke-rpc/1";
/// The protocol of the services, which the RPC port also accepts.
pub(crate) const SERVICES_ALPN: &[u8] = b"convoke-services/1";
/// The protocol of hello requests, which the gossip port also accepts.
pub(crate) const HELLO_ALPN: &[u8] = b"convoke-hello/1";

/// TLS sessions that a server caches for resumption. Allocated up front.
const SERVER_SESSIONS_MAX: usize = 32;
/// Session tickets per handshake. Each resumption issues a new one.
const TICKETS: usize = 1;

/// What a process proves itself with, and how it examines others.
#[derive(Clone)]
pub struct Identity {
    name: NodeName,
    provider: Arc<CryptoProvider>,
    authority: Arc<RootCertStore>,
    certificate: CertificateDer<'static>,
    key: Arc<Zeroizing<Vec<u8>>>,
    derived: Arc<DerivedKeys>,
}

/// Why no identity could be made.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct IdentityError(String);

/// Why a peer with a certificate of the cluster still has no name.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("its certificate carries no valid node name")]
pub struct Unnamed;

impl Identity {
    /// The identity of the node of this name in the cluster of this secret, with a fresh key.
    ///
    /// # Errors
    /// When the certificate library refuses; no name or secret is known that makes it do so.
    pub fn new(name: &NodeName, secret: &Secret) -> Result<Self, IdentityError> {
        let wrong = |error: &dyn fmt::Display| IdentityError(error.to_string());
        let derived = DerivedKeys::from(secret);
        let (issuer, root) = authority(&derived).map_err(|error| wrong(&error))?;
        let mut authority = RootCertStore::empty();
        authority.add(root).map_err(|error| wrong(&error))?;
        let (certificate, key) = certificate(name, &issuer).map_err(|error| wrong(&error))?;
        Ok(Self {
            name: name.clone(),
            provider: Arc::new(provider()),
            authority: Arc::new(authority),
            certificate,
            key: Arc::new(Zeroizing::new(key.serialize_der())),
            derived: Arc::new(derived),
        })
    }

    /// The name that this identity proves.
    pub fn name(&self) -> &NodeName {
        &self.name
    }

    /// The keys derived from the cluster secret.
    pub(crate) fn keys(&self) -> &DerivedKeys {
        &self.derived
    }

    /// TLS settings that require a client certificate of this cluster.
    pub(crate) fn tls_server(&self, alpn: &[u8]) -> rustls::ServerConfig {
        let verifier = WebPkiClientVerifier::builder_with_provider(
            self.authority.clone(),
            self.provider.clone(),
        );
        let verifier = verifier
            .build()
            .expect("there is an authority: added when this was made");
        let mut tls = rustls::ServerConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider has suites of TLS 1.3")
            .with_client_cert_verifier(Arc::new(IgnoreExpiry(verifier)))
            .with_single_cert(vec![self.certificate.clone()], self.private_key().into())
            .expect("certificate and key belong together: made together");
        tls.alpn_protocols = vec![alpn.to_vec()];
        if alpn == GOSSIP_ALPN {
            tls.alpn_protocols.push(HELLO_ALPN.to_vec());
        } else if alpn == RPC_ALPN {
            tls.alpn_protocols.push(SERVICES_ALPN.to_vec());
        }
        tls.session_storage = rustls::server::ServerSessionMemoryCache::new(SERVER_SESSIONS_MAX);
        tls.send_tls13_tickets = TICKETS;
        tls
    }

    /// Whether the other end of a connection is this very process.
    pub(crate) fn is_own(&self, connection: &quinn::Connection) -> bool {
        peer_certificate(connection).is_ok_and(|certificate| certificate == self.certificate)
    }

    /// TLS settings that offer `protocols` and accept any server of this cluster.
    pub(crate) fn tls_client(
        &self,
        protocols: &[Vec<u8>],
        resumption: Resumption,
    ) -> rustls::ClientConfig {
        let verifier = AuthorityVerifier {
            authority: self.authority.clone(),
            provider: self.provider.clone(),
        };
        let mut tls = rustls::ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .expect("the provider has suites of TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_auth_cert(vec![self.certificate.clone()], self.private_key().into())
            .expect("certificate and key belong together: made together");
        tls.alpn_protocols = protocols.to_vec();
        tls.resumption = resumption;
        tls
    }

    /// Tells apart the secrets of two clusters, and nothing of them: it may be shown to anybody.
    pub fn fingerprint(&self) -> String {
        self.derived.fingerprint()
    }

    /// This process's certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The key of that certificate.
    pub fn private_key(&self) -> PrivatePkcs8KeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.key.to_vec())
    }
}

impl fmt::Debug for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Identity")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// [`Identity::fingerprint`] of a secret.
pub fn fingerprint(secret: &Secret) -> String {
    DerivedKeys::from(secret).fingerprint()
}

/// The name in TLS under which a node is dialed.
pub fn server_name(id: NodeId) -> String {
    format!("n{id}.convoke.internal")
}

/// The name of the node at the other end, from its certificate. Known once the handshake is done,
/// which has verified the certificate.
///
/// # Errors
/// When the certificate does not name exactly one node.
pub fn peer_name(connection: &quinn::Connection) -> Result<NodeName, Unnamed> {
    certified_name(&peer_certificate(connection)?)
}

fn peer_certificate(connection: &quinn::Connection) -> Result<CertificateDer<'static>, Unnamed> {
    let identity = connection.peer_identity().ok_or(Unnamed)?;
    let chain = identity
        .downcast::<Vec<CertificateDer<'static>>>()
        .map_err(|_| Unnamed)?;
    chain.into_iter().next().ok_or(Unnamed)
}

fn certified_name(certificate: &CertificateDer<'_>) -> Result<NodeName, Unnamed> {
    let certificate = webpki::EndEntityCert::try_from(certificate).map_err(|_| Unnamed)?;
    let mut uris = certificate.valid_uri_names();
    let (Some(uri), None) = (uris.next(), uris.next()) else {
        return Err(Unnamed);
    };
    let name: NodeName = uri
        .strip_prefix("convoke://")
        .and_then(|name| name.parse().ok())
        .ok_or(Unnamed)?;
    let matches = certificate
        .valid_dns_names()
        .eq([server_name(name.id()).as_str()]);
    if matches { Ok(name) } else { Err(Unnamed) }
}

/// The cheapest suite first: its hash has instructions of its own on most processors, and 128 bits
/// are as good as the keys that it is agreed on with.
fn provider() -> CryptoProvider {
    let mut provider = rustls::crypto::ring::default_provider();
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider
}

#[cfg(test)]
mod compatibility;

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rcgen::{CertificateParams, KeyPair, SanType};
    use ring::hmac;
    use rustls::client::danger::ServerCertVerifier;
    use rustls::pki_types::{ServerName, UnixTime};

    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn verify(
        examiner: &Identity,
        shown: &CertificateDer<'_>,
        at: SystemTime,
    ) -> Result<(), String> {
        let now = UnixTime::since_unix_epoch(at.duration_since(SystemTime::UNIX_EPOCH).unwrap());
        let verifier = AuthorityVerifier {
            authority: examiner.authority.clone(),
            provider: examiner.provider.clone(),
        };
        let any = ServerName::try_from("any.convoke.internal").unwrap();
        let verified = verifier.verify_server_cert(shown, &[], &any, &[], now);
        verified.map(|_| ()).map_err(|error| error.to_string())
    }

    #[test]
    fn nodes_of_one_secret_accept_each_other_and_nobody_else() {
        let secret = Secret::generate();
        let a = Identity::new(&name("a@10.0.0.1"), &secret).unwrap();
        let b = Identity::new(&name("b@10.0.0.2"), &secret).unwrap();
        let stranger = Identity::new(&name("b@10.0.0.2"), &Secret::generate()).unwrap();
        let now = SystemTime::now();
        assert_eq!(verify(&a, &b.certificate, now), Ok(()));
        assert!(verify(&a, &stranger.certificate, now).is_err());
        assert!(verify(&stranger, &a.certificate, now).is_err());
    }

    #[test]
    fn every_kind_of_name_comes_out_of_its_certificate() {
        let secret = Secret::generate();
        let long = format!(
            "{}@{}.example.org",
            "n".repeat(64),
            ["h".repeat(63).as_str(); 3].join(".")
        );
        for text in ["a@10.0.0.1", "a_b-9@::1", "convoke1@n1.example.org", &long] {
            let identity = Identity::new(&name(text), &secret).unwrap();
            assert_eq!(certified_name(&identity.certificate), Ok(name(text)));
        }
    }

    #[test]
    fn a_certificate_whose_names_disagree_names_nobody() {
        let (issuer, _) = authority(&DerivedKeys::from(&Secret::generate())).unwrap();
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let signed = |dns: &[&str], uris: &[&str]| {
            let dns: Vec<_> = dns.iter().map(|&dns| dns.to_owned()).collect();
            let mut params = CertificateParams::new(dns).unwrap();
            for &uri in uris {
                params
                    .subject_alt_names
                    .push(SanType::URI(uri.try_into().unwrap()));
            }
            params.signed_by(&key, &issuer).unwrap().der().clone()
        };
        let (a, b) = (
            server_name(name("a@10.0.0.1").id()),
            server_name(name("b@10.0.0.1").id()),
        );
        let uri = "convoke://a@10.0.0.1";
        assert!(certified_name(&signed(&[&a], &[uri])).is_ok());
        let bad: [(&[&str], &[&str]); 6] = [
            (&[&b], &[uri]),
            (&[&a, &b], &[uri]),
            (&[], &[uri]),
            (&[&a], &[]),
            (&[&a], &[uri, "convoke://b@10.0.0.1"]),
            (&[&a], &["https://a@10.0.0.1"]),
        ];
        for (dns, uris) in bad {
            assert_eq!(
                certified_name(&signed(dns, uris)),
                Err(Unnamed),
                "{dns:?} {uris:?}"
            );
        }
    }

    #[test]
    fn the_keys_of_resets_and_connection_ids_outlive_the_process_and_differ_by_node() {
        let secret = Secret::generate();
        let identity = |text| Identity::new(&name(text), &secret).unwrap();
        let (a, again, b) = (
            identity("a@10.0.0.1"),
            identity("a@10.0.0.1"),
            identity("b@10.0.0.1"),
        );
        let reset = |identity: &Identity| {
            let key = identity.derived.reset_key(&identity.name);
            hmac::sign(&key, b"").as_ref().to_vec()
        };
        let id = |identity: &Identity| identity.derived.connection_id_key(&identity.name);
        assert_eq!(reset(&a), reset(&again));
        assert_ne!(reset(&a), reset(&b));
        assert_eq!(id(&a), id(&again));
        assert_ne!(id(&a), id(&b));
        assert_ne!(
            a.certificate, again.certificate,
            "the certificate's key is fresh"
        );
    }
}
