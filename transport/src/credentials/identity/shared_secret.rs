//! Issues the cluster authority and node certificates from the shared secret.
//!
//! The authority's key depends only on the secret. A node's key is random and never stored.

use convoke_core::NodeName;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SanType,
};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use time::OffsetDateTime;
use zeroize::Zeroizing;

use super::server_name;
use crate::secret::DerivedKeys;

type Authority = (Issuer<'static, KeyPair>, CertificateDer<'static>);

/// The subject of every derived authority: the common name `convoke cluster`, in DER.
const SUBJECT: &[u8] = b"\x31\x18\x30\x16\x06\x03\x55\x04\x03\x0c\x0fconvoke cluster";

/// Whether a certificate claims to derive from a secret.
pub(super) fn is_issuer_of(certificate: &webpki::Cert<'_>) -> bool {
    certificate.issuer() == SUBJECT
}

/// The cluster's certificate authority, which is the same on every node with this secret.
pub(super) fn authority(derived: &DerivedKeys) -> Result<Authority, rcgen::Error> {
    let seed = Zeroizing::new(derived.key::<32>(&[b"authority"]));
    let key = ed25519_from_seed(&seed)?;
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    params
        .distinguished_name
        .push(DnType::CommonName, "convoke cluster");
    let certificate = params.self_signed(&key)?.der().clone();
    Ok((Issuer::new(params, key), certificate))
}

/// Wraps a seed in PKCS#8 (RFC 8410 §7), the format that rcgen accepts.
fn ed25519_from_seed(seed: &[u8; 32]) -> Result<KeyPair, rcgen::Error> {
    const FRAME: [u8; 16] = [
        0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20,
    ];
    let der = Zeroizing::new([&FRAME[..], seed].concat());
    let der = PrivatePkcs8KeyDer::from(der.as_slice());
    KeyPair::from_pkcs8_der_and_sign_algo(&der, &rcgen::PKCS_ED25519)
}

pub(super) fn certificate(
    name: &NodeName,
    issuer: &Issuer<'static, KeyPair>,
) -> Result<(CertificateDer<'static>, KeyPair), rcgen::Error> {
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let mut params = CertificateParams::new(vec![server_name(name.id())])?;
    params
        .subject_alt_names
        .push(SanType::URI(format!("convoke://{name}").try_into()?));
    params
        .distinguished_name
        .push(DnType::CommonName, "convoke node");
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    // The secret alone decides whom a node trusts, so the period covers any clock.
    params.not_before = OffsetDateTime::UNIX_EPOCH;
    params.not_after = rcgen::date_time_ymd(9999, 12, 31);
    let certificate = params.signed_by(&key, issuer)?;
    Ok((certificate.der().clone(), key))
}
