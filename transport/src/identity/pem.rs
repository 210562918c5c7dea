//! Reads the PEM files of PKI mode. Errors never quote a file, which may hold a key.

use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use zeroize::Zeroizing;

use crate::secret::file::is_exposed;
use crate::security::CredentialError;

const FILE_BYTES_MAX: u64 = 16 << 20;

/// A file and what it is for.
#[derive(Clone, Copy)]
pub(crate) struct PemFile<'a> {
    pub(crate) purpose: &'static str,
    pub(crate) path: &'a Path,
}

impl PemFile<'_> {
    pub(crate) fn error(self, problem: impl Into<String>) -> CredentialError {
        CredentialError::File {
            purpose: self.purpose,
            path: self.path.into(),
            problem: problem.into(),
        }
    }

    /// At least one certificate, and at most `limit`.
    pub(crate) fn certificates(
        self,
        limit: usize,
    ) -> Result<Vec<CertificateDer<'static>>, CredentialError> {
        self.sections("CERTIFICATE", limit)
    }

    /// At least one revocation list, and at most `limit`.
    pub(crate) fn crls(
        self,
        limit: usize,
    ) -> Result<Vec<CertificateRevocationListDer<'static>>, CredentialError> {
        self.sections("X509 CRL", limit)
    }

    pub(crate) fn key(self) -> Result<PrivateKeyDer<'static>, CredentialError> {
        let (file, bytes) = self.read()?;
        let mode = file.metadata().map_or(0, |file| file.mode() & 0o7777);
        if is_exposed(mode, self.path, &file) {
            return Err(self.error(format!(
                "it is accessible to other users (mode {mode:04o}): run `chmod 600` on it, or in a container mount it read-only"
            )));
        }
        let is_encrypted = bytes.windows(9).any(|word| word == b"ENCRYPTED");
        match PrivateKeyDer::from_pem_slice(&bytes) {
            _ if is_encrypted => Err(self.error("it is encrypted: decrypt it with `openssl pkey`")),
            Ok(key) => Ok(key),
            Err(_) => Err(self.error(missing("PRIVATE KEY"))),
        }
    }

    fn sections<T: PemObject>(self, label: &str, limit: usize) -> Result<Vec<T>, CredentialError> {
        let (_, bytes) = self.read()?;
        let sections: Result<Vec<T>, _> = T::pem_slice_iter(&bytes).take(limit + 1).collect();
        match sections {
            Err(_) => {
                Err(self.error("a PEM section is damaged or incomplete: copy the file again"))
            }
            Ok(sections) if sections.is_empty() => Err(self.error(missing(label))),
            Ok(sections) if sections.len() > limit => Err(self.error(format!(
                "it has more than {limit} {label} sections: keep only those of this cluster"
            ))),
            Ok(sections) => Ok(sections),
        }
    }

    fn read(self) -> Result<(File, Zeroizing<Vec<u8>>), CredentialError> {
        let failed = |cause| self.error(format!("{cause}: check the path and its permissions"));
        // Opening a pipe would wait for a writer.
        let metadata = fs::metadata(self.path).map_err(failed)?;
        if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
            return Err(self.error("expected a regular file of at most 16 MiB"));
        }
        let file = File::open(self.path).map_err(failed)?;
        let mut bytes = Zeroizing::new(Vec::with_capacity(metadata.len() as usize + 1));
        (&file)
            .take(FILE_BYTES_MAX)
            .read_to_end(&mut bytes)
            .map_err(failed)?;
        Ok((file, bytes))
    }
}

fn missing(label: &str) -> String {
    format!("it has no `BEGIN {label}` section: use the right file, in PEM format")
}
