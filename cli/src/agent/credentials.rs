//! Turns the `[security]` settings into the library's `Security`, at startup and on a reload.

use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use convoke::secret::{Keyring, KeyringError};
use convoke::security::{Secrets, Security};
use convoke::{Secret, SecretError};

use crate::config::Settings;
use crate::exit::{Code, Exit};

/// What the agent found in its secret file at startup.
#[derive(Default)]
pub(crate) struct Credentials {
    /// A pipe can be read only once, so its secrets are kept.
    piped: Option<(PathBuf, Keyring)>,
    pub(super) secret_is_new: bool,
}

impl Credentials {
    /// With `create`, a missing secret file is generated, unless the node is in pki mode.
    pub(crate) fn prepare(settings: &Settings, create: bool) -> Result<Self, Exit> {
        let (security, mut credentials) = (&settings.security, Self::default());
        let path = security.secret_path();
        if security.uses_secret() && is_pipe(&path) {
            let keyring = Keyring::load(&path).map_err(|error| refuse(&error))?;
            credentials.piped = Some((path, keyring));
        } else if create && !security.uses_pki() {
            match Secret::load_or_create(&path) {
                Ok((_, is_new)) => credentials.secret_is_new = is_new,
                // The node reports this error when it starts, with the line number.
                Err(SecretError::Content { .. }) => {}
                Err(error) => return Err(refuse(&error.into())),
            }
        }
        Ok(credentials)
    }

    pub(crate) fn security(&self, settings: &Settings) -> Security {
        let mut security = settings.security.library();
        if let Some((path, keyring)) = &self.piped
            && *path == settings.security.secret_path()
        {
            security.secrets = Secrets::Fixed(keyring.clone());
        }
        security
    }
}

fn refuse(error: &KeyringError) -> Exit {
    let code = match error {
        KeyringError::File(error) if error.is_shortage() => Code::Temporary,
        _ => Code::Configuration,
    };
    Exit::new(code, error.to_string())
}

pub(crate) fn is_pipe(file: &Path) -> bool {
    file.metadata().is_ok_and(|of| of.file_type().is_fifo())
}
