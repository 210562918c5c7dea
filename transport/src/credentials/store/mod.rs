//! Loads a node's credentials from its [`Security`] settings, and replaces them while it runs.
//!
//! A change takes effect completely or not at all. The methods that access files are blocking.

mod followers;
mod stamp;
mod step;
mod watcher;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use convoke_core::NodeName;
use tokio::sync::Notify;

use crate::identity::credentials::Credentials;
use crate::identity::pki::Pki;
use crate::identity::{TlsIdentity, fingerprint};
use crate::secret::{Keyring, KeyringError, Secret, SecretError, file};
use crate::security::{
    Concern, CredentialError, CredentialStatus, Mode, NameBinding, Secrets, Security,
};
use crate::setting_names::either;
pub(crate) use followers::{enroll, followers};
pub(crate) use stamp::Stamps;
pub(crate) use step::{Step, StepError};
pub(crate) use watcher::watch_files;

#[derive(Debug)]
pub(crate) struct CredentialStore {
    identity: TlsIdentity,
    /// For [`Secrets::FromOptions`].
    given: Secret,
    bindings: Vec<NameBinding>,
    settings: ArcSwap<Security>,
    status: ArcSwap<CredentialStatus>,
    keyring: ArcSwapOption<Keyring>,
    /// See [`Self::rotatable_file`].
    rotatable_file: ArcSwapOption<PathBuf>,
    /// The files as they were last loaded. The lock orders changes; readers do not take it.
    loaded: Mutex<Stamps>,
    /// Signalled after every change.
    pub(crate) changed: Notify,
    /// Signalled when the settings may name other files.
    reconfigured: Notify,
}

impl CredentialStore {
    pub(crate) fn open(
        name: &NodeName,
        given: Secret,
        bindings: Vec<NameBinding>,
        settings: Security,
    ) -> Result<Self, CredentialError> {
        let stamps = Stamps::of(&settings);
        let (credentials, status, keyring) = load(name, &given, &bindings, &settings, None)?;
        Ok(Self {
            identity: TlsIdentity::with(name, credentials),
            given,
            bindings,
            keyring: ArcSwapOption::from_pointee(keyring),
            rotatable_file: ArcSwapOption::from_pointee(rotatable_file(&settings, &status)),
            settings: ArcSwap::from_pointee(settings),
            status: ArcSwap::from_pointee(status),
            loaded: Mutex::new(stamps),
            changed: Notify::new(),
            reconfigured: Notify::new(),
        })
    }

    pub(crate) fn identity(&self) -> &TlsIdentity {
        &self.identity
    }

    pub(crate) fn settings(&self) -> Arc<Security> {
        self.settings.load_full()
    }

    pub(crate) fn status(&self) -> Arc<CredentialStatus> {
        self.status.load_full()
    }

    /// The canonical path of the secret file, if a rotation can rewrite it.
    pub(crate) fn rotatable_file(&self) -> Option<Arc<PathBuf>> {
        self.rotatable_file.load_full()
    }

    /// What needs attention in the loaded certificate files.
    pub(crate) fn concerns(&self) -> Vec<Concern> {
        let credentials = self.identity.credentials();
        credentials.pki.iter().flat_map(Pki::concerns).collect()
    }

    /// Applies these settings. Their files are loaded again even if the settings have not changed.
    pub(crate) fn set(&self, settings: Security) -> Result<(), CredentialError> {
        self.apply(&mut self.lock(), Arc::new(settings))?;
        self.reconfigured.notify_one();
        Ok(())
    }

    /// The files' current stamps if a reload is needed: a file has changed, or the last reload failed.
    pub(crate) fn pending(&self) -> Option<Stamps> {
        let loaded = self.lock();
        let stamps = Stamps::of(&self.settings());
        (stamps != *loaded || self.status().reload_error.is_some()).then_some(stamps)
    }

    /// Loads the files again. Does nothing if they have changed since `seen`, because they may be
    /// half written.
    pub(crate) fn reload(&self, seen: &Stamps) {
        let (mut loaded, settings) = (self.lock(), self.settings());
        if Stamps::of(&settings) != *seen {
            return;
        }
        let Err(error) = self.apply(&mut loaded, settings) else {
            return;
        };
        let (error, mut status) = (error.to_string(), CredentialStatus::clone(&self.status()));
        if status.reload_error.as_ref() != Some(&error) {
            tracing::error!(node = %self.identity.name(), "cannot reload the credentials, keeping the current ones: {error}");
            status.reload_error = Some(error);
            self.status.store(Arc::new(status));
        }
    }

    /// Applies a rotation step: writes the secret file first, and then reloads the credentials from it.
    pub(crate) fn rotate(&self, step: &Step) -> Result<(), StepError> {
        let (mut loaded, settings) = (self.lock(), self.settings());
        let path = secret_file(&settings).ok_or(StepError::NoFile)?;
        let failed = |error: &dyn std::fmt::Display| StepError::Failed(error.to_string());
        let unwritten = |error| failed(&format!("cannot update {}: {error}", path.display()));
        // Lock the directory, because nodes on one host may share the file.
        let _exclusive = file::lock_directory(path).map_err(unwritten)?;
        let before = load_regular(path).map_err(|error| failed(&error))?;
        // A rotation also repairs a file that has gone back to a retired secret.
        let is_undone = self.identity.credentials().is_undone_by(before.secrets());
        let held = self.keyring.load_full().filter(|_| is_undone);
        let after = step.apply(held.as_deref().unwrap_or(&before).clone())?;
        if after != before {
            file::replace(path, after.to_text().as_bytes(), 0o600).map_err(unwritten)?;
        }
        self.apply(&mut loaded, settings.clone())
            .map_err(|error| failed(&error))
    }

    fn apply(&self, loaded: &mut Stamps, settings: Arc<Security>) -> Result<(), CredentialError> {
        let (name, previous) = (self.identity.name(), self.identity.credentials());
        let stamps = Stamps::of(&settings);
        let (credentials, status, keyring) = load(
            name,
            &self.given,
            &self.bindings,
            &settings,
            Some(&previous),
        )?;
        if status != *self.status() {
            tracing::info!(
                node = %name, mode = %status.mode, secrets = status.secrets.join(","),
                authorities = status.authorities.join(","), revoked = status.revoked,
                "credentials reloaded"
            );
        }
        self.identity.replace(credentials);
        self.keyring.store(keyring.map(Arc::new));
        let file = rotatable_file(&settings, &status);
        self.rotatable_file.store(file.map(Arc::new));
        self.status.store(Arc::new(status));
        self.settings.store(settings);
        *loaded = stamps;
        self.changed.notify_one();
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Stamps> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The secret file, if it is in use.
fn secret_file(settings: &Security) -> Option<&Path> {
    match &settings.secrets {
        Secrets::File(path) if settings.accepts(Mode::Secret) => Some(path),
        _ => None,
    }
}

fn rotatable_file(settings: &Security, status: &CredentialStatus) -> Option<PathBuf> {
    let file = secret_file(settings).filter(|_| status.secret_writable)?;
    file.canonicalize().ok()
}

fn load(
    name: &NodeName,
    given: &Secret,
    bindings: &[NameBinding],
    settings: &Security,
    previous: Option<&Credentials>,
) -> Result<(Credentials, CredentialStatus, Option<Keyring>), CredentialError> {
    let keyring = match &settings.secrets {
        _ if !settings.accepts(Mode::Secret) => None,
        Secrets::FromOptions => Some(Keyring::from(given.clone())),
        Secrets::Fixed(keyring) => Some(keyring.clone()),
        Secrets::File(path) => Some(load_keyring(path, previous)?),
    };
    let pki = settings
        .accepts(Mode::Pki)
        .then(|| load_pki(name, bindings, settings, previous));
    let pki = pki.transpose()?;
    let secrets = keyring.as_ref().map_or(&[][..], Keyring::secrets);
    let (authorities, revoked) = pki.as_ref().map(Pki::trusted).unwrap_or_default();
    let status = CredentialStatus {
        mode: settings.mode,
        secrets: secrets.iter().map(fingerprint).collect(),
        next_secret: keyring.as_ref().and_then(Keyring::next).map(fingerprint),
        secret_writable: secret_file(settings).is_some_and(file::is_replaceable),
        authorities,
        certificate: pki.as_ref().map(Pki::status),
        revoked,
        reload_error: None,
    };
    let credentials = Credentials::new(name, settings.mode, secrets, pki, previous)?;
    Ok((credentials, status, keyring))
}

/// Loads the secret file. Fails if a running node would return to a secret that its peers have retired.
fn load_keyring(path: &Path, previous: Option<&Credentials>) -> Result<Keyring, CredentialError> {
    let keyring = load_regular(path)?;
    if !previous.is_some_and(|it| it.is_undone_by(keyring.secrets())) {
        return Ok(keyring);
    }
    Err(CredentialError::File {
        purpose: "the secret file",
        is_shortage: false,
        path: path.into(),
        problem: format!(
            "it has gone back to a retired secret (fingerprint {}): update whatever restored it, and copy another member's file to this host, or {}",
            fingerprint(keyring.active()),
            either("run `convoke secret rotate`", "call Node::rotate_secret")
        ),
    })
}

/// Loads the PKI files. Fails if a running node would change to a certificate that peers would reject.
fn load_pki(
    name: &NodeName,
    bindings: &[NameBinding],
    settings: &Security,
    previous: Option<&Credentials>,
) -> Result<Pki, CredentialError> {
    let files = settings.pki.as_ref().ok_or(CredentialError::NoPkiFiles)?;
    let pki = Pki::load(files, bindings)?;
    pki.check_name(name, files)?;
    let is_new = previous.is_some_and(|previous| {
        let is_same = previous
            .pki
            .as_ref()
            .is_some_and(|it| it.chain() == pki.chain());
        !is_same || (previous.mode, settings.mode) == (Mode::Secret, Mode::Pki)
    });
    match pki.defect().filter(|_| is_new) {
        Some(defect) => Err(Pki::rejected(files, defect)),
        None => Ok(pki),
    }
}

/// Loads a keyring only from a regular file, because opening a pipe would wait for a writer.
fn load_regular(path: &Path) -> Result<Keyring, KeyringError> {
    if path.metadata().is_ok_and(|file| !file.is_file()) {
        let (action, path) = ("read", path.into());
        let cause = std::io::Error::other("it is not a regular file");
        return Err(SecretError::Io {
            action,
            path,
            cause,
        }
        .into());
    }
    Keyring::load(path)
}
