//! Verifies a peer's certificate against the cluster authority.
//!
//! The node name is checked after the handshake, so that a mismatch can be reported with both names.
//!
//! The wall clock is never consulted. Any holder of the secret can issue a certificate for any
//! period, so expiry would revoke nothing and only lock out hosts with a wrong clock.

use std::sync::Arc;
use std::time::Duration;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, RootCertStore, SignatureScheme,
};

/// Accepts any server certificate that the cluster authority signed.
#[derive(Debug)]
pub(super) struct AuthorityVerifier {
    pub(super) authority: Arc<RootCertStore>,
    pub(super) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for AuthorityVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        verify_server_cert_signed_by_trust_anchor(
            &ParsedCertificate::try_from(end_entity)?,
            &self.authority,
            intermediates,
            valid_from(end_entity)?,
            self.provider.signature_verification_algorithms.all,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, cert, dss, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, cert, dss, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider
            .signature_verification_algorithms
            .supported_schemes()
    }
}

/// Runs a client certificate verifier without its check of the validity period.
#[derive(Debug)]
pub(super) struct IgnoreExpiry(pub(super) Arc<dyn ClientCertVerifier>);

impl ClientCertVerifier for IgnoreExpiry {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.0.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.0
            .verify_client_cert(end_entity, intermediates, valid_from(end_entity)?)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.0.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}

/// The start of a certificate's validity period. webpki exposes it only through an error, so this
/// runs a verification that has no trust anchors and must fail.
fn valid_from(certificate: &CertificateDer<'_>) -> Result<UnixTime, CertificateError> {
    let epoch = UnixTime::since_unix_epoch(Duration::ZERO);
    let parsed =
        webpki::EndEntityCert::try_from(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let usage = webpki::KeyUsage::client_auth();
    match parsed.verify_for_usage(&[], &[], &[], epoch, usage, None, None) {
        Err(webpki::Error::CertNotValidYet { not_before, .. }) => Ok(not_before),
        // Version 0.1.0 backdates by a day, and webpki cannot read a date before 1970. Report the
        // clock: an encoding error would look like a different secret.
        Err(webpki::Error::BadDerTime) => Err(CertificateError::NotValidYet),
        _ => Ok(epoch),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};
    use rustls::server::WebPkiClientVerifier;

    use super::*;
    use crate::identity::{Identity, authority};
    use crate::secret::{DerivedKeys, Secret};

    /// Verifies, as client and as server, a certificate that is valid during one year only.
    fn verify(signer: &Secret, trusted: &Secret, year: i32) -> Result<(), rustls::Error> {
        let (issuer, _) = authority(&DerivedKeys::from(signer)).unwrap();
        let mut params = CertificateParams::new(["n.convoke.internal".into()]).unwrap();
        params.not_before = date_time_ymd(year, 1, 1);
        params.not_after = date_time_ymd(year + 1, 1, 1);
        let shown = params
            .signed_by(&KeyPair::generate().unwrap(), &issuer)
            .unwrap();

        let Identity {
            authority,
            provider,
            ..
        } = Identity::new(&"a@h".parse().unwrap(), trusted).unwrap();
        let clients =
            WebPkiClientVerifier::builder_with_provider(authority.clone(), provider.clone());
        let clients = IgnoreExpiry(clients.build().unwrap());
        let servers = AuthorityVerifier {
            authority,
            provider,
        };
        let (name, now) = ("h".try_into().unwrap(), UnixTime::now());
        let result = clients.verify_client_cert(shown.der(), &[], now).map(drop);
        let as_server = servers.verify_server_cert(shown.der(), &[], &name, &[], now);
        assert_eq!(as_server.map(drop), result);
        result
    }

    #[test]
    fn the_signature_decides_whatever_the_dates() {
        let secret = Secret::generate();
        for year in [1970, 1980, 2200] {
            assert_eq!(verify(&secret, &secret, year), Ok(()));
            assert!(verify(&Secret::generate(), &secret, year).is_err());
        }
    }

    #[test]
    fn a_date_before_1970_is_reported_as_a_clock_error() {
        let secret = Secret::generate();
        assert_eq!(
            verify(&secret, &secret, 1969),
            Err(CertificateError::NotValidYet.into())
        );
    }
}
