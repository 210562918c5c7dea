//! Authentication settings and connection limits.
//!
//! [`Security`] selects shared secrets or certificates from a CA. The node re-reads its files when
//! they change, and [`Node::set_security`](crate::Node::set_security) replaces the settings while it
//! runs. A peer whose credentials are no longer valid loses its connections.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use convoke::security::{PkiFiles, Security};
//! use convoke::{Node, Options, Secret};
//!
//! let security = Security::pki(PkiFiles::new("ca.pem", "node.pem", "node.key"));
//! // PKI mode does not use the secret.
//! let options = Options::new("app1@10.0.0.1".parse()?, Secret::generate());
//! let node = Node::start(Options { security, ..options }).await?;
//! # Ok(())
//! # }
//! ```

mod binding;
mod concern;
mod rotation;

use std::fmt;
use std::path::PathBuf;

use convoke_core::NodeName;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::secret::{Keyring, KeyringError};
use crate::setting_names::{Setting, either, renamed};
pub use binding::{NameBinding, NameBindingError};
pub use concern::{Concern, ConcernKind};
pub use rotation::{Obstacle, Progress, Rotated, RotationError, Stage};

/// A node's credentials. The default is [`Options::secret`](crate::Options::secret) alone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// The kind of credential that the node presents. Default: [`Mode::Secret`].
    pub mode: Mode,
    /// Whether peers may present the other kind too, while a cluster changes its mode. Requires
    /// both kinds. Default: `false`.
    pub accept_both: bool,
    /// The source of the shared secrets. Default: [`Secrets::FromOptions`].
    pub secrets: Secrets,
    /// The certificates. Required in [`Mode::Pki`] and with `accept_both`, and otherwise unused.
    /// Default: `None`.
    pub pki: Option<PkiFiles>,
    /// In [`Mode::Pki`], the nodes that may remove others, as names with the wildcards `*` and `?`.
    /// Use the same list on all nodes. Default: empty, which allows every member.
    pub force_leave_by: Vec<String>,
}

/// A kind of credential.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Mode {
    /// A certificate that the node derives from a shared secret.
    #[default]
    Secret,
    /// A certificate that a CA issued for the node's name.
    Pki,
}

/// Where a node's shared secrets come from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Secrets {
    /// [`Options::secret`](crate::Options::secret).
    #[default]
    FromOptions,
    /// These secrets.
    Fixed(Keyring),
    /// A regular file in the format of [`Keyring::load`]. The node follows changes to it, and
    /// [`Node::rotate_secret`](crate::Node::rotate_secret) rewrites it. A node with peers lists its data
    /// directory in the hidden file `.NAME.nodes` beside it, so that another cluster's rotation finds it.
    File(PathBuf),
}

/// The PEM files of [`Mode::Pki`], each of at most 16 MiB. Several fields may name the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PkiFiles {
    /// The trusted CA certificates, 1 to 64.
    pub ca: PathBuf,
    /// The node's certificate, with up to 7 intermediates, in any order. It must allow both server
    /// and client authentication, and have the subject alternative name `URI:convoke://<node name>`
    /// or match a [`NameBinding`].
    pub cert: PathBuf,
    /// The certificate's unencrypted private key.
    pub key: PathBuf,
    /// The certificate revocation lists, 1 to 64, and the certificates of any issuers that are in
    /// neither `ca` nor `cert`. Default: `None`.
    pub crl: Option<PathBuf>,
}

/// Limits on what others can make a node do. Each applies to the gossip port and the RPC port
/// separately. A limit of 0 counts as 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Inbound handshakes in progress; further ones wait. Once a quarter of this number are in
    /// progress, clients must first prove their address with a QUIC Retry. Default 256.
    pub handshakes: u32,
    /// Handshakes in progress from one IPv4 address or IPv6 /64; further ones are ignored until the
    /// client retransmits. Default 64.
    pub handshakes_per_source: u32,
    /// Open inbound connections from one IP address; more are closed. Default 256.
    pub connections_per_source: u32,
    /// Messages per second from one peer, with a burst of one second. Further gossip is dropped, and
    /// further requests are delayed. Default 10,000.
    pub messages_per_peer: u32,
}

/// What a node presents and accepts. It contains nothing secret.
// Sent by RPC: only append fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CredentialStatus {
    /// Which kind of credential it presents.
    pub mode: Mode,
    /// The fingerprints of the secrets that it accepts, the active one first.
    pub secrets: Vec<String>,
    /// The fingerprint of the secret that a rotation has installed and not yet activated.
    pub next_secret: Option<String>,
    /// Whether a rotation can rewrite its secret file.
    pub secret_writable: bool,
    /// The CAs that it trusts, each as the first 8 bytes of its certificate's SHA-256 hash.
    pub authorities: Vec<String>,
    /// Its certificate, if it has one from a CA.
    pub certificate: Option<CertificateStatus>,
    /// The number of entries in its revocation lists, counting only lists that a known CA has signed.
    pub revoked: u64,
    /// Why its files could not be reloaded. It keeps using the previous credentials.
    pub reload_error: Option<String>,
}

/// A node's own certificate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CertificateStatus {
    /// Which of [`CredentialStatus::authorities`] it chains to.
    pub authority: String,
    /// The earliest expiry time of any certificate in its chain, in seconds since 1970.
    pub expires: u64,
    /// When expiry warnings begin: a fifth of that certificate's lifetime before it expires, but at
    /// most 14 days before.
    pub renew_after: u64,
}

/// Why credentials could not be loaded. A running node keeps its previous ones.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CredentialError {
    /// The secret file is unusable.
    #[error(transparent)]
    Secret(#[from] KeyringError),
    /// A PEM file is unusable, or the secret file has gone back to a secret that a rotation retired.
    #[error("cannot use {} as {}: {}", path.display(), renamed(.purpose), renamed(.problem))]
    File {
        /// What the file is for, with its configuration key.
        purpose: &'static str,
        /// The file.
        path: PathBuf,
        /// What is wrong, and how to fix it.
        problem: String,
        /// Whether the host lacks a resource or the volume, so that a later attempt may succeed.
        is_shortage: bool,
    },
    /// [`Security::pki`] is required and missing.
    #[error("{}", renamed(&"certificates are required: set security.ca, security.cert and security.key"))]
    NoPkiFiles,
    /// The certificate library failed.
    #[error("cannot generate the node certificate: {0}")]
    Generate(String),
}

impl CredentialError {
    pub(crate) fn is_shortage(&self) -> bool {
        match self {
            Self::Secret(KeyringError::File(error)) => error.is_shortage(),
            Self::File { is_shortage, .. } => *is_shortage,
            Self::Secret(_) | Self::NoPkiFiles | Self::Generate(_) => false,
        }
    }
}

/// [`Security::force_leave_by`] does not allow this node to remove members.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "{node} may not force-leave members: {} on a node that matches {} ({})", either("run the command", "call Node::remove_member"), Setting("security.force_leave_by"), allowed.join(", ")
)]
#[non_exhaustive]
pub struct NotPermitted {
    /// This node.
    pub node: NodeName,
    /// The patterns that it does not match.
    pub allowed: Vec<String>,
}

impl Security {
    /// PKI mode with these files.
    pub fn pki(files: PkiFiles) -> Self {
        Self {
            mode: Mode::Pki,
            pki: Some(files),
            ..Self::default()
        }
    }

    /// Whether credentials of this kind are accepted from peers.
    pub fn accepts(&self, mode: Mode) -> bool {
        self.accept_both || self.mode == mode
    }

    /// Whether the named node may remove others.
    pub(crate) fn may_force_leave(&self, node: &NodeName) -> bool {
        let matches = |pattern: &String| wildmatch::WildMatch::new(pattern).matches(node.as_str());
        self.mode != Mode::Pki
            || self.force_leave_by.is_empty()
            || self.force_leave_by.iter().any(matches)
    }
}

impl PkiFiles {
    /// The three required files, without a revocation list.
    pub fn new(ca: impl Into<PathBuf>, cert: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        Self {
            ca: ca.into(),
            cert: cert.into(),
            key: key.into(),
            crl: None,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            handshakes: 256,
            handshakes_per_source: 64,
            connections_per_source: 256,
            messages_per_peer: 10_000,
        }
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Secret => "secret",
            Self::Pki => "pki",
        })
    }
}
