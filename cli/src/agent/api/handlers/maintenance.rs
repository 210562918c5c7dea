//! Taking the node out of service, and back.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use convoke::ServiceError;
use tokio::time::{sleep, timeout};

use super::Answer;
use super::extract::Body;
use crate::agent::api::service::Service;
use crate::model::maintenance::{MaintenanceRequest, MaintenanceState, last_tags};
use crate::model::problem::Problem;

/// How long a response waits for the leaders. It exceeds the default drain timeout, and is below
/// the commands' limit for a request.
const HANDOVER_WAIT: Duration = Duration::from_secs(20);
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
    let last_tags = match (request.enabled, request.reason) {
        (true, reason) => {
            let last_tags = last_tags(&service.node);
            let enabled = enable(&service, reason.unwrap_or_default());
            // After a timeout, the response names the leaders that remain.
            timeout(HANDOVER_WAIT, enabled).await.unwrap_or(Ok(()))?;
            last_tags
        }
        (false, None) => {
            if service.node.maintenance().is_some() {
                service.holders.end_grace();
            }
            service.node.disable_maintenance().await?;
            Vec::new()
        }
        (false, Some(_)) => return Err(Problem::malformed("a reason needs \"enabled\": true")),
    };
    Ok(Json(MaintenanceState {
        last_tags,
        ..state(&service)
    }))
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
