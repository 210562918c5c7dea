//! The PEM files of PKI mode, with errors that name the file and its purpose.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use convoke_discovery::pem::{Block, Kind, Pem, PemError};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::host::shortage::Shortage;
use crate::secret::file::is_exposed;
use crate::secret::remedy;
use crate::security::CredentialError;

/// A file that has been read, and what it is for.
pub(crate) struct PemFile<'a> {
    purpose: &'static str,
    pub(super) path: &'a Path,
    pub(super) pem: Pem,
}

impl<'a> PemFile<'a> {
    pub(crate) fn read(purpose: &'static str, path: &'a Path) -> Result<Self, CredentialError> {
        let pem = Pem::read(path).map_err(|cause| match cause {
            PemError::Io(cause) => unreadable(purpose, path, cause),
            cause => error(purpose, path, cause),
        })?;
        Ok(Self { purpose, path, pem })
    }

    pub(crate) fn error(&self, problem: impl Display) -> CredentialError {
        error(self.purpose, self.path, problem)
    }

    /// The blocks of this kind. Fails if there are none, or more than `limit`.
    pub(crate) fn blocks(&self, kind: Kind, limit: usize) -> Result<Vec<&Block>, CredentialError> {
        let blocks = self.pem.require(kind).map_err(|cause| self.error(cause))?;
        match blocks.get(limit) {
            Some(Block { label, .. }) => Err(self.error(format!(
                "it has more than {limit} {label} blocks: keep only those of this cluster"
            ))),
            None => Ok(blocks),
        }
    }

    /// The certificates in the file. Fails if there are none, or more than `limit`.
    pub(crate) fn certificates(
        &self,
        limit: usize,
    ) -> Result<Vec<CertificateDer<'static>>, CredentialError> {
        let blocks = self.blocks(Kind::Certificate, limit)?.into_iter();
        Ok(blocks.map(|block| block.der.to_vec().into()).collect())
    }

    /// The first private key. Fails if other users can access the file.
    pub(crate) fn key(&self) -> Result<PrivateKeyDer<'static>, CredentialError> {
        let key = self.pem.key().map_err(|cause| self.error(cause))?;
        let failed = |cause| unreadable(self.purpose, self.path, cause);
        let file = File::open(self.path).map_err(failed)?;
        let mode = file.metadata().map_err(failed)?.mode() & 0o7777;
        if is_exposed(mode, self.path, &file) {
            return Err(self.error(format!(
                "it is accessible to other users (mode {mode:04o}): {}",
                remedy::of_exposure(self.path)
            )));
        }
        Ok(key)
    }
}

fn unreadable(purpose: &'static str, path: &Path, cause: io::Error) -> CredentialError {
    let shortage = Shortage::of_file(&cause);
    let problem = if let Some(shortage) = shortage {
        format!("{cause}: {}", shortage.remedy())
    } else if cause.kind() == ErrorKind::PermissionDenied {
        let fix = "let this user read it, or under systemd pass it with LoadCredential=";
        format!("{cause}: {fix}{}", remedy::of_denial(path, &cause))
    } else {
        PemError::Io(cause).to_string()
    };
    CredentialError::File {
        purpose,
        path: path.into(),
        problem,
        is_shortage: shortage.is_some(),
    }
}

pub(super) fn error(purpose: &'static str, path: &Path, problem: impl Display) -> CredentialError {
    CredentialError::File {
        purpose,
        path: path.into(),
        problem: problem.to_string(),
        is_shortage: false,
    }
}
