//! Bearer tokens and the files that hold them.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::http::HeaderValue;
use convoke::{Secret, Warning};
use ring::digest::{SHA256, digest};
use rustix::io::Errno;
use tokio::sync::Mutex;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout_at};
use tracing::warn;

const TOKEN_BYTES: RangeInclusive<usize> = 16..=512;
const FILE_BYTES_MAX: u64 = 4096;
/// How long a token is used before its file is read again.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// How long requests wait for that read. While its volume hangs, the last token stays valid.
const READ_WAIT: Duration = Duration::from_secs(1);

/// A well-formed token. It has no `Debug` or `Display`, so it cannot be logged.
pub(crate) struct Token(String);

impl Token {
    /// Ignores surrounding whitespace and a byte order mark. Errors do not quote the text.
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let text = text.trim_start_matches('\u{feff}').trim();
        ensure!(
            TOKEN_BYTES.contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic()),
            "a token is one line of {} to {} printable ASCII characters without spaces",
            TOKEN_BYTES.start(),
            TOKEN_BYTES.end()
        );
        Ok(Self(text.to_owned()))
    }

    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let read = || {
            let mut bytes = Vec::new();
            File::open(path)?
                .take(FILE_BYTES_MAX)
                .read_to_end(&mut bytes)?;
            Self::parse(&convoke::text::decode(&bytes)?)
        };
        read().with_context(|| format!("cannot read a token from {}", path.display()))
    }

    /// For a command whose purpose is to print it.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// The value of an `Authorization` header.
    pub(crate) fn header(&self) -> HeaderValue {
        let mut value = HeaderValue::try_from(format!("Bearer {}", self.0))
            .expect("tokens are printable ASCII");
        value.set_sensitive(true);
        value
    }
}

impl PartialEq for Token {
    /// Compares hashes, so that timing does not reveal a matching prefix.
    fn eq(&self, other: &Self) -> bool {
        let hash = |token: &Self| digest(&SHA256, token.0.as_bytes());
        hash(self).as_ref() == hash(other).as_ref()
    }
}

/// A token that follows its file: replacing the file rotates it, and deleting the file revokes it.
pub(crate) struct TokenFile {
    path: PathBuf,
    cache: Mutex<Cached>,
}

struct Cached {
    token: Option<Token>,
    read_at: Instant,
    /// The read in progress, and when it began.
    reading: Option<(JoinHandle<anyhow::Result<Token>>, Instant)>,
}

impl TokenFile {
    pub(crate) fn open(path: PathBuf) -> anyhow::Result<Self> {
        let cache = Mutex::new(Cached {
            token: Some(read_regular(&path)?),
            read_at: Instant::now(),
            reading: None,
        });
        Ok(Self { path, cache })
    }

    /// Generates the file, with mode 0600, if it is missing. An existing file without a valid token
    /// is renamed, and a new one is generated.
    pub(crate) fn open_or_create(
        directory: &Path,
        name: &str,
        warnings: &mut Vec<Warning>,
    ) -> anyhow::Result<Self> {
        let path = directory.join(name);
        // Keep the file after an I/O error, which says nothing about its content.
        if path.is_file() && Token::read(&path).is_err_and(|error| !error.is::<io::Error>()) {
            let aside = set_aside(directory, name)
                .with_context(|| format!("cannot set aside {}", path.display()))?;
            let message = format!(
                "{} held no valid token and was renamed to {aside}: give the new token to its clients",
                path.display()
            );
            let copy = directory.join(aside);
            warnings.push(Warning::DamagedFile { copy, message });
        }
        if !path.exists() {
            generate(&path).with_context(|| format!("cannot write {}", path.display()))?;
        }
        Self::open(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn has_same_token(&mut self, other: &mut Self) -> bool {
        self.cache.get_mut().token == other.cache.get_mut().token
    }

    /// Cancel safe.
    pub(crate) async fn accepts(&self, presented: &Token) -> bool {
        // The lock is held while the file is read, so that concurrent requests share one read.
        let mut cached = self.cache.lock().await;
        let arrival = Instant::now();
        // A read that an earlier request gave up on may have an outdated result.
        while cached.read_at + CACHE_TTL <= arrival {
            let (reading, began) = cached.reading.get_or_insert_with(|| {
                let path = self.path.clone();
                (spawn_blocking(move || read_regular(&path)), Instant::now())
            });
            let began = *began;
            let Ok(read) = timeout_at(began + READ_WAIT, reading).await else {
                break;
            };
            cached.reading = None;
            let read = read.unwrap_or_else(|error| Err(error.into()));
            let cause = read.as_ref().err().and_then(anyhow::Error::downcast_ref);
            if cause.is_some_and(is_out_of_descriptors) {
                break;
            }
            if let (Err(error), Some(_)) = (&read, &cached.token) {
                warn!("{error:#}; this token is rejected until the file is restored");
            }
            cached.token = read.ok();
            cached.read_at = began;
        }
        cached.token.as_ref() == Some(presented)
    }
}

/// Whether the process or the system has reached its limit on open files.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::MFILE | Errno::NFILE)
    )
}

/// Reads a token from a regular file that is not world-writable. A pipe is rejected because it
/// could block, and cannot be read twice.
fn read_regular(path: &Path) -> anyhow::Result<Token> {
    ensure!(
        path.is_file() || !path.exists(),
        "{} is not a regular file",
        path.display()
    );
    let is_shared = |of: std::fs::Metadata| of.permissions().mode() & 0o002 != 0;
    ensure!(
        !path.metadata().is_ok_and(is_shared),
        "all users can write the token file {0}: run `chmod 600 {0}`. If its file system \
         ignores modes, as some shares do, mount it without write access for others, or set \
         http.token_file, http.read_token_file and http.service_token_file to files elsewhere",
        path.display()
    );
    Token::read(path)
}

/// Renames a file to `NAME.damaged`, as the library does with its damaged files. Returns the new name.
fn set_aside(directory: &Path, name: &str) -> io::Result<String> {
    let (mut aside, mut number) = (format!("{name}.damaged"), 1_u64);
    while directory.join(&aside).try_exists()? {
        number += 1;
        aside = format!("{name}.damaged.{number}");
    }
    fs::rename(directory.join(name), directory.join(&aside))?;
    Ok(aside)
}

fn generate(path: &Path) -> io::Result<()> {
    let line = Secret::generate().to_text() + "\n";
    convoke::atomic_file::replace(path, |file| file.write_all(line.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "0123456789abcdef";

    #[test]
    fn a_file_is_read_as_windows_saves_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let marked = format!("\u{feff}{TEXT}\r\n");
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [marked.into_bytes(), utf16] {
            fs::write(&file, bytes).unwrap();
            assert_eq!(Token::read(file.path()).unwrap().as_str(), TEXT);
        }
    }

    #[tokio::test]
    async fn a_token_outlasts_a_read_that_hangs_and_can_be_revoked_afterwards() {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, TEXT).unwrap();
        let mut tokens = TokenFile::open(file.path().into()).unwrap();
        let (end, ended) = tokio::sync::oneshot::channel();
        let began = Instant::now() - READ_WAIT.max(CACHE_TTL);
        let cached = tokens.cache.get_mut();
        cached.read_at = began;
        cached.reading = Some((tokio::spawn(async { Token::parse(ended.await?) }), began));
        let token = Token::parse(TEXT).unwrap();
        assert!(tokens.accepts(&token).await);

        fs::write(&file, "revoked").unwrap();
        end.send(TEXT).unwrap();
        let revoked = async {
            while tokens.accepts(&token).await {
                tokio::task::yield_now().await;
            }
        };
        let limit = Duration::from_secs(180);
        tokio::time::timeout(limit, revoked).await.unwrap();
    }
}
