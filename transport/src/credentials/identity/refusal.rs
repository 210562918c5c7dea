//! Explains why a node's own chain does not verify.
//!
//! A [`Rejection`] must fit the wire format and is coarse. For its own chain the node has the
//! files, so the message can name the certificate and the algorithm at fault.

use rustls::pki_types::CertificateDer;

use super::rejection::Rejection;
use super::x509::Certificate;

const SUPPORTED: &str = "ECDSA P-256 or P-384 with SHA-256 or SHA-384, Ed25519, or RSA of at least 2048 bits with SHA-2";

/// The cause and the remedy, worded to follow the name of the certificate file in an error message.
pub(super) fn explain(
    error: &webpki::Error,
    chain: &[CertificateDer<'_>],
    roots: &[Certificate],
) -> String {
    use webpki::Error as E;
    let rejection = Rejection::from(error.clone());
    let cause = match error {
        E::UnsupportedCertVersion => {
            "it or an intermediate is X.509 version 1: issue it with extensions (for `openssl x509 -req`, pass -extfile)"
        }
        E::UnsupportedCriticalExtension => {
            "it or an intermediate has an unsupported critical extension: issue it without that extension, or mark it non-critical"
        }
        E::EndEntityUsedAsCa => {
            "its issuer is not a CA: issue the intermediate with basicConstraints CA:TRUE"
        }
        E::PathLenConstraintViolated => {
            "its chain is longer than the path length constraint of an intermediate allows"
        }
        E::NameConstraintViolation => {
            "a CA's name constraints exclude one of its names, or constrain URIs or directory names, which is not supported: use a CA without them"
        }
        E::CaUsedAsEndEntity => {
            "it is a CA certificate, not a node certificate: issue one with basicConstraints CA:FALSE"
        }
        E::RequiredEkuNotFoundContext(_) => {
            "its extended key usage, or that of an intermediate, is too narrow: allow both serverAuth and clientAuth"
        }
        E::CertExpired { .. } | E::CertNotValidYet { .. } => {
            "it and its intermediates are never valid at the same time: replace the one that has expired"
        }
        _ => {
            let general = || format!("it {} ({error}): {}", rejection.defect(), rejection.fix());
            return broken_link(chain, roots).unwrap_or_else(general);
        }
    };
    cause.into()
}

/// Follows the issuers from the leaf, and describes the first signature that cannot be verified.
fn broken_link(chain: &[CertificateDer<'_>], roots: &[Certificate]) -> Option<String> {
    let parse = |der: &CertificateDer<'_>| Certificate::parse(der);
    let chain = chain.iter().map(parse).collect::<Option<Vec<_>>>()?;
    let mut current = chain.first()?;
    for _ in 0..chain.len() {
        if roots.iter().any(|root| current.is_issued_by(root)) {
            return None;
        }
        let mut others = chain.iter().filter(|it| it.key != current.key);
        match others.find(|it| current.is_issued_by(it)) {
            Some(issuer) => current = issuer,
            None => break,
        }
    }
    let (name, untrusted) = (&current.issuer, Rejection::UnknownCa);
    let mut known = roots.iter().chain(&chain[1..]);
    let issuer = known.find(|it| it.subject == *name && it.key != current.key);
    let Some(issuer) = issuer else {
        let (defect, fix) = (untrusted.defect(), untrusted.fix());
        return Some(format!("it {defect}, but by {name}: {fix}"));
    };
    Some(if let Some(key) = issuer.unsupported_key() {
        format!(
            "the key of its CA {name} is {key}, which is not supported: use a CA with {SUPPORTED}"
        )
    } else if current.signed.is_signed_by(issuer).is_none() {
        let algorithm = current.signed.algorithm();
        format!(
            "the signature of its CA {name} uses {algorithm}, which is not supported: sign with {SUPPORTED}"
        )
    } else {
        format!(
            "it {}, but by another CA that is also named {name}: use the CA certificate whose key signed it",
            untrusted.defect()
        )
    })
}
