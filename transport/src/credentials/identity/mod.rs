//! Node certificates and mutual TLS, from the cluster secret or a CA.
//!
//! In secret mode, every node derives the same certificate authority from the secret and signs its
//! own certificate, so no certificate is distributed. A peer without the secret cannot complete a
//! handshake.
//!
//! ```text
//! secret ── HKDF ──▶ Ed25519 seed ──▶ authority ── signs ──▶ this process's certificate
//!        ── HKDF, node name ──▶ stateless reset and connection id keys, stable across restarts
//! ```
//!
//! A derived certificate names exactly one node, twice: as the URI `convoke://name@host`, and as
//! the DNS name `n<id>.convoke.internal`, which keeps the TLS sessions of different nodes apart. It
//! does not expire, so a wrong clock cannot lock a node out. A certificate from a CA needs only the
//! URI, or a [`NameBinding`](crate::security::NameBinding): see [`crate::security`].

pub(crate) mod authorities;
pub(crate) mod credentials;
mod crl;
pub(crate) mod following;
pub(crate) mod pem;
pub(crate) mod pki;
mod refusal;
pub(crate) mod rejection;
pub(crate) mod reset_keys;
mod shared_secret;
mod tls;
mod verify;
pub(crate) mod x509;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use convoke_core::{NodeId, NodeName};
use rustls::CipherSuite;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::X25519;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use thiserror::Error;

use crate::secret::{DerivedKeys, Secret};
use crate::security::Mode;
use credentials::Credentials;

/// The ALPN protocol of the gossip port. A peer that offers another fails the handshake.
pub const GOSSIP_ALPN: &[u8] = b"convoke/1";
/// The ALPN protocol of the RPC port.
pub const RPC_ALPN: &[u8] = b"convoke-rpc/1";
/// The protocol of the services, which the RPC port also accepts.
pub(crate) const SERVICES_ALPN: &[u8] = b"convoke-services/1";
/// The protocol of hello requests, which the gossip port also accepts.
pub(crate) const HELLO_ALPN: &[u8] = b"convoke-hello/1";

/// A node's TLS identity: the certificate that it presents, and the authorities that it trusts.
///
/// Clones are cheap and share their state.
#[derive(Clone)]
pub struct TlsIdentity {
    name: NodeName,
    /// The credentials at the start, which the public accessors borrow from.
    initial: Arc<Credentials>,
    /// Shared by all clones, and by the QUIC settings made from them.
    current: Arc<ArcSwap<Credentials>>,
    /// Whether the node is looking for its first cluster, and so answers the probes of missing seeds.
    pub(crate) is_seeking: Arc<AtomicBool>,
}

/// The certificate library failed to generate a key or a certificate.
#[derive(Debug, Error)]
#[error("{0}")]
pub struct IdentityError(String);

/// A peer's certificate does not identify exactly one node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("its certificate carries no valid node name")]
pub struct Unnamed;

impl TlsIdentity {
    /// Generates an ECDSA P-256 key, and a certificate for `name` that derives from `secret`.
    ///
    /// # Errors
    /// If the certificate library fails, which no valid name or secret is known to cause.
    pub fn new(name: &NodeName, secret: &Secret) -> Result<Self, IdentityError> {
        let credentials =
            Credentials::new(name, Mode::Secret, std::slice::from_ref(secret), None, None);
        let credentials = credentials.map_err(|error| IdentityError(error.to_string()))?;
        Ok(Self::with(name, credentials))
    }

    pub(crate) fn with(name: &NodeName, credentials: Credentials) -> Self {
        let initial = Arc::new(credentials);
        Self {
            name: name.clone(),
            current: Arc::new(ArcSwap::new(initial.clone())),
            initial,
            is_seeking: Arc::default(),
        }
    }

    /// The node name that this identity authenticates.
    pub fn name(&self) -> &NodeName {
        &self.name
    }

    pub(crate) fn credentials(&self) -> Arc<Credentials> {
        self.current.load_full()
    }

    pub(crate) fn initial(&self) -> Arc<Credentials> {
        self.initial.clone()
    }

    /// Replaces the credentials for every handshake that starts from now on.
    pub(crate) fn replace(&self, credentials: Credentials) {
        self.current.store(Arc::new(credentials));
    }

    /// TLS settings for the port that serves `alpn`. They also accept that port's other protocols.
    pub(crate) fn tls_server(&self, alpn: &[u8]) -> Arc<dyn quinn::crypto::ServerConfig> {
        let mut protocols = vec![alpn.to_vec()];
        if alpn == GOSSIP_ALPN {
            protocols.push(HELLO_ALPN.to_vec());
        } else if alpn == RPC_ALPN {
            protocols.push(SERVICES_ALPN.to_vec());
        }
        self.tls_server_for(protocols)
    }

    /// Whether the peer of a connection is this process.
    pub(crate) fn is_own(&self, connection: &quinn::Connection) -> bool {
        peer_chain(connection) == self.credentials().own.cert
    }

    /// The fingerprint of the active secret, or in PKI mode of the node's CA, as 16 hexadecimal
    /// digits. It reveals nothing about the secret, and is safe to log.
    pub fn fingerprint(&self) -> String {
        self.credentials().fingerprint()
    }

    /// The certificate that this identity was created with, in DER.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.initial.own.cert[0]
    }

    /// A copy of the private key of [`TlsIdentity::certificate`]. Empty in PKI mode.
    pub fn private_key(&self) -> PrivatePkcs8KeyDer<'static> {
        PrivatePkcs8KeyDer::from(self.initial.derived_key.to_vec())
    }
}

impl fmt::Debug for TlsIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsIdentity")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// The fingerprint of a secret, as [`TlsIdentity::fingerprint`] reports it.
pub fn fingerprint(secret: &Secret) -> String {
    DerivedKeys::from(secret).fingerprint()
}

/// The TLS server name (SNI) for connecting to a node: `n<id>.convoke.internal`.
pub fn server_name(id: NodeId) -> String {
    format!("n{id}.convoke.internal")
}

/// The name of the node at the other end of a connection that a [`TlsIdentity`] has authenticated.
///
/// This is the name in the peer's certificate. Under a
/// [`NameBinding`](crate::security::NameBinding), it is the name that the peer stated and that the
/// handshake checked against the certificate.
///
/// # Errors
/// If the handshake is incomplete, or the certificate does not identify exactly one node.
pub fn peer_name(connection: &quinn::Connection) -> Result<NodeName, Unnamed> {
    let chain = peer_chain(connection);
    let (leaf, rest) = chain.split_first().ok_or(Unnamed)?;
    match webpki::EndEntityCert::try_from(leaf) {
        Ok(leaf) if is_bindable(&leaf) => credentials::claimed_name(rest).ok_or(Unnamed),
        _ => certified_name(leaf),
    }
}

/// Whether name bindings apply to a certificate: it is from a CA and has no `convoke://` URI. Such
/// a URI would take precedence over any binding.
fn is_bindable(certificate: &webpki::Cert<'_>) -> bool {
    let mut uris = certificate.valid_uri_names();
    !shared_secret::is_issuer_of(certificate) && !uris.any(|uri| uri.starts_with("convoke://"))
}

/// The certificates that the peer presented, its own first.
pub(crate) fn peer_chain(connection: &quinn::Connection) -> Vec<CertificateDer<'static>> {
    let chain = connection
        .peer_identity()
        .and_then(|chain| chain.downcast().ok());
    chain.map_or_default(|chain| *chain)
}

pub(crate) fn certified_name(certificate: &CertificateDer<'_>) -> Result<NodeName, Unnamed> {
    let certificate = webpki::EndEntityCert::try_from(certificate).map_err(|_| Unnamed)?;
    let uris = certificate.valid_uri_names();
    let mut names = uris.filter_map(|uri| uri.strip_prefix("convoke://"));
    let (Some(name), None) = (names.next(), names.next()) else {
        return Err(Unnamed);
    };
    let name: NodeName = name.parse().map_err(|_| Unnamed)?;
    // Check the DNS name only in a derived certificate. A CA may add further names for other uses.
    let is_consistent = !shared_secret::is_issuer_of(&certificate)
        || certificate
            .valid_dns_names()
            .eq([server_name(name.id()).as_str()]);
    is_consistent.then_some(name).ok_or(Unnamed)
}

/// Prefers AES-128-GCM with SHA-256, the cheapest suite: most processors have SHA-256 instructions,
/// and the key exchange offers no more than 128 bits of security.
///
/// X25519 is the only group. A rustls server chooses P-384 wherever both sides have it, which takes another
/// round trip and four to eight times the instructions.
fn provider() -> CryptoProvider {
    let mut provider = convoke_discovery::crypto::provider();
    provider.kx_groups = vec![X25519];
    provider
        .cipher_suites
        .sort_by_key(|suite| suite.suite() != CipherSuite::TLS13_AES_128_GCM_SHA256);
    provider
}

#[cfg(test)]
mod compatibility;

#[cfg(test)]
mod tests {
    use quinn::crypto::HmacKey;
    use quinn_proto::ConnectionIdGenerator;
    use rcgen::{CertificateParams, KeyPair, SanType};

    use super::rejection::Rejection;
    use super::reset_keys::ResetKeys;
    use super::shared_secret::authority;
    use super::*;

    fn name(text: &str) -> NodeName {
        text.parse().unwrap()
    }

    fn verify(examiner: &TlsIdentity, shown: &TlsIdentity) -> Result<Option<u64>, Rejection> {
        examiner
            .credentials()
            .verify(&[shown.certificate().clone()])
    }

    #[test]
    fn only_nodes_with_the_same_secret_accept_each_other() {
        let secret = Secret::generate();
        let a = TlsIdentity::new(&name("a@10.0.0.1"), &secret).unwrap();
        let b = TlsIdentity::new(&name("b@10.0.0.2"), &secret).unwrap();
        let stranger = TlsIdentity::new(&name("b@10.0.0.2"), &Secret::generate()).unwrap();
        assert_eq!(verify(&a, &b), Ok(None));
        assert_eq!(verify(&a, &stranger), Err(Rejection::OtherSecret));
        assert_eq!(verify(&stranger, &a), Err(Rejection::OtherSecret));
    }

    #[test]
    fn every_kind_of_name_is_read_from_its_certificate() {
        let secret = Secret::generate();
        let long = format!(
            "{}@{}.example.org",
            "n".repeat(64),
            ["h".repeat(63).as_str(); 3].join(".")
        );
        for text in ["a@10.0.0.1", "a_b-9@::1", "convoke1@n1.example.org", &long] {
            let identity = TlsIdentity::new(&name(text), &secret).unwrap();
            assert_eq!(certified_name(identity.certificate()), Ok(name(text)));
        }
    }

    #[test]
    fn a_certificate_whose_names_disagree_yields_no_name() {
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
        let identity = |text| TlsIdentity::new(&name(text), &secret).unwrap();
        let (a, again, b) = (
            identity("a@10.0.0.1"),
            identity("a@10.0.0.1"),
            identity("b@10.0.0.1"),
        );
        let id = ResetKeys::new(&a, false).generate_cid();
        let reset = |identity, is_rpc| {
            let (keys, mut token) = (ResetKeys::new(identity, is_rpc), [0; 32]);
            keys.sign(&id, &mut token);
            (keys.validate(&id).is_ok(), token)
        };
        assert_eq!(reset(&again, false), (true, reset(&a, false).1));
        assert!(!reset(&b, false).0);
        assert_ne!(reset(&a, false).1, reset(&b, false).1);
        assert_ne!(
            reset(&a, false).1,
            reset(&a, true).1,
            "each port has its own reset key"
        );
        assert_ne!(
            a.certificate(),
            again.certificate(),
            "the certificate's key is fresh"
        );
    }

    #[test]
    fn probes_and_certificates_of_every_accepted_secret_work_until_it_is_retired() {
        let (own, peer) = (name("a@10.0.0.1"), name("b@10.0.0.2"));
        let secrets = [Secret::generate(), Secret::generate()];
        let node = TlsIdentity::new(&own, &secrets[1]).unwrap();
        let keys = ResetKeys::new(&node, false);
        let accept = |secrets| {
            let next =
                Credentials::new(&own, Mode::Secret, secrets, None, Some(&node.credentials()));
            node.replace(next.unwrap());
        };
        let peers = secrets
            .each_ref()
            .map(|secret| TlsIdentity::new(&peer, secret).unwrap());
        let is_answered = |peer: &TlsIdentity| {
            let ((id, expected), mut token) = (peer.credentials().probe(&own), [0; 32]);
            keys.sign(&id, &mut token);
            keys.validate(&id).is_ok() && token == expected.unwrap().as_ref()
        };
        accept(&secrets);
        assert!(
            peers
                .iter()
                .all(|peer| is_answered(peer) && verify(&node, peer).is_ok())
        );
        accept(&secrets[..1]);
        assert_eq!(peers.each_ref().map(is_answered), [true, false]);
        assert_eq!(verify(&node, &peers[1]), Err(Rejection::RetiredSecret));
    }
}
