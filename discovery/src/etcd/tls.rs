//! TLS settings for etcd: the trusted CAs and the client certificate.
//!
//! The files are read for every connection, so a renewed certificate needs no restart.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, ClientConfig, InconsistentKeys, RootCertStore};
use tokio_rustls::TlsConnector;

use super::error::ServerFault;
use crate::pem::{Kind, Pem};
use crate::{blocking, certificate};

/// The PEM files for TLS connections to etcd. They are read for every connection, so a renewed
/// certificate needs no restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// One or more CA certificates that verify the servers.
    pub ca: PathBuf,
    /// The client certificate and key, if etcd requires them.
    pub client: Option<ClientFiles>,
}

/// The PEM files of a TLS client identity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFiles {
    /// The client certificate, followed by any intermediates.
    pub certificate: PathBuf,
    /// The certificate's unencrypted private key.
    pub key: PathBuf,
}

impl TlsFiles {
    /// Loads the files as a connection does, and returns a warning for each file that contains an
    /// unused PEM block. This call blocks.
    ///
    /// # Errors
    /// A description of the problem, if a file is unusable.
    pub fn check(&self) -> Result<Vec<String>, String> {
        config(self).map_err(|fault| fault.to_string())?;
        let unused = |file: &PathBuf| {
            let (pem, is_ca) = (Pem::read(file).ok()?, *file == self.ca);
            let mut roots = RootCertStore::empty();
            let problem = pem.0.iter().find_map(|block| match block.kind() {
                Kind::Crl | Kind::Other => Some(block.unused()),
                Kind::Certificate if is_ca => {
                    let (error, line) = (roots.add(block.der[..].into()).err()?, block.line);
                    Some(format!(
                        "the certificate at line {line} is not used ({error})"
                    ))
                }
                _ => None,
            })?;
            Some(format!("{}: {problem}", file.display()))
        };
        let client = self.client.iter().flat_map(|it| [&it.certificate, &it.key]);
        Ok(client.chain([&self.ca]).filter_map(unused).collect())
    }
}

/// Builds a connector from the current files.
pub(super) async fn connector(files: &TlsFiles) -> Result<TlsConnector, ServerFault> {
    let files = files.clone();
    let config = blocking::run(move || config(&files)).await;
    let config = config.map_err(|error| ServerFault::Lost(error.to_string()))??;
    Ok(TlsConnector::from(Arc::new(config)))
}

/// The name that the server's certificate must match.
pub(super) fn server_name(host: &str) -> Result<ServerName<'static>, ServerFault> {
    ServerName::try_from(host.to_owned())
        .map_err(|_| ServerFault::Tls(format!("{host:?} is not a valid TLS server name")))
}

/// Checks a rejected client certificate locally. `None` if nothing is found to be wrong with it.
pub(super) async fn client_defect(files: &TlsFiles) -> Option<String> {
    let TlsFiles { ca, client } = files.clone();
    let Some(client) = client else {
        return Some("none is configured, and etcd requires one".into());
    };
    let check = move || {
        let chain = certificates(&client.certificate).ok()?;
        let (leaf, intermediates) = chain.split_first()?;
        let (roots, provider) = (roots(&ca).ok()?.into(), crate::crypto::provider().into());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider)
            .build()
            .ok()?;
        let verified = verifier.verify_client_cert(leaf, intermediates, UnixTime::now());
        let Err(rustls::Error::InvalidCertificate(error)) = verified else {
            return None;
        };
        let defect = match error {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "is from another CA than the server's: check etcd's --trusted-ca-file"
            }
            // Not a defect: etcd accepts X.509 version 1 certificates and CA certificates from
            // clients, although webpki rejects them.
            CertificateError::Other(_) => return None,
            error => certificate::defect(&error)?,
        };
        Some(format!("{} {defect}", client.certificate.display()))
    };
    blocking::run(check).await.ok()?
}

fn config(files: &TlsFiles) -> Result<ClientConfig, ServerFault> {
    let provider = Arc::new(crate::crypto::provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider has suites of the default versions")
        .with_root_certificates(roots(&files.ca)?);
    let mut config = match &files.client {
        None => builder.with_no_client_auth(),
        Some(client) => {
            builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity(client)?)))
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

fn identity(files: &ClientFiles) -> Result<CertifiedKey, ServerFault> {
    let ClientFiles { certificate, key } = files.clone();
    let der = Pem::read(&key).and_then(|pem| pem.key());
    let der = der.map_err(|error| unreadable(&key, &error))?;
    let signer = ring::sign::any_supported_type(&der).map_err(|error| unreadable(&key, &error))?;
    let identity = CertifiedKey::new(certificates(&certificate)?, signer);
    match identity.keys_match() {
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(ServerFault::KeyMismatch { key, certificate })
        }
        // Leave other errors to etcd, which accepts the X.509 version 1 certificates that
        // `openssl x509 -req` creates.
        _ => Ok(identity),
    }
}

fn roots(file: &Path) -> Result<RootCertStore, ServerFault> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates(file)?);
    if roots.is_empty() {
        return Err(unreadable(file, &"the file contains no valid certificate"));
    }
    Ok(roots)
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, ServerFault> {
    let read = Pem::read(file).and_then(|pem| pem.certificates());
    read.map_err(|error| unreadable(file, &error))
}

fn unreadable(file: &Path, error: &dyn Display) -> ServerFault {
    ServerFault::File {
        file: file.to_owned(),
        reason: error.to_string(),
    }
}
