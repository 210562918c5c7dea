//! The trusted CAs and revocation lists of PKI mode, and verification against them.
//!
//! A certificate is revoked only by an entry in a list. A missing or outdated list locks nobody
//! out, because a late CA would otherwise stop the whole cluster.

use std::time::Duration;

use ring::digest::{SHA256, digest};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{
    BorrowedCertRevocationList, CertRevocationList, EndEntityCert, KeyUsage, RevocationOptions,
    RevocationOptionsBuilder, UnknownStatusPolicy, VerifiedPath,
};

use super::pem::PemFile;
use super::rejection::Rejection;
use crate::security::{CredentialError, PkiFiles};

const AUTHORITIES_MAX: usize = 64;
const CRLS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    /// In the order of `anchors`.
    pub(super) certificates: Vec<CertificateDer<'static>>,
    crls: Vec<CertRevocationList<'static>>,
    /// The number of entries in `crls`.
    pub(super) revoked: u64,
}

/// A validity period, in seconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Validity {
    pub(crate) from: u64,
    pub(crate) until: u64,
}

/// A chain that leads to a trusted CA.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chained {
    /// The index of the CA.
    pub(super) authority: usize,
    /// The validity of the certificate that expires first, which may be the CA's.
    pub(super) validity: Validity,
    pub(super) revoked: bool,
}

impl Authorities {
    pub(super) fn load(files: &PkiFiles) -> Result<Self, CredentialError> {
        let file = PemFile {
            purpose: "the CA certificates (security.ca)",
            path: &files.ca,
        };
        let mut authorities = Self {
            anchors: Vec::new(),
            certificates: file.certificates(AUTHORITIES_MAX)?,
            crls: Vec::new(),
            revoked: 0,
        };
        for (index, certificate) in authorities.certificates.iter().enumerate() {
            let invalid =
                |error| file.error(format!("certificate {} is invalid ({error})", index + 1));
            let anchor = webpki::anchor_from_trusted_cert(certificate).map_err(invalid)?;
            authorities.anchors.push(anchor.to_owned());
        }
        if let Some(path) = &files.crl {
            let purpose = "the revocation list (security.crl)";
            authorities.load_crls(PemFile { purpose, path })?;
        }
        Ok(authorities)
    }

    fn load_crls(&mut self, file: PemFile<'_>) -> Result<(), CredentialError> {
        let invalid = |error| {
            file.error(format!(
                "{error}: expected a complete version 2 CRL (for `openssl ca`, set crlnumber in its configuration)"
            ))
        };
        for der in file.crls(CRLS_MAX)? {
            let crl = BorrowedCertRevocationList::from_der(&der).map_err(invalid)?;
            self.crls.push(crl.to_owned().map_err(invalid)?.into());
            self.revoked += crl.into_iter().count() as u64;
        }
        Ok(())
    }

    /// Builds a path that is valid at `now`, apart from revocation and the CA's own expiry.
    pub(super) fn chain(
        &self,
        leaf: &EndEntityCert<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Chained, Rejection> {
        let verify = |usage, revocation: Option<RevocationOptions<'_>>| {
            let algorithms = webpki::ALL_VERIFICATION_ALGS;
            leaf.verify_for_usage(
                algorithms,
                &self.anchors,
                intermediates,
                now,
                usage,
                revocation,
                None,
            )
        };
        // Without anchors this checks only the leaf itself. Every node is both client and server.
        let as_client =
            leaf.verify_for_usage(&[], &[], &[], now, KeyUsage::client_auth(), None, None);
        if let Some(error) = as_client
            .err()
            .filter(|error| *error != webpki::Error::UnknownIssuer)
        {
            return Err(error.into());
        }
        let path = verify(KeyUsage::server_auth(), None)?;
        let revoked = self.crls.iter().filter(|crl| lists(crl, &path)).any(|crl| {
            let crls = [crl];
            let options = RevocationOptionsBuilder::new(&crls).expect("there is one list");
            let options = options
                .with_status_policy(UnknownStatusPolicy::Allow)
                .build();
            // A list that another CA of the same name signed does not apply.
            verify(KeyUsage::server_auth(), Some(options)).is_err_and(|error| !is_foreign(&error))
        });
        // A renewed CA certificate has the same name and key as its predecessor.
        let same = (0..self.anchors.len()).filter(|index| self.anchors[*index] == *path.anchor());
        let authority = same.max_by_key(|index| validity(&self.certificates[*index]).until);
        let authority = authority.ok_or(Rejection::UnknownCa)?;
        let periods = path
            .intermediate_certificates()
            .map(|cert| validity(&cert.der()));
        let periods = periods.chain([
            validity(&leaf.der()),
            validity(&self.certificates[authority]),
        ]);
        Ok(Chained {
            authority,
            validity: periods
                .min_by_key(|period| period.until)
                .expect("there is a leaf"),
            revoked,
        })
    }
}

impl Chained {
    pub(super) fn check(self, now: UnixTime) -> Result<Self, Rejection> {
        if self.revoked {
            Err(Rejection::Revoked)
        } else if now.as_secs() > self.validity.until {
            Err(Rejection::Expired)
        } else {
            Ok(self)
        }
    }
}

fn lists(crl: &CertRevocationList<'_>, path: &VerifiedPath<'_>) -> bool {
    let is_listed = |cert: &webpki::Cert<'_>| {
        crl.issuer() == cert.issuer() && matches!(crl.find_serial(cert.serial()), Ok(Some(_)))
    };
    is_listed(path.end_entity()) || path.intermediate_certificates().any(is_listed)
}

fn is_foreign(error: &webpki::Error) -> bool {
    matches!(
        error,
        webpki::Error::InvalidCrlSignatureForPublicKey
            | webpki::Error::UnsupportedCrlSignatureAlgorithmForPublicKeyContext(_)
    )
}

/// A certificate's validity period; unbounded where it cannot be read. webpki exposes the dates only
/// through errors, so this runs verifications that must fail.
pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Validity {
    let failure = |seconds| {
        let leaf = EndEntityCert::try_from(certificate).ok()?;
        let verified = leaf.verify_for_usage(
            &[],
            &[],
            &[],
            at(seconds),
            KeyUsage::client_auth(),
            None,
            None,
        );
        verified.err()
    };
    Validity {
        from: match failure(0) {
            Some(webpki::Error::CertNotValidYet { not_before, .. }) => not_before.as_secs(),
            _ => 0,
        },
        until: match failure(u64::MAX) {
            Some(webpki::Error::CertExpired { not_after, .. }) => not_after.as_secs(),
            _ => u64::MAX,
        },
    }
}

pub(super) fn at(seconds: u64) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}

/// The first 8 bytes of what `openssl x509 -fingerprint -sha256` prints.
pub(crate) fn fingerprint(der: &[u8]) -> String {
    let hash = digest(&SHA256, der);
    hash.as_ref()[..8]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}
