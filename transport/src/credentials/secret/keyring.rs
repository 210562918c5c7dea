//! The secrets that a node holds at one time, and their file format.
//!
//! A file has one secret per line. The first is active and the others are only accepted. `#` starts
//! a comment, and the prefix `next` marks the secret that a rotation is about to activate.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;
use zeroize::Zeroizing;

use super::{Secret, SecretError, file};
use crate::host::text;

/// The maximum number of secrets in a [`Keyring`].
pub const SECRETS_MAX: usize = 8;
const NEXT: &str = "next ";

/// The secret that a node authenticates with, and further ones that it accepts from peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keyring {
    /// Distinct and never empty. The first is active.
    secrets: Vec<Secret>,
    /// Whether the last one is marked `next`.
    has_next: bool,
}

/// Why a keyring could not be built or loaded. No message contains a secret.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The file cannot be read, or its only line is not a secret.
    #[error(transparent)]
    File(#[from] SecretError),
    /// One of several lines is not a secret.
    #[error("invalid secret file {}, line {line}: {cause}", path.display())]
    Line {
        /// The file.
        path: PathBuf,
        /// The line, counted from 1.
        line: usize,
        /// What is wrong with it.
        cause: SecretError,
    },
    /// The file has more than [`SECRETS_MAX`] secrets.
    #[error("the secret file {} has more than {SECRETS_MAX} secrets: remove those that no node uses any more", .0.display())]
    FileTooLong(PathBuf),
    /// There are more than [`SECRETS_MAX`] secrets.
    #[error("more than {SECRETS_MAX} secrets: remove those that no node uses any more")]
    TooMany,
}

impl From<Secret> for Keyring {
    fn from(active: Secret) -> Self {
        Self {
            secrets: vec![active],
            has_next: false,
        }
    }
}

impl Keyring {
    /// A keyring that also accepts the given secrets. Repeated ones count once.
    ///
    /// # Errors
    /// [`KeyringError::TooMany`] if there are more than [`SECRETS_MAX`] distinct secrets.
    pub fn new(
        active: Secret,
        accepted: impl IntoIterator<Item = Secret>,
    ) -> Result<Self, KeyringError> {
        let mut keyring = Self::from(active);
        for secret in accepted {
            keyring.add(secret)?;
        }
        Ok(keyring)
    }

    /// Reads a secret file of at most 64 KiB. Blocks.
    ///
    /// # Errors
    /// As [`Secret::load`], with the number of an invalid line.
    pub fn load(path: &Path) -> Result<Self, KeyringError> {
        Self::parse(&file::read(path)?, path)
    }

    /// The secret that the node authenticates with.
    pub fn active(&self) -> &Secret {
        &self.secrets[0]
    }

    /// All secrets, the active one first.
    pub fn secrets(&self) -> &[Secret] {
        &self.secrets
    }

    /// The secret that the latest rotation installed and has not activated yet.
    pub(crate) fn next(&self) -> Option<&Secret> {
        self.secrets.last().filter(|_| self.has_next)
    }

    /// Accepts a new secret and marks it as next, in place of any earlier mark.
    pub(crate) fn install(&mut self, secret: Secret) -> Result<(), KeyringError> {
        self.has_next |= self.add(secret)?;
        Ok(())
    }

    /// Activates the next secret. The previous one stays accepted.
    pub(crate) fn activate_next(&mut self) {
        if std::mem::take(&mut self.has_next) {
            self.secrets.rotate_right(1);
        }
    }

    /// Drops the inactive secrets for which `keep` is false.
    pub(crate) fn retain(&mut self, keep: impl Fn(&Secret) -> bool) {
        self.has_next = self.next().is_some_and(&keep);
        let active = self.active().clone();
        self.secrets
            .retain(|secret| *secret == active || keep(secret));
    }

    /// The content of the file.
    pub(crate) fn to_text(&self) -> Zeroizing<String> {
        let mut text = Zeroizing::new(String::with_capacity(SECRETS_MAX * 80));
        for secret in &self.secrets {
            if self.next() == Some(secret) {
                text.push_str(NEXT);
            }
            text.push_str(&Zeroizing::new(secret.to_text()));
            text.push('\n');
        }
        text
    }

    /// Parses the content of the file at `path`.
    pub(crate) fn parse(bytes: &[u8], path: &Path) -> Result<Self, KeyringError> {
        let content = |cause| SecretError::Content {
            path: path.into(),
            cause: Box::new(cause),
        };
        let text = text::decode(bytes).map_err(|cause| SecretError::Io {
            action: "read",
            path: path.into(),
            cause: io::Error::new(io::ErrorKind::InvalidData, cause),
        })?;
        let text = Zeroizing::new(text.into_owned());
        let mut keyring: Option<Self> = None;
        for (index, line) in text.lines().flat_map(|it| it.split('\r')).enumerate() {
            let line = line.split('#').next().unwrap_or_default().trim();
            if line.is_empty() {
                continue;
            }
            let next = line.strip_prefix(NEXT).filter(|_| keyring.is_some());
            let secret = match next.unwrap_or(line).trim().parse() {
                Ok(secret) => secret,
                Err(cause) if text.trim().lines().count() == 1 => return Err(content(cause).into()),
                Err(cause) => {
                    let (path, line) = (path.into(), index + 1);
                    return Err(KeyringError::Line { path, line, cause });
                }
            };
            match &mut keyring {
                None => keyring = Some(Self::from(secret)),
                Some(keyring) => {
                    let is_new = keyring.add(secret);
                    if is_new.map_err(|_| KeyringError::FileTooLong(path.into()))? {
                        keyring.has_next = next.is_some();
                    }
                }
            }
        }
        Ok(keyring.ok_or_else(|| content(SecretError::Malformed))?)
    }

    /// Returns whether the secret is new.
    fn add(&mut self, secret: Secret) -> Result<bool, KeyringError> {
        if self.secrets.contains(&secret) {
            return Ok(false);
        }
        if self.secrets.len() == SECRETS_MAX {
            return Err(KeyringError::TooMany);
        }
        self.secrets.push(secret);
        Ok(true)
    }
}

impl KeyringError {
    /// Converts to the closest error of [`Secret::load`]. That error type is exhaustive, so it
    /// cannot get new variants.
    pub(super) fn into_secret_error(self, path: &Path) -> SecretError {
        match self {
            Self::File(error) => error,
            Self::Line { path, cause, .. } => SecretError::Content {
                path,
                cause: Box::new(cause),
            },
            Self::FileTooLong(_) | Self::TooMany => SecretError::Io {
                action: "read",
                path: path.into(),
                cause: io::Error::other(Self::TooMany),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn parse(text: &str) -> Result<Keyring, KeyringError> {
        Keyring::parse(text.as_bytes(), Path::new("secret"))
    }

    #[test]
    fn every_stage_of_a_rotation_survives_the_file() {
        let (old, new) = (Secret::generate(), Secret::generate());
        let mut keyring = Keyring::from(old.clone());
        keyring.install(new.clone()).unwrap();
        let mut keyring = parse(&keyring.to_text()).unwrap();
        assert_eq!((keyring.active(), keyring.next()), (&old, Some(&new)));
        keyring.activate_next();
        let mut keyring = parse(&keyring.to_text()).unwrap();
        assert_eq!(
            (keyring.secrets(), keyring.next()),
            (&[new.clone(), old][..], None)
        );
        keyring.retain(|_| false);
        assert_eq!(*keyring.to_text(), new.to_text() + "\n");
    }

    #[test]
    fn comments_blank_lines_and_repetitions_are_skipped() {
        let [a, b] = [(); 2].map(|()| Secret::generate());
        let text = format!(
            "# prod\r\n{0} # active\r\n\r\n  {1}\n{0}",
            a.to_text(),
            b.to_text()
        );
        for text in [text.replace('\n', "\r"), text] {
            assert_eq!(parse(&text).unwrap().secrets(), [a.clone(), b.clone()]);
        }
    }

    #[test]
    fn another_encoding_is_named_and_the_secret_is_not_blamed() {
        let latin1 = [b"# Z\xfcrich\n", Secret::generate().to_text().as_bytes()].concat();
        let error = Keyring::parse(&latin1, Path::new("secret")).unwrap_err();
        assert_eq!(
            error.to_string(),
            "invalid secret file secret: line 1 is not UTF-8: save the file as UTF-8"
        );
    }

    #[test]
    fn an_error_names_the_line_and_never_repeats_it() {
        let secret = Secret::generate().to_text();
        let error = parse(&format!("{secret}\n\n{secret}x"))
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("line 3") && !error.contains(&secret),
            "{error}"
        );
        let many = [(); SECRETS_MAX + 1].map(|()| Secret::generate().to_text());
        assert_matches!(parse(&many.join("\n")), Err(KeyringError::FileTooLong(_)));
        assert!(parse("# empty").is_err());
    }
}
