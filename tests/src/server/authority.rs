//! A certificate authority for a test's servers and clients.

use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    SanType,
};
use tempfile::TempDir;

/// A temporary certificate authority. Dropping it deletes its files.
#[derive(Debug)]
pub struct Authority {
    folder: TempDir,
    issuer: Issuer<'static, KeyPair>,
}

/// The PEM files of a certificate and its key.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate.
    pub certificate: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

impl Authority {
    /// Creates an authority with a new key.
    #[expect(
        clippy::new_without_default,
        reason = "an authority makes keys and files"
    )]
    pub fn new() -> Self {
        let folder = tempfile::tempdir().expect("the temporary folder is writable");
        let key = KeyPair::generate().expect("the system gives random numbers");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
            .distinguished_name
            .push(DnType::CommonName, "a test's authority");
        let own = params.self_signed(&key).expect("its parameters are valid");
        write(&folder.path().join("ca.pem"), &own.pem());
        Self {
            folder,
            issuer: Issuer::new(params, key),
        }
    }

    /// The path of the CA certificate.
    pub fn certificate(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }

    /// Issues a certificate with this common name. A server also needs its `address`.
    pub fn issue(&self, name: &str, address: Option<IpAddr>) -> Issued {
        self.issue_with(name, address, |_| {})
    }

    /// Like [`issue`](Self::issue), after `change` has adjusted the parameters.
    pub fn issue_with(
        &self,
        name: &str,
        address: Option<IpAddr>,
        change: fn(&mut CertificateParams),
    ) -> Issued {
        let key = KeyPair::generate().expect("the system gives random numbers");
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.subject_alt_names = address.map(SanType::IpAddress).into_iter().collect();
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        change(&mut params);
        let certificate = params
            .signed_by(&key, &self.issuer)
            .expect("its parameters are valid");
        let issued = Issued {
            certificate: self.folder.path().join(format!("{name}.pem")),
            key: self.folder.path().join(format!("{name}.key")),
        };
        write(&issued.certificate, &certificate.pem());
        write(&issued.key, &key.serialize_pem());
        let private = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(&issued.key, private).expect("the file is ours");
        issued
    }
}

fn write(file: &Path, text: &str) {
    std::fs::write(file, text).expect("a fresh folder is writable");
}
