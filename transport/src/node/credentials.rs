//! The API for a running node's credentials, and the task that keeps them current.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use futures_util::{StreamExt, stream};
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::Node;
use crate::credentials::store::{CredentialStore, Stamps, enroll, watch_files};
use crate::error::{RpcError, StartError};
use crate::host::file_watch::FileWatch;
use crate::host::runtime::tasks::Tasks;
use crate::identity::following::Following;
use crate::identity::pki::Pki;
use crate::links::shared::Shared;
use crate::options::Options;
use crate::security::{
    Concern, ConcernKind, CredentialError, CredentialStatus, Mode, NotPermitted, Security,
};
use crate::view::publish::Published;

/// After the node's certificate changes, the starts of its connections' drains are spread over this time.
pub(super) const RENEW_SPREAD: Duration = Duration::from_secs(2);
/// Time between two repetitions of a warning about the certificate files.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);
/// The maximum number of members that are queried concurrently.
pub(super) const ASKED_MAX: usize = 32;

impl Node {
    /// The credentials that this node presents and accepts.
    pub fn credentials(&self) -> CredentialStatus {
        CredentialStatus::clone(&self.credential_store().status())
    }

    /// Asks every running member for its [`Node::credentials`], this node included. Each request
    /// times out after `limit`. Cancel safe.
    pub async fn member_credentials(
        &self,
        limit: Duration,
    ) -> Vec<(NodeName, Result<CredentialStatus, RpcError>)> {
        let view = self.view();
        let members: Vec<_> = view
            .members()
            .filter(|member| member.state.is_running())
            .cloned()
            .collect();
        let view = &view;
        let ask = |member: crate::view::MemberView| async move {
            let answer = self.0.rpc.credentials(view, &member, limit).await;
            (member.name, answer.map(|(status, _)| status))
        };
        stream::iter(members)
            .map(ask)
            .buffered(ASKED_MAX)
            .collect()
            .await
    }

    /// Replaces [`Options::security`] and loads its files. Dropping the future does not undo it.
    ///
    /// # Errors
    /// If the new credentials are unusable. The node keeps its previous settings.
    pub async fn set_security(&self, security: Security) -> Result<(), CredentialError> {
        let credential_store = self.credential_store().clone();
        let loading = self
            .0
            .started
            .shared
            .tasks
            .spawn_blocking(move || credential_store.set(security));
        let stopped = |_| CredentialError::Generate("the node has stopped".into());
        loading.await.map_err(stopped)?
    }

    /// Checks that [`Security::force_leave_by`] allows this node to call [`Node::remove_member`].
    ///
    /// # Errors
    /// If it does not.
    #[doc(hidden)]
    pub fn check_force_leave(&self) -> Result<(), NotPermitted> {
        let settings = self.credential_store().settings();
        match settings.may_force_leave(self.name()) {
            true => Ok(()),
            false => Err(NotPermitted {
                node: self.name().clone(),
                allowed: settings.force_leave_by.clone(),
            }),
        }
    }

    /// Like [`Secret::derive_key`](crate::Secret::derive_key), but follows rotations. The returned
    /// function gives one key for each secret and CA that the node accepts at that moment: sign with
    /// the first, and verify with any. It does not keep the node running.
    ///
    /// A key derived from a CA is known to anyone who has the CA's certificate. It separates
    /// clusters, and authenticates nobody.
    pub fn shared_keys(
        &self,
        purpose: &str,
    ) -> impl Fn() -> Vec<Zeroizing<[u8; 32]>> + Send + Sync + use<> {
        let purpose = purpose.to_owned();
        let keys = Following::new(self.credential_store().identity(), move |it| {
            it.shared_keys(&purpose)
        });
        move || keys.get().to_vec()
    }

    /// The problems of the certificate files in use, which the node also logs. Empty in secret mode.
    #[doc(hidden)]
    pub fn credential_concerns(&self) -> Vec<Concern> {
        self.credential_store().concerns()
    }

    pub(super) fn credential_store(&self) -> &Arc<CredentialStore> {
        &self.0.started.shared.credential_store
    }
}

impl Options {
    /// Loads the credentials as a starting node would, without starting one. Blocks.
    ///
    /// # Errors
    /// If they are unusable.
    #[doc(hidden)]
    pub fn check_credentials(&self) -> Result<CredentialStatus, CredentialError> {
        Ok(CredentialStatus::clone(&open_store(self.clone())?.status()))
    }

    /// Loads the certificate files, and returns what [`Node::credential_concerns`] would, preceded
    /// by any [`ConcernKind::WrongName`]. Blocks.
    ///
    /// # Errors
    /// If a file is unusable, or the files do not fit each other.
    #[doc(hidden)]
    pub fn credential_concerns(&self) -> Result<Vec<Concern>, CredentialError> {
        if !self.security.accepts(Mode::Pki) {
            return Ok(Vec::new());
        }
        let files = self.security.pki.as_ref();
        let files = files.ok_or(CredentialError::NoPkiFiles)?;
        let pki = Pki::load(files, &self.name_bindings)?;
        let name = pki
            .check_name(&self.name, files)
            .err()
            .map(|error| Concern::new(ConcernKind::WrongName, error.to_string()));
        Ok(name.into_iter().chain(pki.concerns()).collect())
    }
}

fn open_store(options: Options) -> Result<CredentialStore, CredentialError> {
    let (secret, bindings) = (options.secret, options.name_bindings);
    CredentialStore::open(&options.name, secret, bindings, options.security)
}

pub(super) fn has_files(options: &Options) -> bool {
    Stamps::exist_for(&options.security)
}

/// Loads the credentials of a node that is about to start. Without a thread, it reads their files directly.
pub(super) async fn open(
    options: &Options,
    tasks: &Tasks,
    has_thread: bool,
) -> Result<CredentialStore, StartError> {
    let has_files = has_files(options);
    let options = options.clone();
    if has_files && tasks.uses_threads() {
        FileWatch::prepare();
    }
    let open = move || open_store(options);
    let opened = match has_files && has_thread {
        true => tasks
            .spawn_blocking(open)
            .await
            .expect("loading does not panic"),
        false => open(),
    };
    opened.map_err(|error| match error {
        CredentialError::Generate(cause) => StartError::Identity(cause),
        error => StartError::Credentials(error),
    })
}

/// Reloads changed files, closes connections that are no longer valid, and logs concerns. Once the node has
/// peers that a rotation could cost it, this also lists it beside its secret file.
pub(super) async fn maintain(
    shared: Arc<Shared>,
    published: Arc<Published>,
    data_dir: Option<PathBuf>,
) {
    let mut current = shared.identity.initial();
    let (mut warned, tasks) = (HashMap::new(), &shared.tasks);
    tasks.spawn_lasting(
        "credential reload",
        watch_files(shared.credential_store.clone(), tasks.clone()),
    );
    let mut listed_at = None;
    loop {
        log_concerns(&shared, &mut warned);
        let file = shared.credential_store.rotatable_file();
        let has_peers = published.wait(|view| view.unordered_members().nth(1).map(drop));
        tokio::select! {
            () = has_peers, if file != listed_at => {
                listed_at.clone_from(&file);
                if let Some((file, data_dir)) = file.zip(data_dir.clone()) {
                    // A hung volume must not delay the review of connections.
                    drop(tasks.spawn_blocking(move || enroll(&file, &data_dir)));
                }
            }
            () = shared.credential_store.changed.notified() => {}
            // Poll for expired certificates. A timer would not do, because expiry follows the wall
            // clock, which can jump.
            () = shared.next_check(), if current.pki.is_some() => {}
        }
        let previous = std::mem::replace(&mut current, shared.identity.credentials());
        let has_changed = previous.generation != current.generation;
        if !current.presents_same(&previous) {
            shared.peers.renew(&shared.tasks, &previous, RENEW_SPREAD);
        }
        if has_changed || shared.peers.has_expired() {
            let peers = shared.peers.clone();
            let _ = shared
                .tasks
                .spawn_blocking(move || peers.review(has_changed))
                .await;
        }
    }
}

/// Logs each concern when it appears, and again after every [`WARNING_INTERVAL`].
fn log_concerns(shared: &Shared, warned: &mut HashMap<(ConcernKind, String), Instant>) {
    let (node, before) = (shared.name(), std::mem::take(warned));
    for Concern { kind, message, .. } in shared.credential_store.concerns() {
        let key = match kind {
            // This message includes the remaining time, so its changing text cannot be part of the key.
            ConcernKind::ExpiringCertificate => (kind, String::new()),
            _ => (kind, message.clone()),
        };
        let recent = before
            .get(&key)
            .filter(|at| at.elapsed() < WARNING_INTERVAL);
        match (recent, kind) {
            (Some(_), _) => {}
            (None, ConcernKind::InvalidCertificate) => tracing::error!(%node, "{message}"),
            (None, _) => tracing::warn!(%node, "{message}"),
        }
        warned.insert(key, recent.copied().unwrap_or_else(Instant::now));
    }
}
