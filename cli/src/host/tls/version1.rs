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
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, BERReaderSeq};

pub(super) struct Version1 {
    /// The first and the last valid second since 1970.
    period: [i64; 2],
    key: SubjectPublicKeyInfoDer<'static>,
}

impl Version1 {
    /// `None` for a later version, which has further fields.
    pub(super) fn parse(der: &[u8]) -> Option<Self> {
        let signed_part = |fields: &mut BERReaderSeq<'_, '_>| {
            skip(fields, 3)?;
            let period =
                (fields.next()).read_sequence(|it| Ok([time(it.next())?, time(it.next())?]))?;
            skip(fields, 1)?;
            let key = fields.next().read_der()?.into();
            Ok(Self { period, key })
        };
        let parsed = yasna::parse_der(der, |certificate| {
            certificate.read_sequence(|fields| {
                let parsed = fields.next().read_sequence(signed_part)?;
                skip(fields, 2).map(|()| parsed)
            })
        });
        parsed.ok()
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

fn skip(fields: &mut BERReaderSeq<'_, '_>, count: usize) -> ASN1Result<()> {
    (0..count).try_for_each(|_| fields.next().read_der().map(drop))
}

fn time(field: BERReader<'_, '_>) -> ASN1Result<i64> {
    Ok(match field.lookahead_tag()? {
        TAG_UTCTIME => field.read_utctime()?.datetime().unix_timestamp(),
        _ => field.read_generalized_time()?.datetime().unix_timestamp(),
    })
}
