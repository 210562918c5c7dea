//! The credentials of the cluster, and secret rotation.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use tracing::{info, warn};

use super::extract::Body;
use crate::agent::api::service::Service;
use crate::model::credentials::{MemberCredentials, RotateRequest, Rotation, RotationState};

/// Long enough for a handshake that loses packets.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// Ask every running member what it presents and accepts
#[utoipa::path(get, path = "/v1/cluster/credentials", responses(
    (status = 200, description = "The answers, sorted by name", body = Vec<MemberCredentials>),
))]
pub(in crate::agent::api) async fn credentials(
    State(service): State<Service>,
) -> Json<Vec<MemberCredentials>> {
    let mut answers = service.node.member_credentials(MEMBER_TIMEOUT).await;
    answers.sort_by(|a, b| a.0.cmp(&b.0));
    let members = answers.into_iter().map(|(name, answer)| MemberCredentials {
        name,
        error: answer.as_ref().err().map(ToString::to_string),
        credentials: answer.ok().map(Into::into),
    });
    Json(members.collect())
}

/// Start rotating the shared secret on all members
#[utoipa::path(post, path = "/v1/secret/rotate", request_body = RotateRequest, responses(
    (status = 202, description = "The rotation runs in the background, or was already running", body = Rotation),
))]
pub(in crate::agent::api) async fn rotate(
    State(service): State<Service>,
    Body(request): Body<RotateRequest>,
) -> (StatusCode, Json<Rotation>) {
    let starts = service.rotation.send_if_modified(|rotation| {
        let is_idle = rotation.state != RotationState::Running;
        if is_idle {
            *rotation = Rotation {
                state: RotationState::Running,
                ..Rotation::default()
            };
        }
        is_idle
    });
    let started = service.rotation.borrow().clone();
    if starts {
        tokio::spawn(lead(service, request.force));
    }
    (StatusCode::ACCEPTED, Json(started))
}

async fn lead(service: Service, force: bool) {
    info!(force, "rotating the secret");
    let report = |progress| {
        service
            .rotation
            .send_modify(|rotation| rotation.advance(progress));
    };
    let outcome = service.node.rotate_secret(force, report).await;
    match &outcome {
        Ok(rotated) => {
            let (fingerprint, skipped) = (&rotated.fingerprint, rotated.skipped.len());
            info!(%fingerprint, members = rotated.members, skipped, "rotated the secret");
            for obstacle in &rotated.skipped {
                warn!("locked out by the rotation: {obstacle}");
            }
            rotated.warnings.iter().for_each(|text| warn!("{text}"));
        }
        Err(error) => warn!("{error}"),
    }
    service
        .rotation
        .send_modify(|rotation| rotation.end(outcome));
}

/// Get the progress or outcome of the latest rotation started on this node
#[utoipa::path(get, path = "/v1/secret/rotation", responses(
    (status = 200, description = "The state is `none` if there was none since the node started", body = Rotation),
))]
pub(in crate::agent::api) async fn rotation(State(service): State<Service>) -> Json<Rotation> {
    Json(service.rotation.borrow().clone())
}
