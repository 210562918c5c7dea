//! Loads a node's certificate, key and CAs, and checks that they fit the node and each other.

use std::collections::HashSet;
use std::sync::Arc;

use convoke_core::NodeName;
use convoke_discovery::pem::{Block, Kind};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::{CertifiedKey, SigningKey};
use webpki::EndEntityCert;

use super::authorities::{AUTHORITIES_MAX, Authorities, Chained, at, fingerprint, validity};
use super::pem::{self, PemFile};
use super::rejection::Rejection;
use super::x509::Certificate;
use super::{certified_name, provider, refusal, shared_secret};
use crate::secret::DerivedKeys;
use crate::security::{
    CertificateStatus, Concern, ConcernKind, CredentialError, NameBinding, PkiFiles,
};
use crate::setting_names::Setting;

/// The longest chain that webpki verifies, without its CA.
const CHAIN_MAX: usize = 8;
const WARNING_SECONDS_MAX: u64 = 14 * 86_400;
const CERT_PURPOSE: &str = "the node certificate (security.cert)";

/// The contents of a node's [`PkiFiles`].
pub(crate) struct Pki {
    pub(super) authorities: Arc<Authorities>,
    pub(super) own: CertifiedKey,
    /// Keys derived from the node's private key, so that they stay the same after a restart.
    pub(super) private_keys: DerivedKeys,
    chained: Chained,
    /// The concerns that do not depend on the current time.
    concerns: Vec<Concern>,
    /// The number of entries in the revocation lists of known issuers.
    revoked: u64,
}

impl Pki {
    /// Loads the files. Succeeds even if the certificate is revoked, is not valid now, or names
    /// another node: see [`Pki::defect`] and [`Pki::check_name`].
    pub(crate) fn load(
        files: &PkiFiles,
        bindings: &[NameBinding],
    ) -> Result<Self, CredentialError> {
        let ca_file = PemFile::read("the CA certificates (security.ca)", &files.ca)?;
        let crl_file = files.crl.as_deref();
        let crl_file = crl_file.map(|it| PemFile::read("the revocation list (security.crl)", it));
        let crl_file = crl_file.transpose()?;
        let mut authorities = Authorities::load(&ca_file, crl_file.as_ref(), bindings)?;
        let cert_file = PemFile::read(CERT_PURPOSE, &files.cert)?;
        let mut chain = cert_file.certificates(CHAIN_MAX)?;
        let key_file = PemFile::read("the private key (security.key)", &files.key)?;
        let key = key_file.key()?;
        let private_keys = DerivedKeys::from_bytes(key.secret_der());
        let signer = provider().key_provider.load_private_key(key).map_err(|_| {
            key_file.error("expected an ECDSA P-256 or P-384 key, an Ed25519 key, or an RSA key of 2048 to 4096 bits")
        })?;
        let leaf = leaf_index(&chain, &*signer);
        chain[..=leaf].rotate_right(1);
        let own = CertifiedKey::new(chain, signer);
        let offered = crl_file.iter().flat_map(|it| it.pem.of(Kind::Certificate));
        let offered = offered.take(AUTHORITIES_MAX).map(|block| &block.der[..]);
        let intermediates = own.cert[1..].iter().map(AsRef::as_ref);
        let (issuers, accepted) = authorities.issuers(intermediates.chain(offered).collect());
        authorities.known = issuers;
        let chained = chain_ignoring_time(&authorities, &own.cert).map_err(|error| {
            cert_file.error(refusal::explain(&error, &own.cert, &authorities.roots))
        })?;
        own.keys_match().map_err(|_| {
            let cert = files.cert.display();
            key_file.error(format!("it does not belong to the certificate in {cert}"))
        })?;

        let mut used = Used::new(&own.cert, &key_file, crl_file.as_ref());
        used.0.extend(accepted);
        used.0
            .extend(authorities.certificates.iter().map(|it| &it[..]));
        let (mut concerns, revoked) = authorities.review_crls(&authorities.known);
        let mut all = vec![&ca_file, &cert_file, &key_file];
        all.extend(&crl_file);
        for concern in all.into_iter().filter_map(|file| used.concern(file)) {
            // One file may serve several purposes.
            if !concerns.contains(&concern) {
                concerns.push(concern);
            }
        }
        Ok(Self {
            authorities: Arc::new(authorities),
            own,
            private_keys,
            chained,
            concerns,
            revoked,
        })
    }

    /// Checks that peers with the same bindings would accept the certificate for this name.
    pub(crate) fn check_name(
        &self,
        name: &NodeName,
        files: &PkiFiles,
    ) -> Result<(), CredentialError> {
        let (der, bindings) = (&self.own.cert[0], &self.authorities.bindings);
        let leaf = EndEntityCert::try_from(der);
        let problem = match certified_name(der) {
            _ if leaf.is_ok_and(|leaf| shared_secret::is_issuer_of(&leaf)) => {
                "its CA is named \"convoke cluster\", which is reserved for secret mode: use a CA with another name".into()
            }
            Ok(certified) if certified == *name => return Ok(()),
            Ok(certified) => format!(
                "it was issued for {certified}, but this node is {name}: use a certificate with the subjectAltName URI:convoke://{name}"
            ),
            Err(_) if self.authorities.binds(der, name) => return Ok(()),
            Err(_) => {
                let bound = bindings.iter().map(|it| format!(", or {}", it.expand(name)));
                let bound: String = bound.collect();
                let hint = match bindings.is_empty() {
                    true => ", or set security.name_bindings",
                    false => " and no convoke:// URI",
                };
                format!(
                    "it does not name this node: it needs exactly one subjectAltName URI:convoke://{name}{bound}{hint}"
                )
            }
        };
        Err(pem::error(CERT_PURPOSE, &files.cert, problem))
    }

    /// The error for a node certificate that peers would reject.
    pub(crate) fn rejected(files: &PkiFiles, why: Rejection) -> CredentialError {
        let problem = format!("it {}: {}", why.defect(), why.fix());
        pem::error(CERT_PURPOSE, &files.cert, problem)
    }

    /// Why peers with the same files and clock would reject the certificate now.
    pub(crate) fn defect(&self) -> Option<Rejection> {
        let (now, chain) = (UnixTime::now(), &self.own.cert);
        let leaf = EndEntityCert::try_from(&chain[0]).ok()?;
        match self.authorities.chain(&leaf, &chain[1..], now) {
            Ok(chained) => chained.check(now).err(),
            Err(error) => Some(error.into()),
        }
    }

    /// Everything about the files that needs attention now.
    pub(crate) fn concerns(&self) -> Vec<Concern> {
        let now = UnixTime::now().as_secs();
        let invalid = self.defect().map(|why| {
            let defect = format!(
                "this node's certificate {}, so peers refuse it",
                why.defect()
            );
            Concern::with_fix(ConcernKind::InvalidCertificate, defect, why.fix())
        });
        let certificate = invalid.or_else(|| expiring(&self.status(), now));
        let crls = self.authorities.crls.iter();
        (certificate.into_iter().chain(self.concerns.clone()))
            .chain(crls.filter_map(|crl| crl.outdated(now)))
            .collect()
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
            self.revoked,
        )
    }

    /// Keys derived from each CA's public key, so every node that trusts the CA can derive them.
    /// The keys of this node's CA come first, followed by those of every trusted CA.
    pub(super) fn public_keys(&self) -> impl Iterator<Item = DerivedKeys> {
        let all = &self.authorities.certificates;
        let ordered = std::iter::once(&all[self.chained.authority]).chain(all);
        let anchors = ordered.filter_map(|der| webpki::anchor_from_trusted_cert(der).ok());
        anchors.map(|anchor| DerivedKeys::from_bytes(&anchor.subject_public_key_info))
    }
}

/// The DER content of every PEM block that has an effect, whichever file it is in.
struct Used<'a>(HashSet<&'a [u8]>);

impl<'a> Used<'a> {
    fn new(
        chain: &'a [CertificateDer<'_>],
        key: &'a PemFile<'_>,
        crl: Option<&'a PemFile<'_>>,
    ) -> Self {
        let blocks = (key.pem.of(Kind::Key).take(1))
            .chain(crl.into_iter().flat_map(|it| it.pem.of(Kind::Crl)));
        let presented = (0..chain.len()).filter(|at| *at == 0 || is_issuer(chain, *at));
        let presented = presented.map(|at| &chain[at][..]);
        Self(blocks.map(|it| &it.der[..]).chain(presented).collect())
    }

    /// A concern about the file's first unused revocation list, or else about its first unused block.
    fn concern(&self, file: &PemFile<'_>) -> Option<Concern> {
        let is_unused =
            |it: &&Block| it.kind() != Kind::Parameters && !self.0.contains(&it.der[..]);
        let mut blocks = file.pem.of(Kind::Crl).chain(&file.pem.0);
        let (block, path) = (blocks.find(is_unused)?, file.path.display());
        Some(match block.kind() {
            Kind::Crl => Concern::new(
                ConcernKind::IneffectiveCrl,
                format!(
                    "the CRL at line {} of {path} is not applied: move it to the file that {} names",
                    block.line,
                    Setting("security.crl")
                ),
            ),
            _ => Concern::new(
                ConcernKind::UnusedBlock,
                format!("{path}: {}", block.unused()),
            ),
        })
    }
}

/// The position of the certificate that matches the key. Falls back to the first certificate that
/// is not the issuer of another in the chain.
fn leaf_index(chain: &[CertificateDer<'_>], signer: &dyn SigningKey) -> usize {
    let key = signer.public_key();
    let has_key = |der: &CertificateDer<'_>| {
        Certificate::parse(der).is_some_and(|it| key.as_deref() == Some(&it.key[..]))
    };
    let by_key = chain.iter().position(has_key);
    by_key
        .or_else(|| (0..chain.len()).find(|at| !is_issuer(chain, *at)))
        .unwrap_or(0)
}

/// Whether another certificate of the chain names the one at `index` as its issuer.
fn is_issuer(chain: &[CertificateDer<'_>], index: usize) -> bool {
    let others = (0..chain.len()).filter(|at| *at != index);
    let mut others = others.filter_map(|at| Certificate::parse(&chain[at]));
    Certificate::parse(&chain[index]).is_some_and(|it| others.any(|of| of.issuer == it.subject))
}

fn expiring(certificate: &CertificateStatus, now: u64) -> Option<Concern> {
    let left = match certificate.expires.saturating_sub(now) {
        seconds @ ..7200 => format!("{seconds} seconds"),
        seconds @ ..172_800 => format!("{} hours", seconds / 3600),
        seconds => format!("{} days", seconds / 86_400),
    };
    let defect = format!("this node's certificate, or one in its chain, expires in {left}");
    (now >= certificate.renew_after)
        .then(|| Concern::with_fix(ConcernKind::ExpiringCertificate, defect, "renew it"))
}

/// Verifies the chain at the current time. If a certificate is not valid now, verifies the chain as
/// of the time when its newest certificate was issued.
fn chain_ignoring_time(
    authorities: &Authorities,
    chain: &[CertificateDer<'_>],
) -> Result<Chained, webpki::Error> {
    let leaf = EndEntityCert::try_from(&chain[0])?;
    match authorities.chain(&leaf, &chain[1..], UnixTime::now()) {
        Err(webpki::Error::CertExpired { .. } | webpki::Error::CertNotValidYet { .. }) => {
            let issued = chain.iter().map(|der| validity(der).from).max();
            let issued = issued.unwrap_or_default().min(validity(&chain[0]).until);
            authorities.chain(&leaf, &chain[1..], at(issued))
        }
        chained => chained,
    }
}
