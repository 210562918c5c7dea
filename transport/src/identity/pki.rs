//! Loads a node's certificate, key and CAs, and checks that they fit the node and each other.

use std::sync::Arc;

use convoke_core::NodeName;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::CertifiedKey;
use webpki::EndEntityCert;

use super::authorities::{Authorities, Chained, at, fingerprint, validity};
use super::pem::PemFile;
use super::rejection::Rejection;
use super::{certified_name, provider};
use crate::secret::DerivedKeys;
use crate::security::{CertificateStatus, CredentialError, PkiFiles};

/// The longest chain that webpki verifies, without its CA.
const CHAIN_MAX: usize = 8;
const WARNING_SECONDS_MAX: u64 = 14 * 86_400;

/// The contents of a node's [`PkiFiles`].
pub(crate) struct Pki {
    pub(super) authorities: Arc<Authorities>,
    pub(super) own: CertifiedKey,
    /// Derived from the private key, so that they survive a restart.
    pub(super) private_keys: DerivedKeys,
    chained: Chained,
}

impl Pki {
    /// Succeeds for a certificate that is revoked or not valid now: see [`Pki::defect`].
    pub(crate) fn load(name: &NodeName, files: &PkiFiles) -> Result<Self, CredentialError> {
        let authorities = Arc::new(Authorities::load(files)?);
        let cert_file = cert_file(files);
        let key_file = PemFile {
            purpose: "the private key (security.key)",
            path: &files.key,
        };
        let (chain, key) = (cert_file.certificates(CHAIN_MAX)?, key_file.key()?);
        let rejected = |why| Self::rejected(files, why);
        let chained = chain_ignoring_time(&authorities, &chain).map_err(rejected)?;
        let certified = certified_name(&chain[0]).map_err(|_| rejected(Rejection::Unnamed))?;
        if certified != *name {
            return Err(cert_file.error(format!(
                "it was issued for {certified}, but this node is {name}: use a certificate with the subjectAltName URI:convoke://{name}"
            )));
        }
        let private_keys = DerivedKeys::from_bytes(key.secret_der());
        let own = CertifiedKey::from_der(chain, key, &provider()).map_err(|error| {
            key_file.error(match error {
                rustls::Error::InconsistentKeys(_) => {
                    format!("it does not belong to the certificate in {}", files.cert.display())
                }
                _ => "expected an ECDSA P-256 or P-384 key, an Ed25519 key, or an RSA key of 2048 to 4096 bits".into(),
            })
        })?;
        Ok(Self {
            authorities,
            own,
            private_keys,
            chained,
        })
    }

    /// The error for a node certificate that peers would reject.
    pub(crate) fn rejected(files: &PkiFiles, why: Rejection) -> CredentialError {
        cert_file(files).error(format!("it {}: {}", why.defect(), why.fix()))
    }

    /// Why peers with the same files and clock would reject the certificate now.
    pub(crate) fn defect(&self) -> Option<Rejection> {
        let (now, chain) = (UnixTime::now(), &self.own.cert);
        let leaf = EndEntityCert::try_from(&chain[0]).ok()?;
        let chained = self.authorities.chain(&leaf, &chain[1..], now);
        chained.and_then(|chained| chained.check(now)).err()
    }

    pub(crate) fn chain(&self) -> &[CertificateDer<'static>] {
        &self.own.cert
    }

    pub(crate) fn status(&self) -> CertificateStatus {
        let period = self.chained.validity;
        let lifetime = period.until.saturating_sub(period.from);
        CertificateStatus {
            authority: fingerprint(&self.authorities.certificates[self.chained.authority]),
            expires: period.until,
            renew_after: period.until - (lifetime / 5).min(WARNING_SECONDS_MAX),
        }
    }

    /// The fingerprints of the trusted CAs, and the number of revoked certificates.
    pub(crate) fn trusted(&self) -> (Vec<String>, u64) {
        let certificates = self.authorities.certificates.iter();
        (
            certificates.map(|der| fingerprint(der)).collect(),
            self.authorities.revoked,
        )
    }

    /// Keys that every node which trusts a CA can derive: for the own CA, and then for each.
    pub(super) fn public_keys(&self) -> impl Iterator<Item = DerivedKeys> {
        let all = &self.authorities.certificates;
        let ordered = std::iter::once(&all[self.chained.authority]).chain(all);
        let anchors = ordered.filter_map(|der| webpki::anchor_from_trusted_cert(der).ok());
        anchors.map(|anchor| DerivedKeys::from_bytes(&anchor.subject_public_key_info))
    }
}

fn cert_file(files: &PkiFiles) -> PemFile<'_> {
    PemFile {
        purpose: "the node certificate (security.cert)",
        path: &files.cert,
    }
}

/// Verifies the chain at the current time or, failing that, when its newest certificate was issued.
fn chain_ignoring_time(
    authorities: &Authorities,
    chain: &[CertificateDer<'_>],
) -> Result<Chained, Rejection> {
    let leaf = EndEntityCert::try_from(&chain[0])?;
    match authorities.chain(&leaf, &chain[1..], UnixTime::now()) {
        Err(Rejection::Expired | Rejection::NotYetValid) => {
            let issued = chain.iter().map(|der| validity(der).from).max();
            let issued = issued.unwrap_or_default().min(validity(&chain[0]).until);
            authorities.chain(&leaf, &chain[1..], at(issued))
        }
        chained => chained,
    }
}
