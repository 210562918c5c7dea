//! Describes certificate errors for operators.

use rustls::CertificateError;

/// The defect and its remedy, as text that follows the words "the certificate". `None` if the defect is
/// not in the certificate itself, as with an unknown issuer, or is too rare to have a description.
pub(crate) fn defect(error: &CertificateError) -> Option<&'static str> {
    use CertificateError as E;
    Some(match error {
        E::Expired | E::ExpiredContext { .. } => {
            "has expired: renew it, or correct this host's clock"
        }
        E::NotValidYet | E::NotValidYetContext { .. } => {
            "is not valid yet: check this host's clock"
        }
        E::NotValidForName | E::NotValidForNameContext { .. } => {
            "does not cover the host in the URL: add the host to its subjectAltName"
        }
        E::InvalidPurpose | E::InvalidPurposeContext { .. } => {
            "has the wrong extended key usage: servers need serverAuth, clients clientAuth"
        }
        // rustls has no variants for these errors of webpki.
        E::Other(other) if other.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) => {
            "is a CA certificate: issue one with basicConstraints CA:FALSE"
        }
        E::Other(other)
            if other.0.downcast_ref() == Some(&webpki::Error::UnsupportedCertVersion) =>
        {
            "is not X.509 version 3: issue one with a subjectAltName extension"
        }
        _ => return None,
    })
}
