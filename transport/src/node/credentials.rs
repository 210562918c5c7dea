//! A running node's credentials: its API for them, and the task that keeps them current.

use std::sync::Arc;
use std::time::Duration;

use convoke_core::NodeName;
use futures_util::{StreamExt, stream};
use rustls::pki_types::UnixTime;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::Node;
use crate::error::{RpcError, StartError};
use crate::file_watch::FileWatch;
use crate::identity::following::Following;
use crate::keeper::{Keeper, Stamps, watch_files};
use crate::options::Options;
use crate::quic::shared::Shared;
use crate::security::{CredentialError, CredentialStatus, NotPermitted, Security};

/// The time over which connections begin to drain after the node's certificate has changed.
pub(super) const RENEW_SPREAD: Duration = Duration::from_secs(2);
/// Time between two repetitions of a warning about the node's certificate.
const WARNING_INTERVAL: Duration = Duration::from_secs(3600);
/// Members that are asked at a time.
pub(super) const ASKED_MAX: usize = 32;

impl Node {
    /// What this node presents and accepts.
    pub fn credentials(&self) -> CredentialStatus {
        CredentialStatus::clone(&self.keeper().status())
    }

    /// Asks every running member for its [`Node::credentials`], this node included. Waits for each
    /// `limit` at the most. Cancel safe.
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
        let keeper = self.keeper().clone();
        let loading = self
            .0
            .started
            .shared
            .tasks
            .spawn_blocking(move || keeper.set(security));
        let stopped = |_| CredentialError::Generate("the node has stopped".into());
        loading.await.map_err(stopped)?
    }

    /// Checks that [`Security::force_leave_by`] allows this node to call [`Node::force_leave`].
    ///
    /// # Errors
    /// If it does not.
    pub fn check_force_leave(&self) -> Result<(), NotPermitted> {
        let settings = self.keeper().settings();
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
        let keys = Following::new(self.keeper().identity(), move |it| it.shared_keys(&purpose));
        move || keys.get().to_vec()
    }

    pub(super) fn keeper(&self) -> &Arc<Keeper> {
        &self.0.started.shared.keeper
    }
}

impl Options {
    /// Loads the credentials as a starting node would, without starting one. Blocks.
    ///
    /// # Errors
    /// If they are unusable.
    pub fn check_credentials(&self) -> Result<CredentialStatus, CredentialError> {
        let keeper = Keeper::open(&self.name, self.secret.clone(), self.security.clone())?;
        Ok(CredentialStatus::clone(&keeper.status()))
    }
}

/// Loads the credentials of a node that is about to start.
pub(super) async fn open(options: &Options) -> Result<Keeper, StartError> {
    let (name, secret, security) = (
        options.name.clone(),
        options.secret.clone(),
        options.security.clone(),
    );
    let has_files = Stamps::exist_for(&security);
    if has_files {
        FileWatch::prepare();
    }
    let open = move || Keeper::open(&name, secret, security);
    let opened = match has_files {
        true => tokio::task::spawn_blocking(open)
            .await
            .expect("loading does not panic"),
        false => open(),
    };
    opened.map_err(|error| match error {
        CredentialError::Generate(cause) => StartError::Identity(cause),
        error => StartError::Credentials(error),
    })
}

/// Reloads changed files, closes connections that are no longer valid, and warns of expiry.
pub(super) async fn maintain(shared: Arc<Shared>) {
    let mut current = shared.identity.initial();
    let (mut warned, tasks) = (None, &shared.tasks);
    tasks.spawn(watch_files(shared.keeper.clone(), tasks.clone()));
    loop {
        warn_of_expiry(&shared, &mut warned);
        tokio::select! {
            () = shared.keeper.changed.notified() => {}
            // Expiry follows the wall clock, which can be set, so it has no fixed deadline.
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

/// `warned` holds the time of the last warning, and whether it reported a defect.
fn warn_of_expiry(shared: &Shared, warned: &mut Option<(Instant, bool)>) {
    let (status, now) = (shared.keeper.status(), UnixTime::now().as_secs());
    let defect = shared.keeper.own_defect();
    let due = status
        .certificate
        .as_ref()
        .filter(|it| now >= it.renew_after);
    let is_repetition = warned.is_some_and(|(at, was_defect)| {
        was_defect == defect.is_some() && at.elapsed() < WARNING_INTERVAL
    });
    let node = shared.name();
    match (&defect, due) {
        (None, None) => return *warned = None,
        _ if is_repetition => return,
        (Some(defect), _) => tracing::error!(%node, "{defect}"),
        (None, Some(certificate)) => {
            let left = match certificate.expires.saturating_sub(now) {
                seconds @ ..7200 => format!("{seconds} seconds"),
                seconds @ ..172_800 => format!("{} hours", seconds / 3600),
                seconds => format!("{} days", seconds / 86_400),
            };
            tracing::warn!(%node, "this node's certificate, or one in its chain, expires in {left}: renew it");
        }
    }
    *warned = Some((Instant::now(), defect.is_some()));
}
