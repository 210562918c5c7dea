//! Certificate revocation lists: which certificates they revoke, and why a list may fail to take
//! effect.
//!
//! A certificate is revoked if its serial number is on a list signed by a known CA that has the
//! same name as its issuer. Distribution points, dates and key usage do not matter: they say
//! whether a list is complete, which only a verifier that requires proof of non-revocation needs. A
//! missing or outdated list locks nobody out, because a CA that publishes late would otherwise stop
//! the whole cluster.

use std::path::PathBuf;

use convoke_discovery::pem::Block;
use webpki::{BorrowedCertRevocationList, CertRevocationList};

use super::pem::PemFile;
use super::x509::{Certificate, Name, Signed};
use crate::security::{Concern, ConcernKind, CredentialError};
use crate::setting_names::renamed;

#[derive(Debug)]
pub(super) struct Crl {
    list: CertRevocationList<'static>,
    signed: Signed,
    issuer: Name,
    /// In seconds since 1970.
    next_update: u64,
    pub(super) entries: u64,
    path: PathBuf,
    line: usize,
}

impl Crl {
    pub(super) fn parse(file: &PemFile<'_>, block: &Block) -> Result<Self, CredentialError> {
        let line = block.line;
        let invalid = |error| file.error(format!("the CRL at line {line} {}", unsupported(&error)));
        let malformed = || invalid(webpki::Error::BadDer);
        let list = BorrowedCertRevocationList::from_der(&block.der).map_err(invalid)?;
        let (signed, issuer, next_update) = Signed::of_crl(&block.der).ok_or_else(malformed)?;
        Ok(Self {
            list: list.to_owned().map_err(invalid)?.into(),
            signed,
            issuer,
            next_update,
            entries: list.into_iter().count() as u64,
            path: file.path.into(),
            line,
        })
    }

    /// Whether the list has this serial number. This check is much cheaper than [`Crl::revokes`].
    pub(super) fn lists(&self, serial: &[u8]) -> bool {
        matches!(self.list.find_serial(serial), Ok(Some(_)))
    }

    /// Whether the list revokes a certificate. The list may be signed by any of `issuers` that has
    /// the name of the certificate's issuer, because a CA that changes its key uses the new key to
    /// revoke its earlier certificates too.
    pub(super) fn revokes(&self, certificate: &Certificate, issuers: &[Certificate]) -> bool {
        self.lists(&certificate.serial)
            && certificate.issuer == self.issuer
            && (issuers.iter()).any(|it| self.is_from(it))
    }

    /// Whether `issuer` issued this list. The signature tells apart CAs of the same name. If the
    /// signature algorithm is unsupported, a matching name is enough: the CRL file is as trusted as
    /// the CA file, and it is safer to revoke.
    pub(super) fn is_from(&self, issuer: &Certificate) -> bool {
        issuer.subject == self.issuer && self.signed.is_signed_by(issuer) != Some(false)
    }

    /// Why the list cannot take effect. `issuers` are all known CAs, and `roots` the trusted ones.
    pub(super) fn defect(&self, issuers: &[Certificate], roots: &[Certificate]) -> Option<Concern> {
        let issuer = &self.issuer;
        let problem = if issuers.iter().any(|it| self.is_from(it)) {
            let root = roots.iter().find(|root| self.revokes(root, issuers))?;
            format!(
                "cannot revoke the CA {}, which is trusted directly: remove that CA from security.ca",
                root.subject
            )
        } else if issuers.iter().any(|it| it.subject == *issuer) {
            format!(
                "is not applied, because its signature does not match the key of the CA {issuer}: it is damaged or from another CA of that name, so fetch it again"
            )
        } else {
            format!(
                "is from the unknown issuer {issuer}: use the list of the CA that issues the node certificates. If this is the intermediate of other nodes, append its certificate to security.crl"
            )
        };
        Some(self.concern(ConcernKind::IneffectiveCrl, &problem))
    }

    /// A concern if the list's next update was due before `now`, which is in seconds since 1970.
    pub(super) fn outdated(&self, now: u64) -> Option<Concern> {
        let problem = "is past its next update: it still applies, but may lack recent revocations, so fetch the current one";
        (now > self.next_update).then(|| self.concern(ConcernKind::OutdatedCrl, problem))
    }

    fn concern(&self, kind: ConcernKind, problem: &str) -> Concern {
        let (path, line) = (self.path.display(), self.line);
        let message = format!("the CRL at line {line} of {path} {}", renamed(&problem));
        Concern::new(kind, message)
    }
}

/// Why webpki refuses a list, as the rest of a sentence that starts with "the CRL".
fn unsupported(error: &webpki::Error) -> &'static str {
    use webpki::Error as E;
    match error {
        E::UnsupportedDeltaCrl => "is a delta CRL: use the CA's complete list",
        E::UnsupportedIndirectCrl => "is an indirect CRL: use a list that the issuing CA signs",
        E::UnsupportedRevocationReasonsPartitioning => {
            "covers only some revocation reasons: use the CA's complete list"
        }
        E::UnsupportedCrlIssuingDistributionPoint => {
            "has an issuing distribution point without a URI: add one, or omit the extension"
        }
        E::UnsupportedCriticalExtension => {
            "has an unsupported critical extension: issue it without that extension"
        }
        E::UnsupportedRevocationReason => "has an entry with an invalid reason code",
        _ => {
            "is malformed, or not a version 2 CRL with a number and a next update (for `openssl ca`, set crlnumber in its configuration)"
        }
    }
}
