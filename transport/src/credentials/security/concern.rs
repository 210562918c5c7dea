//! Problems with credential files that do not prevent loading them.

use std::fmt;

/// A problem with a node's certificate files. A running node logs each one every hour.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Concern {
    /// The kind of problem.
    pub kind: ConcernKind,
    /// What is wrong, where, and how to fix it. It never contains a key.
    pub message: String,
    /// The two parts of the message, for a certificate that is invalid or expiring.
    #[doc(hidden)]
    pub defect_and_fix: Option<(String, String)>,
}

impl Concern {
    pub(crate) fn new(kind: ConcernKind, message: String) -> Self {
        Self {
            kind,
            message,
            defect_and_fix: None,
        }
    }

    pub(crate) fn with_fix(kind: ConcernKind, defect: String, fix: impl fmt::Display) -> Self {
        Self {
            kind,
            message: format!("{defect}: {fix}"),
            defect_and_fix: Some((defect, fix.to_string())),
        }
    }
}

/// The kind of a [`Concern`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ConcernKind {
    /// The certificate does not name this node. A node refuses to load it, so only
    /// [`Options::credential_concerns`](crate::Options::credential_concerns) reports this.
    WrongName,
    /// The certificate has expired, is revoked or is not valid yet, so peers refuse it.
    InvalidCertificate,
    /// The certificate is past [`renew_after`](super::CertificateStatus::renew_after).
    ExpiringCertificate,
    /// A revocation list is in the wrong file, is not signed by a known CA, or lists a trusted CA.
    IneffectiveCrl,
    /// A revocation list is past its next update. It still applies.
    OutdatedCrl,
    /// A PEM block has no effect, such as a second private key.
    UnusedBlock,
}

impl ConcernKind {
    /// Whether something in the files already fails to work, as opposed to only being due for renewal.
    pub fn is_error(self) -> bool {
        !matches!(self, Self::ExpiringCertificate | Self::OutdatedCrl)
    }
}

impl fmt::Display for Concern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
