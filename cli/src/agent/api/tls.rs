//! The certificate of the TCP listener, which is reloaded when its files change.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use convoke::file_watch::FileWatch;
use convoke::shortage::Shortage;
use convoke_discovery::crypto;
use convoke_discovery::pem::{Pem, PemError};
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, NamedGroup, RootCertStore, ServerConfig};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinError, spawn_blocking};
use tokio::time::sleep;
use tokio_rustls::TlsAcceptor;
use tracing::{error, info, warn};

use crate::config::http::Http;
use crate::model::health::Fault;
use crate::model::rfc3339;

/// Time between two checks of files that cannot be watched or read.
const INTERVAL: Duration = Duration::from_secs(2);
/// Time for a renewal to write both files.
const SETTLE_TIME: Duration = Duration::from_millis(200);

/// What is wrong with the file of `http.cert` or `http.key`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FileError {
    pub(crate) key: &'static str,
    pub(crate) message: String,
    /// Whether the file is missing or inaccessible, which may depend on the host and the user.
    pub(crate) is_unreadable: bool,
    pub(crate) is_shortage: bool,
}

impl FileError {
    fn unusable(key: &'static str, path: &Path, error: &PemError) -> Self {
        let shortage = match error {
            PemError::Io(cause) => Shortage::of_file(cause).map(|shortage| (cause, shortage)),
            _ => None,
        };
        let problem = match shortage {
            Some((cause, shortage)) => format!("{cause}: {}", shortage.remedy()),
            None => error.to_string(),
        };
        Self {
            key,
            message: format!("cannot use {}: {problem}", path.display()),
            is_unreadable: matches!(error, PemError::Io(_)),
            is_shortage: shortage.is_some(),
        }
    }
}

/// A certificate chain with its key, ready for handshakes.
struct Certificate {
    chain: Vec<CertificateDer<'static>>,
    config: Arc<ServerConfig>,
}

/// The current certificate of a listener.
pub(crate) struct Tls {
    cert: PathBuf,
    key: PathBuf,
    state: watch::Sender<State>,
    reload: Notify,
}

struct State {
    certificate: Certificate,
    /// Why the current files cannot replace `certificate`.
    failure: Option<FileError>,
}

impl Tls {
    /// Returns `None` if HTTPS is off. Blocks.
    pub(crate) fn load(settings: &Http) -> Result<Option<Self>, FileError> {
        let Some((cert, key)) = settings.cert.clone().zip(settings.key.clone()) else {
            return Ok(None);
        };
        let state = State {
            certificate: Certificate::load(&cert, &key)?,
            failure: None,
        };
        Ok(Some(Self {
            cert,
            key,
            state: watch::Sender::new(state),
            reload: Notify::new(),
        }))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        self.state.borrow().certificate.config.clone().into()
    }

    /// Why clients will refuse the certificate at this time. This is only a warning, and does not
    /// stop the node.
    pub(crate) fn warning(&self) -> Option<String> {
        self.fault().map(|fault| fault.to_string())
    }

    /// The two parts of [`Self::warning`].
    pub(crate) fn fault(&self) -> Option<Fault> {
        let (problem, fix) = match self.state.borrow().certificate.check_at(UnixTime::now())? {
            CertificateError::ExpiredContext { not_after, .. } => {
                (format!("expired at {}", date(not_after)), "renew it")
            }
            CertificateError::NotValidYetContext { not_before, .. } => (
                format!("is not valid before {}", date(not_before)),
                "check the clock",
            ),
            CertificateError::InvalidPurposeContext { .. } => (
                "is not for servers".into(),
                "issue it with the extended key usage serverAuth",
            ),
            _ => return None,
        };
        let file = self.cert.display();
        Some(Fault::new(
            format!("the certificate in {file} {problem}"),
            fix,
        ))
    }

    /// When the certificate expires, in seconds since 1970.
    pub(crate) fn expiry(&self) -> Option<u64> {
        let never = UnixTime::since_unix_epoch(Duration::MAX);
        match self.state.borrow().certificate.check_at(never)? {
            CertificateError::ExpiredContext { not_after, .. } => Some(not_after.as_secs()),
            _ => None,
        }
    }

    /// Why the files cannot be loaded, if they have changed.
    pub(crate) fn reload_error(&self) -> Option<String> {
        let state = self.state.borrow();
        let failure = state.failure.as_ref()?;
        Some(format!("{}: {}", failure.key, failure.message))
    }

    /// Triggers an immediate reload of the files.
    pub(super) fn reload(&self) {
        self.reload.notify_one();
    }

    /// Reloads the files whenever they change. They are touched on the blocking pool only.
    pub(super) async fn follow(self: Arc<Self>) -> Result<(), JoinError> {
        loop {
            let own = self.clone();
            let check = move || {
                let watch = FileWatch::arm([&*own.cert, &*own.key]);
                own.apply(Certificate::load(&own.cert, &own.key));
                watch
            };
            let mut watch = spawn_blocking(check).await?;
            // No file event announces the end of a shortage.
            let is_unreadable =
                matches!(&self.state.borrow().failure, Some(failure) if failure.is_unreadable);
            tokio::select! {
                () = sleep(INTERVAL), if is_unreadable => {}
                () = watch.changed(INTERVAL) => sleep(SETTLE_TIME).await,
                () = self.reload.notified() => {}
            }
        }
    }

    fn apply(&self, loaded: Result<Certificate, FileError>) {
        let mut is_new = false;
        self.state.send_modify(|state| match loaded {
            Ok(certificate) => {
                is_new = state.failure.take().is_some();
                // Replacing the `ServerConfig` also discards its TLS sessions, so it is replaced
                // only if the chain has changed.
                if certificate.chain != state.certificate.chain {
                    (state.certificate, is_new) = (certificate, true);
                }
            }
            Err(failure) if state.failure.as_ref() == Some(&failure) => {}
            Err(failure) => {
                let FileError { key, message, .. } = &failure;
                error!(
                    "cannot reload the HTTPS certificate, keeping the current one: {key}: {message}"
                );
                state.failure = Some(failure);
            }
        });
        if is_new {
            info!(
                "reloaded the HTTPS certificate from {}",
                self.cert.display()
            );
            self.warning().inspect(|warning| warn!("{warning}"));
        }
    }
}

impl Certificate {
    fn load(cert: &Path, key: &Path) -> Result<Self, FileError> {
        let invalid = |key, message| FileError {
            key,
            message,
            is_unreadable: false,
            is_shortage: false,
        };
        let chain = Pem::read(cert).and_then(|pem| pem.certificates());
        let chain = chain.map_err(|error| FileError::unusable("http.cert", cert, &error))?;
        let private = Pem::read(key).and_then(|pem| pem.key());
        let private = private.map_err(|error| FileError::unusable("http.key", key, &error))?;
        let (cert, key) = (cert.display(), key.display());
        if ParsedCertificate::try_from(&chain[0]).is_err() {
            let message = format!(
                "the first certificate in {cert} is not a valid X.509 version 3 certificate: issue it again, with a subjectAltName"
            );
            return Err(invalid("http.cert", message));
        }
        let config = ServerConfig::builder_with_provider(Arc::new(provider()))
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .with_no_client_auth()
            .with_single_cert(chain.clone(), private);
        let mut config = config.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => format!(
                "{key} is not the key of the first certificate in {cert}: use a matching pair, with intermediates after the certificate"
            ),
            _ => format!(
                "{key} is damaged or of an unsupported type: use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits"
            ),
        }).map_err(|message| invalid("http.key", message))?;
        config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
        let config = Arc::new(config);
        Ok(Self { chain, config })
    }

    /// The first error that a client without any trusted CA would report at `time`. The validity
    /// period and purpose are checked before the issuer.
    fn check_at(&self, time: UnixTime) -> Option<CertificateError> {
        let leaf = ParsedCertificate::try_from(&self.chain[0]).ok()?;
        let roots = RootCertStore::empty();
        match verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &[], time, &[]) {
            Err(rustls::Error::InvalidCertificate(error)) => Some(error),
            _ => None,
        }
    }
}

/// A rustls server chooses P-384 wherever both sides have it, whatever key the client has sent. That takes
/// another round trip and three times the CPU time. Every client has P-256 (RFC 8446 §9.1).
fn provider() -> CryptoProvider {
    let mut provider = crypto::provider();
    (provider.kx_groups).retain(|group| group.name() != NamedGroup::secp384r1);
    provider
}

fn date(time: UnixTime) -> String {
    rfc3339(SystemTime::UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}
