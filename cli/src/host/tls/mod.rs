//! The client's side of HTTPS: whom it trusts, and why a handshake failed.

mod version1;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, anyhow, ensure};
use convoke_discovery::crypto;
use convoke_discovery::pem::{Pem, PemError};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use self::version1::Version1;
use crate::text::escape;

/// Makes TLS connections to one host.
#[derive(Clone, Debug)]
pub(crate) struct Connector {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
}

/// The content of a file of CAs, which is much quicker to read than to parse.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct CaFile {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl CaFile {
    /// Blocks.
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let mut bytes = Vec::new();
        Pem::read_unparsed(path, &mut bytes).map_err(|error| unusable(path, &error))?;
        let path = path.to_owned();
        Ok(Self { path, bytes })
    }
}

/// The error's message already includes its cause, so `.context()` would print the cause twice.
fn unusable(path: &Path, error: &PemError) -> anyhow::Error {
    anyhow!("cannot use {}: {error}", path.display())
}

impl Connector {
    /// Trusts only the certificates in `ca_file`, or the system's certificates if it is `None`. Blocks.
    pub(crate) fn new(host: &str, ca_file: Option<&Path>) -> anyhow::Result<Self> {
        let ca_file = ca_file.map(CaFile::read).transpose()?;
        Self::build(host, ca_file.as_ref(), false, "--ca-file")
    }

    /// Like [`Self::new`], but a server whose own certificate is in `ca_file` may have any name. A
    /// check asks for a loopback address, which a service's certificate seldom has.
    pub(crate) fn for_check(host: &str, ca_file: Option<&CaFile>) -> anyhow::Result<Self> {
        let ca_setting = "the check's ca_file, or --check-ca-file";
        Self::build(host, ca_file, ca_file.is_some(), ca_setting)
    }

    fn build(
        host: &str,
        ca_file: Option<&CaFile>,
        is_pinning: bool,
        ca_setting: &str,
    ) -> anyhow::Result<Self> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
        let name = name.context("the URL's host cannot be the name in a certificate")?;
        let mut roots = RootCertStore::empty();
        let trusted = match ca_file {
            Some(CaFile { path, bytes }) => Pem::parse(bytes)
                .and_then(|pem| pem.certificates())
                .map_err(|error| unusable(path, &error))?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let (usable, unusable) = roots.add_parsable_certificates(trusted.iter().cloned());
        if let Some(CaFile { path, .. }) = ca_file {
            ensure!(
                unusable == 0,
                "{} has an invalid certificate",
                path.display()
            );
        }
        ensure!(
            usable > 0,
            "this system has no CA certificates: install them, or name the CA with {ca_setting}"
        );
        let provider = Arc::new(crypto::provider());
        let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.clone());
        let chains = chains.build()?;
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(Verifier {
                chains,
                trusted,
                is_pinning,
            }))
            .with_no_client_auth();
        // A resumed session skips the certificate, so a check would not notice that it has expired.
        config.resumption = Resumption::disabled();
        let config = Arc::new(config);
        Ok(Self { config, name })
    }

    pub(crate) async fn connect(&self, socket: TcpStream) -> anyhow::Result<TlsStream<TcpStream>> {
        self.handshake(socket)
            .await
            .map_err(|error| explain(&error))
    }

    /// Like [`Self::connect`], with advice for a check instead of a Convoke node.
    pub(crate) async fn probe(&self, socket: TcpStream) -> anyhow::Result<TlsStream<TcpStream>> {
        self.handshake(socket).await.map_err(|error| {
            match error.get_ref().and_then(|cause| cause.downcast_ref()) {
                Some(cause) if is_untrusted(cause) => anyhow!(
                    "the server's certificate is not trusted: put it or its CA's into the check's CA file"
                ),
                Some(cause) if is_version1(cause) => anyhow!(
                    "the server's certificate is not trusted, and has version 1: put it into the check's CA file"
                ),
                _ => error.into(),
            }
        })
    }

    async fn handshake(&self, socket: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let connector = TlsConnector::from(self.config.clone());
        connector.connect(self.name.clone(), socket).await
    }
}

fn explain(error: &io::Error) -> anyhow::Error {
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(cause) if is_untrusted(cause) => {
            anyhow!(
                "no trusted CA issued its certificate: name the CA with --ca-file or CONVOKE_CA_FILE"
            )
        }
        Some(Error::InvalidMessage(_)) => {
            anyhow!("it does not speak TLS: use http://, or set http.cert and http.key on the node")
        }
        // Escaped, because the error may quote names from the certificate.
        _ => anyhow!("{}", escape::line(&error.to_string())),
    }
}

fn is_untrusted(error: &Error) -> bool {
    use CertificateError::{BadSignature, UnknownIssuer};
    matches!(
        error,
        Error::InvalidCertificate(UnknownIssuer | BadSignature)
    ) || is_ca(error)
}

/// The name is checked last, so the certificate is otherwise valid.
fn has_other_name(error: &Error) -> bool {
    use CertificateError::{NotValidForName, NotValidForNameContext};
    matches!(
        error,
        Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })
    )
}

/// Whether the server's certificate was rejected for being marked as a CA. The validity period is
/// checked first, so such a certificate is within that period.
fn is_ca(error: &Error) -> bool {
    matches!(webpki_error(error), Some(webpki::Error::CaUsedAsEndEntity))
}

/// No CA can vouch for such a certificate. It passes only as the server's own.
fn is_version1(error: &Error) -> bool {
    matches!(
        webpki_error(error),
        Some(webpki::Error::UnsupportedCertVersion)
    )
}

fn webpki_error(error: &Error) -> Option<&webpki::Error> {
    match error {
        Error::InvalidCertificate(CertificateError::Other(other)) => other.0.downcast_ref(),
        _ => None,
    }
}

/// The usual verification, except for a server whose own certificate is one of the trusted ones. As
/// in `curl`, that needs no trusted issuer, and may be marked as a CA, as `openssl req -x509` does.
#[derive(Debug)]
struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
    /// Such a certificate identifies the server by itself, whatever names it has.
    is_pinning: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let is_trusted = || self.trusted.iter().any(|it| it[..] == leaf[..]);
        let is_pinned = self.is_pinning && is_trusted();
        if is_pinned && let Some(certificate) = Version1::parse(leaf) {
            return certificate.verify_period(now);
        }
        match self
            .chains
            .verify_server_cert(leaf, intermediates, name, ocsp, now)
        {
            Err(error) if is_pinned && (is_untrusted(&error) || has_other_name(&error)) => {
                Ok(ServerCertVerified::assertion())
            }
            Err(error) if is_untrusted(&error) && is_trusted() => {
                verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Version1::parse(leaf) {
            Some(certificate) => certificate.verify_tls12_signature(message, signature),
            None => self.chains.verify_tls12_signature(message, leaf, signature),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match Version1::parse(leaf) {
            Some(certificate) => certificate.verify_tls13_signature(message, signature),
            None => self.chains.verify_tls13_signature(message, leaf, signature),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
