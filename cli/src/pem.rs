//! Reads the PEM files of HTTPS. Errors never quote a file, which may hold a key.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, anyhow, ensure};
use rustls::pki_types::pem::{PemObject as _, SectionKind};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

const FILE_BYTES_MAX: u64 = 16 << 20;

/// At least one certificate, in the order of the file. Blocks.
pub(crate) fn certificates(path: &Path) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let convert = |(kind, der)| CertificateDer::from_pem(kind, der);
    let found: Vec<_> = sections(path)?.into_iter().filter_map(convert).collect();
    ensure!(
        !found.is_empty(),
        "{} has no `BEGIN CERTIFICATE` section: use the right file, in PEM format",
        path.display()
    );
    Ok(found)
}

/// The first private key. Blocks.
pub(crate) fn key(path: &Path) -> anyhow::Result<PrivateKeyDer<'static>> {
    let convert = |(kind, der)| PrivateKeyDer::from_pem(kind, der);
    sections(path)?.into_iter().find_map(convert).with_context(|| {
        format!(
            "{} has no unencrypted `BEGIN PRIVATE KEY` section: use the right file, or decrypt it with `openssl pkey`",
            path.display()
        )
    })
}

/// The only function that reads a file. A failure of the file system is a [`std::io::Error`].
fn sections(path: &Path) -> anyhow::Result<Vec<(SectionKind, Vec<u8>)>> {
    let (shown, unreadable) = (path.display(), || format!("cannot read {}", path.display()));
    // Opening a pipe would wait for a writer.
    let metadata = fs::metadata(path).with_context(unreadable)?;
    ensure!(
        metadata.is_file() && metadata.len() <= FILE_BYTES_MAX,
        "{shown} is not a regular file of at most 16 MiB"
    );
    let bytes = fs::read(path).with_context(unreadable)?;
    // The parser skips a section that does not begin a line.
    let text = String::from_utf8_lossy(&bytes).replace("-----BEGIN ", "\n-----BEGIN ");
    let sections: Result<_, _> =
        <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()).collect();
    sections.map_err(|_| anyhow!("{shown} has a damaged, incomplete or encrypted PEM section"))
}
