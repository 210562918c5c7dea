//! The cluster secret: 256 random bits that all nodes of a cluster share.
//!
//! Node certificates in secret mode are derived from it (see [`crate::identity`]). It crosses the
//! network only in a rotation, inside TLS. On disk it is hexadecimal or base64 text, in a file that
//! other users cannot read. During a rotation that file holds a [`Keyring`] of several secrets.

pub(crate) mod file;
mod keyring;
mod keys;
pub(crate) mod remedy;

use std::fmt;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use ring::rand::{SecureRandom, SystemRandom};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::host::atomic_file;
use crate::host::shortage::Shortage;
use crate::setting_names::either;

pub use keyring::{Keyring, KeyringError, SECRETS_MAX};
pub(crate) use keys::DerivedKeys;

/// The length of a secret in bytes.
pub const SECRET_BYTES: usize = 32;
/// A secret with fewer distinct byte values than this is taken for a repeated pattern. 32 random
/// bytes have about 30 distinct values.
const DIFFERENT_BYTES_MIN: usize = 12;

/// The cluster secret. It is erased from memory when dropped, and `Debug` does not show it.
///
/// It parses from 64 hexadecimal digits, or from 32 bytes in standard or URL-safe base64.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(Zeroizing<[u8; SECRET_BYTES]>);

/// Why a secret could not be parsed, loaded or created. No message contains the secret.
#[derive(Debug, Error)]
pub enum SecretError {
    /// The text is not 32 bytes in hexadecimal or base64.
    #[error(
        "a secret must be 64 hexadecimal digits, or 32 bytes in base64: create one with {}",
        either("`convoke secret generate`", "Secret::generate")
    )]
    Malformed,
    /// The secret is guessable: it has fewer than 12 distinct bytes, or is an arithmetic sequence.
    #[error(
        "the secret is too weak: create one with {}",
        either("`convoke secret generate`", "Secret::generate")
    )]
    Weak,
    /// The file's content is malformed or weak.
    #[error("invalid secret file {}: {cause}", path.display())]
    Content {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        cause: Box<SecretError>,
    },
    /// Other users can read or write the file.
    #[error("the secret file {} is accessible to other users (mode {mode:04o}): {}", path.display(), remedy::of_exposure(path))]
    Exposed {
        /// The file.
        path: PathBuf,
        /// Its Unix permission bits.
        mode: u32,
    },
    /// The file does not exist.
    #[error("the secret file {} does not exist: copy it from another node, or {}", path.display(), either(format!("run `convoke secret generate --out {}`", path.display()), "call Secret::load_or_create".to_owned()))]
    Missing {
        /// The file.
        path: PathBuf,
    },
    /// The file cannot be read or created, or is not text.
    #[error("{}", io_message(.action, .path, .cause))]
    Io {
        /// The operation that failed: `read` or `create`.
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        cause: io::Error,
    },
}

impl SecretError {
    /// Whether the cause is a [shortage on the host](crate::StartError::is_shortage), so that the same call
    /// may succeed later.
    pub fn is_shortage(&self) -> bool {
        matches!(self, Self::Io { cause, .. } if Shortage::of_file(cause).is_some())
    }
}

fn io_message(action: &str, path: &Path, cause: &io::Error) -> String {
    let file = path.display();
    if cause.kind() == io::ErrorKind::InvalidData {
        return format!("invalid secret file {file}: {cause}");
    }
    let remedy = io_remedy(path, cause);
    format!("cannot {action} the secret file {file} ({cause}): {remedy}")
}

fn io_remedy(path: &Path, cause: &io::Error) -> String {
    if let Some(shortage) = Shortage::of_file(cause) {
        return shortage.remedy().to_owned();
    }
    let setting = either(", or set security.secret_file", "");
    let in_container = remedy::of_denial(path, cause);
    format!("check the path and its permissions{setting}{in_container}")
}

impl Secret {
    /// Generates a secret with the operating system's random number generator.
    pub fn generate() -> Self {
        let mut bytes = Zeroizing::new([0; SECRET_BYTES]);
        SystemRandom::new()
            .fill(&mut *bytes)
            .expect("the system has random numbers");
        Self(bytes)
    }

    /// Reads a secret file of at most 64 KiB, and returns its active secret. Blocks.
    ///
    /// # Errors
    /// If the file is missing, unreadable, malformed or weak, or if it is exposed: anyone but its
    /// owner may write it, or all users may read it. There are two exceptions. A world-readable
    /// file is accepted on a read-only mount and under `/run/secrets`, where container runtimes
    /// choose the mode. A group-writable file is accepted if its directory has the same group and
    /// is set-group-ID or group-writable, as a pod's volume is.
    pub fn load(path: &Path) -> Result<Self, SecretError> {
        let keyring = Keyring::load(path).map_err(|error| error.into_secret_error(path))?;
        Ok(keyring.active().clone())
    }

    /// Like [`Secret::load`], but creates a missing file with a new secret (mode 0600, and 0700 for
    /// new directories). The second value is `true` if this call created it. Concurrent callers
    /// all get the same secret. Blocks.
    ///
    /// # Errors
    /// As [`Secret::load`], and if the file cannot be created.
    pub fn load_or_create(path: &Path) -> Result<(Self, bool), SecretError> {
        match Self::load(path) {
            Err(SecretError::Missing { .. }) => {}
            loaded => return loaded.map(|secret| (secret, false)),
        }
        let created = Self::generate();
        let made = created.create(path);
        match made.map_err(|cause| SecretError::Io {
            action: "create",
            path: path.into(),
            cause: crate::host::filesystem::explain_denial(path, cause),
        })? {
            true => Ok((created, true)),
            false => Self::load(path).map(|secret| (secret, false)),
        }
    }

    /// Formats the secret as 64 hexadecimal digits. The string is not erased when dropped.
    pub fn to_text(&self) -> String {
        HEXLOWER.encode(&*self.0)
    }

    /// Derives a 256-bit key for an application's own use, with HKDF-SHA256. Every holder of the
    /// secret gets the same key for the same `purpose`. A key reveals neither the secret nor the
    /// key of another purpose.
    pub fn derive_key(&self, purpose: &str) -> Zeroizing<[u8; 32]> {
        DerivedKeys::from(self).for_purpose(purpose)
    }

    pub(crate) fn as_bytes(&self) -> &[u8; SECRET_BYTES] {
        &self.0
    }

    /// Creates the file atomically, and returns false if it already exists.
    fn create(&self, path: &Path) -> io::Result<bool> {
        crate::host::filesystem::create(atomic_file::directory_of(path), 0o700)?;
        let text = Zeroizing::new(self.to_text() + "\n");
        match atomic_file::create(path, |file| file.write_all(text.as_bytes())) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            created => created.map(|()| true),
        }
    }

    fn is_weak(&self) -> bool {
        let mut seen = [false; 256];
        for &byte in self.0.iter() {
            seen[usize::from(byte)] = true;
        }
        let different = seen.iter().filter(|&&seen| seen).count();
        let step = |pair: &[u8]| pair[1].wrapping_sub(pair[0]);
        let is_sequence = self.0.windows(2).all(|pair| step(pair) == step(&*self.0));
        different < DIFFERENT_BYTES_MIN || is_sequence
    }
}

impl FromStr for Secret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let bytes = from_hex(text).or_else(|| from_base64(text));
        let secret = Self(bytes.ok_or(SecretError::Malformed)?);
        if secret.is_weak() {
            Err(SecretError::Weak)
        } else {
            Ok(secret)
        }
    }
}

fn from_hex(text: &str) -> Option<Zeroizing<[u8; SECRET_BYTES]>> {
    let decoded = Zeroizing::new(HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok()?);
    decoded.as_slice().try_into().ok().map(Zeroizing::new)
}

/// Accepts the standard and the URL-safe alphabet, with or without padding.
fn from_base64(text: &str) -> Option<Zeroizing<[u8; SECRET_BYTES]>> {
    let text = text.trim_suffix('=');
    let decoded = STANDARD_NO_PAD
        .decode(text)
        .or_else(|_| URL_SAFE_NO_PAD.decode(text));
    let decoded = Zeroizing::new(decoded.ok()?);
    decoded.as_slice().try_into().ok().map(Zeroizing::new)
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(..)")
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::collections::BTreeSet;
    use std::fs;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use super::*;

    fn scratch() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("inner/secret");
        (dir, path)
    }

    fn write(path: &Path, text: &str, mode: u32) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_secret_round_trips_through_text_and_is_never_shown() {
        let secret = Secret::generate();
        assert_eq!(secret.to_text().parse::<Secret>().unwrap(), secret);
        assert_ne!(Secret::generate(), secret);
        assert_eq!(format!("{secret:?}"), "Secret(..)");
    }

    #[test]
    fn every_secret_and_every_purpose_has_a_key_of_its_own() {
        let (one, other) = (Secret::generate(), Secret::generate());
        assert_eq!(one.derive_key("a"), one.derive_key("a"));
        assert_ne!(one.derive_key("a"), other.derive_key("a"));
        assert_ne!(one.derive_key("a"), one.derive_key("b"));
        assert_ne!(one.derive_key(""), one.derive_key("a"));
        assert_ne!(&*one.derive_key("a"), one.as_bytes());
    }

    #[test]
    fn weak_secrets_are_refused() {
        let sequence: String = (0..32).map(|byte| format!("{byte:02x}")).collect();
        for weak in [
            "00".repeat(32),
            "ff".repeat(32),
            "0123456789abcdef".repeat(4),
            sequence,
        ] {
            assert_matches!(weak.parse::<Secret>(), Err(SecretError::Weak), "{weak}");
        }
        for malformed in [
            "",
            "hunter2",
            &"0".repeat(63),
            &"g".repeat(64),
            &"é".repeat(32),
        ] {
            assert_matches!(malformed.parse::<Secret>(), Err(SecretError::Malformed));
        }
    }

    #[test]
    fn a_file_is_created_private_and_then_reused() {
        let (_dir, path) = scratch();
        let (made, new) = Secret::load_or_create(&path).unwrap();
        assert!(new);
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o7777, 0o600);
        let (kept, new) = Secret::load_or_create(&path).unwrap();
        assert!(!new && kept == made);
        let entries = fs::read_dir(path.parent().unwrap()).unwrap().count();
        assert_eq!(entries, 1, "the temporary file is gone");
    }

    #[test]
    fn a_file_that_others_may_read_is_refused_with_the_fix() {
        let (_dir, path) = scratch();
        for (directory, mode, is_refused) in [
            (0o755, 0o604, true),
            (0o755, 0o660, true),
            (0o755, 0o644, true),
            (0o2770, 0o660, false),
            (0o2700, 0o660, false),
            (0o770, 0o660, false),
            (0o2770, 0o664, true),
            (0o2770, 0o662, true),
        ] {
            write(&path, &Secret::generate().to_text(), mode);
            let permissions = fs::Permissions::from_mode(directory);
            fs::set_permissions(path.parent().unwrap(), permissions).unwrap();
            let error = Secret::load(&path).err().map(|error| error.to_string());
            let names_cure = error.map(|error| error.contains("chmod 600"));
            assert_eq!(
                names_cure,
                is_refused.then_some(true),
                "{directory:o} {mode:o}"
            );
        }
    }

    #[test]
    fn a_bad_file_is_named() {
        let (_dir, path) = scratch();
        assert_matches!(Secret::load(&path), Err(SecretError::Missing { .. }));
        for text in ["", "short", &"ab".repeat(32)] {
            write(&path, text, 0o600);
            for error in [
                Secret::load(&path).unwrap_err(),
                Secret::load_or_create(&path).unwrap_err(),
            ] {
                assert!(
                    error.to_string().contains(path.to_str().unwrap()),
                    "{error}"
                );
            }
        }
    }

    #[test]
    fn concurrent_creators_get_the_same_secret() {
        let (_dir, path) = scratch();
        let starters: Vec<_> = (0..16)
            .map(|_| {
                let path = path.clone();
                std::thread::spawn(move || Secret::load_or_create(&path).unwrap())
            })
            .collect();
        let got: Vec<_> = starters
            .into_iter()
            .map(|starter| starter.join().unwrap())
            .collect();
        let texts: BTreeSet<_> = got.iter().map(|(secret, _)| secret.to_text()).collect();
        assert_eq!(texts.len(), 1);
        assert_eq!(got.iter().filter(|(_, made)| *made).count(), 1);
    }
}
