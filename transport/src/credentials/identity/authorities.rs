//! The trusted CAs and revocation lists of PKI mode, and verification against them.

use std::time::Duration;

use convoke_core::NodeName;
use convoke_discovery::pem::Kind;
use ring::digest::{SHA256, digest};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage, VerifiedPath};

use super::crl::Crl;
use super::is_bindable;
use super::pem::PemFile;
use super::rejection::Rejection;
use super::x509::Certificate;
use crate::security::{Concern, CredentialError, NameBinding};

pub(super) const AUTHORITIES_MAX: usize = 64;
const CRLS_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Authorities {
    anchors: Vec<TrustAnchor<'static>>,
    /// In the order of `anchors`.
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// The parsed form of each of `certificates`.
    pub(super) roots: Vec<Certificate>,
    /// The CAs that may sign a revocation list, in addition to the CAs in a peer's chain.
    pub(super) known: Vec<Certificate>,
    pub(super) crls: Vec<Crl>,
    pub(super) bindings: Vec<NameBinding>,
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
    pub(super) fn load(
        ca: &PemFile<'_>,
        crl: Option<&PemFile<'_>>,
        bindings: &[NameBinding],
    ) -> Result<Self, CredentialError> {
        let mut authorities = Self {
            anchors: Vec::new(),
            certificates: Vec::new(),
            roots: Vec::new(),
            known: Vec::new(),
            crls: Vec::new(),
            bindings: bindings.to_vec(),
        };
        for block in ca.blocks(Kind::Certificate, AUTHORITIES_MAX)? {
            let (der, line) = (CertificateDer::from(block.der.to_vec()), block.line);
            let invalid = |error| {
                ca.error(format!(
                    "the certificate at line {line} is invalid ({error})"
                ))
            };
            let anchor = webpki::anchor_from_trusted_cert(&der).map_err(invalid)?;
            let root = Certificate::parse(&der).ok_or_else(|| invalid(webpki::Error::BadDer))?;
            // Skip node certificates. If one became a trust anchor, its holder could issue a
            // certificate for any name.
            if root.subject != root.issuer && EndEntityCert::try_from(&der).is_ok() && !is_ca(&der)
            {
                continue;
            }
            authorities.anchors.push(anchor.to_owned());
            authorities.roots.push(root);
            authorities.certificates.push(der);
        }
        if authorities.anchors.is_empty() {
            return Err(ca.error("it has no CA certificate: use the certificate of the CA that issues the node certificates"));
        }
        if let Some(file) = crl {
            for block in file.blocks(Kind::Crl, CRLS_MAX)? {
                authorities.crls.push(Crl::parse(file, block)?);
            }
        }
        Ok(authorities)
    }

    /// Finds the CAs in `offered` that descend from a trusted CA. Returns the trusted CAs followed
    /// by those found, and a second list with the DER encodings of those found.
    pub(super) fn issuers<'a>(&self, offered: Vec<&'a [u8]>) -> (Vec<Certificate>, Vec<&'a [u8]>) {
        let parse = |der: &'a [u8]| Some((Certificate::parse(der)?, der));
        let mut offered: Vec<_> = offered.into_iter().filter_map(parse).collect();
        let (mut issuers, mut accepted, mut next) = (self.roots.clone(), Vec::new(), 0);
        while let Some(issuer) = issuers.get(next).cloned() {
            for (certificate, der) in offered.extract_if(.., |it| it.0.is_issued_by(&issuer)) {
                if is_ca(der) {
                    accepted.push(der);
                    issuers.push(certificate);
                }
            }
            next += 1;
        }
        (issuers, accepted)
    }

    /// Returns a concern for each revocation list that cannot take effect, and the total number of
    /// entries in the lists that one of `issuers` has signed.
    pub(super) fn review_crls(&self, issuers: &[Certificate]) -> (Vec<Concern>, u64) {
        let defects = self.crls.iter();
        let defects = defects.filter_map(|crl| crl.defect(issuers, &self.roots));
        let is_known = |crl: &&Crl| issuers.iter().any(|it| crl.is_from(it));
        let entries = self.crls.iter().filter(is_known).map(|crl| crl.entries);
        (defects.collect(), entries.sum())
    }

    /// Whether a binding entitles a certificate without a `convoke://` URI to this name.
    pub(super) fn binds(&self, certificate: &CertificateDer<'_>, name: &NodeName) -> bool {
        EndEntityCert::try_from(certificate).is_ok_and(|leaf| {
            is_bindable(&leaf) && self.bindings.iter().any(|it| it.allows(&leaf, name))
        })
    }

    /// Builds a certification path that is valid at `now`. Revocation and the CA's own expiry are
    /// recorded in the result, and are not errors here.
    pub(super) fn chain(
        &self,
        leaf: &EndEntityCert<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<Chained, webpki::Error> {
        // Every node is both client and server, so check the client usage too. Without anchors,
        // this call checks only the leaf itself.
        let as_client =
            leaf.verify_for_usage(&[], &[], &[], now, KeyUsage::client_auth(), None, None);
        if let Some(error) = as_client
            .err()
            .filter(|error| *error != webpki::Error::UnknownIssuer)
        {
            return Err(error);
        }
        let path = leaf.verify_for_usage(
            webpki::ALL_VERIFICATION_ALGS,
            &self.anchors,
            intermediates,
            now,
            KeyUsage::server_auth(),
            None,
            None,
        )?;
        // A renewed CA certificate has the same name and key as its predecessor, so use the match
        // that expires last.
        let same = (0..self.anchors.len()).filter(|index| self.anchors[*index] == *path.anchor());
        let authority = same.max_by_key(|index| validity(&self.certificates[*index]).until);
        let authority = authority.ok_or(webpki::Error::UnknownIssuer)?;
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
            revoked: self.is_revoked(&path),
        })
    }

    fn is_revoked(&self, path: &VerifiedPath<'_>) -> bool {
        let leaf: &webpki::Cert<'_> = path.end_entity();
        let chain = || path.intermediate_certificates().chain([leaf]);
        if !chain().any(|it| self.crls.iter().any(|crl| crl.lists(it.serial()))) {
            return false;
        }
        let parsed: Option<Vec<_>> = chain().map(|it| Certificate::parse(&it.der())).collect();
        let Some(chain) = parsed else { return true };
        let issuers = [&chain[..], &self.roots, &self.known].concat();
        let is_revoked = |it| self.crls.iter().any(|crl| crl.revokes(it, &issuers));
        chain.iter().any(is_revoked)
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

/// Whether this is a CA certificate. webpki exposes the basic constraints only through an error, so
/// this runs a verification that must fail.
fn is_ca(der: &[u8]) -> bool {
    let der = CertificateDer::from(der);
    let (issued, usage) = (at(validity(&der).from), KeyUsage::client_auth());
    EndEntityCert::try_from(&der).is_ok_and(|it| {
        let verified = it.verify_for_usage(&[], &[], &[], issued, usage, None, None);
        verified.err() == Some(webpki::Error::CaUsedAsEndEntity)
    })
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
    data_encoding::HEXLOWER.encode(&hash.as_ref()[..8])
}
