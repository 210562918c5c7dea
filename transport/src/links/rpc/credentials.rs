//! The requests about credentials: a member's status, and the steps of a secret rotation.
//!
//! Both sides are here, because the local node answers its own requests without the network.

use std::time::Duration;

use convoke_core::{ClusterId, NodeName};

use super::RpcClient;
use super::client::malformed;
use super::wire::{Request, Response};
use crate::credentials::store::{Step, StepError};
use crate::error::RpcError;
use crate::links::shared::Shared;
use crate::security::CredentialStatus;
use crate::storage::neighbors;
use crate::view::{MemberView, View};

impl RpcClient {
    /// A member's status and its [`running_digest`].
    pub(crate) async fn credentials(
        &self,
        view: &View,
        member: &MemberView,
        limit: Duration,
    ) -> Result<(CredentialStatus, u64), RpcError> {
        let response = match member.name == *view.local() {
            true => status(&self.shared, view),
            false => self.ask(view, member, &Request::Credentials, limit).await?,
        };
        match response {
            Response::Credentials {
                running, status, ..
            } => Ok((*status, running)),
            _ => Err(malformed(member)),
        }
    }

    /// Whether a member has connections that are draining.
    pub(crate) async fn is_draining(
        &self,
        view: &View,
        member: &MemberView,
        limit: Duration,
    ) -> Result<bool, RpcError> {
        let response = match member.name == *view.local() {
            true => draining(&self.shared, view),
            false => self.ask(view, member, &Request::Draining, limit).await?,
        };
        match response {
            Response::Draining { connections, .. } => Ok(connections > 0),
            _ => Err(malformed(member)),
        }
    }

    pub(crate) async fn rotate(
        &self,
        view: &View,
        member: &MemberView,
        step: &Step,
        limit: Duration,
    ) -> Result<Result<(), StepError>, RpcError> {
        let (cluster, step) = (view.cluster_id(), step.clone());
        let response = match member.name == *view.local() {
            true => rotate(&self.shared, view, view.local(), cluster, step).await,
            false => {
                self.ask(view, member, &Request::Rotate { cluster, step }, limit)
                    .await?
            }
        };
        match response {
            Response::Rotate { result, .. } => Ok(result),
            _ => Err(malformed(member)),
        }
    }
}

pub(super) fn status(shared: &Shared, view: &View) -> Response {
    Response::Credentials {
        cluster: view.cluster_id(),
        running: running_digest(view),
        status: Box::new(CredentialStatus::clone(&shared.credential_store.status())),
    }
}

pub(super) fn draining(shared: &Shared, view: &View) -> Response {
    Response::Draining {
        cluster: view.cluster_id(),
        connections: shared.peers.draining() as u64,
    }
}

/// Only a running member of this cluster may change the secrets.
pub(super) async fn rotate(
    shared: &Shared,
    view: &View,
    from: &NodeName,
    cluster: ClusterId,
    step: Step,
) -> Response {
    let is_member = view
        .member(from)
        .is_some_and(|member| member.state.is_running());
    let result = if is_member && cluster == view.cluster_id() {
        let (store, view) = (shared.credential_store.clone(), view.clone());
        let take = move || {
            if matches!(step, Step::Install { .. })
                && let Some(objection) = neighbors::objection(&store, &view)
            {
                return Err(StepError::Failed(objection));
            }
            store.rotate(&step)
        };
        let taken = shared.tasks.spawn_blocking(take).await;
        taken.unwrap_or_else(|_| Err(StepError::Failed("the node has stopped".into())))
    } else {
        tracing::warn!(node = %shared.name(), "refused a secret rotation from {from}, which is not a running member");
        Err(StepError::NotAMember)
    };
    let cluster = view.cluster_id();
    Response::Rotate { cluster, result }
}

/// Equal on two nodes when they list the same running members. Unlike the fingerprint, it ignores
/// incarnations, which change with every refutation.
pub(crate) fn running_digest(view: &View) -> u64 {
    view.running()
        .fold(0, |sum, name| sum.wrapping_add(name.id().0))
}
