//! A small certificate authority in a directory, for clusters that have no other.
//!
//! ```text
//! ca.pem   the CA certificate, for security.ca      ca.key    its private key; never copy it to nodes
//! crl.pem  the revocation list, for security.crl    issued/   a copy of every issued certificate
//! ```
//!
//! All functions block.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use convoke_core::NodeName;
use convoke_discovery::pem::Kind;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData,
    RevokedCertParams, SanType, SerialNumber,
};
use rustls::pki_types::CertificateDer;
use thiserror::Error;
use time::OffsetDateTime;
use webpki::{BorrowedCertRevocationList, EndEntityCert};
use zeroize::Zeroizing;

use crate::host::runtime::random;
use crate::identity::authorities::{fingerprint, validity};
use crate::identity::certified_name;
use crate::identity::pem::PemFile;
use crate::secret::file;
use crate::security::CredentialError;
use crate::setting_names::either;

/// Certificates are backdated by this much, for hosts whose clock is behind.
const BACKDATE: Duration = Duration::from_secs(300);
const LIFETIME_MAX: Duration = Duration::from_secs(100 * 365 * 86_400);

/// An open CA directory. The directory is locked: other processes wait to open it until this value
/// is dropped.
pub struct Authority {
    directory: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
    _lock: File,
}

/// A node's new certificate and key, in PEM format.
#[non_exhaustive]
pub struct Issued {
    /// For `security.cert`.
    pub certificate: String,
    /// For `security.key`.
    pub key: Zeroizing<String>,
    /// When the certificate expires. Never later than the CA.
    pub expires: SystemTime,
}

/// Why a CA operation failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CaError {
    /// Creating a CA would overwrite a file.
    #[error("{} already exists: choose another directory, since a CA is never overwritten", .0.display())]
    Exists(PathBuf),
    /// The directory holds no CA.
    #[error("there is no CA in {}: create one with {}", .0.display(), either("`convoke ca init`, or name its directory with --dir", "Authority::create"))]
    Missing(PathBuf),
    /// The directory holds a CA that this module did not create.
    #[error("ca.pem and ca.key in {} were not created together by {}: use the tool that made this CA", .0.display(), either("`convoke ca init`", "Authority::create"))]
    Foreign(PathBuf),
    /// The CA has expired.
    #[error(
        "the CA has expired: create a new one with {}",
        either("`convoke ca init`", "Authority::create")
    )]
    Expired,
    /// The lifetime is out of range.
    #[error("the lifetime must be between 1 second and 100 years")]
    Lifetime,
    /// There is nothing to revoke.
    #[error("this CA has issued no certificate for {0}: check the name and the CA directory")]
    NotIssued(String),
    /// Another CA issued some of the certificates to revoke.
    #[error(
        "another CA issued {foreign} of the certificates in {subject}, so nothing was revoked: revoke each certificate with its own CA"
    )]
    PartlyIssued {
        /// The file that holds the certificates.
        subject: String,
        /// How many of them another CA issued.
        foreign: usize,
    },
    /// A file is unusable.
    #[error(transparent)]
    File(#[from] CredentialError),
    /// A file cannot be written or listed.
    #[error("cannot access {}: {cause}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
}

impl Authority {
    /// Creates a CA with an empty revocation list. A missing directory is made with mode 0700.
    /// The key is ECDSA P-256, and `lifetime` may be from 1 second to 100 years.
    ///
    /// # Errors
    /// If the lifetime is out of range, or the directory has one of the CA's files or is not writable.
    pub fn create(directory: &Path, lifetime: Duration) -> Result<Self, CaError> {
        let key = KeyPair::generate().map_err(generating)?;
        let mut params = parameters(&key);
        set_validity(&mut params, lifetime, u64::MAX)?;
        let certificate = params.self_signed(&key).map_err(generating)?;
        crate::host::filesystem::create(directory, 0o700).map_err(accessing(directory))?;
        let lock = lock(directory)?;
        let files = ["ca.key", "ca.pem", "crl.pem"].map(|name| directory.join(name));
        if let Some(existing) = files.iter().find(|file| file.exists()) {
            return Err(CaError::Exists(existing.clone()));
        }
        write(&files[0], &Zeroizing::new(key.serialize_pem()), 0o600)?;
        write(&files[1], &certificate.pem(), 0o644)?;
        let authority = Self {
            directory: directory.into(),
            issuer: Issuer::new(params, key),
            certificate: certificate.der().clone(),
            _lock: lock,
        };
        authority.write_crl(&BTreeMap::new())?;
        Ok(authority)
    }

    /// Opens a CA that [`Authority::create`] made.
    ///
    /// # Errors
    /// If there is none, or its files are unusable.
    pub fn open(directory: &Path) -> Result<Self, CaError> {
        let [key, certificate] = ["ca.key", "ca.pem"].map(|name| directory.join(name));
        if key.try_exists().is_ok_and(|exists| !exists) {
            return Err(CaError::Missing(directory.into()));
        }
        let lock = lock(directory)?;
        let foreign = || CaError::Foreign(directory.into());
        let key = KeyPair::try_from(&PemFile::read("the CA's key", &key)?.key()?)
            .map_err(|_| foreign())?;
        // An operator may have appended other CAs to the file.
        let mut certificates = PemFile::read("the CA certificate", &certificate)?
            .certificates(64)?
            .into_iter();
        let name = common_name(&key);
        let is_own = |der: &CertificateDer<'_>| {
            EndEntityCert::try_from(der).is_ok_and(|it| it.subject().ends_with(name.as_bytes()))
        };
        Ok(Self {
            directory: directory.into(),
            certificate: certificates.find(is_own).ok_or_else(foreign)?,
            issuer: Issuer::new(parameters(&key), key),
            _lock: lock,
        })
    }

    /// The CA's fingerprint, as listed in
    /// [`CredentialStatus::authorities`](crate::security::CredentialStatus).
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.certificate)
    }

    /// Issues a certificate with a new key. The CA keeps a copy of the certificate, but not of the
    /// key. The certificate is valid from 5 minutes ago until `lifetime` from now, or until the CA
    /// expires.
    ///
    /// # Errors
    /// If the CA has expired, the lifetime is out of range, or the copy cannot be written.
    pub fn issue(&self, node: &NodeName, lifetime: Duration) -> Result<Issued, CaError> {
        let key = KeyPair::generate().map_err(generating)?;
        let mut params = CertificateParams::default();
        set_validity(&mut params, lifetime, validity(&self.certificate).until)?;
        // X.509 limits a common name to 64 characters. Only the URI identifies the node.
        let label: String = node.as_str().chars().take(64).collect();
        params.distinguished_name.push(DnType::CommonName, label);
        let uri = format!("convoke://{node}").try_into().map_err(generating)?;
        params.subject_alt_names = vec![SanType::URI(uri)];
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        params.use_authority_key_identifier_extension = true;
        let serial = u128::from_be_bytes(random()) >> 2 | 1 << 126;
        params.serial_number = Some(SerialNumber::from_slice(&serial.to_be_bytes()));
        let certificate = params
            .signed_by(&key, &self.issuer)
            .map_err(generating)?
            .pem();
        let issued = self.directory.join("issued");
        crate::host::filesystem::create(&issued, 0o777).map_err(accessing(&issued))?;
        write(
            &issued.join(format!("{serial:032x}.pem")),
            &certificate,
            0o644,
        )?;
        Ok(Issued {
            certificate,
            key: Zeroizing::new(key.serialize_pem()),
            expires: params.not_after.into(),
        })
    }

    /// Revokes every certificate issued for a node so far. Returns how many were not yet revoked.
    ///
    /// # Errors
    /// If none was issued, or the revocation list cannot be updated.
    pub fn revoke_node(&self, node: &NodeName) -> Result<usize, CaError> {
        let directory = self.directory.join("issued");
        let mut certificates = Vec::new();
        if directory.exists() {
            for entry in fs::read_dir(&directory).map_err(accessing(&directory))? {
                let path = entry.map_err(accessing(&directory))?.path();
                if path.extension().is_some_and(|extension| extension == "pem") {
                    let copies = PemFile::read("an issued certificate", &path)?
                        .certificates(1)?
                        .into_iter();
                    certificates
                        .extend(copies.filter(|der| certified_name(der).as_ref() == Ok(node)));
                }
            }
        }
        self.revoke(self.own_serials(&certificates), node.as_str())
    }

    /// Revokes the node certificates in a PEM file. Returns how many were not revoked before.
    ///
    /// # Errors
    /// If another CA issued any of them, or the revocation list cannot be updated.
    pub fn revoke_file(&self, path: &Path) -> Result<usize, CaError> {
        let mut all = PemFile::read("the certificate to revoke", path)?.certificates(64)?;
        match all.iter().any(|der| certified_name(der).is_ok()) {
            true => all.retain(|der| certified_name(der).is_ok()),
            false => all.truncate(1),
        }
        let (serials, subject) = (self.own_serials(&all), path.display().to_string());
        let foreign = all.len() - serials.len();
        if foreign > 0 && !serials.is_empty() {
            return Err(CaError::PartlyIssued { subject, foreign });
        }
        self.revoke(serials, &subject)
    }

    /// The serial numbers of the certificates that this CA issued, except its own certificate.
    fn own_serials(&self, certificates: &[CertificateDer<'_>]) -> Vec<Vec<u8>> {
        let name = common_name(self.issuer.key());
        let parsed = certificates
            .iter()
            .filter_map(|der| EndEntityCert::try_from(der).ok());
        let own = parsed
            .filter(|it| it.issuer().ends_with(name.as_bytes()) && it.subject() != it.issuer());
        own.map(|it| it.serial().to_vec()).collect()
    }

    fn revoke(&self, serials: Vec<Vec<u8>>, subject: &str) -> Result<usize, CaError> {
        if serials.is_empty() {
            return Err(CaError::NotIssued(subject.into()));
        }
        let mut revoked = self.read_crl()?;
        let before = revoked.len();
        for serial in serials {
            revoked
                .entry(serial)
                .or_insert_with(OffsetDateTime::now_utc);
        }
        self.write_crl(&revoked)?;
        Ok(revoked.len() - before)
    }

    fn read_crl(&self) -> Result<BTreeMap<Vec<u8>, OffsetDateTime>, CaError> {
        let path = self.directory.join("crl.pem");
        let file = PemFile::read("the CA's revocation list", &path)?;
        let damaged = |error| file.error(format!("{error}: restore it from a node or a backup"));
        let crls = file.blocks(Kind::Crl, 1)?;
        let crl = BorrowedCertRevocationList::from_der(&crls[0].der).map_err(damaged)?;
        let mut revoked = BTreeMap::new();
        for entry in &crl {
            let entry = entry.map_err(damaged)?;
            revoked.insert(
                entry.serial_number.to_vec(),
                date(entry.revocation_date.as_secs()),
            );
        }
        Ok(revoked)
    }

    fn write_crl(&self, revoked: &BTreeMap<Vec<u8>, OffsetDateTime>) -> Result<(), CaError> {
        let entry = |(serial, at): (&Vec<u8>, &OffsetDateTime)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: *at,
            reason_code: None,
            invalidity_date: None,
        };
        let now = OffsetDateTime::now_utc();
        let params = CertificateRevocationListParams {
            this_update: now - BACKDATE,
            next_update: date(validity(&self.certificate).until).max(now),
            // A CRL number must increase. Entries are never dropped, so their count serves as one.
            crl_number: SerialNumber::from(revoked.len() as u64 + 1),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let crl = params.signed_by(&self.issuer).and_then(|crl| crl.pem());
        write(
            &self.directory.join("crl.pem"),
            &crl.map_err(generating)?,
            0o644,
        )
    }
}

impl Issued {
    /// Writes the key with mode 0600, and the certificate. Each replaces any existing file atomically.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self, certificate: &Path, key: &Path) -> Result<(), CaError> {
        write(key, &self.key, 0o600)?;
        write(certificate, &self.certificate, 0o644)
    }
}

/// The CA's common name. It is unique to the key, so that two CAs can be trusted side by side.
fn common_name(key: &KeyPair) -> String {
    format!("Convoke CA {}", fingerprint(key.der_bytes()))
}

fn parameters(key: &KeyPair) -> CertificateParams {
    let mut params = CertificateParams::default();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name(key));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// Sets the validity period. It ends after `lifetime`, but no later than `latest` (seconds since 1970).
fn set_validity(
    params: &mut CertificateParams,
    lifetime: Duration,
    latest: u64,
) -> Result<(), CaError> {
    if !(Duration::from_secs(1)..=LIFETIME_MAX).contains(&lifetime) {
        return Err(CaError::Lifetime);
    }
    let now = rustls::pki_types::UnixTime::now().as_secs();
    if latest < now {
        return Err(CaError::Expired);
    }
    params.not_before = date(now.saturating_sub(BACKDATE.as_secs()));
    params.not_after = date(latest.min(now + lifetime.as_secs()));
    Ok(())
}

fn date(seconds: u64) -> OffsetDateTime {
    let date = i64::try_from(seconds)
        .ok()
        .and_then(|at| OffsetDateTime::from_unix_timestamp(at).ok());
    date.unwrap_or_else(|| rcgen::date_time_ymd(9999, 12, 31))
}

fn lock(directory: &Path) -> Result<File, CaError> {
    let locked = File::open(directory).and_then(|file| file.lock().map(|()| file));
    locked.map_err(accessing(directory))
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), CaError> {
    file::replace(path, text.as_bytes(), mode).map_err(accessing(path))
}

fn accessing(path: &Path) -> impl FnOnce(io::Error) -> CaError {
    let path = path.to_owned();
    |cause| CaError::Io { path, cause }
}

#[expect(clippy::needless_pass_by_value, reason = "an argument of map_err")]
fn generating(error: rcgen::Error) -> CaError {
    CredentialError::Generate(error.to_string()).into()
}
