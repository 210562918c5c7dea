//! Taking the node out of service, and back.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use tokio::time::timeout;

use super::Answer;
use super::extract::Body;
use crate::api::service::Service;
use crate::model::maintenance::{MaintenanceRequest, MaintenanceState};
use crate::model::problem::Problem;

/// How long a response waits for the leaders. It exceeds the default drain timeout, and is below
/// the commands' limit for a request.
const HANDOVER_WAIT: Duration = Duration::from_secs(20);

/// Get whether this node is in maintenance
#[utoipa::path(get, path = "/v1/maintenance", responses(
    (status = 200, description = "The state", body = MaintenanceState),
))]
pub(in crate::api) async fn get_maintenance(
    State(service): State<Service>,
) -> Json<MaintenanceState> {
    Json(MaintenanceState::of(&service.node))
}

/// Enable or disable maintenance; the change survives a restart
///
/// In maintenance, the node withdraws its held tags, hands over its leaders and stops campaigning.
/// It stays a ready member and voter. The response waits up to 20 s for the leaders.
#[utoipa::path(post, path = "/v1/maintenance", request_body = MaintenanceRequest, responses(
    (status = 200, description = "The state after the change", body = MaintenanceState),
    (status = 503, description = "The node has stopped"),
    (status = 507, description = "The change took effect, but a restart may undo it"),
))]
pub(in crate::api) async fn set_maintenance(
    State(service): State<Service>,
    Body(request): Body<MaintenanceRequest>,
) -> Answer<MaintenanceState> {
    match (request.enabled, request.reason) {
        (true, reason) => {
            let enabled = service.node.enable_maintenance(reason.unwrap_or_default());
            // After a timeout, the response names the leaders that remain.
            timeout(HANDOVER_WAIT, enabled).await.unwrap_or(Ok(()))?;
        }
        (false, None) => service.node.disable_maintenance().await?,
        (false, Some(_)) => return Err(Problem::malformed("a reason needs \"enabled\": true")),
    }
    Ok(Json(MaintenanceState::of(&service.node)))
}
