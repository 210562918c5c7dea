//! X.509 version 1 certificates, which `openssl x509 -req` issues before OpenSSL 3.2.
//!
//! They have no extensions, so webpki refuses them for a server. One that is trusted directly needs only
//! its validity period and its key (RFC 5280 §4.1).

use convoke_discovery::crypto;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{SubjectPublicKeyInfoDer, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error};
use webpki::RawPublicKeyEntity;
use x509_parser::x509::X509Version;

pub(super) struct Version1 {
    /// The first and the last valid second since 1970.
    period: [i64; 2],
    key: SubjectPublicKeyInfoDer<'static>,
}

impl Version1 {
    /// `None` for a later version.
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let (_, parsed) = x509_parser::parse_x509_certificate(der).ok()?;
        let validity = parsed.validity();
        (parsed.version() == X509Version::V1).then(|| Self {
            period: [validity.not_before, validity.not_after].map(|it| it.timestamp()),
            key: parsed.public_key().raw.to_vec().into(),
        })
    }

    pub(super) fn verify_period(&self, now: UnixTime) -> Result<ServerCertVerified, Error> {
        match now.as_secs().cast_signed() {
            now if now < self.period[0] => Err(CertificateError::NotValidYet.into()),
            now if now > self.period[1] => Err(CertificateError::Expired.into()),
            _ => Ok(ServerCertVerified::assertion()),
        }
    }

    pub(super) fn verify_tls13_signature(
        &self,
        message: &[u8],
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = crypto::provider().signature_verification_algorithms;
        verify_tls13_signature_with_raw_key(message, &self.key, signature, &algorithms)
    }

    /// In TLS 1.2, a scheme does not name the curve, so it stands for several algorithms.
    pub(super) fn verify_tls12_signature(
        &self,
        message: &[u8],
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = RawPublicKeyEntity::try_from(&self.key).or(Err(CertificateError::BadEncoding))?;
        let schemes = crypto::provider().signature_verification_algorithms.mapping;
        let scheme = schemes.iter().filter(|it| it.0 == signature.scheme);
        let mut algorithms = scheme.flat_map(|it| it.1);
        match algorithms.any(|it| {
            key.verify_signature(*it, message, signature.signature())
                .is_ok()
        }) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }
}
