//! Taking the node out of service, and back.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use convoke::services::Rejected;
use convoke::{Maintenance, ServiceError};
use tokio::time::{sleep, timeout};

use super::Answer;
use super::extract::Body;
use crate::agent::api::service::Service;
use crate::model::maintenance::{MaintenanceRequest, MaintenanceState, last_tags};
use crate::model::problem::Problem;

/// How long a response waits for the leaders. It exceeds the default drain timeout, and is below
/// the commands' limit for a request.
pub(super) const HANDOVER_WAIT: Duration = Duration::from_secs(20);
/// How often that wait looks at the leaders that remain.
const HANDOVER_POLL: Duration = Duration::from_millis(20);

/// Get whether this node is in maintenance
#[utoipa::path(get, path = "/v1/maintenance", responses(
    (status = 200, description = "The state", body = MaintenanceState),
))]
pub(in crate::agent::api) async fn get_maintenance(
    State(service): State<Service>,
) -> Json<MaintenanceState> {
    Json(state(&service))
}

/// Enable or disable maintenance; the change survives a restart
///
/// In maintenance, the node withdraws its held tags, hands over its leaders and stops campaigning.
/// It stays a ready member and voter. The response waits up to 20 s for the leaders to end their work.
#[utoipa::path(post, path = "/v1/maintenance", request_body = MaintenanceRequest, responses(
    (status = 200, description = "The state after the change", body = MaintenanceState),
    (status = 503, description = "The node has stopped"),
    (status = 507, description = "The change took effect, but a restart may undo it"),
))]
pub(in crate::agent::api) async fn set_maintenance(
    State(service): State<Service>,
    Body(request): Body<MaintenanceRequest>,
) -> Answer<MaintenanceState> {
    let reason = wanted_reason(request.enabled, request.reason)?;
    change(&service, reason).await.map(Json)
}

/// The reason of the maintenance that a request enables, or `None` if it disables it.
pub(super) fn wanted_reason(
    enabled: bool,
    reason: Option<String>,
) -> Result<Option<String>, Problem> {
    if !enabled && reason.is_some() {
        return Err(Problem::malformed("a reason needs \"enabled\": true"));
    }
    let bytes = reason.as_ref().map_or(0, String::len);
    let limit = Maintenance::REASON_BYTES_MAX;
    if bytes > limit {
        let what = "reason";
        return Err(Rejected::TooLarge { what, bytes, limit }.into());
    }
    Ok(enabled.then(|| reason.unwrap_or_default()))
}

/// Enables this node's maintenance for a reason, or with `None` disables it.
pub(super) async fn change(
    service: &Service,
    reason: Option<String>,
) -> Result<MaintenanceState, Problem> {
    let Some(reason) = reason else {
        if service.node.maintenance().is_some() {
            service.holders.end_grace();
        }
        service.node.disable_maintenance().await?;
        return Ok(state(service));
    };
    let last_tags = last_tags(&service.node);
    // After a timeout, the response names the leaders that remain.
    let enabled = timeout(HANDOVER_WAIT, enable(service, reason)).await;
    enabled.unwrap_or(Ok(()))?;
    Ok(MaintenanceState {
        last_tags,
        ..state(service)
    })
}

/// After its drain timeout the node only stops renewing a lease, and the work goes on until that expires.
async fn enable(service: &Service, reason: String) -> Result<(), ServiceError> {
    service.node.enable_maintenance(reason).await?;
    if service.node.view().quorum() {
        // A member that is not a voter learns of its leases from before a restart only by asking.
        let _ = service.node.leaders().await;
    }
    while service.node.maintenance().is_some() && !state(service).leading.is_empty() {
        sleep(HANDOVER_POLL).await;
    }
    Ok(())
}

fn state(service: &Service) -> MaintenanceState {
    MaintenanceState::of(&service.node, &service.campaigns.working())
}
